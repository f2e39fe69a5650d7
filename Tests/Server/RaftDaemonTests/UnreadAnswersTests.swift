import RaftDaemon
import Testing

@testable import RaftDaemon
@testable import RaftService

@Suite("Unread answers")
struct UnreadAnswersTests {
    @Test("Each connection has a limit of unread answers, and all connections together have one")
    func bounds() {
        let all = UnreadAnswers(limit: 10)
        let first = UnreadAnswers(limit: 4, all: all)
        let second = UnreadAnswers(limit: 100, all: all)
        first.add(4)
        #expect(!first.hasCapacity && second.hasCapacity)
        second.add(6)
        #expect(!second.hasCapacity)
        first.remove(4)
        #expect(first.hasCapacity && second.hasCapacity)
    }

    @Test("Low capacity is reported long before the limit is reached")
    func capacity() {
        let all = UnreadAnswers(limit: 1600)
        let answers = UnreadAnswers(limit: 160, all: all)
        #expect(answers.capacity == .plenty)
        answers.add(11)
        #expect(answers.capacity == .little)
        answers.add(149)
        #expect(answers.capacity == .none)
        answers.remove(160)
        all.add(101)
        #expect(answers.capacity == .little)
    }
}
