import RaftMembership
import Synchronization

/// The leaders' time, which entries of sessions carry. It continues from the last time in the log, at the pace of the
/// present leader's clock. It stops without a leader, so that a session does not expire because of a long election.
struct LogClock {
    private var term = Term.zero
    private var base: UInt64 = 0
    private var since = Instant.origin

    /// Returns the leader's time.
    /// - Parameters:
    ///   - term: The term of the calling leader.
    ///   - applied: The latest leader's time in the applied entries. Entries that are not applied yet may have a later
    ///     time; the returned time then has no effect (see `SessionTable.advance`).
    mutating func time(at now: Instant, in term: Term, applied: UInt64) -> UInt64 {
        if term != self.term || applied > base + (now - since) {
            self.term = term
            base = max(applied, 1)
            since = now
        }
        return min(base + (now - since), maximumWireValue - 1)
    }
}

/// The session counts that the applier reports to the driver. May be used from any thread.
package final class SessionGauge: Sendable {
    private let sessions = Atomic<Int>(0)
    private let leaderTime = Atomic<UInt64>(0)

    package init() {}

    /// The number of open sessions.
    package var count: Int { sessions.load(ordering: .relaxed) }
    var time: UInt64 { leaderTime.load(ordering: .relaxed) }

    func show(_ table: SessionTable) {
        sessions.store(table.count, ordering: .relaxed)
        leaderTime.store(table.time, ordering: .relaxed)
    }
}
