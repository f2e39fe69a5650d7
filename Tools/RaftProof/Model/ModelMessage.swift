import RaftCore
import RaftMembership
import RaftSimulation

/// A message in transit, with the facts that the checker often needs.
struct ModelMessage: Sendable {
    let envelope: Envelope
    /// The log that is covered by the snapshot in the message.
    let log: LogHandle
    private let logFingerprint: UInt64
    let from: Int
    let to: Int
    /// Whether the effect of the message can depend on time: on leader timeouts and retries.
    let isTimed: Bool

    init(_ envelope: Envelope, bringing log: LogHandle, _ logs: LogTree) {
        var envelope = envelope
        // This flag only makes a candidate ignore votes, as their loss would. Without it the model has more behaviours.
        if case .voteReply(var reply) = envelope.message {
            reply.lacksCommittedEntries = false
            envelope.message = .voteReply(reply)
        }
        self.envelope = envelope
        self.log = log
        logFingerprint = logs.fingerprint(of: log)
        from = ModelRoot.slot(of: envelope.from)
        to = ModelRoot.slot(of: envelope.to)
        isTimed =
            switch envelope.message {
            case .voteRequest, .heartbeatReply: true
            default: false
            }
    }

    var hasEntries: Bool {
        if case .appendEntries(let request) = envelope.message { !request.entries.isEmpty } else { false }
    }

    var isVoteRequest: Bool {
        if case .voteRequest = envelope.message { true } else { false }
    }

    /// Returns whether the message can no longer have any effect at its receiver, in any later state of that node.
    /// This is possible for replies only. Terms never fall below the durable one, a node campaigns once in a term, a
    /// leadership that ended does not return in the same term, and attempt numbers only rise. Mutations that break one
    /// of these facts must not remove such messages.
    func isDead(to server: ModelServer) -> Bool {
        let durable = server.hard.term
        switch envelope.message {
        case .voteReply(let reply):
            if reply.term > durable { return false }
            if reply.isPreVote || reply.askedTerm < durable { return reply.askedTerm <= durable }
            return reply.askedTerm == durable && server.engine.role != .candidate
        case .appendReply(let reply):
            return isDead(term: reply.term, attempt: reply.attempt, to: server)
        case .heartbeatReply(let reply):
            return isDead(term: reply.term, attempt: reply.attempt, to: server)
        case .installSnapshotReply(let reply):
            return isDead(term: reply.term, attempt: reply.attempt, to: server)
        default:
            return false
        }
    }

    private func isDead(term: Term, attempt: UInt32, to server: ModelServer) -> Bool {
        if term != server.hard.term { return term < server.hard.term }
        let engine = server.engine
        guard engine.role == .leader, engine.term == term else { return true }
        guard let progress = engine.progress.first(where: { $0.member == ModelRoot.member(from) }) else { return false }
        return progress.attempt != attempt
    }

    #if TestBuild
    static let rulesThatReviveMessages: [Mutation] = [
        .countLateVotes, .acceptEarlierAttempt, .ignoreTermInReplies, .countVoteTwice, .raiseTermWithoutPersist,
        .requestVotesBeforePersist,
    ]
    #endif
}

extension ModelMessage {
    /// A hash of the message, without its sender and its receiver.
    var fingerprint: UInt64 {
        var hasher = StableHasher(seed: 2)
        envelope.message.forEachNumber { hasher.combine($0) }
        // A trace needs less than a state: it leaves these out.
        switch envelope.message {
        case .appendEntries(let request): request.entries.withUnsafeBytes { hasher.combine($0) }
        case .installSnapshot(let request):
            hasher.combine(request.snapshot.size)
            hasher.combine(logFingerprint)
        case .installSnapshotReply(let reply):
            hasher.combine(reply.snapshot.size)
            hasher.combine(UInt64(reply.snapshot.checksum))
        case .removed(let message): hasher.combine(message.answers)
        case .voteRequest, .voteReply, .appendReply, .heartbeat, .heartbeatReply, .timeoutNow, .readIndex,
            .readIndexReply:
            break
        case .logCorrupt: preconditionFailure("no disk of a model is corrupt")
        case .formationQuery, .formationAnswer, .adopt, .outdatedIncarnation:
            preconditionFailure("a model begins with a cluster that was formed")
        case .forwardedCommands, .commandsRejected: preconditionFailure("in a model only leaders receive proposals")
        case .report, .advertisement, .standing: preconditionFailure("the engine does not send this message")
        }
        return hasher.value
    }
}

extension ModelMessage: CustomStringConvertible {
    var description: String { "\(envelope.message.summary) (from node \(from + 1))" }
}
