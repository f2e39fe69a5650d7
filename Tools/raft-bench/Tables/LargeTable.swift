import RaftProcesses

/// The goals for throughput and tail latency with a large state, measured with three processes of raftd.
struct LargeTable: Sendable {
    enum Row: String, TableRowName {
        case throughput
        case tail
        case transfer
    }

    /// The number of keys of the large state. The small states and the snapshot to transfer are shares of it.
    let keys: Int
    let runs: Int
    /// The shortest duration of a load, in seconds.
    let duration: Double
    /// The number of snapshots of each node over which a tail is measured.
    let snapshots: Int

    /// Measures rows, and prints each result at once.
    func run(_ rows: [Row], printer: Printer) async throws {
        guard keys >= 1000 else { throw BenchError("--keys must be at least 1000 for this table", isUsage: true) }
        guard snapshots > 0 else { throw BenchError("--snapshots must be at least 1 for this table", isUsage: true) }
        printer.showHead(TableRow.columns)
        // The large state takes long to fill, so it is filled once.
        let shared = rows.filter { $0 == .throughput || $0 == .tail }
        try await printer.showRows(rows.filter { !shared.dropFirst().contains($0) }) { row, show in
            switch row {
            case .throughput, .tail:
                try await LoadedCluster.filled(load(keys: keys)) { large in
                    if shared.contains(.throughput) { try show(try await throughput(of: large)) }
                    guard shared.contains(.tail) else { return }
                    let result = try await tail(of: large)
                    large.processes.killAll()
                    let small = try await LoadedCluster.filled(load(keys: keys / 100)) { try await tail(of: $0) }
                    try show(Self.tailRow(result, against: small))
                }
            case .transfer: try show(try await transfer())
            }
        }
    }

    private func load(keys: Int) -> BenchParameters {
        var load = BenchTable.durable(clients: 1024, duration: duration)
        load.keys = keys
        load.tracing.sink = .raftd
        return load
    }

    // MARK: Throughput

    /// Compares two clusters that take turns. Each run lasts until a snapshot, so that it includes their cost.
    private func throughput(of large: LoadedCluster) async throws -> TableRow {
        let pairs = try await LoadedCluster.filled(load(keys: keys / 100)) { small in
            try await repeated(runs) {
                (
                    large: try await large.measure { $0.snapshots = 1 },
                    small: try await small.measure { $0.snapshots = 1 }
                )
            }
        }
        let ratios = pairs.map { $0.large.measurement.operationsPerSecond / $0.small.measurement.operationsPerSecond }
        return TableRow(
            "\(Double(keys).grouped) keys: throughput, against \(Double(keys / 100).grouped) keys", ratios.median,
            unit: "×", goal: .atLeast(0.65),
            details: ratios.range + pairs.map(\.large).details + pairs.map(\.small).details.map { ("small_\($0)", $1) })
    }

    // MARK: Tails

    /// Measures one long run. A percentile needs many snapshots more than it needs repetitions.
    private func tail(of cluster: LoadedCluster) async throws -> BenchResult {
        try await cluster.measure {
            $0.rate = 25_000
            $0.snapshots = snapshots
        }
    }

    /// Returns the row that compares the 99th percentiles of two states.
    static func tailRow(_ large: BenchResult, against small: BenchResult) -> TableRow {
        var row = TableRow(
            "\(Double(large.parameters.keys).grouped) keys: 99th percentile at 25,000 writes/s, against "
                + "\(Double(small.parameters.keys).grouped) keys",
            large.measurement.p99Milliseconds / small.measurement.p99Milliseconds, unit: "×", goal: .atMost(2),
            details: tailDetails(large) + tailDetails(small).map { ("small_\($0)", $1) })
        row.name = Row.tail.rawValue
        row.series = large.measurement.series
        for (name, numbers) in small.measurement.series { row.series["small_\(name)"] = numbers }
        return row
    }

    private static func tailDetails(_ result: BenchResult) -> [(String, Double)] {
        let parameters = result.parameters
        let measurement = result.measurement
        return [("keys", Double(parameters.keys)), ("rate", parameters.rate ?? .nan)] + [result].details + [
            ("p999_ms", result.latencies[2] / 1000), ("duration_s", measurement.seconds),
            ("snapshots", Double(result.snapshotRounds)),
        ]
    }

    // MARK: Transfer

    private func transfer() async throws -> TableRow {
        // 1 GiB for a million keys.
        let scenario = Scenario(.catchUp, of: load(keys: 1), repetitions: runs, keys: keys * 16_384 / 1_000_000)
        let bytes = scenario.cluster.keys * scenario.cluster.size
        let probe = BandwidthProbe(bytes: min(bytes, 256 << 20))
        let bandwidth = try await repeated(runs) { try probe.run() / 1e6 }.median
        let rates = try await BenchRunner().measure(scenario)
        let shares = rates.map { $0 / bandwidth }
        return TableRow(
            "a snapshot of \(Double(bytes >> 20).grouped) MiB to an empty follower", shares.median,
            unit: "of the disk's bandwidth", goal: .atLeast(0.3),
            details: shares.range + [("mb_s", rates.median), ("disk_mb_s", bandwidth)])
    }
}
