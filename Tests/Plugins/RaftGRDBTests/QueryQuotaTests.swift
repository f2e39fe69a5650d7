#if SQLite
import RaftCore
import RaftGRDB
import RaftMemory
import RaftTesting
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@testable import RaftSQLite

extension QueryQuota {
    /// Pretends that the disk has 1 GiB, of which `mebibytes` are free beyond the reserve while no query runs.
    fileprivate func setSurplus(mebibytes: Int) {
        state.withLock { state in
            state.diskReserve = 100 << 20
            state.measure = { _, used in DiskSpace(total: 1 << 30, available: ((100 + mebibytes) << 20) - used) }
        }
    }

    fileprivate var used: Int { state.withLock { $0.used } }
}

@Suite("The temporary disk space of SQL queries")
struct QueryQuotaTests {
    /// Rows of 20 MB in all, which exceed a draft's cache too.
    private static let rows = """
        WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000),
        r AS (SELECT i, printf('%020000d', i) AS text FROM n)
        """
    private static let sort = "\(rows) SELECT length(text || i) FROM (SELECT * FROM r GROUP BY text)"
    private static let distinct = "\(rows) SELECT count(DISTINCT text) FROM r"
    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    @Test(
        "A query gets half of the space beyond the reserve, and then fails for good, but not its transaction (D15)",
        arguments: [sort, distinct], [nil, "BEGIN", "BEGIN IMMEDIATE"])
    func exceeding(sql: String, begin: String?) async throws {
        let machine = SQLiteMachine(at: directory.path + "/state")
        let cluster = TestCluster(machine)
        defer { cluster.close() }
        try await cluster.execute("CREATE TABLE t (a)")
        let connection = ReplicatedConnection(to: cluster)
        if let begin { try await connection.execute(SQLStatement(begin)) }
        if begin != "BEGIN" { try await connection.execute("INSERT INTO t VALUES (1)") }
        let quota = machine.database.queryQuota

        quota.setSurplus(mebibytes: 24)
        let error = await #expect(throws: SQLError.self) { try await connection.execute(SQLStatement(sql)) }
        #expect(error?.code == .limit)
        #expect(error?.message.contains("temporary disk space") == true, "\(error?.message ?? "")")
        #expect(quota.used == 0)

        quota.setSurplus(mebibytes: 128)
        #expect(try await !connection.execute(SQLStatement(sql)).rows.isEmpty)
        #expect(quota.used == 0)
        if begin == "BEGIN" { try await connection.execute("INSERT INTO t VALUES (1)") }
        if begin != nil { try await connection.execute("COMMIT") }
        #expect(try await cluster.query("SELECT a FROM t").rows == [[1]])
    }

    @Test("A node tells its state machine the reserve (D15)")
    func reserve() async throws {
        var options = RaftOptions()
        options.diskReserve = 12345
        let machine = SQLiteMachine(at: directory.path + "/state")
        let raft = try await Raft.start(
            machine, as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()), options: options,
            tracer: .silent)
        #expect(machine.database.queryQuota.state.withLock { $0.diskReserve } == 12345)
        await raft.shutdown()
    }

    @Test("Reads with GRDB share one quota, and a finished statement gives its part back (D15)")
    func sharing() throws {
        let machine = GRDBMachine(Scripts(), at: directory.path + "/state")
        _ = try machine.open()
        defer { machine.close() }
        try machine.withReader { _ in try #require(QueryFiles.current).quota.setSurplus(mebibytes: 56) }
        func sort() throws -> Int { try machine.withReader { try Int.fetchAll($0, sql: Self.sort).count } }
        try machine.withReader { db in
            let cursor = try Int.fetchCursor(db, sql: Self.sort)
            _ = try cursor.next()
            #expect(#expect(throws: SQLError.self) { try sort() }?.code == .limit)
            while try cursor.next() != nil {}
            #expect(try sort() == 1000)
        }
    }
}
#endif
