/// The standard benchmarks, for comparisons between releases.
struct StandardTable: Sendable {
    /// The duration of each measurement in seconds.
    var duration: Double
    var output: OutputFormat

    private var rows: [BenchParameters] {
        let memory = [1, 16, 64, 256, 1024, 4096].map {
            BenchParameters(clients: $0, size: 16, duration: duration)
        }
        let durable = [1, 16, 64, 256, 1024].map {
            BenchParameters(
                level: .processes, storage: .lmdb, transport: .unix, clients: $0, size: 256, duration: duration)
        }
        let reads = durable.map { row in
            var row = row
            row.readRatio = 1
            return row
        }
        return memory + durable + reads
    }

    /// Runs the benchmarks and prints each result at once.
    func run(with runner: BenchRunner) async throws {
        if output == .text { print(MarkdownTable.head(Self.head)) }
        for parameters in rows {
            let row = try await runner.run(parameters)
            print(output == .json ? row.json : Self.markdown(row))
            flush()
        }
    }

    private static let head = [
        "level", "storage", "transport", "bytes", "reads", "clients", "ops/s", "p50 µs", "p99 µs", "p99.9 µs", "errors",
        "limit/s", "of limit",
    ]

    private static func markdown(_ row: BenchResult) -> String {
        let parameters = row.parameters
        let latency = row.measurement.latency
        func micros(_ nanoseconds: UInt64) -> String { BenchResult.grouped(Double(nanoseconds) / 1000) }
        let cells = [
            parameters.level.rawValue, parameters.storage.rawValue, parameters.transport.rawValue,
            "\(parameters.size)", parameters.readRatio == 1 ? "all" : "none", "\(parameters.clients)",
            BenchResult.grouped(row.measurement.operationsPerSecond), micros(latency.median), micros(latency.p99),
            micros(latency.p999), "\(row.measurement.errors)", BenchResult.grouped(row.limit.operationsPerSecond),
            JSON.number(row.ratio * 100, 1).text + " %",
        ]
        return MarkdownTable.row(cells)
    }
}
