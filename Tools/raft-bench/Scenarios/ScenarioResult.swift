/// The median, the lowest and the highest value of the repetitions of a scenario.
struct ScenarioResult: Sendable {
    let text: String
    let json: JSONResult

    /// - Parameter values: At least one value, in any order.
    init(_ scenario: Scenario, values: [Double]) {
        let (key, unit) = scenario.kind == .catchUp ? ("mb_s", "MB/s") : ("ms", "ms")
        let sorted = values.sorted()
        let median = values.median
        let lowest = sorted[0]
        let highest = sorted[sorted.count - 1]
        text =
            "\(scenario.workload): median \(median.grouped) \(unit), lowest \(lowest.grouped) \(unit), "
            + "highest \(highest.grouped) \(unit)"
        json = JSONResult(
            texts: ["workload": scenario.workload],
            numbers: [key: median, "lowest_\(key)": lowest, "highest_\(key)": highest])
    }
}
