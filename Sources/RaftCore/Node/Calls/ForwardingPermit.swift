import RaftMembership

/// The leader's signal, in its heartbeats, of whether it accepts the commands that this node forwards (rule W9).
struct ForwardingPermit: Sendable {
    /// The term of the last heartbeat.
    private(set) var term = Term.zero
    /// The reason why the leader appends none of them.
    private(set) var obstacle: ForwardingObstacle?
    /// Whether this node may forward only commands that free space (rule D15).
    private(set) var isQuorumLowOnSpace = false
    /// The arrival of the last heartbeat that said that the write lock is held; nil if none has.
    private(set) var lastLocked: Instant?
    /// The arrival of the first and of the last heartbeat in a row that named an obstacle.
    private var first = Instant.origin
    private var last = Instant.origin

    /// The time for which the leader has named an obstacle, in nanoseconds.
    private var duration: UInt64 { last - first }

    /// - Parameter span: The time without heartbeats after which an obstacle counts as a new one.
    mutating func recordHeartbeat(_ heartbeat: Heartbeat, at now: Instant, afterSilence span: UInt64) {
        if obstacle == nil || term != heartbeat.term || now - last > span {
            first = now
        }
        isQuorumLowOnSpace = heartbeat.obstacle == .quorumLowOnSpace
        term = heartbeat.term
        if heartbeat.obstacle == .writeLocked {
            lastLocked = now
        }
        obstacle = heartbeat.obstacle?.rejectsAll == true ? heartbeat.obstacle : nil
        last = now
    }

    /// Returns the obstacle for which calls are rejected. A transient one must have lasted for two election timeouts.
    func lastingObstacle(_ engine: inout RaftEngine) -> ForwardingObstacle? {
        guard let obstacle, engine.leader != nil, term == engine.term else { return nil }
        return !obstacle.isTransient || hasLasted(timeouts: 2, engine.options) ? obstacle : nil
    }

    /// Returns whether the leader of `term` can connect to this node and hear it; nil before its first heartbeat.
    func isLinked(in term: Term) -> Bool? { self.term == term ? obstacle?.isMissingLink != true : nil }

    /// Returns whether the leader has named an obstacle for this number of election timeouts.
    func hasLasted(timeouts: UInt64, _ options: EngineOptions) -> Bool {
        duration >= timeouts * options.electionTimeout.upperBound
    }
}
