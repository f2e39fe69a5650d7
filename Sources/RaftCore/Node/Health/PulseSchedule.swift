import RaftMembership

/// Decides when a leader appends a pulse: after one health deadline in which its log has not grown (rule H5).
///
/// It samples the log with each heartbeat, so that a write need not record its time.
struct PulseSchedule {
    /// The number of uncommitted or unwritten entries at which pulses stop, because no snapshot could remove them.
    static let maximumBacklog = 100

    /// The last entry of the log, and the time at which it was first seen there.
    private var last = LogID.zero
    private var since = Instant.origin

    /// Records the end of the log.
    mutating func observe(_ last: LogID, at now: Instant) {
        guard last != self.last else { return }
        self.last = last
        since = now
    }

    /// Returns whether a pulse is due. It stays due until an entry is appended.
    mutating func isDue(_ engine: inout RaftEngine, at now: Instant) -> Bool {
        observe(engine.log.last, at: now)
        guard now - since >= engine.options.healthDeadline else { return false }
        return last.index - min(engine.commitIndex, engine.log.flushed) < Self.maximumBacklog
    }
}
