#if SQLite
import RaftCore
import RaftTesting
import TestHelpers
import Testing

@testable import RaftSQLite

@Suite("An answer is SQLite's, or an error")
struct AnswerTests {
    private static let schema = """
        CREATE TABLE parent (id INTEGER PRIMARY KEY); CREATE TABLE child (p REFERENCES parent); CREATE TABLE t (a)
        """

    /// Returns a command of a connection whose foreign keys are off.
    private func command(_ sql: String, afterChanges changes: Int64 = 0) -> SQLBatch {
        var command = SQLBatch([SQLStatement(sql)], time: 0)
        command.connection = ReplicatedConnection.State()
        command.connection?.foreignKeys = false
        command.connection?.changes = changes
        return command
    }

    @Test("foreign_key_check fails a command exactly if it finds a violation")
    func foreignKeyCheck() throws {
        let bench = try Bench(Self.schema)
        let clean = try bench.execute("INSERT INTO t VALUES (1); PRAGMA foreign_key_check")
        #expect(clean.last?.columns == ["table", "rowid", "parent", "fkid"])
        #expect(clean.last?.rows == [])
        try bench.apply(command("INSERT INTO child VALUES (7)"))
        for check in ["foreign_key_check", "main.FOREIGN_KEY_CHECK(child)", "foreign_key_check = 'child'"] {
            let reason = try bench.reason("INSERT INTO t VALUES (2); PRAGMA \(check)")
            #expect(reason.contains("a row of child refers to a missing row of parent (7)"), "\(check)")
        }
        #expect(try bench.reason("INSERT INTO t VALUES (3); PRAGMA foreign_key_check(t)") == "")
        #expect(try bench.reason("PRAGMA foreign_key_check(missing)").contains("no such table"))
        #expect(try bench.reason("INSERT INTO parent VALUES (7); PRAGMA foreign_key_check") == "")
        #expect(try bench.rows("SELECT a FROM t") == [[1], [3]])
    }

    @Test(
        "A query whose value would not be SQLite's is refused with advice",
        arguments: [
            ("SELECT CAST(x'61ff' AS TEXT) AS name", "CAST(… AS BLOB) for the column name"),
            ("SELECT * FROM pragma_foreign_keys", "use the statement PRAGMA foreign_keys"),
            ("SELECT * FROM keys", "use the statement PRAGMA foreign_keys"),
            ("SELECT * FROM pragma_defer_foreign_keys", "use the statement PRAGMA defer_foreign_keys"),
            ("PRAGMA data_version", "keep a counter"), ("SELECT * FROM Pragma_Data_Version", "keep a counter"),
            ("SELECT * FROM sqlite_raft", "skip the tables"), ("SELECT total_changes()", "add up changes()"),
            ("INSERT INTO t VALUES (total_changes())", "add up changes()"),
            ("INSERT INTO counted DEFAULT VALUES", "add up changes()"),
            ("INSERT INTO t VALUES (CAST(x'ff' AS TEXT)) RETURNING a", "not valid UTF-8"),
        ], [nil, "BEGIN", "BEGIN IMMEDIATE"])
    func refused(query: (sql: String, advice: String), begin: String?) async throws {
        let directory = try TemporaryDirectory()
        let cluster = TestCluster(SQLiteMachine(at: directory.path + "/db"))
        defer { withExtendedLifetime(directory) { cluster.close() } }
        try await cluster.execute([
            SQLStatement(Self.schema), "CREATE VIEW keys AS SELECT * FROM pragma_foreign_keys",
            "CREATE TABLE counted (a DEFAULT (total_changes()))",
        ])
        let connection = ReplicatedConnection(to: cluster)
        if let begin { try await connection.execute(SQLStatement(begin)) }
        let error = await #expect(throws: SQLError.self) { try await connection.execute(SQLStatement(query.sql)) }
        #expect(error?.message.contains(query.advice) == true, "\(error?.message ?? "")")
        #expect(try await connection.execute("SELECT count(*) FROM t").rows == [[0]])
        await connection.close()
    }

    @Test("A call reads back the pragmas that it has set, and an ignored one returns the value in effect")
    func pragmas() throws {
        let bench = try Bench()
        #expect(try bench.rows("PRAGMA foreign_keys; PRAGMA foreign_keys = OFF; PRAGMA foreign_keys") == [[1], [0]])
        #expect(try bench.rows("PRAGMA defer_foreign_keys = ON; PRAGMA defer_foreign_keys") == [[1]])
        #expect(try bench.rows("PRAGMA defer_foreign_keys") == [[0]])
        #expect(try bench.rows("PRAGMA journal_mode = DELETE; PRAGMA mmap_size = 4096") == [["wal"], [0]])
        #expect(try bench.execute("PRAGMA journal_mode = DELETE").flatMap(\.rows) == [["wal"]])
    }

    @Test("The counters of a command leave out the framework's own writes")
    func ownWrites() throws {
        let bench = try Bench("CREATE TABLE t (a); CREATE TABLE u (a); INSERT INTO u VALUES (1); ANALYZE")
        let results = try bench.execute(
            "INSERT INTO t VALUES (1), (2); ALTER TABLE u RENAME TO v; SELECT changes(), total_changes()")
        #expect(results.last?.rows == [[2, 2]])
    }

    @Test("The work to restore changes() for a trigger is bounded")
    func restoredChanges() throws {
        let bench = try Bench(Self.schema + "; CREATE TRIGGER r AFTER INSERT ON t BEGIN DELETE FROM child; END")
        let insert = "INSERT INTO t VALUES (changes())"
        let reason = try refusal { try bench.apply(command(insert, afterChanges: 100_001)) }
        #expect(reason.contains("cannot use changes()"))
        try bench.apply(command(insert, afterChanges: 100_000))
        #expect(try bench.rows("SELECT a FROM t") == [[100_000]])
        try bench.apply(command("INSERT INTO parent VALUES (changes())", afterChanges: 1 << 40))
        #expect(try bench.rows("SELECT id FROM parent") == [[.integer(1 << 40)]])
    }

    @Test("Entries of version 1 keep the rules of release 0.1.0, also in a draft (C10)")
    func firstVersion() throws {
        let bench = try Bench(Self.schema)
        bench.version = 1
        try bench.apply(command("INSERT INTO child VALUES (7)"))
        #expect(try bench.execute("PRAGMA foreign_key_check; PRAGMA journal_mode = WAL") == [SQLResult(), SQLResult()])
        #expect(try bench.reason("CREATE TABLE heavy AS SELECT 1; PRAGMA foreign_key_check") == "")
        let invalid: SQLStatement = "SELECT CAST(x'ff' AS TEXT)"
        #expect(try bench.execute(invalid).last?.rows == [["\u{FFFD}"]])
        #expect(try bench.apply(command("SELECT total_changes()")).last?.rows == [[0]])
        #expect(try bench.apply(command("CREATE VIRTUAL TABLE v USING fts5 (a)")).last?.implicitChanges == nil)
        try bench.execute("CREATE TRIGGER r AFTER INSERT ON t BEGIN INSERT INTO parent VALUES (NULL); END")
        try bench.apply(command("INSERT INTO t VALUES (changes())", afterChanges: 100_001))
        #expect(try bench.rows("SELECT a FROM t") == [[100_001]])
        bench.version = 2
        #expect(try refusal { try bench.execute(invalid) }.contains("not valid UTF-8"))
    }
}
#endif
