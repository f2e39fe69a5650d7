import RaftTracing

/// A comparison of a benchmark without tracing and with each sink.
///
/// The levels are `none`, `info` and `trace`, because a healthy cluster causes no events above `info`. The benchmark
/// without tracing is repeated before each sink, because the speed of a host changes over time.
struct TraceTable: Sendable {
    /// The parameters of the benchmark, without tracing.
    var base: BenchParameters
    /// The file for lines of text, or nil for /dev/null.
    var textOutput: String?
    var output: OutputFormat

    private static let thresholds: [TraceThreshold] = [.none, .from(.info), .from(.trace)]

    /// Runs the benchmarks and prints each result at once.
    func run(with runner: BenchRunner) async throws {
        try base.validate()
        if output == .text { print(MarkdownTable.head(Self.head)) }
        var runner = runner
        var limit = Limit.unmeasured
        for sink in TraceParameters.sinks(base.level) where sink != .none {
            var untraced = try await runner.run(base)
            if untraced.limit.isMeasured { limit = untraced.limit }
            untraced.limit = limit
            runner.measuresLimit = false
            show(untraced, comparedTo: untraced)
            // At level `none` a sink receives nothing, so that only recorders make a difference.
            for threshold in Self.thresholds where threshold != .none || sink.hasRecorder {
                var parameters = base
                parameters.tracing.sink = sink
                parameters.tracing.threshold = threshold
                if sink.writesText { parameters.tracing.output = textOutput }
                var row = try await runner.run(parameters)
                row.limit = limit
                show(row, comparedTo: untraced)
            }
        }
    }

    private func show(_ row: BenchResult, comparedTo untraced: BenchResult) {
        print(output == .json ? row.json : markdown(row, comparedTo: untraced))
        flush()
    }

    private static let head = [
        "sink", "level", "clients", "ops/s", "of untraced", "p50 µs", "p99 µs", "processor µs/op", "errors", "of limit",
    ]

    private func markdown(_ row: BenchResult, comparedTo untraced: BenchResult) -> String {
        let measurement = row.measurement
        let latency = measurement.latency
        func micros(_ nanoseconds: UInt64) -> String { JSON.number(Double(nanoseconds) / 1000, 1).text }
        let ratio = measurement.operationsPerSecond / untraced.measurement.operationsPerSecond
        let processor = measurement.usage.processorSeconds / Double(max(1, latency.count)) * 1e6
        let tracing = row.parameters.tracing
        let cells = [
            tracing.isSilent ? "untraced" : tracing.sink.rawValue, tracing.threshold.defaultValueDescription,
            "\(row.parameters.clients)", BenchResult.grouped(measurement.operationsPerSecond),
            JSON.number(ratio * 100, 1).text + " %", micros(latency.median), micros(latency.p99),
            JSON.number(processor, 2).text, "\(measurement.errors)",
            row.limit.isMeasured ? JSON.number(row.ratio * 100, 1).text + " %" : "",
        ]
        return MarkdownTable.row(cells)
    }
}
