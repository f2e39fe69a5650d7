#if SQLite
import GRDBSQLite
import RaftCore
import TestHelpers
import Testing

@testable import RaftSQLite

@Suite("Statements that could halt, crash or split the members of the state machine sql")
struct HostileStatementTests {
    @Test(
        "A new column cannot change the meaning of an index",
        arguments: [
            (#"("b")"#, "ADD b", "no such column"), ("(a) WHERE true", "ADD true", "must not name"),
            ("(a) WHERE oid > 0", "RENAME c TO OID", "must not name"),
        ])
    func index(index: String, change: String, reason: String) throws {
        let bench = try Bench("CREATE TABLE t (a, c); INSERT INTO t VALUES (1, 0)")
        #expect(try bench.reason("CREATE INDEX i ON t \(index); ALTER TABLE t \(change)").contains(reason))
        try bench.execute("DELETE FROM t WHERE a = 1")
    }

    @Test(
        "A statement that SQLite cannot read back is refused, and later ones work",
        arguments: ["TABLE IF NOT EXISTS if (a)", "TABLE main.if (a)", "INDEX main.if ON t (a)"])
    func unreadableSchema(object: String) throws {
        let bench = try Bench("CREATE TABLE t (a)")
        try bench.execute("INSERT INTO t VALUES (1)", commits: false)
        var command = SQLBatch([SQLStatement("CREATE \(object)")])
        command.draft = .fits(base: 2, seed: 0)
        #expect(throws: TransactionLost.self) { try bench.apply(command) }
        bench.machine.rollback()
        #expect(try bench.reason("CREATE \(object)").contains("cannot store"))
        try bench.execute("INSERT INTO t VALUES (2)")
        #expect(try bench.rows("SELECT a FROM t") == [[2]])
    }

    /// Returns a query with a chain of common table expressions. In `link`, `%` stands for the one before.
    private func chain(_ count: Int, _ link: String) -> String {
        let links = (1...count).map {
            ", a\($0) (x) AS NOT MATERIALIZED (\(link.replacing("%", with: "A\($0 - 1)")))"
        }
        return "; WITH a0 (x) AS (SELECT 1)\(links.joined()) SELECT * FROM a\(count)"
    }

    @Test(
        "Common table expressions that double are refused before they are compiled",
        arguments: [
            "SELECT 1 FROM %, %", "SELECT 1 FROM ('%') JOIN [%]", "SELECT 0x1IN % WHERE 1 IN `%`",
            "SELECT $a(') FROM/*'*/% --'\n, \u{FEFF}%", #"SELECT (SELECT ?1FROM "%") FROM (SELECT 1 WHERE 1), %"#,
        ])
    func doubling(link: String) throws {
        let bench = try Bench()
        #expect(try bench.reason(chain(12, link)).contains("written out"))
        #expect(try !bench.reason(chain(3, link)).contains("written out"))
    }

    @Test("Long chains are refused, but long lists are not")
    func chains() throws {
        let bench = try Bench("CREATE TABLE t (a)")
        #expect(try bench.rows(SQLStatement(chain(100, "SELECT %.x FROM %"))) == [[1]])
        #expect(try refusal { try bench.rows(SQLStatement(chain(300, "SELECT * FROM %"))) }.contains("deeply"))
        let sum = "SELECT x\(String(repeating: "+1", count: 900)) FROM %"
        #expect(try bench.reason(chain(20, sum)).contains("deeply"))
        #expect(try bench.reason(chain(8, sum)) == "")
        #expect(try bench.reason("INSERT INTO t VALUES (0)" + String(repeating: ", (-1)", count: 3000)) == "")
    }

    @Test("Depth is bounded where SQLite does not count it: after COLLATE, and through generated columns")
    func depth() throws {
        let bench = try Bench("CREATE TABLE t (c0)")
        let deep = "SELECT 1" + String(repeating: " COLLATE binary", count: 5000)
        #expect(try bench.reason(deep).contains("deeply"))
        // The syntax error shows whether SQLite has seen the text.
        let trigger = "CREATE TRIGGER r AFTER INSERT ON t BEGIN SELECT 1;"
        #expect(try bench.reason("\(trigger) \(deep); wrong; END").contains("deeply"))
        #expect(try bench.reason("\(trigger) END; \(deep)").hasPrefix("statement 2"))
        let sum = String(repeating: "+1", count: 500)
        let columns = (1...10).map { "ALTER TABLE t ADD c\($0) AS (c\($0 - 1)\(sum));" }
        #expect(try bench.reason(columns.joined()).hasPrefix("statement 10: the generated columns"))
        let windows = (1...2000).map { ", w\($0) AS (w\($0 - 1))" }.joined()
        #expect(try bench.reason("SELECT 1 FROM t WINDOW w0 AS ()\(windows)").contains("named windows"))
    }

    @Test("Lists and values over which SQLite recurses without a limit do not overflow the stack")
    func recursion() throws {
        let bench = try Bench(
            "CREATE TABLE t (a); CREATE VIRTUAL TABLE f USING fts5(a); INSERT INTO f VALUES ('a')")
        func repeated(_ text: String, _ count: Int) -> String {
            "replace(hex(zeroblob(\(count))), '00', '\(text)')"
        }
        let rows = "VALUES " + String(repeating: "(1),", count: 25_000) + "(sum(1) OVER ())"
        let path = "json_set('{}', '$' || \(repeated(".a", 200_000)), 1)"
        for sql in [
            "SELECT count(*) FROM (\(rows))", "SELECT length(\(path))",
            "SELECT count(*) FROM f('a' || \(repeated(" NOT b", 200_000)))",
        ] {
            // Later versions of SQLite refuse some of them.
            #expect(try bench.reason(sql) == refusal { try bench.rows(SQLStatement(sql)) })
        }
        // A copy computes generated columns.
        _ = try bench.reason("CREATE TABLE g (a, b AS (\(path)) NOT NULL); INSERT INTO g VALUES (1)")
        _ = try bytes { try bench.machine.snapshot()?.write(to: $0) }
    }

    @Test(
        "A table or a view cannot hide a built-in name, not even for a moment",
        arguments: [
            "CREATE TABLE json_each (a); DROP TABLE json_each", "CREATE VIEW Pragma_table_list AS SELECT 1",
            "ALTER TABLE t RENAME TO 'JSON_TREE'", "CREATE VIRTUAL TABLE pragma_table_xinfo USING fts5(a)",
        ])
    func builtInNames(sql: String) throws {
        #expect(try Bench("CREATE TABLE t (a)").reason(sql).contains("SQLite has a function of that name"))
    }

    @Test("A column named _rowid_ does not hide row ids from the digest")
    func hiddenRowID() throws {
        let digests = try [1, 2].map { id in
            let bench = try Bench("CREATE TABLE t (_rowid_); INSERT INTO t (rowid) VALUES (\(id))")
            return try bytes { try bench.machine.snapshot()?.writeForDigest(to: $0) }
        }
        #expect(digests[0] != digests[1])
    }

    @Test("Views count with each use, also if they are created later or stand in a trigger")
    func views() throws {
        let views = (1...9).map { "CREATE VIEW v\($0) AS SELECT 1 FROM v\($0 - 1), main.v\($0 - 1) b LIMIT 1;" }
        let bench = try Bench(
            "CREATE TABLE t (a); CREATE TABLE v0 (a); CREATE VIEW w AS SELECT 1;" + views.joined())
        let query: SQLStatement = "SELECT 1 FROM w, w b"
        #expect(try bench.rows(query) == [[1]])
        try bench.execute("DROP VIEW w; CREATE VIEW w AS SELECT * FROM v9")
        #expect(try refusal { try bench.rows(query) }.contains("written out"))
        #expect(
            try bench.reason("DROP TABLE v0; CREATE VIEW v0 AS SELECT 1 UNION SELECT 2").contains("written out"))
        let trigger = "CREATE TRIGGER r AFTER INSERT ON t BEGIN SELECT 1; \(query.sql); END"
        #expect(try bench.reason(trigger).contains("written out"))
    }

    @Test("Views that one command creates, replaces and drops count as if each had a command of its own")
    func viewsInOneCommand() throws {
        let bench = try Bench("CREATE TABLE t (a)")
        let views = (1...9).map { "CREATE VIEW v\($0) AS SELECT 1 FROM v\($0 - 1), v\($0 - 1) b LIMIT 1;" }.joined()
        let twice = "SELECT 1 FROM v9, v9 b"
        for last in ["CREATE VIEW v0 AS SELECT 1 UNION SELECT 2", twice] {
            #expect(try bench.reason(views + last).contains("written out"), "\(last)")
        }
        #expect(try bench.reason("\(views) DROP VIEW V9; CREATE TABLE v9 (a); \(twice)") == "")

        let large = "CREATE VIEW large AS SELECT length('\(String(repeating: "x", count: 640_000))');"
        func user(_ name: String) -> String {
            "CREATE VIEW \(name) AS SELECT 1 FROM large\(String(repeating: ", large", count: 39));"
        }
        #expect(try bench.reason(large + user("a") + user("b") + user("c")).contains("all views and triggers"))
        #expect(try bench.reason(large + user("a") + user("b") + "DROP VIEW a;" + user("c")) == "")
    }

    @Test("New objects are checked alone, and work on the whole schema counts as steps")
    func manySchemaChanges() throws {
        func script(_ line: (Int) -> String) -> String { (1...100).map(line).joined() }
        let bench = try Bench { $0.limits.commandSteps = 600_000 }
        let objects = script {
            """
            CREATE TABLE t\($0) (a); CREATE VIEW v\($0) AS SELECT * FROM t\($0); DROP TRIGGER IF EXISTS r\($0);
            CREATE TRIGGER r\($0) AFTER INSERT ON t\($0) BEGIN SELECT * FROM v\($0); END;
            """
        }
        #expect(try bench.reason(objects) == "")
        #expect(try bench.reason(script { "ALTER TABLE t\($0) ADD b;" }).contains("600000 steps"))
    }

    @Test("The writes of triggers are bounded when they are compiled")
    func triggers() throws {
        let body = String(repeating: "DELETE FROM u;", count: 2500)
        let bench = try Bench(
            "CREATE TABLE t (a); CREATE TABLE u (a); CREATE TRIGGER r AFTER INSERT ON t BEGIN \(body) END")
        #expect(try bench.reason("INSERT INTO t VALUES (1)").contains("2500 writes"))
    }

    @Test(
        "A command cannot hide the violated foreign key of the next one in its batch",
        arguments: [
            ("PRAGMA foreign_keys = ON; DROP INDEX pk; DROP TABLE p; CREATE TABLE p (k UNIQUE)", "1"),
            ("SELECT 1", "'01'"),
        ])
    func deferredKeys(change: String, parent: String) throws {
        let bench = try Bench(
            """
            CREATE TABLE p (k TEXT); CREATE UNIQUE INDEX pk ON p (k); INSERT INTO p VALUES (1);
            CREATE TABLE c (k INT REFERENCES p (k) DEFERRABLE INITIALLY DEFERRED); INSERT INTO c VALUES (1), (1)
            """)
        try bench.execute(SQLStatement(change))
        let first = try bench.reason("INSERT INTO c VALUES (2); INSERT INTO p VALUES (\(parent))", commits: false)
        #expect(first.contains("miscounted"))
        #expect(try bench.reason("INSERT INTO c VALUES (99)").contains("constraint failed"))
        try bench.execute("INSERT INTO c VALUES (5); INSERT INTO p VALUES (5)")
    }

    @Test("A command that may have lacked memory has no outcome")
    func memory() throws {
        let bench = try Bench()
        // The real limit would hold for all tests of this process.
        bench.options.limits.memory = 1000
        try bench.restart()
        for sql: SQLStatement in ["SELECT json_valid('[]')", "SELECT json('[')"] {
            #expect(throws: StorageError.self) { try bench.execute(sql) }
        }
        // The node tries the same entry again. In the end the command is the cause of the halt.
        let errors = (0..<9).map { _ in
            #expect(throws: (any Error).self) { try bench.machine.apply(SQLBatch(["SELECT 1"]), at: bench.entry) }
        }
        #expect(errors.map { $0 is StorageError } == Array(repeating: true, count: 8) + [false])
        #expect(!(errors[8] is CommandRefused))
    }

    @Test("A command cannot see the random names of repeated columns")
    func randomNames() throws {
        let bench = try Bench("CREATE VIEW v AS SELECT 1 id, 1 id, 1 id, 1 id, 1 id, 1 id")
        #expect(try bench.reason("SELECT name FROM pragma_table_info('v')").contains("only in a query"))
        #expect(try bench.reason("SELECT * FROM v").contains("at random"))
        #expect(try bench.rows("PRAGMA table_xinfo(v)").count == 6)
    }

    @Test("The cache bounds the memory of compiled statements, and the framework's own forget their steps")
    func caches() throws {
        let connection = try RawConnection(":memory:", isReadOnly: false)
        var cache = StatementCache()
        func add(_ key: String, bytes: Int) {
            var handle: OpaquePointer?
            sqlite3_prepare_v2(
                connection.handle, "SELECT 1 /*\(String(repeating: " ", count: bytes))*/ + 1", -1, &handle, nil)
            cache[key] = handle.map(PreparedStatement.init)
        }
        add("large", bytes: 200_000)
        #expect(cache["large"] == nil)
        for number in 0..<60 { add("\(number)", bytes: 20_000) }
        #expect(cache["0"] == nil && cache["59"] != nil)
        try connection.run("SELECT 1")
        #expect(
            try connection.withStatement("SELECT 1") {
                sqlite3_stmt_status($0.handle, SQLITE_STMTSTATUS_VM_STEP, 0)
            } == 0)
    }

    @Test("Written bytes, patterns and columns are bounded")
    func sizes() throws {
        let bench = try Bench("CREATE TABLE t (a); CREATE TABLE w (a PRIMARY KEY) WITHOUT ROWID") {
            $0.limits.writtenBytes = 10_000
            $0.limits.commandSteps = 50_000
        }
        let endless = "WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r)"
        try bench.execute("INSERT INTO t VALUES (zeroblob(4000)), (zeroblob(4000))")
        for sql in [
            "\(endless) INSERT INTO t SELECT zeroblob(1000) FROM r", "UPDATE t SET a = zeroblob(6000)",
            "\(endless) INSERT INTO w SELECT randomblob(1000) FROM r", "INSERT INTO t VALUES (zeroblob(10000))",
        ] {
            #expect(try bench.reason(sql).contains("writes more than 10000"), "\(sql)")
        }
        try bench.machine.commit([])
        #expect(try bench.rows("SELECT sum(length(a)) FROM t") == [[8000]])
        #expect(try refusal { try bench.rows("SELECT 'a' LIKE hex(zeroblob(251))") }.contains("too complex"))
        let columns = (1...2000).map { "c\($0)" }.joined(separator: ", ")
        #expect(try bench.reason("CREATE TABLE wide (\(columns))").contains("too many columns"))
    }
}
#endif
