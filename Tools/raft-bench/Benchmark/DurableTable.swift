/// The benchmarks of a cluster as operators run it: three processes of raftd on Unix sockets, with storage on disk.
///
/// Each row shows the median of several runs. The table takes minutes, and some gigabytes of memory and disk for the
/// last row.
struct DurableTable: Sendable {
    /// The duration of each measurement in seconds.
    var duration: Double
    /// The number of runs for each row.
    var runs: Int
    var output: OutputFormat

    /// Returns the parameters of a load.
    private func load(clients: Int, readRatio: Double = 0) -> BenchParameters {
        BenchParameters(
            level: .processes, storage: .lmdb, transport: .unix, clients: clients, size: 256, readRatio: readRatio,
            duration: duration, tracing: .raftd)
    }

    /// Runs the benchmarks and prints each row at once.
    func run(with runner: BenchRunner) async throws {
        if output == .text { print(MarkdownTable.head(RepeatedResult.columns)) }
        var highest: (throughput: Double, clients: Int) = (0, 1)
        for clients in [1, 64, 1024] {
            let writes = RepeatedResult("writes", runs: try await runner.run(load(clients: clients), times: runs))
            writes.show(output)
            if writes.values.median > highest.throughput { highest = (writes.values.median, clients) }
        }
        for clients in [1, 64, 1024] {
            let reads = try await runner.run(load(clients: clients, readRatio: 1), times: runs)
            RepeatedResult("linearizable reads", runs: reads).show(output)
        }
        var half = load(clients: highest.clients)
        half.rate = max(1, highest.throughput / 2)
        RepeatedResult("writes at half of the highest load", runs: try await runner.run(half, times: runs)).show(output)

        let cluster = load(clients: 1)
        let scenarios = [
            Scenario(.failover, of: cluster, repetitions: 10 * runs),
            Scenario(.restart, of: cluster, repetitions: runs, keys: 100_000, entries: 1_000_000),
            Scenario(.catchUp, of: cluster, repetitions: runs, keys: 16_384),
        ]
        for scenario in scenarios { try await runner.run(scenario).show(output) }
    }
}
