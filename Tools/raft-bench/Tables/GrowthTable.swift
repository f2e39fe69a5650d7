/// The cost of a write as the number of keys, the size of values or the number of nodes grows.
struct GrowthTable: Sendable {
    enum Row: String, TableRowName { case keys, size, nodes }

    /// The highest number of keys. The other numbers of keys are shares of it.
    let keys: Int
    let runs: Int
    /// The shortest duration of a run, in seconds.
    let duration: Double

    /// Returns the loads of a row. Each run lasts until a snapshot, so that it includes their cost.
    func loads(of row: Row) -> [BenchParameters] {
        func load(keys: Int, size: Int = 256, clients: Int = 1024, nodes: Int = 3) -> BenchParameters {
            var load = BenchTable.durable(clients: clients, duration: duration)
            load.keys = max(1, keys)
            load.size = size
            load.nodes = nodes
            load.snapshots = 1
            load.tracing.sink = .raftd
            return load
        }
        switch row {
        case .keys: return [1000, 100, 10, 1].map { load(keys: keys / $0) }
        case .size:
            // Few keys and fewer clients, so that large values fit into memory.
            let steps = [(16, 1024), (256, 1024), (4 << 10, 256), (64 << 10, 64), (1 << 20, 16)]
            return steps.map { load(keys: keys / 10_000, size: $0, clients: $1) }
        case .nodes: return [1, 3, 5, 7].map { load(keys: keys / 100, nodes: $0) }
        }
    }

    /// Measures rows, and prints each result at once.
    func run(_ rows: [Row], printer: Printer) async throws {
        printer.showHead(TableRow.columns)
        try await printer.showRows(rows) { row, show in
            for load in loads(of: row) {
                let results = try await LoadedCluster.filled(load) { cluster in
                    try await repeated(runs) { try await cluster.measure() }
                }
                let rates = results.map(\.measurement.operationsPerSecond)
                let counts = [
                    ("keys", load.keys), ("size", load.size), ("nodes", load.nodes), ("clients", load.clients),
                ]
                try show(
                    TableRow(
                        "\(Double(load.keys).grouped) keys, \(Double(load.size).grouped) bytes, \(load.nodes) nodes",
                        rates.median, unit: "writes/s", goal: nil,
                        details: counts.map { ($0, Double($1)) } + rates.range + results.details))
            }
        }
    }
}
