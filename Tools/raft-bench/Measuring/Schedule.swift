import RaftPlatform

/// The times at which a benchmark starts to measure and ends. Each client compares the clock with them.
struct Schedule: Hashable, Sendable {
    let measureFrom: UInt64
    let end: UInt64

    /// Creates a schedule that starts now with a warm-up of one fifth of `seconds` and then measures for `seconds`.
    init(seconds: Double) {
        let start = MonotonicClock.nanoseconds()
        measureFrom = start + UInt64(seconds * 0.2 * 1e9)
        end = measureFrom + UInt64(seconds * 1e9)
    }

    /// Returns whether to count an operation that ended at `instant`.
    func counts(_ instant: UInt64) -> Bool { instant >= measureFrom && instant <= end }
}
