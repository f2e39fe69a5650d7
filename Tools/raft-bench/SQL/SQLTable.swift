#if SQLite
import RaftProcesses

/// The goals for replicated SQLite, measured with three processes of raftd that run the state machine `sql`.
struct SQLTable: Sendable {
    enum Row: String, TableRowName {
        case oneClient = "one-client"
        case queries
        case large
        case join
    }

    /// The size of the large database.
    let mebibytes: Int
    let runs: Int
    /// The duration of a load, in seconds. A slow query takes one and a half times as long.
    let duration: Double

    /// Measures rows, and prints each result at once.
    func run(_ rows: [Row], printer: Printer) async throws {
        guard (1...1 << 20).contains(mebibytes) else {
            throw BenchError("--database must be between 1 and 1048576 MiB", isUsage: true)
        }
        printer.showHead(TableRow.columns)
        // The large database takes long to fill, so it is filled once.
        let shared = rows.filter { $0 == .large || $0 == .join }
        try await printer.showRows(rows.filter { !shared.dropFirst().contains($0) }) { row, show in
            try await SQLCluster.running(duration: duration, spares: row == shared.first ? 1 : 0) { cluster in
                switch row {
                case .oneClient: try await oneClient(of: cluster, show: show)
                case .queries: try await SlowQueries(cluster: cluster, runs: runs).measure().forEach(show)
                case .large, .join:
                    let database = try await LargeDatabase(filling: cluster, mebibytes: mebibytes, runs: runs)
                    if shared.contains(.large) {
                        try await database.underWrites().forEach(show)
                        try show(try await database.restart())
                    }
                    if shared.contains(.join) { try await database.join().forEach(show) }
                }
            }
        }
    }

    /// Compares the cluster with one of the key-value store. They take turns.
    private func oneClient(of cluster: SQLCluster, show: (TableRow) throws -> Void) async throws {
        try await LoadedCluster.filled(cluster.loaded.parameters) { store in
            let pairs = try await repeated(runs) {
                (sql: try await cluster.insert(clients: 1), store: try await store.measure())
            }
            let ratios = pairs.map {
                $0.sql.measurement.operationsPerSecond / $0.store.measurement.operationsPerSecond
            }
            let other = pairs.map(\.store).details.map { ("store_\($0)", $1) }
            try show(
                TableRow(
                    "one insert in each transaction, 1 client", ratios.median, unit: "× the key-value store",
                    goal: .atLeast(0.8), details: ratios.range + pairs.map(\.sql).details + other))

            let writes = max(10, Int(pairs.median { Double($0.sql.measurement.latency.count) }))
            let ours = try await SyncCounter.syncs(for: writes, of: SQLCluster.inserts, on: cluster.loaded)
            let others = try await SyncCounter.syncs(for: writes, of: .random(store.parameters), on: store)
            // Work in the background, such as a checkpoint, adds a few syncs for many writes.
            try show(
                TableRow(
                    "… on the node with the most syncs", ours.max() ?? .nan, unit: "syncs for each write",
                    goal: .atMost(1.05),
                    details: [("writes", Double(writes))] + ours.enumerated().map { ("node_\($0 + 1)", $1) }
                        + [("store", others.max() ?? .nan)]))
        }
    }
}
#endif
