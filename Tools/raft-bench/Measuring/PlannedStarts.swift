/// The planned start times of an open-loop load, in which operations start at a constant rate however long they take.
///
/// The latency of an operation counts from its planned start. So a stall counts for all operations that it delays, and
/// not only for those that had started before it.
struct PlannedStarts: Hashable, Sendable {
    private let first: UInt64
    private let rate: Double
    private var count = 0

    /// - Parameters:
    ///   - first: The start of the first operation, in nanoseconds.
    ///   - rate: The number of operations in a second.
    init(from first: UInt64, rate: Double) {
        self.first = first
        self.rate = rate
    }

    /// Returns the planned start of the next operation, in nanoseconds.
    mutating func next() -> UInt64 {
        defer { count += 1 }
        return first + UInt64(Double(count) * 1e9 / rate)
    }
}
