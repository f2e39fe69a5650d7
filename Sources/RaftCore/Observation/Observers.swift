import RaftMembership

/// The driver's measurements, counters and subscribers.
struct Observers {
    let started: Instant
    /// Whether steps are traced in this turn.
    var isTracing = false
    var latencies = LatencyTracker()
    var slowness = SlownessWatch()
    var tally = DriverTally()
    var subscribers = Subscribers()
    /// The replication modes of the peers when they were last traced.
    var tracedModes: [Progress.Mode] = []
    var tracedMarks: Driver.TracedMarks?
    var tracedLease = false

    /// Records that all entries up to `index` are committed.
    /// - Parameter count: the number of newly committed entries.
    mutating func committed(through index: LogIndex, count: Int, at now: Instant) {
        tally.committed &+= UInt64(count)
        latencies.committed(through: index, count: count, at: now)
    }

    /// Records that proposals were appended.
    /// - Parameter count: the number of proposals. The last one is at `index`.
    mutating func accepted(through index: LogIndex, count: Int, at now: Instant) {
        tally.accepted &+= UInt64(count)
        latencies.appended(through: index, count: count, at: now)
    }

    /// Records that the machine has applied all entries up to `index`.
    /// - Parameter earlier: the applied index before this call.
    mutating func applied(through index: LogIndex, after earlier: LogIndex, at now: Instant) {
        latencies.applied(through: index, at: now)
        tally.applied(through: index, after: earlier)
    }

    init(started: Instant) { self.started = started }

    mutating func readFailed(_ id: UInt64? = nil) {
        tally.reads.failed &+= 1
        if let id { latencies.readFailed(id) }
    }
}
