import RaftPlatform

/// Limits the number of rejected connections that are traced, so that other processes cannot flood the log.
package struct RefusalLimit {
    private static let perSecond = 10

    /// The start of the present second, in `MonotonicClock` nanoseconds.
    private var since: UInt64 = 0
    private var traced = 0
    private var untold = 0

    package init() {}

    /// Counts a rejection that may be traced.
    /// - Returns: The number of earlier rejections that were not traced; nil if this one must not be traced either.
    package mutating func next() -> Int? {
        let now = MonotonicClock.nanoseconds()
        if now - since >= 1_000_000_000 {
            since = now
            traced = 0
        }
        guard traced < Self.perSecond else {
            untold += 1
            return nil
        }
        traced += 1
        defer { untold = 0 }
        return untold
    }
}
