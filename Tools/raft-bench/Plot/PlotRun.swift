import Foundation

/// A benchmark with different numbers of clients, whose results are drawn.
struct PlotRun: Sendable {
    /// The parameters of the benchmark, except the number of clients.
    var base: BenchParameters
    /// The number of runs for each number of clients.
    var runs: Int
    /// The name of the measured system.
    var name: String
    /// The SVG file to write.
    var file: String
    /// The results of other systems.
    var others: [PlotSeries]
    var output: OutputFormat

    /// Runs the benchmarks, prints each result at once, and writes the file.
    func run(with runner: BenchRunner) async throws {
        if output == .text { print(MarkdownTable.head(RepeatedResult.columns)) }
        var points: [PlotSeries.Point] = []
        for clients in [1, 4, 16, 64, 256, 1024] {
            var parameters = base
            parameters.clients = clients
            let result = RepeatedResult(workload, runs: try await runner.run(parameters, times: runs))
            result.show(output)
            points.append(
                PlotSeries.Point(
                    clients: clients, operationsPerSecond: result.values.median, p99: result.load?.p99 ?? 0))
        }
        let plot = ClientPlot(title: title, series: [PlotSeries(name, results: points)] + others)
        do {
            try plot.svg.write(toFile: file, atomically: true, encoding: .utf8)
        } catch {
            throw BenchError("cannot write \(file): \(error.localizedDescription)")
        }
    }

    private var workload: String {
        switch base.readRatio {
        case 0: "writes"
        case 1: "linearizable reads"
        default: "writes with \(JSON.number(base.readRatio * 100, 0).text) % reads"
        }
    }

    /// The workload and the cluster in one line.
    private var title: String {
        "\(workload.prefix(1).uppercased())\(workload.dropFirst()) of \(base.size) bytes, "
            + "\(base.nodes) nodes on one host, storage \(base.storage == .memory ? "in memory" : "on disk")"
    }
}
