/// Decides from the time of its entries whether a state machine may run on its callers' threads (rule P13).
struct Quickness {
    /// The longest mean time of quick entries, in nanoseconds. It is about that of two wake-ups.
    static var longestEntry: UInt64 { 100_000 }
    /// The multiple of its own time for which very slow work keeps the state machine on its own thread.
    static var penalty: UInt64 { 10 }
    /// The longest such penalty in nanoseconds, since a large backlog is slow work too.
    static var longestPenalty: UInt64 { 10_000_000_000 }

    /// False at first, because nothing is known.
    private(set) var isQuick = false
    /// The time that the last entries took beyond that of quick ones. A thread that was preempted once adds little.
    private var excess: UInt64 = 0
    private var slowUntil = Instant.origin

    /// Records that this number of entries took the time from `start` to `end`.
    /// - Parameter slice: The time in nanoseconds from which work is very slow, however many entries it has.
    mutating func record(entries: Int, from start: Instant, to end: Instant, slice: UInt64) {
        guard entries > 0 else { return }
        let time = end - start
        excess += time
        excess = min(excess - min(excess, UInt64(entries) * Self.longestEntry), 2 * slice)
        if time >= slice {
            slowUntil = max(slowUntil, end + min(Self.penalty * time, Self.longestPenalty))
        }
        isQuick = excess < slice && end >= slowUntil
    }
}
