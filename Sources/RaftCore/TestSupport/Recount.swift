/// A comparison of running totals with the collections that they summarise (rule P4).
///
/// A total that leaks rejects calls only when it reaches its limit, which may take weeks. A recount shows the first
/// byte. Only the simulator and tests make one.
package struct Recount {
    /// A description of each total that is wrong.
    package private(set) var mismatches: [String] = []

    mutating func compare(_ name: String, _ total: Int, with actual: Int) {
        guard total != actual else { return }
        mismatches.append("\(total) \(name) instead of \(actual)")
    }
}
