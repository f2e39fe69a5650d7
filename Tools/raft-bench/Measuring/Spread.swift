/// The median, the lowest and the highest of several measurements.
struct Spread: Hashable, Sendable {
    let median: Double
    let lowest: Double
    let highest: Double

    /// - Parameter values: At least one value, in any order.
    init(_ values: [Double]) {
        precondition(!values.isEmpty, "a median needs at least one value")
        let sorted = values.sorted()
        let middle = sorted.count / 2
        median = sorted.count % 2 == 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2
        lowest = sorted[0]
        highest = sorted[sorted.count - 1]
    }
}
