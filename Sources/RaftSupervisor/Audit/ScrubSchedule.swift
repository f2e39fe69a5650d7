import RaftCore
import RaftMembership

/// The schedule of a leader's scrubs (rule C19).
///
/// The interval is proportional to the cost, so a small state is compared often, and scrubs have a duty cycle of about
/// 0.1 %.
struct ScrubSchedule {
    /// The shortest interval, which is also the delay before the first scrub, and before a lost request is retried.
    static let shortestInterval = Duration.seconds(10)

    private let longestInterval: Duration
    /// The entry of this node's last comparison, and the time at which it was first seen. Zero stands for the start.
    private var last: (index: LogIndex, time: Duration)?
    private var nextAttempt = Duration.zero

    /// - Parameter longestInterval: The value of `RaftOptions.scrubInterval`.
    init(longestInterval: Duration) { self.longestInterval = longestInterval }

    /// Records the comparisons of this node. A follower does that too, so that it keeps the schedule when it leads.
    mutating func observe(_ own: StateEvidence, at now: Duration) {
        guard own.lastCompared != last?.index else { return }
        last = (own.lastCompared, now)
    }

    /// Returns whether a leader must request a scrub now.
    mutating func beginScrub(_ own: StateEvidence, _ members: [StateEvidence], at now: Duration) -> Bool {
        guard let last, longestInterval > .zero, own.status.keepsUp, !own.isComputing, now >= nextAttempt else {
            return false
        }
        // The views of a transfer and a scrub would retain disk space together.
        guard own.status.peers.allSatisfy({ $0.snapshot == nil }) else { return false }
        guard now - last.time >= min(interval(own, members), longestInterval) else { return false }
        nextAttempt = now + min(Self.shortestInterval, longestInterval)
        return true
    }

    private func interval(_ own: StateEvidence, _ members: [StateEvidence]) -> Duration {
        guard !own.digests.isEmpty else { return Self.shortestInterval }
        // A member that has restarted may have replayed its log to another state.
        let mayHaveChanged =
            own.status.lastChange ?? .zero > own.lastCompared
            || members.contains { $0.status.keepsUp && $0.lastCompared < own.lastCompared }
        // Equal states cost the same, so a longer time is a stall. A member that has failed may have read only a part.
        let digests = members.compactMap { $0.digests.last { $0.microseconds != nil } }
        let fastest = digests.filter { $0.format != nil }.compactMap(\.microseconds).min()
        guard mayHaveChanged, let duration = fastest ?? digests.compactMap(\.microseconds).max() else {
            return longestInterval
        }
        return max(Self.shortestInterval, .microseconds(duration) * 1000)
    }
}
