/// One line of the table of the key-value store.
struct KeyValueResult: Sendable {
    enum Goal: Sendable {
        case atMost(Double)
        case atLeast(Double)
    }

    let workload: String
    let value: Double
    let unit: String
    /// The goal; nil if the value can only be compared with that of another release.
    let goal: Goal?
    /// Further numbers. Their names end with their units.
    let details: [(name: String, value: Double)]

    init(_ workload: String, _ value: Double, unit: String, goal: Goal?, details: [(String, Double)]) {
        self.workload = workload
        self.value = value
        self.unit = unit
        self.goal = goal
        self.details = details
    }

    /// The row in Markdown.
    var text: String {
        let verdict =
            switch goal {
            case .atMost(let limit): "at most \(Self.text(limit)): \(value <= limit ? "reached" : "MISSED")"
            case .atLeast(let limit): "at least \(Self.text(limit)): \(value >= limit ? "reached" : "MISSED")"
            case nil: ""
            }
        let rest = details.map { "\($0.name) \(Self.text($0.value))" }.joined(separator: ", ")
        return BenchTable.markdown([workload, "\(Self.text(value)) \(unit)", verdict, rest])
    }

    func json(of row: KeyValueTable.Row, keys: Int) -> JSONResult {
        var json = JSONResult(
            texts: ["row": row.rawValue, "workload": workload, "unit": unit],
            numbers: ["value": value, "keys": Double(keys)],
            objects: ["details": Dictionary(details.map { ($0.name, $0.value) }) { $1 }])
        switch goal {
        case .atMost(let limit): json.numbers["at_most"] = limit
        case .atLeast(let limit): json.numbers["at_least"] = limit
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
