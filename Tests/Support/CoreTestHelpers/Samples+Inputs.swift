@testable import RaftCore
import RaftMembership

/// Entries and messages that several suites give to an engine.
extension Samples {
    static func batch(_ terms: [Term], from first: LogIndex = 1, size: Int = 3) -> EntryBatch {
        var builder = EntryBatchBuilder(firstIndex: first)
        for term in terms {
            builder.append(.command, term: term, payload: [UInt8](repeating: UInt8(builder.count), count: size))
        }
        return builder.finish()
    }

    static func commands(_ count: Int, from first: LogIndex, term: Term = 2) -> EntryBatch {
        var builder = EntryBatchBuilder(firstIndex: first)
        for number in 0..<count { builder.append(.command, term: term, payload: [UInt8(number), 7]) }
        return builder.finish()
    }

    static func voteRequest(
        _ term: Term, last: LogID = TestEngine.id(9, 9), isPreVote: Bool = false, round: UInt64 = 1
    ) -> Message {
        .voteRequest(VoteRequest(term: term, round: round, isPreVote: isPreVote, last: last))
    }

    static func read(_ number: UInt64, _ kind: ReadKind = .follower) -> Input {
        .readRequested(ReadID(rawValue: number), kind)
    }

    static func readIndexReply(_ question: ReadIndex, _ index: LogIndex?) -> Message {
        .readIndexReply(
            ReadIndexReply(
                term: question.term, start: question.start, number: question.number, asked: question.asked, index: index
            ))
    }
}
