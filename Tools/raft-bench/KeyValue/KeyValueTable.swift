import RaftKeyValue
import RaftProcesses

/// The cases in which users of key-value stores complain about time or memory, measured with processes of raftd.
struct KeyValueTable: Sendable {
    enum Row: String, TableRowName {
        case range
        case readAll = "read-all"
        case slowWatchers = "slow-watchers"
        case compaction
        case leases
        case idleWatches = "idle-watches"
        case puts
    }

    /// The number of values in the store. The numbers of writes, leases and idle watches are shares of it.
    let keys: Int
    /// The duration of each load of the row `puts`, in seconds. Other loads take at most two seconds.
    let duration: Double

    init(keys: Int, duration: Double) throws(BenchError) {
        guard (10...500_000).contains(keys) else {
            throw BenchError("--keys must be between 10 and 500000 for this table", isUsage: true)
        }
        self.keys = keys
        self.duration = duration
    }

    /// Measures rows, and prints each result at once.
    func run(_ rows: [Row], printer: Printer) async throws {
        printer.showHead(TableRow.columns)
        try await printer.showRows(rows) { row, show in try await measure(row).forEach(show) }
    }

    /// Returns the results of a row. Each row has new processes, so that no row uses memory that another has freed.
    func measure(_ row: Row) async throws -> [TableRow] {
        switch row {
        case .range: [try await onFilledNode { try await $0.rangeWithCount() }]
        case .readAll: [try await onFilledNode { try await $0.readAll(clients: 8) }]
        case .slowWatchers: [try await slowWatchers(50, writes: keys / 2)]
        case .compaction: [try await onFilledNode { try await $0.compaction(seconds: min(duration, 2)) }]
        case .leases: [try await onFilledNode { try await $0.leases(min(keys / 10, KeyValueLimits.batchCount)) }]
        case .idleWatches: [try await onFilledNode { try await $0.idleWatches(keys / 10, seconds: min(duration, 2)) }]
        case .puts: [try await puts(clients: 1), try await puts(clients: 64), try await puts(clients: 1024)]
        }
    }

    private func onFilledNode<Value>(_ body: (FilledNode) async throws -> Value) async throws -> Value {
        var parameters = FilledNode.parameters
        parameters.keys = keys
        return try await LoadedCluster.filled(parameters) { try await body(try await FilledNode(of: $0)) }
    }

    /// Compares two nodes, because the writes themselves need memory.
    private func slowWatchers(_ count: Int, writes: Int) async throws -> TableRow {
        let data = try await onFilledNode { try await $0.growth(slowWatchers: 0, writes: writes) }
        let all = try await onFilledNode { try await $0.growth(slowWatchers: count, writes: writes) }
        return TableRow(
            "\(count) watchers do not read during \(Double(writes).grouped) writes", all - data, unit: "MB more",
            goal: .atMost(20), details: [("with_watchers_mb", all), ("without_mb", data)])
    }

    private func puts(clients: Int) async throws -> TableRow {
        var load = BenchTable.durable(clients: clients, duration: duration)
        load.tracing.sink = .raftd
        let result = try await BenchRunner().run(load)
        let measurement = result.measurement
        return TableRow(
            "puts of three nodes, \(Double(clients).grouped) clients, for \(duration.tenths) s",
            measurement.operationsPerSecond, unit: "puts/s", goal: nil,
            details: [
                ("p99_ms", measurement.p99Milliseconds), ("errors", Double(measurement.errors)),
                ("leader_mb", Double(measurement.usage.residentBytes ?? 0) / 1e6),
            ])
    }
}
