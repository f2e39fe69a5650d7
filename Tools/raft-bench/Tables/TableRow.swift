/// One line of a table of measurements with their goals.
struct TableRow: Sendable {
    enum Goal: Sendable {
        case atMost(Double)
        case atLeast(Double)
        /// A goal that has no number.
        case described(String)
    }

    static let columns = ["case", "measured", "goal", "details"]

    let workload: String
    let value: Double
    let unit: String
    /// The goal; nil if the value can only be compared with that of another release.
    let goal: Goal?
    /// Further numbers. Their names end with their units.
    let details: [(name: String, value: Double)]
    /// Lists of numbers for drawings, which only the JSON has.
    var series: [String: [Double]] = [:]
    /// The name for `--rows`, if this line was measured together with those of another name.
    var name: String?

    init(_ workload: String, _ value: Double, unit: String, goal: Goal?, details: [(String, Double)]) {
        self.workload = workload
        self.value = value
        self.unit = unit
        self.goal = goal
        self.details = details
    }

    /// Creates a line for the factor by which an event raises the 99th percentile of a load.
    /// - Parameter runs: The load before and during the event; at least one run.
    init(comparing runs: [(before: Measurement, during: Measurement)], _ workload: String, goal: Goal) {
        func details(_ prefix: String, _ loads: [Measurement]) -> [(String, Double)] {
            [
                ("ops_s", loads.median(\.operationsPerSecond)),
                ("p50_ms", loads.median { Double($0.latency.median) / 1e6 }),
                ("p99_ms", loads.median(\.p99Milliseconds)),
                ("longest_ms", Double(loads.map(\.latency.longest).max() ?? 0) / 1e6),
                ("errors", Double(loads.reduce(0) { $0 + $1.errors })),
            ].map { (prefix + $0, $1) }
        }
        // A load of which no operation has ended has no percentile, and has not reached any goal.
        let factors = runs.map { $1.latency.count == 0 ? .infinity : $1.p99Milliseconds / $0.p99Milliseconds }
        self.init(
            workload, factors.median, unit: "× what it was", goal: goal,
            details: factors.range + details("before_", runs.map(\.before)) + details("during_", runs.map(\.during))
                + [("during_s", runs.median(\.during.seconds))])
    }

    /// The row in Markdown.
    var text: String {
        let verdict =
            switch goal {
            case .atMost(let limit): "at most \(Self.text(limit)): \(value <= limit ? "reached" : "MISSED")"
            case .atLeast(let limit): "at least \(Self.text(limit)): \(value >= limit ? "reached" : "MISSED")"
            case .described(let text): text
            case nil: ""
            }
        let rest = details.map { "\($0.name) \(Self.text($0.value))" }.joined(separator: ", ")
        return BenchTable.markdown([workload, "\(Self.text(value)) \(unit)", verdict, rest])
    }

    /// Returns the JSON of this line of the row with the name `row`.
    func json(of row: String) -> JSONResult {
        var json = JSONResult(
            texts: ["row": name ?? row, "workload": workload, "unit": unit],
            numbers: ["value": value],
            objects: ["details": Dictionary(details.map { ($0.name, $0.value) }) { $1 }],
            series: series.isEmpty ? [:] : ["timeline": series])
        switch goal {
        case .atMost(let limit): json.numbers["at_most"] = limit
        case .atLeast(let limit): json.numbers["at_least"] = limit
        case .described(let text): json.texts["goal"] = text
        case nil: break
        }
        return json
    }

    private static func text(_ number: Double) -> String {
        guard number.isFinite else { return "\(number)" }
        if abs(number) < 100, number != number.rounded() { return "\((number * 100).rounded() / 100)" }
        return (number < 0 ? "-" : "") + abs(number).grouped
    }
}
