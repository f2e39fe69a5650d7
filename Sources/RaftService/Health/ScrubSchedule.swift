import RaftClient
import RaftCore

/// The decision when a leader begins a scrub (rule C19).
struct ScrubSchedule {
    /// The longest wait for the first scrub. No member stores the time of the last one, so a cluster that restarts
    /// every day would otherwise never have any.
    private static let firstDelay = Duration.seconds(3600)
    /// The wait before a request is retried, if its entry has not been applied.
    private static let retryDelay = Duration.seconds(60)

    private let interval: Duration
    private let start: Duration
    private var nextAttempt = Duration.zero

    /// - Parameters:
    ///   - interval: The value of `RaftOptions.scrubInterval`.
    ///   - start: The start of the node, on a steady clock.
    init(interval: Duration, start: Duration) {
        self.interval = interval
        self.start = start
    }

    /// Returns whether the node of this report must request a scrub now.
    /// - Parameters:
    ///   - now: The time on the steady clock.
    ///   - timeOfDay: The time in milliseconds since 1970.
    mutating func beginScrub(_ own: MemberReport, now: Duration, timeOfDay: UInt64) -> Bool {
        guard interval > .zero, own.status.role == .leader, own.state == .ready, now >= nextAttempt else {
            return false
        }
        // The views of a transfer and a scrub would retain disk space together.
        guard own.status.peers.allSatisfy({ $0.snapshot == nil }) else { return false }
        guard !own.digests.contains(where: \.digest.isPending) else { return false }
        let times = [own.maintenance?.verify, own.maintenance?.scrub].compactMap { $0 }.filter { $0 <= timeOfDay }
        if let last = times.max() {
            guard .milliseconds(timeOfDay - last) >= interval else { return false }
        } else {
            guard now - start >= min(interval, Self.firstDelay) else { return false }
        }
        nextAttempt = now + min(interval, Self.retryDelay)
        return true
    }
}
