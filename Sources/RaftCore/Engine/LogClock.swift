import RaftMembership

/// This node's view of the log's time, the replicated clock that entries carry, in nanoseconds (rule K3).
///
/// A leader advances it at the rate of its own clock, and stamps entries with it. Applying an entry never sets the time
/// back, so a timestamp that is too early only delays what is due. One that is too late would expire a lease early.
package struct LogClock: Hashable, Sendable {
    /// The time of the last applied entry.
    private var applied: UInt64 = 0
    /// The time that the leader of `term` had at `since`, or before.
    private var time: UInt64 = 0
    private var term = Term.zero
    private var since = Instant.origin
    /// Whether a leader's time is paused, because no client could renew its lease.
    private(set) var isTimePaused = false
    /// The time by which a leader's applied index trails its last index.
    private var applying = Lag()

    /// Begins the leadership of `term`.
    /// - Parameter last: The term of the last entry. The time of another leader may be ahead of that entry's, by the
    ///   length of an election that it has not counted.
    mutating func lead(_ term: Term, after last: Term, at now: Instant) {
        if self.term != last {
            time = 0
        }
        self.term = term
        since = now
        isTimePaused = false
        applying = Lag()
    }

    /// Records a leader's applied and last index. Returns for how long an entry has waited to be applied, at least.
    mutating func measureStall(applied: LogIndex, last: LogIndex, at now: Instant) -> UInt64 {
        applying.update(reached: applied, next: last, at: now)
        return applying.waited(at: now)
    }

    /// Pauses or resumes a leader's time. Call `advance` first.
    mutating func setTimePaused(_ isTimePaused: Bool) { self.isTimePaused = isTimePaused }

    /// Returns a leader's time at `now`.
    /// - Parameter longest: The longest time since the last `advance` that counts. During a longer pause, no client
    ///   could renew its lease.
    func read(at now: Instant, longest: UInt64) -> UInt64 {
        let passed = !isTimePaused && now - since <= longest ? now - since : 0
        return min(max(time + passed, applied, 1), maximumWireValue - 1)
    }

    /// Sets a leader's time to the value that was read at `now`.
    mutating func advance(to time: UInt64, at now: Instant) {
        assert(time >= self.time, "a leader's time never decreases")
        self.time = time
        since = now
    }

    /// Records the time in a heartbeat of the leader of `term`.
    mutating func hear(_ time: UInt64, in term: Term, at now: Instant) {
        if term != self.term || time > self.time {
            self.time = time
            self.term = term
            since = now
        }
    }

    mutating func catchUp(withApplied time: UInt64) { applied = max(applied, time) }

    /// Returns an estimate of the leader's time. It stops advancing `longest` nanoseconds after the last heartbeat.
    func estimate(at now: Instant, longest: UInt64) -> UInt64 {
        time == 0 ? applied : max(time + min(now - since, longest), applied)
    }
}

extension RaftEngine {
    /// Returns the log's time: on a leader the timestamp that an entry gets now, on another node an estimate.
    func logTime(at now: Instant) -> UInt64 {
        guard role == .leader else { return logClock.estimate(at: now, longest: options.heartbeatInterval) }
        return logClock.read(at: now, longest: options.electionTimeout.upperBound)
    }

    /// Advances a leader's time to the current step, so that a later pause of this node does not set it back.
    mutating func advanceLogTime() {
        guard role == .leader else { return }
        logClock.advance(to: logTime(at: now), at: now)
    }

    /// Advances a leader's time, and decides whether it runs until the next heartbeat. The decision is made here and
    /// not for each timestamp, so that it costs a write nothing.
    mutating func reviewLogTime() {
        // Without this, an idle period would look like a pause of this node.
        advanceLogTime()
        // Applying is the last step of a renewal, so this also shows a disk that stalls, a quorum that is missing, and
        // a long queue of slow commands.
        let stall = logClock.measureStall(applied: appliedIndex, last: log.last.index, at: now)
        let isStalled = stall > options.electionTimeout.upperBound
        logClock.setTimePaused(isStalled || leadership.admission.pausesTime)
    }

    mutating func admissionChanged(_ notice: AdmissionNotice) {
        guard role == .leader else { return }
        leadership.admission = notice
        reviewLogTime()
    }

    /// Returns the timestamp for a leader's entries and heartbeats; nil on another node.
    mutating func stamp() -> UInt64? {
        advanceLogTime()
        return role == .leader ? logTime(at: now) : nil
    }
}
