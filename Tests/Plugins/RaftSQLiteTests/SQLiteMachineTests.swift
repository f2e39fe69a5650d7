#if SQLite
import GRDBSQLite
import RaftCore
import RaftCrashRecorder
import RaftMembership
import RaftTesting
import RaftTracing
import TestHelpers
import Testing

@testable import RaftSQLite

/// A state machine on a new database, driven as a node would.
final class Bench {
    private(set) var machine: SQLiteMachine
    var options = SQLiteMachine.Options()
    /// The disk space that heavy commands may take.
    var availableBytes = Int.max
    let directory: TemporaryDirectory
    private var index: UInt64 = 0
    /// The position of the last command.
    var entry: EntryPosition { EntryPosition(index: LogIndex(index), version: version) }
    var version = SQLiteMachine.version

    init(_ schema: String = "", configure: (inout SQLiteMachine.Options) -> Void = { _ in }) throws {
        directory = try TemporaryDirectory()
        configure(&options)
        machine = SQLiteMachine(at: directory.path + "/db", options: options)
        _ = try machine.open()
        try execute(SQLStatement(schema))
    }

    deinit { machine.close() }

    func restart() throws {
        machine.close()
        machine = SQLiteMachine(at: directory.path + "/db", options: options)
        _ = try machine.open()
    }

    @discardableResult
    func apply(_ command: SQLBatch, commits: Bool = true) throws -> [SQLResult] {
        index += 1
        let results: [SQLResult]
        do {
            results = try machine.apply(command, at: entry)
        } catch let refusal as CommandRefused where refusal == .heavy {
            try machine.commit([])
            return try apply(
                try machine.prepare(heavy: command, availableBytes: availableBytes).command, commits: commits)
        }
        if commits { try machine.commit([]) }
        return results
    }

    /// Applies statements at 2001-09-09 01:46:40.
    @discardableResult
    func execute(_ statements: SQLStatement..., commits: Bool = true) throws -> [SQLResult] {
        try apply(SQLBatch(statements, time: 1_000_000_000_000), commits: commits)
    }

    func rows(_ query: SQLStatement) throws -> [[SQLValue]] { try machine.answer([query]).flatMap(\.rows) }

    /// Returns the reason for which a command is refused; an empty text if it succeeds.
    func reason(_ sql: String, commits: Bool = true) throws -> String {
        try refusal { try execute(SQLStatement(sql), commits: commits) }
    }
}

func bytes(_ write: (SnapshotSink) throws -> Void) throws -> [UInt8] {
    var bytes: [UInt8] = []
    let sink = SnapshotSink { bytes += $0 }
    try write(sink)
    try sink.flush()
    return bytes
}

func source(of bytes: [UInt8]) -> SnapshotSource {
    var rest = bytes[...]
    return SnapshotSource(count: UInt64(bytes.count)) { count in
        defer { rest = rest.dropFirst(count) }
        return Array(rest.prefix(count))
    }
}

/// Returns the reason for which `body` is refused; an empty text if it succeeds.
func refusal(_ body: () throws -> some Any) throws -> String {
    do { _ = try body() } catch let refusal as CommandRefused { return refusal.description }
    return ""
}

@Suite("The state machine sql")
struct SQLiteMachineTests {
    @Test("A path that is too long for SQLite is rejected with the limit, and the longest one works")
    func longPath() throws {
        let directory = try TemporaryDirectory()
        let short = SQLiteMachine(at: directory.path + "/db")
        _ = try short.open()
        defer { short.close() }
        // The temporary directory may be behind a symbolic link.
        let resolved = try short.database.inspect { String(cString: sqlite3_db_filename($0.handle, "main")) }
        let folder = resolved + String(repeating: "a", count: 100) + "/" + String(repeating: "b", count: 200) + "/"
        func machine(pathLength: Int) -> SQLiteMachine {
            SQLiteMachine(at: folder + String(repeating: "c", count: pathLength - folder.utf8.count))
        }
        for length in [480, 505, 520] {
            let error = #expect(throws: StorageError.self) { try machine(pathLength: length).open() }
            #expect(error?.code == .misuse)
            #expect(error?.message.contains("it has \(length) bytes, and the limit is 479") == true)
        }
        let longest = machine(pathLength: 479)
        for each in [longest, longest.makeTemporary(), longest.makeTemporary().makeTemporary()] {
            _ = try each.open()
            each.close()
        }
    }

    @Test("A violated constraint does not make the writer read its schema again", arguments: ["ABORT", "ROLLBACK"])
    func refusalKeepsSchema(resolution: String) throws {
        let bench = try Bench("CREATE TABLE t (a UNIQUE); CREATE TABLE u (a UNIQUE)")
        func schemaReads() throws -> Int32 {
            try bench.machine.database.inspect { connection in
                connection.raw.statementHandles.filter { String(cString: sqlite3_sql($0)).contains("sqlite_master") }
                    .reduce(0) { $0 + sqlite3_stmt_status($1, SQLITE_STMTSTATUS_RUN, 0) }
            }
        }
        try bench.execute("INSERT INTO t VALUES (1)")
        let before = try schemaReads()
        #expect(before > 0)
        #expect(try bench.reason("INSERT OR \(resolution) INTO t VALUES (1)").hasPrefix("UNIQUE"))
        try bench.execute("INSERT INTO t VALUES (2)")
        #expect(try schemaReads() == before)
    }

    @Test(
        "A command frees space if each of its statements is a DELETE or a DROP (D15)",
        arguments: [
            ("; /* a */ delete FROM t WHERE a = ';INSERT'; -- b\n DROP TABLE u;", true),
            ("WITH a(b) AS (SELECT (1)), c AS NOT MATERIALIZED (SELECT 2) DELETE FROM t WHERE (a) IN c", true),
            ("WITH \"delete\"(b) AS (SELECT 1) INSERT INTO t SELECT * FROM \"delete\"", false),
            ("DELETE FROM t; INSERT INTO t VALUES (1)", false), ("/* DELETE */ UPDATE t SET a = 1", false),
            ("CREATE TRIGGER x AFTER DELETE ON t BEGIN DELETE FROM u; END", false),
        ])
    func freesSpace(sql: String, isExpected: Bool) {
        #expect(SQLiteMachine.traits(of: SQLBatch(["DROP TABLE v", SQLStatement(sql)])).freesSpace == isExpected)
    }

    @Test(
        "A command that raises its limits needs the role operate, however it is written (N3)",
        arguments: [
            ("PRAGMA limit_factor = 10", ClientRole.operate),
            ("SELECT 'é'; pRaGmA/* ; */main.\n[LIMIT_Factor](2); SELECT 1", .operate),
            ("CREATE TABLE t (limit_factor)", .write), ("PRAGMA foreign_keys = OFF; DROP TABLE t", .write),
        ])
    func role(sql: String, role: ClientRole) {
        #expect(SQLiteMachine.traits(of: SQLBatch(["SELECT 1", SQLStatement(sql)])).role == role)
    }

    @Test("Statements take positional and named parameters, and return rows, changes and the last row id")
    func results() throws {
        let bench = try Bench("CREATE TABLE t (a, b)")
        let values: [SQLValue] = [.null, .integer(.min), 1.5, "", "é\0x", .blob([]), .blob([0, 255])]
        for value in values { #expect(try bench.execute(SQLStatement("SELECT ?", [value]))[0].rows == [[value]]) }
        let script =
            "INSERT INTO t VALUES (?, :b), (?, @b); -- two\n CREATE TABLE u (c); UPDATE t SET a = ? RETURNING b;;"
        var returned = SQLResult(columns: ["b"], rows: [["x"], ["x"]], changes: 2, lastRowID: 2)
        returned.declaredTypes = [nil]
        #expect(
            try bench.execute(SQLStatement(script, [1, 2, 3], named: ["b": "x"])) == [
                SQLResult(changes: 2, lastRowID: 2), SQLResult(lastRowID: 2), returned,
            ])
        #expect(try refusal { try bench.execute("SELECT :a") } == "the parameter :a has no value")
        #expect(try refusal { try bench.execute(SQLStatement("SELECT ?", [1, 2])) }.contains("2 values for 1"))
    }

    @Test("A batch is one transaction, and its refusal names the statement")
    func transaction() throws {
        let bench = try Bench("CREATE TABLE t (a UNIQUE)")
        let reason = try refusal {
            try bench.execute("INSERT INTO t VALUES (1)", "SELECT 1; INSERT INTO t VALUES (1)")
        }
        #expect(reason == "statement 3: UNIQUE constraint failed: t.a")
        try bench.machine.commit([])
        #expect(try bench.rows("SELECT * FROM t").isEmpty)
    }

    @Test("The cache tells apart texts that are equal only in Swift, and follows the schema")
    func cache() throws {
        let bench = try Bench("CREATE TABLE t (a); INSERT INTO t VALUES (1)")
        #expect(try bench.execute("SELECT length('\u{E9}')")[0].rows == [[1]])
        #expect(try bench.execute("SELECT length('e\u{301}')")[0].rows == [[2]])
        #expect(try bench.rows("SELECT * FROM t") == [[1]])
        try bench.execute("ALTER TABLE t ADD COLUMN b DEFAULT 2")
        #expect(try bench.rows("SELECT * FROM t") == [[1, 2]])
    }

    @Test("The time comes with the command, also for defaults")
    func time() throws {
        let bench = try Bench("CREATE TABLE t (at DEFAULT CURRENT_TIMESTAMP); INSERT INTO t DEFAULT VALUES")
        #expect(try bench.rows("SELECT at FROM t") == [["2001-09-09 01:46:40"]])
    }

    @Test("What could differ between members is refused with its reason, and changes nothing")
    func refusals() throws {
        let bench = try Bench(
            """
            CREATE TABLE t (a); INSERT INTO t VALUES ('localtime'); CREATE TABLE d (a DEFAULT (sqlite_version()));
            CREATE TABLE n (id INTEGER PRIMARY KEY AUTOINCREMENT, u UNIQUE); INSERT INTO n VALUES (1, 1)
            """)
        let state: SQLStatement = "SELECT * FROM sqlite_schema; SELECT * FROM t; SELECT * FROM sqlite_sequence"
        let before = try bench.rows(state)
        let cases: KeyValuePairs<String, String> = [
            "ATTACH ':memory:' AS other": "not replicated", "BEGIN": "one transaction", "COMMIT": "one transaction",
            "RELEASE raft_command": "one transaction", "VACUUM": "VACUUM is not",
            "VACUUM INTO 'x'": "VACUUM is not",
            "ANALYZE temp": "temporary", "CREATE TEMP TABLE x (a)": "temporary", "CREATE TABLE temp.x (a)": "temporary",
            "CREATE TRIGGER temp.x AFTER INSERT ON t BEGIN SELECT 1; END": "temporary",
            "CREATE VIRTUAL TABLE x USING fts4(a)": "module fts4", "SELECT * FROM dbstat": "dbstat",
            "SELECT datetime('2020-01-01', 'utc')": "time zones",
            "SELECT datetime('now', a) FROM t": "time zones",
            "DELETE FROM sqlite_raft": "framework", "DROP TABLE \u{FEFF}SQLITE_RAFT": "framework",
            "CREATE TABLE x (a REFERENCES [sqlite_raft] (none))": "framework",
            "ALTER TABLE t RENAME TO '_raft_sqlite'": "framework",
            "CREATE TABLE x AS SELECT rootpage FROM sqlite_master": "own table",
            "UPDATE sqlite_sequence SET rowid = 9223372036854775807": "at random",
            "EXPLAIN SELECT * FROM t": "EXPLAIN",
            "PRAGMA page_count": "PRAGMA page_count", "SELECT * FROM pragma_page_count": "PRAGMA page_count",
            "PRAGMA Foreign_Keys = maybe": "PRAGMA foreign_keys", "PRAGMA table_list": "only in a query",
            "SELECT sin(1)": "only in a query", "SELECT load_extension('x')": "load_extension()",
            "INSERT INTO d DEFAULT VALUES": "sqlite_version()", "SELECT 1\0; DELETE FROM t": "zero byte",
            "CREATE TABLE x AS SELECT a, a, a, a, a, a, a FROM t": "at random",
            "INSERT INTO t (rowid) VALUES (9223372036854775807), (NULL)": "at random",
            "UPDATE t SET rowid = 9223372036854775807": "at random",
            // SQLite reports this as a full disk, for which the node would wait for ever.
            "INSERT OR IGNORE INTO n VALUES (9223372036854775807, 1), (NULL, 2)": "AUTOINCREMENT",
            "CREATE INDEX x ON t (date('now'))": "non-deterministic",
        ]
        for (sql, reason) in cases {
            let found = try refusal { try bench.execute(SQLStatement(sql)) }
            #expect(found.contains(reason), "\(sql)")
            try bench.machine.commit([])
        }
        #expect(try bench.rows(state) == before)
    }

    @Test("Changes of the schema, JSON and names that only look reserved are allowed")
    func allowed() throws {
        let bench = try Bench(
            """
            CREATE TABLE life_raft (id INTEGER PRIMARY KEY AUTOINCREMENT, a); CREATE INDEX i ON life_raft (date(a));
            INSERT INTO life_raft (a) SELECT value FROM json_each('["2020-01-02"]');
            CREATE VIEW v AS SELECT * FROM life_raft; ALTER TABLE life_raft RENAME TO boat;
            ALTER TABLE boat ADD COLUMN b DEFAULT 1 CHECK (b > 0); ALTER TABLE boat RENAME b TO c;
            ALTER TABLE boat DROP COLUMN c; REINDEX; DROP INDEX i; PRAGMA index_list(boat);
            CREATE TABLE copy AS SELECT * FROM v; DROP VIEW v; DROP TABLE boat
            """)
        #expect(try bench.rows("SELECT * FROM copy") == [[1, "2020-01-02"]])
    }

    @Test("A query cannot write or see pages, but may use what only commands must not")
    func queries() throws {
        let bench = try Bench("CREATE TABLE t (a)")
        for sql in [
            "INSERT INTO t VALUES (1)", "SELECT 1; DROP TABLE t", "CREATE TABLE IF NOT EXISTS t (a)", "VACUUM",
        ] {
            #expect(try refusal { try bench.rows(SQLStatement(sql)) }.contains("must not write"), "\(sql)")
        }
        for sql in ["COMMIT", "PRAGMA query_only = 1", "SELECT date('now', 'localtime')"] {
            #expect(try refusal { try bench.rows(SQLStatement(sql)) } != "", "\(sql)")
        }
        #expect(try bench.rows("SELECT name FROM sqlite_schema WHERE name = 't' AND rootpage > 0") == [["t"]])
        #expect(try bench.rows("SELECT sin(0); PRAGMA quick_check") == [[0.0], ["ok"]])
        #expect(try bench.rows("EXPLAIN QUERY PLAN DELETE FROM t WHERE a = 1").count == 1)
    }

    private static let endless = "WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c)"

    @Test("Steps, time, results and values are bounded")
    func limits() throws {
        let bench = try Bench("CREATE TABLE t (a)") {
            $0.limits.commandSteps = 10_000
            $0.limits.commandBytes = 500
            $0.limits.heavyCommandBytes = 1000
            $0.limits.queryBytes = 2000
            $0.queryTimeout = .milliseconds(200)
        }
        func reason(_ sql: String) throws -> String { try refusal { try bench.execute(SQLStatement(sql)) } }
        #expect(try reason("\(Self.endless) INSERT INTO t SELECT n FROM c").contains("10000 steps"))
        let short = "\(Self.endless) SELECT max(n) FROM (SELECT n FROM c LIMIT 300);"
        #expect(try reason(short) == "" && reason(short + short + short).contains("10000 steps"))
        #expect(try reason("\(Self.endless) SELECT n FROM c").contains("1000 bytes"))
        #expect(try reason("INSERT INTO t VALUES (randomblob(5000000))").contains("4194304 bytes"))
        try bench.machine.commit([])
        #expect(try bench.rows("SELECT count(*) FROM t") == [[0]])
        #expect(try refusal { try bench.rows("SELECT zeroblob(3000)") }.contains("2000 bytes"))
        let slow = SQLStatement("\(Self.endless) SELECT max(n) FROM c")
        #expect(try refusal { try bench.rows(slow) }.contains("the query takes more than"))
        let cancellation = QueryCancellation()
        cancellation.cancel()
        #expect(try cancellation.run { try refusal { try bench.rows(slow) } }.contains("cancelled"))
    }

    @Test(
        "The limit of a query counts the memory of its rows, however small their values are",
        arguments: ["NULL", "1, 2.5, ''", "x'00'", "hex(zeroblob(8))", "'ääääääää'"])
    func memoryOfRows(values: String) throws {
        let bench = try Bench { $0.limits.queryBytes = 20_000 }
        func rows(_ count: Int) throws -> [[SQLValue]] {
            try bench.rows(SQLStatement("\(Self.endless) SELECT \(values) FROM c LIMIT \(count)"))
        }
        // An object on the heap has a header of 32 bytes.
        let memory = try #require(try rows(1).first).reduce(8 + 32) { bytes, value in
            switch value {
            case .text(let text) where text.utf8.count > 15:
                bytes + MemoryLayout<SQLValue>.stride + 32 + text.utf8.count
            case .blob(let blob): bytes + MemoryLayout<SQLValue>.stride + 32 + blob.count
            default: bytes + MemoryLayout<SQLValue>.stride
            }
        }
        #expect(try refusal { try rows(20_000 / memory + 1) }.contains("20000 bytes"))
        #expect(try refusal { try rows(10_000 / memory) } == "")
    }

    @Test("The limit of a query counts its columns, also in a description")
    func memoryOfColumns() throws {
        let bench = try Bench("CREATE TABLE t (a, b, c, d, e)") { $0.limits.queryBytes = 2000 }
        let wide = "SELECT \(repeatElement("*", count: 20).joined(separator: ", ")) FROM t"
        #expect(try refusal { try bench.rows(SQLStatement(wide)) }.contains("2000 bytes"))
        #expect(throws: SQLError.self) { try bench.machine.withReader { try $0.describe(wide) } }
    }

    @Test("A query that SQLite cannot interrupt is reported as overdue (H6)", arguments: [false, true])
    func overdueQuery(isDescription: Bool) throws {
        final class Observer {
            let machine: SQLiteMachine
            var problems: [RaftProblem] = []

            init(_ machine: SQLiteMachine) { self.machine = machine }
        }
        let bench = try Bench {
            $0.queryTimeout = .zero
            $0.slowQueries.time = .zero
        }
        let observer = Observer(bench.machine)
        let sql = "SELECT 'secret' < 'b' COLLATE missing"
        try bench.machine.withReader { reader in
            // SQLite calls this while it compiles, which no progress handler sees.
            sqlite3_collation_needed(reader.connection.handle, Unmanaged.passUnretained(observer).toOpaque()) {
                pointer, _, _, _ in
                let observer = Unmanaged<Observer>.fromOpaque(pointer.unsafelyUnwrapped).takeUnretainedValue()
                observer.problems = observer.machine.health.problems
            }
            if isDescription { _ = try? reader.describe(sql) } else { _ = try? reader.query([SQLStatement(sql)]) }
        }
        let problem = try #require(observer.problems.first)
        #expect(problem.severity == .warning)
        #expect(problem.message.hasPrefix("1 slow query is running, 1 overdue"))
        #expect(problem.message.hasSuffix("SELECT ? < ? COLLATE missing"))
        #expect(bench.machine.health.problems.isEmpty)
    }

    @Test("The steps of a command do not depend on the cache, on reading the schema, or on the batch")
    func steps() throws {
        let schema = "CREATE TABLE t (a); CREATE TRIGGER r AFTER INSERT ON t BEGIN SELECT 1; END"
        let insert = SQLStatement("\(Self.endless) INSERT INTO t SELECT n FROM c LIMIT ?", [20])
        let small = SQLStatement(insert.sql, [1])
        let histories: [(Bench) throws -> Void] = [
            { _ in },
            { try $0.restart() },
            { try $0.execute(small, commits: false) },
            { try $0.execute(small, "CREATE TABLE u (a)") },
            { try $0.execute(small, "ALTER TABLE t RENAME a TO b", commits: false) },
            { bench in _ = try refusal { try bench.execute("CREATE TABLE u (a)", small, "wrong") } },
        ]
        func passes(limit: Int32, after history: (Bench) throws -> Void) throws -> Bool {
            let bench = try Bench(schema) { $0.limits.commandSteps = limit }
            try history(bench)
            return try refusal { try bench.execute(insert, "DROP TABLE IF EXISTS missing") } == ""
        }
        var refused: Int32 = 256
        var allowed: Int32 = 1280
        while allowed - refused > 1 {
            let middle = (refused + allowed) / 2
            if try passes(limit: middle, after: histories[0]) { allowed = middle } else { refused = middle }
        }
        for (number, history) in histories.enumerated() {
            let outcomes = try [refused, allowed].map { try passes(limit: $0, after: history) }
            #expect(outcomes == [false, true], "history \(number)")
        }
    }

    @Test("A node warns about a version of SQLite with known crashes when it gets its tracer")
    func outdatedLibrary() throws {
        #expect(SQLiteMachine.warning(aboutVersion: 3_040_001)?.hasPrefix("SQLite 3.40.1 has known bugs") == true)
        #expect(SQLiteMachine.warning(aboutVersion: 3_042_000) == nil)
        let sink = MemorySink()
        try Bench().machine.useTracer(RaftTracer(sink: sink, level: .info))
        let expected = sqlite3_libversion_number() < 3_042_000 ? ["sql.library.outdated"] : []
        #expect(sink.events.map(\.kind.name) == expected)
    }

    @Test("It passes the conformance suite of stored state machines (C5, C13, C14, S11)")
    func conformance() async throws {
        var options = StoredStateMachineConformanceOptions()
        // The files are those of `GRDBMachine`, whose tests cut the power in every run.
        options.recorder = isProving ? .systemCalls : nil
        let table: SQLStatement = "CREATE TABLE IF NOT EXISTS t (a UNIQUE, b DEFAULT (random()), c)"
        let suite = StoredStateMachineConformance(
            options: options, make: { SQLiteMachine(at: $0 + "/db") },
            command: { random in
                let sql = random.pick([
                    "INSERT INTO t (a, c) VALUES (?, time()) RETURNING *",
                    "INSERT OR ROLLBACK INTO t (a) VALUES (?)",
                    "UPDATE t SET c = total_changes() || last_insert_rowid() WHERE a > ?",
                    "DELETE FROM t WHERE a = ?",
                ])
                let statement = SQLStatement(sql, [.integer(Int64(random.index(below: 6)))])
                return SQLBatch([table, statement], time: Int64(random.index(below: 1 << 40)))
            },
            queries: [["SELECT count(*) FROM t"]],
            state: { try $0.query(["SELECT * FROM t"]) })
        try await suite.check().requireConformance()
    }
}
#endif
