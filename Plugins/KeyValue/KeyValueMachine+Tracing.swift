public import RaftCore
public import RaftTracing

extension KeyValueMachine: TracedStateMachine {
    /// Records leases that expire, and compactions, with this tracer from now on.
    public mutating func useTracer(_ tracer: RaftTracer) {
        reporter = StoreReporter(tracer, compacted: compactedRevision)
    }
}

/// Records the events of a store for operators. It is not a part of the replicated state.
struct StoreReporter: Sendable {
    /// The tracer behind one reference, because each read copies the store.
    private final class Shared: Sendable {
        let tracer: RaftTracer
        init(_ tracer: RaftTracer) { self.tracer = tracer }
    }

    /// The number of leases of one tick that get an event each. Thousands would push out all other events.
    static var namedLeases: Int { 16 }

    private let shared: Shared
    /// The last compacted revision that was reported.
    private var compacted: Revision
    /// The log's time before which no further compaction by the limits is reported, in nanoseconds.
    private var quietUntil: Int64 = 0

    init(_ tracer: RaftTracer, compacted: Revision) {
        shared = Shared(tracer)
        self.compacted = compacted
    }

    /// Returns a reporter with the same tracer for another state.
    func starting(at compacted: Revision) -> StoreReporter { StoreReporter(shared.tracer, compacted: compacted) }

    func leaseExpired(_ id: LeaseID, keys: Int, revision: Revision) {
        shared.tracer.info(
            .leaseExpired, "lease \(id) expired with \(keys) keys",
            fields: [TraceField("raft.lease", .string("\(id)")), .count(1), .keys(keys), .revision(revision)])
    }

    func moreLeasesExpired(_ count: Int, keys: Int, revision: Revision) {
        shared.tracer.info(
            .leaseExpired, "\(count) more leases expired with \(keys) keys",
            fields: [.count(count), .keys(keys), .revision(revision)])
    }

    /// Reports how far the limits have compacted the history, at most once in ten seconds: the limit of size may do so
    /// at each write.
    mutating func committed(compactedRevision revision: Revision, at now: Int64) {
        guard revision > compacted, now >= quietUntil else { return }
        quietUntil = now.addingClamped(10_000_000_000)
        historyCompacted(to: revision, reason: "limits")
    }

    mutating func historyCompacted(to revision: Revision, reason: String) {
        compacted = revision
        shared.tracer.info(
            .historyCompacted, "compacted the history before revision \(revision)",
            fields: [.revision(revision), .reason(reason)])
    }
}

extension TraceField {
    fileprivate static func keys(_ count: Int) -> TraceField { TraceField("raft.keys", .int(Int64(count))) }
    fileprivate static func revision(_ revision: Revision) -> TraceField { TraceField("raft.revision", .int(revision)) }
}

extension EventKind {
    fileprivate static var leaseExpired: EventKind {
        EventKind(
            "keyvalue.lease.expired", id: "f85ee18742464e07819887256eb3f109", level: .info,
            fields: "lease count keys revision",
            "A lease was not renewed in time. Its keys are deleted, and its locks are free.")
    }

    fileprivate static var historyCompacted: EventKind {
        EventKind(
            "keyvalue.history.compacted", id: "ae7c47ac169e4a1a96ed77a61fd236dd", level: .info,
            fields: "revision reason",
            "Earlier revisions cannot be read or watched any more.")
    }
}
