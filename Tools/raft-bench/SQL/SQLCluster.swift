#if SQLite
import RaftClient
import RaftCore
import RaftProcesses
import RaftSQLite

/// Three processes of raftd with the state machine `sql`, and one table whose rows have 256 bytes.
struct SQLCluster: Sendable {
    static let schema = "CREATE TABLE item (id INTEGER PRIMARY KEY, value BLOB NOT NULL)"
    static let insert = "INSERT INTO item (value) VALUES (?)"
    static let value = [UInt8](repeating: UInt8(ascii: "v"), count: 256)

    /// Transactions of one insert each.
    static let inserts = Load.Requests { _, _ in
        var bytes: [UInt8] = []
        SQLiteMachine.encodeCommand(SQLBatch([SQLStatement(insert, [.blob(value)])]), into: &bytes)
        return .propose(bytes)
    }

    /// Linearizable queries of one row each.
    static let lookups = Load.Requests { _, _ in
        var bytes: [UInt8] = []
        SQLiteMachine.encodeQuery([SQLStatement("SELECT value FROM item WHERE id = 1")], into: &bytes)
        return .query(bytes, .linearizable)
    }

    let loaded: LoadedCluster

    var processes: ProcessCluster { loaded.processes }
    /// The duration of a load, in seconds.
    var duration: Double { loaded.parameters.duration }

    /// Runs `body` with a new cluster whose table has one row.
    static func running(duration: Double, spares: Int, _ body: (SQLCluster) async throws -> Void) async throws {
        var parameters = BenchTable.durable(clients: 1, duration: duration)
        parameters.tracing.sink = .raftd
        // Eight queries share the cores, and SQLite's lock for allocations.
        let settings = ["machine.module": "sql", "machine.sql.queryTimeout": "300s"]
        try await LoadedCluster.empty(parameters, settings: settings, spares: spares) {
            let cluster = SQLCluster(loaded: $0)
            try await cluster.processes.settledLeader()
            try await cluster.execute([SQLStatement(schema), SQLStatement(insert, [.blob(value)])])
            try await body(cluster)
        }
    }

    /// Returns a statement that has the numbers from 1 to `count` in the table `number`.
    static func counting(to count: Int, _ statement: String, _ parameters: [SQLValue] = []) -> SQLStatement {
        SQLStatement(
            "WITH RECURSIVE number(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM number WHERE n < ?) " + statement,
            [.integer(Int64(count))] + parameters)
    }

    /// Measures clients that insert one row after another.
    func insert(clients: Int) async throws -> BenchResult {
        try await loaded.measure(Self.inserts) { $0.clients = clients }
    }

    func execute(_ statements: [SQLStatement]) async throws {
        try await withClient { _ = try await $0.machine(SQLiteMachine.self).propose(SQLBatch(statements)) }
    }

    func query(_ statement: SQLStatement) async throws {
        try await withClient { _ = try await $0.machine(SQLiteMachine.self).query([statement], .linearizable) }
    }

    /// Runs `body` with a client that has its own connection, and waits long for answers.
    func withClient(_ body: (RaftClient) async throws -> Void) async throws {
        var options = RaftClientOptions()
        options.timeout = .seconds(600)
        options.attemptTimeout = .seconds(600)
        let client = try processes.client(options: options)
        try await body(client)
        await client.close()
    }

    /// Waits until the nodes together use less than a tenth of a core.
    func waitUntilIdle() async throws {
        let ids = try processes.ids.map { try processes.process($0).id }
        var before = -Double.infinity
        try await poll("the nodes are idle", within: .seconds(120), pause: .milliseconds(200)) {
            let now = ids.reduce(0) { $0 + ProcessUsage.processorSeconds(of: $1) }
            defer { before = now }
            return now - before < 0.02 ? true : nil
        }
    }
}
#endif
