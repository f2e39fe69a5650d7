import RaftMembership
import RaftTracing

/// Traces each step of the protocol, for the flight recorder and for the trace level. The compiler removes this code if
/// that level is not compiled in.
struct StepTracer {
    /// The term and the log positions after a step.
    private struct Marks {
        let term: Term
        let last: LogIndex
        let flushed: LogIndex
        let commit: LogIndex
        let applied: LogIndex

        init(_ engine: RaftEngine) {
            term = engine.term
            last = engine.log.last.index
            flushed = engine.log.flushed
            commit = engine.commitIndex
            applied = engine.appliedIndex
        }
    }

    private let tracer: RaftTracer
    /// The marks of the last step; nil while steps are not traced.
    private var marks: Marks?
    /// The replication modes of the peers, and the lease, when they were last traced.
    private var modes: [Progress.Mode] = []
    private(set) var hasLease = false

    init(_ tracer: RaftTracer) { self.tracer = tracer }

    /// Whether steps are traced in this iteration.
    var isOn: Bool { marks != nil }

    /// Follows the level of the tracer, which may change at any time.
    mutating func beginIteration(_ engine: inout RaftEngine) {
        marks = RaftTracer.isCompiledIn(.trace) && tracer.isEnabled(.debug) ? Marks(engine) : nil
    }

    mutating func stepped(_ engine: RaftEngine) {
        guard RaftTracer.isCompiledIn(.trace), let before = marks else { return }
        marks = Marks(engine)
        let term = engine.term
        if term != before.term {
            tracer.debug(.termChanged, "this node enters term \(term)", fields: [.term(term.rawValue)])
        }
        if engine.role == .leader, engine.log.last.index > before.last {
            let count = engine.log.last.index - before.last
            tracer.trace(
                .proposalsAppended, "\(count) entries appended, to \(engine.log.last)",
                fields: [.index(engine.log.last.index.rawValue), .count(count)])
        }
        if engine.log.flushed > before.flushed {
            let count = engine.log.flushed - before.flushed
            tracer.trace(
                .entriesFlushed, "\(count) entries are durable, to \(engine.log.flushed)",
                fields: [.index(engine.log.flushed.rawValue), .count(count)])
        }
        if engine.commitIndex > before.commit {
            tracer.trace(
                .commitAdvanced, "committed to entry \(engine.commitIndex)",
                fields: [.index(engine.commitIndex.rawValue), .term(term.rawValue)])
        }
        if engine.appliedIndex > before.applied {
            tracer.trace(
                .entriesApplied, "applied to entry \(engine.appliedIndex)",
                fields: [.index(engine.appliedIndex.rawValue)])
        }
        traceModes(engine)
    }

    func received(_ envelope: Envelope) {
        guard RaftTracer.isCompiledIn(.trace) else { return }
        let term = envelope.message.term ?? .zero
        let marks = envelope.message.marks
        tracer.trace(
            .messageReceived, "\(envelope.message.name) of node \(envelope.from.id) in term \(term)",
            fields: [
                .message(envelope.message.name), .peer(envelope.from.id.rawValue), .term(term.rawValue),
                .index(marks.index.rawValue), .count(marks.count),
            ])
    }

    func sent(_ message: Message, to peer: Member) {
        guard RaftTracer.isCompiledIn(.trace), tracer.isEnabled(.trace) else { return }
        let term = message.term ?? .zero
        let marks = message.marks
        tracer.trace(
            .messageSent, "\(message.name) to node \(peer.id) in term \(term)",
            fields: [
                .message(message.name), .peer(peer.id.rawValue), .term(term.rawValue),
                .index(marks.index.rawValue), .count(marks.count),
            ])
    }

    /// Traces each peer whose replication mode has changed since the last call.
    private mutating func traceModes(_ engine: RaftEngine) {
        let progress = engine.progress
        guard modes.count == progress.count else {
            modes = progress.map(\.mode)
            return
        }
        for slot in progress.indices where progress[slot].mode != modes[slot] {
            let peer = progress[slot]
            modes[slot] = peer.mode
            tracer.debug(
                .progressChanged,
                "node \(peer.member.id) is in state \(peer.mode.rawValue), at entry \(peer.matchIndex)",
                fields: [
                    .peer(peer.member.id.rawValue), .state(peer.mode.rawValue), .index(peer.matchIndex.rawValue),
                ])
        }
    }

    mutating func leaseChanged(to holds: Bool, _ engine: RaftEngine) {
        guard RaftTracer.isCompiledIn(.debug) else { return }
        hasLease = holds
        tracer.debug(
            .leaseChanged, "the lease of leader \(engine.member.id) \(holds ? "begins" : "has expired")",
            fields: [.term(engine.term.rawValue), .state(holds ? "held" : "lost")])
    }
}

extension Message {
    /// The log index in the message, and the number of its entries or bytes.
    fileprivate var marks: (index: LogIndex, count: Int) {
        switch self {
        case .voteRequest(let request): (request.last.index, 0)
        case .voteReply(let reply): (0, reply.isGranted ? 1 : 0)
        case .appendEntries(let request): (request.previous.index, request.entries.count)
        case .appendReply(let reply):
            switch reply.outcome {
            case .matched(let index): (index, 1)
            case .conflict(let hint): (hint.index, 0)
            }
        case .heartbeat(let beat): (beat.leaderCommit, 0)
        case .heartbeatReply(let reply): (reply.matched, 0)
        case .installSnapshot(let request): (request.snapshot.last.index, request.bytes.count)
        case .installSnapshotReply(let reply): (reply.snapshot.last.index, 0)
        case .timeoutNow(let message): (message.last.index, 0)
        case .logCorrupt(let message): (message.intact.index, 0)
        case .forwardedCommands(let message): (0, message.entries.count)
        case .report(let bytes): (0, bytes.count)
        case .readIndex, .readIndexReply, .removed, .formationQuery, .formationAnswer, .adopt, .outdatedIncarnation,
            .advertisement, .commandsRejected, .standing:
            (0, 0)
        }
    }
}
