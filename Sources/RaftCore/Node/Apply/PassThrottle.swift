/// Limits how often the applier's thread is woken for entries that nobody waits for, as on a busy follower (rule P13).
struct PassThrottle {
    /// The length of an interval in nanoseconds, and so the longest delay of an entry.
    static var interval: UInt64 { 1_000_000 }
    /// The number of passes in an interval that show a busy node.
    static var burst: Int { 4 }

    /// The end of the present interval.
    private(set) var end = Instant.origin
    private var count = 0

    /// Counts a commit, and returns whether its entries may be passed at once.
    mutating func admits(at now: Instant) -> Bool {
        if now >= end {
            // A node that was busy probably still is, so it gets no new burst.
            count = count > Self.burst && now < end + Self.interval ? Self.burst : 0
            end = now + Self.interval
        }
        count += 1
        return count <= Self.burst
    }
}
