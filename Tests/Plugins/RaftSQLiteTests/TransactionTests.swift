#if SQLite
import Dispatch
import GRDBSQLite
import RaftCore
import RaftCrashRecorder
import RaftTesting
import TestHelpers
import Testing

@testable import RaftSQLite

/// A test cluster with the table `t`, and two connections to it.
private final class Database: Sendable {
    let cluster: TestCluster<SQLiteMachine>
    let first: ReplicatedConnection
    let second: ReplicatedConnection
    private let directory: TemporaryDirectory

    init(_ schema: String = "", configure: (inout SQLiteMachine.Options) -> Void = { _ in }) async throws {
        var options = SQLiteMachine.Options()
        configure(&options)
        directory = try TemporaryDirectory()
        cluster = TestCluster(SQLiteMachine(at: directory.path + "/db", options: options))
        first = ReplicatedConnection(to: cluster)
        second = ReplicatedConnection(to: cluster)
        try await cluster.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, a UNIQUE); \(schema)")
    }

    deinit { cluster.close() }

    /// The committed values of `t.a`.
    var values: [SQLValue] { get async throws { try await second.run("SELECT a FROM t ORDER BY id").map { $0[0] } } }
}

extension ReplicatedConnection {
    /// Runs a script, and returns the rows of its last statement.
    @discardableResult
    fileprivate func run(_ script: String) async throws(SQLError) -> [[SQLValue]] {
        var rows: [[SQLValue]] = []
        for sql in Self.statements(in: script) { rows = try await execute(SQLStatement(sql)).rows }
        return rows
    }

    fileprivate func failure(_ script: String) async -> SQLError.Code? {
        do { try await run(script) } catch { return error.code }
        return nil
    }
}

@Suite("Interactive SQL transactions")
struct TransactionTests {
    @Test(
        "A commit stores the writes that savepoints and rollbacks have left",
        arguments: [
            ("BEGIN; INSERT INTO t (a) VALUES (1); END TRANSACTION", [1]),
            ("BEGIN IMMEDIATE; INSERT INTO t (a) VALUES (1); ROLLBACK", []),
            ("SAVEPOINT x; INSERT INTO t (a) VALUES (1); SAVEPOINT X; RELEASE x; RELEASE SAVEPOINT \"X\"", [1]),
            (
                """
                BEGIN; INSERT INTO t (a) VALUES (1); SAVEPOINT x; UPDATE t SET a = 2; ALTER TABLE t ADD b; SAVEPOINT y;
                ROLLBACK TO x; INSERT INTO t VALUES (NULL, 3); ROLLBACK TRANSACTION TO SAVEPOINT x;
                WITH n AS (SELECT 4) INSERT INTO t (a) SELECT * FROM n; RELEASE x; COMMIT
                """, [1, 4]
            ),
            (
                "BEGIN; INSERT INTO t VALUES (7, 1); INSERT INTO t (a) VALUES (last_insert_rowid() + changes()); END",
                [1, 8]
            ),
            ("INSERT INTO t VALUES (7, 1); DELETE FROM t; INSERT INTO t (a) VALUES (last_insert_rowid())", [7]),
        ] as [(String, [SQLValue])])
    func scripts(script: String, expected: [SQLValue]) async throws {
        let database = try await Database()
        try await database.first.run(script)
        #expect(await database.first.isAutocommit)
        #expect(try await database.values == expected)
    }

    @Test(
        "ROLLBACK TO runs no write again, also after a replay, unless it undoes one to a virtual table",
        arguments: [false, true])
    func savepointsOfDraft(writesVirtualTable: Bool) throws {
        let trigger = "CREATE TRIGGER x AFTER INSERT ON t WHEN 0 BEGIN INSERT INTO f VALUES (1); END"
        let bench = try Bench(
            "CREATE TABLE t (a); CREATE VIRTUAL TABLE f USING fts5 (a);" + (writesVirtualTable ? trigger : ""))
        let draft = bench.machine.draft
        var writes = Draft.Writes(foreignKeys: nil)
        writes.begin(base: try draft.commandCount(), availableBytes: .max)
        for number in 0..<4 {
            writes.savepoints.append(("x", number))
            let inputs = SQLTransaction.Inputs(ReplicatedConnection.State())
            _ = try draft.write(SQLStatement("INSERT INTO t VALUES (\(number))"), with: inputs, to: &writes)
        }
        draft.discard()
        let before = try draft.read(after: writes) { sqlite3_total_changes64($0.handle) }
        writes.rollback(toSavepointAt: 2)
        let after = try draft.read(after: writes) { sqlite3_total_changes64($0.handle) }
        #expect(after - before == (writesVirtualTable ? 2 : 0))
        #expect(try draft.read(after: writes) { try $0.raw.run("SELECT count(*) FROM t") } == 2)
    }

    @Test(
        "A failed write repeats the earlier ones only if a virtual table could differ from that in apply (C21)",
        arguments: [
            ("DELETE FROM u", "INSERT INTO t VALUES (1)", false),
            ("CREATE TABLE v (a)", "INSERT INTO t VALUES (1)", false),
            ("INSERT INTO f VALUES ('b')", "INSERT INTO t VALUES (1)", false),
            ("INSERT INTO r VALUES (2, 0, 1)", "INSERT INTO t SELECT id FROM r", false),
            // These fail before they have changed the virtual table.
            ("DELETE FROM u", "INSERT INTO r VALUES (1, 0, 1)", false),
            ("INSERT INTO w VALUES (1)", "INSERT INTO w VALUES (1)", false),
            ("DELETE FROM u", "INSERT INTO r VALUES (2, 0, 1), (1, 0, 1)", true),
            ("INSERT INTO w VALUES (1)", "INSERT INTO w VALUES (2), (1)", true),
            // The second run comes from the cache, and only its trigger names the virtual table.
            ("INSERT INTO u VALUES (1)", "INSERT INTO u VALUES (1)", true),
            ("CREATE VIRTUAL TABLE v USING fts5 (a)", "INSERT INTO t VALUES (1)", true),
            ("ALTER TABLE r RENAME TO s", "INSERT INTO t VALUES (1)", true),
            ("DROP TABLE r", "INSERT INTO t VALUES (1)", true),
        ])
    func failureBesideVirtualTables(earlier: String, failing: String, replays: Bool) throws {
        let bench = try Bench(
            """
            CREATE TABLE t (a UNIQUE); CREATE TABLE u (a UNIQUE); CREATE VIRTUAL TABLE f USING fts5 (a);
            CREATE VIRTUAL TABLE r USING rtree (id, x, y); INSERT INTO r VALUES (1, 0, 1);
            CREATE TRIGGER x BEFORE INSERT ON u BEGIN INSERT INTO f VALUES ('a'); END;
            CREATE TABLE w (a UNIQUE); CREATE TRIGGER y AFTER INSERT ON w BEGIN INSERT INTO f VALUES ('d'); END
            """)
        let draft = bench.machine.draft
        var writes = Draft.Writes(foreignKeys: nil)
        writes.begin(base: try draft.commandCount(), availableBytes: .max)
        func write(_ sql: String) throws { _ = try draft.write(SQLStatement(sql), with: .init(.init()), to: &writes) }
        try write("INSERT INTO t VALUES (1)")
        try write(earlier)
        #expect(#expect(throws: SQLError.self) { try write(failing) }?.code == .constraint)
        // Only a draft that was rolled back is idle.
        #expect(draft.suspendIfIdle() == replays)
        draft.resume()
        try write("INSERT INTO f VALUES ('c')")
        let index = "SELECT id, block FROM f_data ORDER BY id"
        let drafted = try draft.read(after: writes) { try $0.query(SQLStatement(index), with: .init(.init())).rows }
        _ = try draft.finish(writes)
        try bench.apply(writes.command)
        #expect(try bench.rows(SQLStatement(index)) == drafted)
    }

    @Test(
        "A draft reloads the schema only after one that has changed a virtual table",
        arguments: [("INSERT INTO t VALUES (1)", false), ("INSERT INTO f VALUES (1)", true)])
    func reloadsBesideVirtualTables(earlier: String, reloads: Bool) throws {
        let bench = try Bench("CREATE TABLE t (a); CREATE VIRTUAL TABLE f USING fts5 (a)")
        let draft = bench.machine.draft
        /// Drafts a write, and returns how often reloads have made SQLite compile a statement of the connection again.
        func compilations(after sql: String) throws -> Int32 {
            var writes = Draft.Writes(foreignKeys: nil)
            writes.begin(base: try draft.commandCount(), availableBytes: .max)
            _ = try draft.write(SQLStatement(sql), with: .init(.init()), to: &writes)
            return try draft.read(after: writes) { connection in
                try connection.raw.withStatement("SELECT a FROM t") { statement in
                    try statement.step()
                    return sqlite3_stmt_status(statement.handle, SQLITE_STMTSTATUS_REPREPARE, 1)
                }
            }
        }
        _ = try compilations(after: earlier)
        #expect(try compilations(after: "INSERT INTO t VALUES (2)") == (reloads ? 1 : 0))
        #expect(try compilations(after: "INSERT INTO t VALUES (3)") == 0)
    }

    @Test(
        "Savepoints and the queries of a snapshot do not switch to the transaction's queue", .timeLimit(.minutes(1)),
        arguments: [
            ("BEGIN", "SELECT a FROM t; SAVEPOINT x; SELECT a FROM t; RELEASE x"),
            ("BEGIN; INSERT INTO t (a) VALUES (1)", "SAVEPOINT x; ROLLBACK TO x; RELEASE x; PRAGMA foreign_keys"),
        ])
    func withoutQueue(start: String, script: String) async throws {
        let database = try await Database()
        try await database.first.run(start)
        let gate = DispatchSemaphore(value: 0)
        let occupy = { @Sendable in gate.wait() }
        let executor = try #require(await database.first.transactionExecutor)
        await withCheckedContinuation { continuation in
            Task(executorPreference: executor) {
                continuation.resume()
                occupy()
            }
        }
        // At the time limit, the cancellation frees the queue.
        let failure = await withTaskCancellationHandler {
            await database.first.failure(script)
        } onCancel: {
            gate.signal()
        }
        gate.signal()
        #expect(failure == nil)
        try await database.first.run("COMMIT")
    }

    @Test(
        "Closing a connection stops its running query, and frees its slot and the write lock", arguments: [false, true])
    func closedDuringQuery(writes: Bool) async throws {
        let database = try await Database {
            $0.maximumTransactions = 1
            $0.slowQueries.time = .zero
        }
        try await database.first.run(writes ? "BEGIN; INSERT INTO t (a) VALUES (1)" : "BEGIN")
        let endless = "WITH n (i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT max(i) FROM n"
        async let failure = database.first.failure(endless)
        #expect(
            await eventually { database.cluster.machine.health.problems.contains { $0.message.contains("max(i)") } })
        await database.first.close()
        #expect(await failure == .aborted)
        try await database.second.run("BEGIN; SELECT a FROM t; INSERT INTO t (a) VALUES (2); COMMIT")
        #expect(try await database.values == [2])
    }

    @Test("Each idle transaction expires, also after a time without any")
    func expiry() async throws {
        let database = try await Database { $0.transactionTimeout = .milliseconds(1) }
        for value in 1...3 {
            _ = await database.first.failure("BEGIN; INSERT INTO t (a) VALUES (0)")
            // This write waits for the lock.
            try await database.cluster.execute("INSERT INTO t (a) VALUES (\(value))")
            #expect(await database.first.failure("COMMIT") == .aborted)
        }
        #expect(try await database.values == [1, 2, 3])
    }

    @Test("A whole transaction is a command only if its queries are quick", arguments: [1000, 100_000])
    func wholeWithQuery(rows: Int) async throws {
        let database = try await Database()
        let query = SQLStatement("\(HeavyCommandTests.numbers(rows)) SELECT max(i) FROM n")
        let results = try await database.first.execute(transaction: [
            "BEGIN", query, "INSERT INTO t VALUES (1, 1)", "END",
        ])
        #expect(results?[1].rows == (rows == 1000 ? [[1000]] : nil))
        #expect(try await database.values == (rows == 1000 ? [1] : []))
    }

    @Test("A transaction reads its own writes and schema, which nobody else sees, and stores what it has returned")
    func isolation() async throws {
        let database = try await Database()
        let shown = try await database.first.transaction { connection in
            try await connection.run("CREATE TABLE u (a INT, b)")
            let shown = try await connection.run(
                "INSERT INTO u VALUES (random(), strftime('%f', 'now')) RETURNING a, b")
            #expect(
                try await connection.run("SELECT count(*), pow(2, 3) FROM sqlite_master WHERE name = 'u'") == [
                    [1, 8.0]
                ])
            #expect(try await connection.describe("SELECT a FROM u").declaredTypes == ["INT"])
            #expect(await connection.failure("INSERT INTO u VALUES (pow(2, 3), 0)") == .notAllowed)
            #expect(await database.second.failure("SELECT * FROM u") == .invalid)
            // The batch writer has precedence, and the draft is replayed afterwards.
            try database.cluster.machine.sync()()
            #expect(try await connection.run("SELECT * FROM u") == shown)
            return shown
        }
        #expect(try await database.second.run("SELECT * FROM u") == shown)
    }

    @Test(
        "A statement that fails is undone whole, and only OR ROLLBACK ends the transaction", arguments: [false, true])
    func failures(hasVirtualTables: Bool) async throws {
        let virtual = """
            CREATE VIRTUAL TABLE f USING fts5(a); CREATE VIRTUAL TABLE r USING rtree(id, x, y);
            CREATE TRIGGER x AFTER INSERT ON t
            BEGIN INSERT INTO f VALUES (new.a); INSERT INTO r VALUES (new.id, 0, 1); END
            """
        let database = try await Database(hasVirtualTables ? virtual : "") { $0.limits.commandSteps = 100_000 }
        let connection = database.first
        try await connection.run("BEGIN; INSERT INTO t (a) VALUES (1)")
        #expect(await connection.failure("INSERT OR FAIL INTO t (a) VALUES (2), (1)") == .constraint)
        let endless = "WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) INSERT INTO t (a) SELECT max(i) FROM n"
        #expect(await connection.failure(endless) == .limit)
        try await connection.run("INSERT INTO t (a) VALUES (3); COMMIT; BEGIN; DELETE FROM t WHERE a = 1")
        #expect(await connection.failure("INSERT OR ROLLBACK INTO t (a) VALUES (3)") == .constraint)
        #expect(await connection.isAutocommit)
        #expect(try await database.values == [1, 3])
    }

    @Test("Reads come from one snapshot, and the first write is a conflict only if they would differ now")
    func conflicts() async throws {
        let database = try await Database("INSERT INTO t VALUES (1, 10), (2, 20)")
        let connection = database.first
        try await connection.run("BEGIN; SELECT a FROM t WHERE id = 1")
        try await database.second.run("UPDATE t SET a = 21 WHERE id = 2")
        try await connection.run("UPDATE t SET a = 11 WHERE id = 1; COMMIT; BEGIN; SELECT a FROM t")
        try await database.second.run("UPDATE t SET a = 22 WHERE id = 2")
        #expect(try await connection.run("SELECT a FROM t WHERE id = 2") == [[21]])
        for sql in ["UPDATE t SET a = 12 WHERE id = 1", "SELECT 1", "SAVEPOINT x", "BEGIN", "COMMIT"] {
            #expect(await !connection.isAutocommit)
            #expect(await connection.failure(sql) == .conflict)
        }
        #expect(await connection.isAutocommit)
        #expect(try await database.values == [11, 22])
    }

    @Test(
        "A pulse does not undo a draft, and the next commit or sync stores its records (H5)", arguments: [false, true])
    func pulse(syncs: Bool) throws {
        let bench = try Bench("CREATE TABLE t (a)")
        let machine = bench.machine
        var writes = Draft.Writes(foreignKeys: nil)
        writes.begin(base: try machine.draft.commandCount(), availableBytes: .max)
        _ = try machine.draft.write("INSERT INTO t VALUES (1)", with: .init(.init()), to: &writes)
        let records = [StateRecord(key: 0, value: [2]), StateRecord(key: 1, value: [1])]
        try machine.commit([StateRecord(key: 0, value: [1]), records[1]])
        try #require(!machine.draft.suspendIfIdle(), "the draft still has its writes")
        // It does not wait for a running statement either.
        try machine.draft.read(after: writes) { _ in try machine.commit([records[0]]) }
        machine.rollback()
        if syncs {
            try machine.sync()()
        } else {
            try bench.apply(writes.command)
        }
        #expect(try machine.database.inspect { try RecordTable.read(from: $0.raw) } == records)
    }

    @Test("A digest beside an open draft is that of the last commit, and the transaction still commits (C16, P11)")
    func digestBesideDraft() throws {
        let bench = try Bench("CREATE TABLE t (a)")
        let machine = bench.machine
        let before = try bytes { try machine.snapshot()?.writeForDigest(to: $0) }
        var writes = Draft.Writes(foreignKeys: nil)
        writes.begin(base: try machine.draft.commandCount(), availableBytes: .max)
        _ = try machine.draft.write("INSERT INTO t VALUES (1)", with: .init(.init()), to: &writes)
        try machine.commit([StateRecord(key: 0, value: [1])])
        let view = try machine.snapshot()
        try #require(!machine.draft.suspendIfIdle(), "the draft still has its writes")
        _ = try machine.draft.finish(writes)
        try bench.apply(writes.command)
        let compared = try bytes { try view?.writeForDigest(to: $0) }
        #expect(compared == before)
        #expect(try bench.rows("SELECT a FROM t") == [[1]])
    }

    @Test("The files of a database stay bounded while it commits only pulses (H5)")
    func idle() throws {
        let directory = try TemporaryDirectory()
        let limit = 1 << 20
        let database = ReplicatedDatabase(at: directory.path + "/db", logLimit: limit) {
            try SQLConnection($0, isReadOnly: $1, limits: SQLiteMachine.Options().limits)
        }
        defer { withExtendedLifetime(directory) { database.close() } }
        _ = try database.open()
        // Each one adds a page of 4 KiB to the write-ahead log.
        for pulse in 0..<2000 {
            try database.commit([StateRecord(key: 0, value: [UInt8(truncatingIfNeeded: pulse)])])
        }
        #expect(database.logBytes < 3 * limit)
        #expect(try database.inspect { try $0.raw.run("PRAGMA page_count") } == 2)
    }

    @Test("Apply alone rejects a transaction whose state has changed, or whose results differ (C21)")
    func safety() throws {
        let bench = try Bench("CREATE TABLE t (a); INSERT INTO t VALUES (1)")
        func drafted() throws -> SQLBatch {
            var writes = Draft.Writes(foreignKeys: nil)
            writes.begin(base: try bench.machine.draft.commandCount(), availableBytes: .max)
            _ = try bench.machine.draft.write("UPDATE t SET a = 2", with: .init(.init()), to: &writes)
            return writes.command
        }
        let stale = try drafted()
        try bench.execute("UPDATE t SET a = 5")
        var altered = try drafted()
        altered.statements = ["UPDATE t SET a = 2 WHERE 0"]
        #expect(try refusal { try bench.apply(stale) } == SQLError.conflict.description)
        #expect(try refusal { try bench.apply(altered) }.contains("other results"))
        #expect(try bench.rows("SELECT a FROM t") == [[5]])
    }

    @Test("Concurrent transactions and commands lose no update (P11)")
    func concurrency() async throws {
        let database = try await Database("INSERT INTO t VALUES (1, 0)")
        try await withThrowingTaskGroup { group in
            for _ in 0..<4 {
                group.addTask {
                    for _ in 0..<10 {
                        try await ReplicatedConnection(to: database.cluster).transaction { connection in
                            let old = try await connection.run("SELECT a FROM t")[0]
                            try await connection.execute(SQLStatement("UPDATE t SET a = ? + 1", old))
                        }
                        try await database.cluster.execute("UPDATE t SET a = a + 1")
                    }
                }
            }
            try await group.waitForAll()
        }
        #expect(try await database.values == [80])
    }

    @Test("After the loss of the leadership, the rest of a transaction cannot commit alone (P11)")
    func lostLeadership() async throws {
        let database = try await Database()
        try await database.first.run("BEGIN; INSERT INTO t (a) VALUES (1)")
        database.cluster.isLeading = false
        #expect(await database.second.failure("BEGIN IMMEDIATE") == .busy)
        #expect(await database.second.isAutocommit)
        database.cluster.isLeading = true
        #expect(await database.first.failure("INSERT INTO t (a) VALUES (2)") == .aborted)
        try await database.first.run("ROLLBACK; INSERT INTO t (a) VALUES (3)")
        #expect(try await database.values == [3])
    }

    @Test("An idle, a dropped and a cancelled transaction each release the write lock", arguments: 0..<3)
    func abandoned(way: Int) async throws {
        let database = try await Database { if way == 0 { $0.transactionTimeout = .milliseconds(1) } }
        var connection: ReplicatedConnection? = ReplicatedConnection(to: database.cluster)
        _ = await connection?.failure("BEGIN; INSERT INTO t (a) VALUES (1)")
        if way == 1 { connection = nil }
        if way == 2 {
            let endless = "WITH n (i) AS (SELECT 1 UNION ALL SELECT i FROM n) INSERT INTO t (a) SELECT max(i) FROM n"
            let task = Task { [connection] in await connection?.failure(endless) }
            task.cancel()
            #expect(await task.value == .aborted)
        }
        try await database.cluster.execute("INSERT INTO t (a) VALUES (2)")
        #expect(await connection?.failure("COMMIT") == (way == 1 ? nil : .aborted))
        #expect(try await database.values == [2])
    }

    @Test("Deferred foreign keys are checked at the commit, and the connection's pragma turns keys off")
    func foreignKeys() async throws {
        let database = try await Database(
            "CREATE TABLE child (p REFERENCES t ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED)")
        let connection = database.first
        try await connection.run("BEGIN; INSERT INTO child VALUES (1); SELECT 1; INSERT INTO t VALUES (1, 1); COMMIT")
        #expect(await connection.failure("BEGIN; INSERT INTO child VALUES (2); COMMIT") == .constraint)
        #expect(await connection.isAutocommit)
        #expect(try await connection.run("PRAGMA foreign_keys = 0; PRAGMA foreign_keys") == [[0]])
        try await connection.run(
            "BEGIN; DELETE FROM t; INSERT INTO t VALUES (1, 2); COMMIT; REPLACE INTO t VALUES (1, 3)")
        #expect(try await connection.run("SELECT p FROM child") == [[1]])
        try await connection.run("PRAGMA main.foreign_keys(ON); BEGIN; PRAGMA foreign_keys = OFF; DELETE FROM t; END")
        #expect(try await connection.run("SELECT p FROM child") == [])
    }

    @Test("Roles, READONLY, malformed statements and the limits give their own errors (N3)")
    func errors() async throws {
        let database = try await Database()
        let connection = database.first
        let forbidden: [(SQLStatement, ClientRole)] = [
            ("DELETE FROM t", .read), ("BEGIN IMMEDIATE", .read), ("PRAGMA user_version = 1", .read),
            ("PRAGMA limit_factor = 2", .write),
        ]
        for (statement, role) in forbidden {
            let error = await #expect(throws: SQLError.self) { try await connection.execute(statement, as: role) }
            #expect(error?.code == .notAllowed)
        }
        let malformed: [(SQLStatement, SQLError.Code)] = [
            (" ; -- a", .noStatement), ("SELECT 1; SELECT 2", .manyStatements), ("BEGIN WORK", .invalid),
            ("COMMIT", .invalid), ("ROLLBACK TO", .invalid), ("RELEASE x", .invalid),
        ]
        for (statement, code) in malformed {
            #expect(await #expect(throws: SQLError.self) { try await connection.execute(statement) }?.code == code)
        }
        #expect(await connection.failure("BEGIN TRANSACTION READONLY; SELECT ';'; DELETE FROM t") == .notAllowed)
        try await connection.run("COMMIT; BEGIN")
        let large = SQLStatement("REPLACE INTO t VALUES (1, ?)", [.blob(Array(repeating: 0, count: 3 << 20))])
        try await connection.execute(large)
        #expect(await #expect(throws: SQLError.self) { try await connection.execute(large) }?.code == .limit)
        database.cluster.failure = RaftError(.unknown, "the leader is gone")
        #expect(await connection.failure("COMMIT") == .outcomeUnknown)
    }

    @Test(
        "The effect of a statement follows from its first words",
        arguments: [
            ("/**/ savepoint x", .begin), ("END", .commit), ("ROLLBACK TRANSACTION", .rollback),
            ("ROLLBACK TO x", .read),
            ("CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; END", .write),
            ("WITH n AS (SELECT 1) SELECT 1", .write),
        ] as [(String, ReplicatedConnection.Effect)])
    func effect(sql: String, expected: ReplicatedConnection.Effect) {
        #expect(ReplicatedConnection.effect(of: sql) == expected)
    }

    @Test("Readers have a quota of their own, and writers that wait for the lock take no slot")
    func quotas() async throws {
        let database = try await Database {
            $0.maximumTransactions = 1
            $0.maximumReadOnlyTransactions = 1
        }
        let reader = ReplicatedConnection(to: database.cluster)
        try await reader.execute("BEGIN", as: .read)
        #expect(await database.first.failure("BEGIN TRANSACTION READONLY") == .busy)
        try await database.first.run("BEGIN; SELECT * FROM t")
        #expect(await database.second.failure("BEGIN; SELECT * FROM t") == .busy)
        try await database.first.run("INSERT INTO t (a) VALUES (0)")
        try await database.second.run("SELECT * FROM t; ROLLBACK")
        try await withThrowingTaskGroup { group in
            for value in 1...8 {
                let writer = ReplicatedConnection(to: database.cluster)
                // This passes only after the writer before it has given up its slot.
                try await writer.run("BEGIN")
                #expect(await eventually { await writer.failure("SELECT 1") == nil })
                group.addTask { try await writer.run("INSERT INTO t (a) VALUES (\(value)); COMMIT") }
            }
            try await database.first.run("COMMIT")
            try await group.waitForAll()
        }
        #expect(try await database.values.count == 9)
    }

    @Test("A write defers foreign keys also after one that has deferred them and failed")
    func deferralAfterFailure() async throws {
        let database = try await Database(
            """
            CREATE TABLE child (p REFERENCES t ON DELETE RESTRICT);
            INSERT INTO t VALUES (1, 1); INSERT INTO child VALUES (1)
            """)
        let pragma = "PRAGMA defer_foreign_keys = ON"
        #expect(await database.first.failure("\(pragma); INSERT INTO t VALUES (1, 2)") == .constraint)
        try await database.first.run("\(pragma); REPLACE INTO t VALUES (1, 3)")
        #expect(await database.first.failure("REPLACE INTO t VALUES (1, 4)") == .constraint)
    }

    @Test("Without the pragma, the drop of a parent is refused if it would change child rows, and names the pragma")
    func dropOfParent() async throws {
        let database = try await Database(
            """
            CREATE TABLE child (p REFERENCES t ON DELETE CASCADE); INSERT INTO t VALUES (1, 1);
            INSERT INTO child VALUES (1); CREATE TABLE tree (id INTEGER PRIMARY KEY AUTOINCREMENT, p REFERENCES tree);
            INSERT INTO tree VALUES (1, 1)
            """)
        let connection = database.first
        for start in ["", "BEGIN;"] {
            let error = await #expect(throws: SQLError.self) { try await connection.run(start + "DROP TABLE t") }
            #expect(error?.message.contains("PRAGMA foreign_keys = OFF") == true)
            #expect(try await connection.run("SELECT p FROM child") == [[1]])
        }
        try await connection.run("DROP TABLE tree; DELETE FROM child; DROP TABLE t; COMMIT")
    }

    @Test("An open transaction answers no query once its node rejects all reads, as in a quarantine (H4)")
    func quarantine() async throws {
        let database = try await Database()
        try await database.first.run("BEGIN; SELECT a FROM t")
        database.cluster.failure = RaftError(.halted, "the node is quarantined")
        #expect(await database.first.failure("SELECT a FROM t") == .busy)
    }

    @Test("An applied write whose output is lost is not reported as failed, whatever the message says (W1)")
    func lostOutput() async throws {
        let database = try await Database()
        database.cluster.failure = RaftError(.outputLost, "any words")
        #expect(await database.first.failure("INSERT INTO t (a) VALUES (1)") == .outcomeUnknown)
        database.cluster.failure = nil
        #expect(try await database.values == [.integer(1)])
    }

    @Test("A refused write is reported as failed, whatever the message says (W1)")
    func refusalWithoutValue() {
        #expect(SQLError(ofWrite: RaftError(.refused, "the command was applied")).code == .invalid)
    }
}
#endif
