#if SQLite
import RaftCore
import RaftTesting
import Synchronization
import TestHelpers
import Testing

@testable import RaftSQLite

/// Returns a query for rows of about 100 KB that begin with their number. Ten fit into a result, and six on a page.
private func numbers(_ count: Int, value: String = "i", _ rest: String = "") -> SQLStatement {
    SQLStatement(
        """
        WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(count))
        SELECT \(value), zeroblob(100000) FROM n \(rest);
        """)
}

private func integers(_ numbers: some Sequence<Int64>) -> [SQLValue] { numbers.map(SQLValue.integer) }

/// A test cluster whose whole replies may have 2 MiB.
private final class Database: Sendable {
    let machine: SQLiteMachine
    let cluster: TestCluster<SQLiteMachine>
    private let directory: TemporaryDirectory

    init(configure: (inout SQLiteMachine.Options) -> Void = { _ in }) async throws {
        var options = SQLiteMachine.Options()
        options.maximumResultBytes = 2 << 20
        configure(&options)
        directory = try TemporaryDirectory()
        machine = SQLiteMachine(at: directory.path + "/db", options: options)
        cluster = TestCluster(machine)
        try await cluster.execute("CREATE TABLE t (a); CREATE TABLE other (a); INSERT INTO t VALUES (0)")
    }

    deinit { cluster.close() }

    var usedDiskBytes: Int { machine.cursors.quota.state.withLock { $0.used } }

    /// Returns the first value of each row of a result and its pages.
    func values(of result: SQLResult, in cursor: SQLCursor.ID?) async throws -> [SQLValue] {
        var values = result.rows.map { $0[0] }
        for page in result.pages {
            values += try await cluster.rows(onPage: page, ofCursor: try #require(cursor)).map { $0[0] }
        }
        return values
    }

    func open(_ statement: SQLStatement) async throws -> SQLCursor.ID {
        try #require(try await cluster.openCursor(statement).cursor)
    }

    func refusal(_ body: (TestCluster<SQLiteMachine>) async throws -> some Any) async -> SQLError? {
        do { _ = try await body(cluster) } catch { return (error as? RaftError)?.refusal(as: SQLError.self) }
        return nil
    }
}

@Suite("Cursors of SQL queries", .timeLimit(.minutes(2)))
struct CursorTests {
    @Test("The rows in a reply and on a page stay as many when the result grows", arguments: [40, 400])
    func boundedPages(count: Int) async throws {
        let database = try await Database()
        let (results, cursor) = try await database.cluster.openCursor(numbers(count, "ORDER BY -i"))
        #expect(results.map(\.rows.count) == [10])
        #expect(results[0].pages.count == (count - 10) / 6)
        #expect(try await database.values(of: results[0], in: cursor) == integers((1...Int64(count)).reversed()))
        await database.cluster.closeCursor(try #require(cursor))
        #expect(database.machine.cursors.count == 0)
        #expect(database.usedDiskBytes == 0)
    }

    @Test("A small result needs no cursor, and is that of a plain query")
    func smallResult() async throws {
        let database = try await Database()
        let statement = SQLStatement("SELECT ?, :b, a FROM t", [1], named: ["b": "x"])
        let (results, cursor) = try await database.cluster.openCursor(statement)
        #expect(cursor == nil)
        #expect(results == (try await database.cluster.query([statement])))
    }

    @Test("Each statement of a script has its own pages, with values of all types")
    func script() async throws {
        let database = try await Database()
        let script = numbers(13).sql + "SELECT 1 WHERE 0; VALUES (NULL), (-2), (0.5), ('ä'), (x'00');" + numbers(7).sql
        let (results, cursor) = try await database.cluster.openCursor(SQLStatement(script))
        var values: [[SQLValue]] = []
        for result in results { values.append(try await database.values(of: result, in: cursor)) }
        #expect(values == [integers(1...13), [], [.null, -2, 0.5, "ä", .blob([0])], integers(1...7)])
    }

    @Test("Beyond the limit of a reply, or of a row in a cursor, the error names the setting")
    func limit() async throws {
        let database = try await Database()
        let reply = await database.refusal { try await $0.query([numbers(30)]) }
        #expect(reply?.message.hasSuffix("/v3/cursor or openCursor, or raise machine.sql.maximumResultBytes") == true)
        let row = await database.refusal { try await $0.openCursor("SELECT zeroblob(3000000)") }
        #expect(row?.message.hasSuffix("smaller rows, or raise machine.sql.maximumResultBytes") == true)
    }

    @Test("The limit of a reply does not decide what a transaction may write (C10)")
    func limitOfWrites() async throws {
        let database = try await Database()
        try await ReplicatedConnection(to: database.cluster).transaction {
            _ = try await $0.execute("INSERT INTO other VALUES (1) RETURNING zeroblob(3000000)")
        }
        #expect(try await database.cluster.query("SELECT a FROM other").rows == [[1]])
    }

    @Test("A query that fails after some pages leaves nothing behind")
    func lateError() async throws {
        let database = try await Database()
        let statement = numbers(40, value: "abs(-9223372036854775807 - i / 30)")
        #expect(await database.refusal { try await $0.openCursor(statement) }?.message == "integer overflow")
        #expect(database.machine.cursors.count == 0)
        #expect(database.usedDiskBytes == 0)
    }

    @Test("An open cursor keeps its rows, and does not keep the write-ahead log from being truncated")
    func noSnapshot() async throws {
        let database = try await Database()
        let (results, cursor) = try await database.cluster.openCursor(numbers(20, value: "i + (SELECT a FROM t)"))
        try await database.cluster.execute("UPDATE t SET a = 100")
        database.machine.database.releaseSpace()
        #expect(database.machine.database.logBytes == 0)
        #expect(try await database.values(of: results[0], in: cursor) == integers(1...20))
    }

    @Test("Cursors beyond their number are rejected, but small queries are not")
    func number() async throws {
        let database = try await Database { $0.maximumCursors = 1 }
        let cursor = try await database.open(numbers(20))
        let error = await database.refusal { try await $0.openCursor(numbers(20)) }
        #expect(error?.code == .busy)
        #expect(error?.message.hasSuffix("raise machine.sql.maximumCursors") == true)
        #expect(try await database.cluster.openCursor(numbers(5)).results[0].rows.count == 5)
        await database.cluster.closeCursor(cursor)
        _ = try await database.open(numbers(20))
    }

    @Test("A cursor is closed when its reader stalls, or its disk is low on space (D15)", arguments: [false, true])
    func closing(isStalled: Bool) async throws {
        let database = try await Database { if isStalled { $0.cursorTimeout = .milliseconds(1) } }
        let cursor = try await database.open(numbers(20))
        if !isStalled { database.machine.releaseSpace() }
        #expect(await eventually { database.machine.cursors.count == 0 })
        #expect(database.usedDiskBytes == 0)
        #expect(await database.refusal { try await $0.rows(onPage: 0, ofCursor: cursor) }?.code == .aborted)
    }

    @Test("A page that does not exist is an error", arguments: [-1, 2, .max])
    func missingPage(page: Int) async throws {
        let database = try await Database()
        let cursor = try await database.open(numbers(20))
        #expect(await database.refusal { try await $0.rows(onPage: page, ofCursor: cursor) }?.code == .invalid)
    }

    @Test("Without disk space, a cursor holds as much as a reply may (D15)")
    func fullDisk() async throws {
        let database = try await Database()
        database.machine.cursors.quota.state.withLock {
            $0.measure = { _, _ in DiskSpace(total: 1 << 30, available: 0) }
        }
        let (results, cursor) = try await database.cluster.openCursor(numbers(20))
        database.machine.releaseSpace()
        #expect(try await database.values(of: results[0], in: cursor) == integers(1...20))
        let error = await database.refusal { try await $0.openCursor(numbers(40)) }
        #expect(error?.code == .limit)
        #expect(error?.message.contains("temporary disk space") == true)
    }

    @Test(
        "A cursor in a transaction has its writes, and can be read after its end",
        arguments: [nil, "BEGIN TRANSACTION READONLY", "BEGIN IMMEDIATE"])
    func transaction(begin: String?) async throws {
        let database = try await Database()
        let connection = ReplicatedConnection(to: database.cluster)
        let cursor = SQLCursor()
        await connection.setCursor(cursor)
        if let begin { try await connection.execute(SQLStatement(begin)) }
        let offset: Int64 = begin == "BEGIN IMMEDIATE" ? 100 : 0
        if offset > 0 { try await connection.execute("UPDATE t SET a = 100") }
        let result = try await connection.execute(numbers(40, value: "i + (SELECT a FROM t)"))
        await connection.close()
        #expect(try await database.values(of: result, in: cursor.finish()) == integers(offset + 1...offset + 40))
    }

    @Test(
        "The first write of a transaction validates the rows on pages too, or conflicts if they are too many (C21)",
        arguments: [(20, "other", false), (20, "t", true), (40, "other", true)])
    func validation(count: Int, changedTable: String, conflicts: Bool) async throws {
        let database = try await Database()
        let connection = ReplicatedConnection(to: database.cluster)
        await connection.setCursor(SQLCursor())
        try await connection.execute("BEGIN")
        try await connection.execute(numbers(count, value: "iif(i = 20, (SELECT count(*) FROM t), 0)"))
        try await database.cluster.execute("INSERT INTO \(changedTable) VALUES (1)")
        var code: SQLError.Code?
        do { try await connection.execute("DELETE FROM t") } catch { code = error.code }
        #expect(code == (conflicts ? .conflict : nil))
        await connection.close()
    }
}
#endif
