import RaftCore
import RaftTesting
import TestHelpers
import Testing

@Suite("The guide to streams", .timeLimit(.minutes(1)))
struct StreamsArticleTests {
    struct Chat: StreamingStateMachine, Codable {
        struct Message: Codable { var channel, text: String }
        struct Cursor: Codable {
            var channel: String
            var after: Int
        }

        /// The last hundred messages of all channels.
        private(set) var messages: [Message] = []
        /// The number of messages that were ever sent.
        private(set) var count = 0

        mutating func apply(_ message: Message, at entry: EntryPosition) {
            messages = messages.suffix(99) + [message]
            count += 1
        }

        func answer(_ cursor: Cursor) throws -> [String] {
            guard cursor.after >= count - messages.count else { throw CommandRefused("too old") }
            return messages.suffix(max(0, count - cursor.after)).filter { $0.channel == cursor.channel }.map(\.text)
        }

        func makeStreamSet() -> any StreamSet<Self> { Readers() }
    }

    struct Readers: StreamSet {
        func nextPart(
            of id: StreamID, at cursor: Chat.Cursor, in chat: Chat, isIdle: Bool
        ) throws -> StreamPart<Chat.Cursor, [String]> {
            let texts = try chat.answer(cursor)
            let next = Chat.Cursor(channel: cursor.channel, after: max(cursor.after, chat.count))
            return StreamPart(texts.isEmpty ? nil : texts, next: next)
        }
    }

    private struct Counter: StateMachine {
        var total = 0

        mutating func apply(_ amount: Int, at entry: EntryPosition) { total += amount }
        func answer(_ question: String) -> Int { total }
    }

    @Test("A state machine without code for streams gives its answer after each change")
    func plain() async throws {
        let counter = TestCluster(Counter())
        var shown: [Int] = []
        func show(_ total: Int) async throws {
            shown.append(total)
            if total < 2 { try await counter.propose(1) } else { counter.failure = RaftError(.stopped, "the end") }
        }
        do {
            for try await total in counter.stream("total") {
                try await show(total)
            }
        } catch let error as RaftError {
            #expect(error.code == .stopped)
        }
        #expect(shown == [0, 1, 2])
    }

    @Test("A reader gets each message of its channel once, and one that is too slow is told so")
    func chat() async throws {
        let chat = TestCluster(Chat())
        _ = try await chat.propose(batch: ["quiet", "busy"].map { Chat.Message(channel: $0, text: "hello") })
        var quiet = chat.stream(Chat.Cursor(channel: "quiet", after: 0)).makeAsyncIterator()
        var busy = chat.stream(Chat.Cursor(channel: "busy", after: 0)).makeAsyncIterator()
        #expect(try await quiet.next() == ["hello"])
        #expect(try await busy.next() == ["hello"])
        for text in ["one", "two"] {
            for _ in 0..<60 { try await chat.propose(Chat.Message(channel: "busy", text: "noise")) }
            try await chat.propose(Chat.Message(channel: "quiet", text: text))
            #expect(try await quiet.next() == [text])
        }
        let error = await #expect(throws: RaftError.self) { try await busy.next() }
        #expect(error?.message == "too old")
    }
}
