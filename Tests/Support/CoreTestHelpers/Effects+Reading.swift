@testable import RaftCore
import RaftMembership

// Properties that select one kind of effect or message for a test.
extension Effects {
    static func += (lhs: inout Effects, rhs: Effects) {
        lhs.orders += rhs.orders
        lhs.messages += rhs.messages
        lhs.writes += rhs.writes
        lhs.writeIDs += rhs.writeIDs
    }

    static func + (lhs: Effects, rhs: Effects) -> Effects {
        var sum = lhs
        sum += rhs
        return sum
    }

    /// The contents of the messages.
    var contents: [Message] { messages.map(\.message) }
    var voteRequests: [VoteRequest] {
        contents.compactMap { if case .voteRequest(let request) = $0 { request } else { nil } }
    }
    var voteReplies: [VoteReply] {
        contents.compactMap { if case .voteReply(let reply) = $0 { reply } else { nil } }
    }
    func appends(to id: NodeID) -> [AppendEntries] {
        messages.compactMap {
            if case .appendEntries(let request) = $0.message, $0.to.id == id { request } else { nil }
        }
    }
    var appendReplies: [AppendReply] {
        contents.compactMap { if case .appendReply(let reply) = $0 { reply } else { nil } }
    }
    /// The match indices in successful append replies.
    var matches: [LogIndex] {
        appendReplies.compactMap { if case .matched(let index) = $0.outcome { index } else { nil } }
    }
    var hints: [LogID] {
        appendReplies.compactMap { if case .conflict(let hint) = $0.outcome { hint } else { nil } }
    }
    var heartbeats: [Heartbeat] {
        contents.compactMap { if case .heartbeat(let heartbeat) = $0 { heartbeat } else { nil } }
    }
    func heartbeats(to id: NodeID) -> [Heartbeat] {
        messages.compactMap { if case .heartbeat(let beat) = $0.message, $0.to.id == id { beat } else { nil } }
    }
    var heartbeatReplies: [HeartbeatReply] {
        contents.compactMap { if case .heartbeatReply(let reply) = $0 { reply } else { nil } }
    }
    private var corruptions: [LogCorrupt] {
        contents.compactMap { if case .logCorrupt(let message) = $0 { message } else { nil } }
    }
    var corruptionReports: [LogID] { corruptions.map(\.intact) }
    var lostSnapshots: [LogIndex] { corruptions.map(\.lostSnapshot).filter { $0 > .zero } }
    var adoptions: [Adopt] { contents.compactMap { if case .adopt(let adopt) = $0 { adopt } else { nil } } }
    var applies: [LogIndex] { orders.compactMap { if case .apply(let index) = $0 { index } else { nil } } }
    var fences: [String] { orders.compactMap { if case .fence(let reason) = $0 { reason } else { nil } } }
    var readies: [ReadID] { orders.compactMap { if case .readReady(let id, _) = $0 { id } else { nil } } }
    /// The proof of each answered read.
    var proofs: [ReadProof] { orders.compactMap { if case .readReady(_, let proof) = $0 { proof } else { nil } } }
    var readRejections: [Rejection] { orders.compactMap { if case .readFailed(_, let why) = $0 { why } else { nil } } }
    var questions: [ReadIndex] {
        contents.compactMap { if case .readIndex(let question) = $0 { question } else { nil } }
    }
    var readIndices: [ReadIndexReply] {
        contents.compactMap { if case .readIndexReply(let reply) = $0 { reply } else { nil } }
    }
    var failedReads: [ReadID] { orders.compactMap { if case .readFailed(let id, _) = $0 { id } else { nil } } }
    var abandons: Bool { orders.contains { if case .abandon = $0 { true } else { false } } }
    var events: [EngineEvent] { orders.compactMap { if case .trace(let event) = $0 { event } else { nil } } }
    /// The nodes that are told to take over leadership.
    var successors: [NodeID] {
        messages.compactMap { if case .timeoutNow = $0.message { $0.to.id } else { nil } }
    }
    var timeoutNows: [TimeoutNow] {
        contents.compactMap { if case .timeoutNow(let message) = $0 { message } else { nil } }
    }
    var removals: [LogID] {
        contents.compactMap { if case .removed(let message) = $0 { message.configuration } else { nil } }
    }
    var queries: [FormationQuery] {
        contents.compactMap { if case .formationQuery(let query) = $0 { query } else { nil } }
    }
    /// The outcomes of the calls that ended.
    var outcomes: [CallOutcome] {
        orders.compactMap { if case .callEnded(_, let outcome) = $0 { outcome } else { nil } }
    }
}
