import RaftPlatform

/// Limits the number of rejected connections that are logged, so that other processes cannot flood the log.
///
/// A sender chooses the reason with its bytes, so each sender has a quota. That of all senders is larger, so that one
/// scanner does not hide a misconfigured member or client.
package struct RejectionLogLimit {
    /// The maximum numbers of records in a minute.
    private static let quota = (perReason: 3, perSender: 10, total: 50)
    private static let minute: UInt64 = 60_000_000_000

    /// The start of the present minute, in `MonotonicClock` nanoseconds.
    private var since: UInt64 = 0
    /// The rejections that were logged in this minute. It has at most `quota.total` elements.
    private var logged: [(sender: String?, reason: String)] = []
    private var unlogged = 0

    package init() {}

    /// Counts a rejection that may be logged.
    /// - Parameter sender: The IP address of the other end; nil for all that have none.
    /// - Returns: The number of earlier rejections that were not logged; nil if this one must not be logged either.
    package mutating func next(_ reason: String, from sender: String?) -> Int? {
        next(reason, from: sender, at: MonotonicClock.nanoseconds())
    }

    /// Counts a rejection at a time in nanoseconds, which never decreases.
    package mutating func next(_ reason: String, from sender: String?, at now: UInt64) -> Int? {
        if now - since >= Self.minute {
            since = now
            logged = []
        }
        let own = logged.filter { $0.sender == sender }
        let repetitions = own.count(where: { $0.reason == reason })
        guard logged.count < Self.quota.total, own.count < Self.quota.perSender, repetitions < Self.quota.perReason
        else {
            unlogged += 1
            return nil
        }
        logged.append((sender, reason))
        defer { unlogged = 0 }
        return unlogged
    }
}
