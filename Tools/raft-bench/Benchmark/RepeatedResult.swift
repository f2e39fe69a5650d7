/// The result of a workload that was measured several times.
struct RepeatedResult: Sendable {
    /// The unit of the measured values.
    enum Unit: Sendable {
        case operationsPerSecond
        case milliseconds
        case megabytesPerSecond

        /// The unit in names of JSON fields.
        var key: String {
            switch self {
            case .operationsPerSecond: "ops_s"
            case .milliseconds: "ms"
            case .megabytesPerSecond: "mb_s"
            }
        }

        /// Returns a value with its unit.
        func text(_ value: Double) -> String {
            let number = BenchResult.grouped(value)
            return switch self {
            case .operationsPerSecond: "\(number)/s"
            case .milliseconds: "\(number) ms"
            case .megabytesPerSecond: "\(number) MB/s"
            }
        }
    }

    /// The results that only a load has. Each is a median.
    struct Load: Sendable {
        var clients: Int
        /// The median of the latency, in microseconds.
        var median: Double
        /// The 99th percentile of the latency, in microseconds.
        var p99: Double
        /// The throughput relative to the limit of this host, or nil if the limit was not measured.
        var ratio: Double?
        /// The number of failed operations in all runs.
        var errors: Int
    }

    var workload: String
    var values: Spread
    var unit: Unit
    /// The results of a load, or nil for a scenario.
    var load: Load?

    static let columns = [
        "workload", "clients", "median", "lowest", "highest", "p50 µs", "p99 µs", "of limit", "errors",
    ]

    /// The row of a table in Markdown, with the cells of `columns`.
    var markdown: String {
        let cells = [workload, load.map { "\($0.clients)" } ?? ""] + numbers
        guard let load else { return MarkdownTable.row(cells + ["", "", "", ""]) }
        let ratio = load.ratio.map { JSON.number($0 * 100, 1).text + " %" } ?? ""
        return MarkdownTable.row(
            cells + [BenchResult.grouped(load.median), BenchResult.grouped(load.p99), ratio, "\(load.errors)"])
    }

    /// The result as one line of JSON.
    var json: String {
        var fields: [(String, JSON)] = [
            ("workload", .text(workload)), (unit.key, .number(values.median, 1)),
            ("lowest_\(unit.key)", .number(values.lowest, 1)), ("highest_\(unit.key)", .number(values.highest, 1)),
        ]
        if let load {
            fields += [
                ("clients", .integer(load.clients)), ("p50_us", .number(load.median, 1)),
                ("p99_us", .number(load.p99, 1)), ("ratio", load.ratio.map { .number($0, 4) } ?? .null),
                ("errors", .integer(load.errors)),
            ]
        }
        return JSON.object(fields).text
    }

    /// The result as text for people.
    var text: String { "\(workload): median \(numbers[0]), lowest \(numbers[1]), highest \(numbers[2])" }

    private var numbers: [String] { [values.median, values.lowest, values.highest].map(unit.text) }

    /// Prints the result at once, as a row of a table or as JSON.
    func show(_ output: OutputFormat) {
        print(output == .json ? json : markdown)
        flush()
    }
}

extension RepeatedResult {
    /// Combines the runs of a benchmark. There must be at least one.
    init(_ workload: String, runs: [BenchResult]) {
        func median(_ value: (BenchResult) -> Double) -> Double { Spread(runs.map(value)).median }
        let parameters = runs[0].parameters
        // The limit is that of clients which start their next operation at once.
        let hasLimit = parameters.rate == nil && runs.allSatisfy(\.limit.isMeasured)
        self.init(
            workload: workload, values: Spread(runs.map(\.measurement.operationsPerSecond)),
            unit: .operationsPerSecond,
            load: Load(
                clients: parameters.clients, median: median { Double($0.measurement.latency.median) / 1000 },
                p99: median { Double($0.measurement.latency.p99) / 1000 }, ratio: hasLimit ? median(\.ratio) : nil,
                errors: runs.reduce(0) { $0 + $1.measurement.errors }))
    }
}
