#if SQLite
import RaftCore
import TestHelpers
import Testing

@testable import RaftSQLite

@Suite("Migrations, dumps and tools on the state machine sql")
struct ScriptTests {
    private static func library(_ clause: String = "ON DELETE CASCADE") throws -> Bench {
        try Bench(
            """
            CREATE TABLE author (id INTEGER PRIMARY KEY, name); INSERT INTO author VALUES (1, 'A'), (2, 'B');
            CREATE TABLE book (author REFERENCES author \(clause)); INSERT INTO book VALUES (1), (1), (2)
            """)
    }

    private static func rebuild(where condition: String = "1") -> String {
        """
        CREATE TABLE new (id INTEGER PRIMARY KEY, name NOT NULL);
        INSERT INTO new SELECT * FROM author WHERE \(condition); DROP TABLE author;
        ALTER TABLE new RENAME TO author;
        """
    }

    @Test(
        "The rebuild of a parent keeps its children, and foreign keys are on again afterwards",
        arguments: ["ON DELETE CASCADE", "ON DELETE SET NULL", "DEFERRABLE INITIALLY DEFERRED", ""],
        [
            "%", "BEGIN; % COMMIT", "PRAGMA foreign_keys = OFF; BEGIN; PRAGMA foreign_keys = ON; % COMMIT",
            "PRAGMA foreign_keys=off; BEGIN TRANSACTION; % PRAGMA foreign_key_check; END; PRAGMA foreign_keys=1",
        ])
    func rebuild(clause: String, frame: String) throws {
        let bench = try Self.library(clause)
        let lossy = frame.replacing("%", with: Self.rebuild(where: "id = 1"))
        #expect(try bench.reason(lossy, commits: false).contains("book refers to a missing row of author (2)"))
        #expect(try bench.reason("INSERT INTO book VALUES (3)", commits: false).contains("FOREIGN KEY"))
        #expect(try bench.reason(frame.replacing("%", with: Self.rebuild()), commits: false) == "")
        #expect(try bench.reason("INSERT INTO book VALUES (3)", commits: false).contains("FOREIGN KEY"))
        try bench.machine.commit([])
        #expect(try bench.rows("SELECT author FROM book") == [[1], [1], [2]])
    }

    @Test(
        "A command of the sqlite3 shell is rejected with its line, also in a script that is split into statements",
        arguments: [
            (".bail on\n\nCREATE TABLE a (b); SELECT 1;", "line 1: .bail"),
            ("\u{FEFF}-- upgrade\r\n\r\n  .mode csv", "line 3: .mode"),
            ("CREATE TABLE a (b);\n/* 2\n3 */;\n.print it's done\nSELECT 1;", "line 4: .print"),
            ("SELECT '\n.bail on';\n.read next.sql", "line 3: .read"),
        ])
    func shellCommand(script: String, place: String) throws {
        let expected = "\(place) is a command of the sqlite3 shell, and not SQL"
        let bench = try Self.library()
        #expect(try bench.reason(script, commits: false).contains(expected))
        let last = try #require(ReplicatedConnection.statements(in: script).last)
        #expect(try StatementKind(last) == .other)
        #expect(try refusal { try bench.rows(SQLStatement(last)) }.contains(expected))
    }

    @Test("A line of a statement may begin with a dot")
    func leadingDot() throws {
        #expect(try Self.library().rows("SELECT author\n.id FROM author WHERE id <\n.5 + 1") == [[1]])
    }

    @Test("Foreign keys stay on in a frame that only changes rows, and wherever the script says so")
    func keysStayOn() throws {
        let bench = try Self.library()
        try bench.execute("BEGIN; DELETE FROM author WHERE id = 1; COMMIT")
        #expect(try bench.rows("SELECT author FROM book") == [[2]])
        #expect(try bench.reason("DROP TABLE author").contains("foreign keys were off"))
        try bench.execute("PRAGMA foreign_keys = ON; DROP TABLE author")
        #expect(try bench.rows("SELECT author FROM book") == [])
    }

    @Test(
        "A change of the schema leaves foreign keys on for the statements after it",
        arguments: ["CREATE TABLE audit (a);", "ALTER TABLE book ADD title;", "%"])
    func cascadeAfterSchemaChange(change: String) throws {
        let bench = try Self.library()
        let change = change.replacing("%", with: Self.rebuild())
        try bench.execute(
            SQLStatement(
                "BEGIN; \(change) DELETE FROM author WHERE id = 2; INSERT INTO author VALUES (2, 'new'); COMMIT"))
        #expect(try bench.rows("SELECT author FROM book") == [[1], [1]])
    }

    @Test("Deferred foreign keys are checked at the end of their command, and the next one of its batch defers none")
    func deferral() throws {
        let bench = try Self.library("")
        let early = "INSERT INTO book VALUES (3); INSERT INTO author VALUES (3, 'C')"
        let pragma = "PRAGMA defer_foreign_keys = ON"
        #expect(try bench.reason("\(pragma); INSERT INTO book VALUES (3)", commits: false).contains("FOREIGN KEY"))
        #expect(try bench.reason(early, commits: false).contains("FOREIGN KEY"))
        #expect(try bench.reason("\(pragma); \(early)", commits: false) == "")
        #expect(try bench.reason(early.replacing("3", with: "4")).contains("FOREIGN KEY"))
    }

    @Test("Only the drop of a parent turns foreign keys off, however its name is written")
    func dropOfOtherTable() throws {
        let bench = try Self.library()
        try bench.execute("CREATE TABLE other (a); DROP TABLE other; DELETE FROM author WHERE id = 1")
        #expect(try bench.rows("SELECT author FROM book") == [[2]])

        try bench.execute(
            "CREATE TABLE Shelf (id PRIMARY KEY); CREATE TABLE slot (shelf REFERENCES [SHELF] ON DELETE CASCADE)",
            "INSERT INTO shelf VALUES (1); INSERT INTO slot VALUES (1)")
        #expect(try bench.reason("DROP TABLE shelf").contains("foreign keys were off"))
    }

    @Test("An old violation may stay, also with another row id, but does not excuse a new one")
    func oldViolations() throws {
        let bench = try Bench(
            """
            CREATE TABLE p (k); CREATE UNIQUE INDEX i ON p (k); CREATE TABLE c (k REFERENCES p (k));
            INSERT INTO p VALUES (1), (2); INSERT INTO c (rowid, k) VALUES (7, 1);
            """)
        try bench.execute("PRAGMA foreign_keys = ON; DROP INDEX i; DROP TABLE p; CREATE TABLE p (k UNIQUE)")
        try bench.execute(
            "PRAGMA foreign_keys = OFF; BEGIN; CREATE TABLE d (k REFERENCES p (k)); INSERT INTO d SELECT k FROM c",
            "DROP TABLE c; ALTER TABLE d RENAME TO c; COMMIT")
        for change in ["UPDATE c SET k = 2", "INSERT INTO c VALUES (1)"] {
            #expect(try bench.reason("PRAGMA foreign_keys = OFF; \(change)").contains("missing row"), "\(change)")
        }
        let mismatch = "DROP TABLE p; CREATE TABLE p (k)"
        #expect(try bench.reason(mismatch).contains("does not refer to a unique key"))
    }

    @Test("BEGIN and COMMIT must come in pairs", arguments: ["BEGIN", "COMMIT", "BEGIN; BEGIN", "BEGIN; ROLLBACK"])
    func pairs(frame: String) throws {
        let bench = try Bench("CREATE TABLE t (a)")
        #expect(try bench.reason("INSERT INTO t VALUES (1); \(frame)").contains("one transaction"))
        #expect(try refusal { try bench.rows(SQLStatement(frame)) }.contains("one transaction"))
        try bench.execute("BEGIN; INSERT INTO t VALUES (2); COMMIT; BEGIN; INSERT INTO t VALUES (3); COMMIT")
        #expect(try bench.rows("BEGIN; SELECT a FROM t; COMMIT") == [[2], [3]])
    }

    @Test("A dump loads unchanged: a child before its parent, counters, statistics, and any number of rows")
    func dump() throws {
        let bench = try Bench {
            $0.limits.commandBytes = 100
            $0.limits.heavyCommandBytes = 100
        }
        let results = try bench.execute(
            SQLStatement(
                """
                PRAGMA foreign_keys=OFF;
                BEGIN TRANSACTION;
                CREATE TABLE child (p REFERENCES parent);
                \(String(repeating: "INSERT INTO \"child\" VALUES(1);\n", count: 100))
                CREATE TABLE parent (id INTEGER PRIMARY KEY AUTOINCREMENT);
                INSERT INTO parent VALUES(1);
                ANALYZE sqlite_schema;
                INSERT INTO "sqlite_stat1" VALUES('child',NULL,'100;');
                DELETE FROM sqlite_sequence;
                INSERT INTO sqlite_sequence VALUES('parent',7);
                COMMIT;

                """))
        #expect(results.map(\.changes) == [103])
        #expect(try bench.execute("INSERT INTO parent DEFAULT VALUES")[0].lastRowID == 8)
        #expect(try bench.reason("PRAGMA writable_schema = ON").contains("raftd restore"))
    }

    @Test("A dump that defines sqlite_sequence loads from version 2 on, and cannot write to the schema (C10)")
    func dumpWithSequences() throws {
        let dump = """
            PRAGMA foreign_keys=OFF;
            BEGIN TRANSACTION;
            CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT);
            PRAGMA writable_schema=ON;
            CREATE TABLE IF NOT EXISTS sqlite_sequence(name,seq);
            DELETE FROM sqlite_sequence;
            INSERT INTO sqlite_sequence VALUES('t',7);
            PRAGMA writable_schema=OFF;
            COMMIT;
            """
        let bench = try Bench()
        bench.version = 1
        #expect(try bench.reason(dump).contains("PRAGMA writable_schema is not allowed"))
        bench.version = 2
        #expect(try bench.reason(dump.replacing("FROM sqlite_sequence", with: "FROM sqlite_schema")) != "")
        #expect(try bench.reason(dump) == "")
        #expect(try bench.execute("INSERT INTO t DEFAULT VALUES")[0].lastRowID == 8)
    }

    @Test(
        "A script with large results is heavy from version 2 on, and refused before (C10, C21)",
        arguments: [
            String(repeating: "INSERT INTO t VALUES (1);", count: 20),
            "BEGIN; INSERT INTO t VALUES (zeroblob(300)); SELECT * FROM t; COMMIT",
        ])
    func largeResults(script: String) throws {
        let bench = try Bench("CREATE TABLE t (a)") { $0.limits.commandBytes = 256 }
        bench.version = 1
        #expect(try bench.reason(script).contains("the results have more than 256 bytes"))
        bench.version = 2
        #expect(throws: CommandRefused.heavy) {
            try bench.machine.apply(SQLBatch([SQLStatement(script)]), at: bench.entry)
        }
        try bench.machine.commit([])
        let results = try bench.execute(SQLStatement(script))
        #expect(
            results.count
                == ReplicatedConnection.statements(in: script).count { !$0.hasSuffix("COMMIT") && $0 != "BEGIN;" })
        #expect(try bench.rows("SELECT count(*) FROM t") == [[.integer(Int64(results.map(\.changes).reduce(0, +)))]])
    }

    @Test("The results of a command may have 16 MiB")
    func largestResults() throws {
        let bench = try Bench()
        let four = String(repeating: "SELECT zeroblob(4194000);", count: 4)
        #expect(try bench.reason(four) == "")
        #expect(try bench.reason(four + "SELECT zeroblob(2000)").contains("the results have more than 16777216 bytes"))
    }

    @Test("A write returns 20,000 rows of 300 bytes", .slow)
    func manyReturnedRows() throws {
        let bench = try Bench("CREATE TABLE t (id INTEGER PRIMARY KEY, name, note)")
        let insert = "INSERT INTO t SELECT i, 'user ' || i, printf('%0270d', i) FROM n RETURNING *"
        let results = try bench.execute(SQLStatement("\(HeavyCommandTests.numbers(20_000)) \(insert)"))
        #expect(results.map(\.rows.count) == [20_000])
    }

    @Test(
        "A script is split at the semicolons outside quotes, comments and triggers",
        arguments: [
            ["SELECT ';' /* ; */;", " ;; SELECT 2 -- ;\n;", " SELECT [;]"],
            ["CREATE TABLE t (a);", "CREATE TRIGGER r AFTER INSERT ON t BEGIN SELECT 1; SELECT 2; END;", "END"],
            ["EXPLAIN CREATE TRIGGER r AFTER INSERT ON t BEGIN SELECT 1; END;", "SELECT 'create trigger';", "END"],
        ])
    func splitting(statements: [String]) {
        #expect(ReplicatedConnection.statements(in: statements.joined()) == statements)
        #expect(ReplicatedConnection.statements(in: statements.dropLast().joined() + "; -- end").count == 2)
    }

    @Test("A reserved name can be a value, a comment or a part of another name")
    func values() throws {
        let bench = try Bench("CREATE TABLE t (_rafting DEFAULT 'sqlite_raft') -- sqlite_raft")
        try bench.execute(
            """
            INSERT INTO t VALUES ('sqlite_raft'), ('sqlite_master');
            INSERT INTO t SELECT value FROM json_each(json_array(1, '_raft_x')) WHERE value IS '_raft_x'
            """)
        #expect(try bench.rows("SELECT * FROM t") == [["sqlite_raft"], ["sqlite_master"], ["_raft_x"]])
        for sql in [
            "INSERT INTO t SELECT key FROM 'sqlite_raft'", "DELETE FROM main.'sqlite_RAFT'",
            "UPDATE OR IGNORE 'sqlite_raft' SET key = 1",
            "SELECT 'sqlite_raft' FROM t, ('sqlite_raft')",
            "CREATE TABLE x (a DEFAULT 'sqlite_raft' REFERENCES 'sqlite_raft')",
            "CREATE TRIGGER r AFTER INSERT ON t BEGIN SELECT 'sqlite_raft'; DELETE FROM 'sqlite_raft'; END",
            "CREATE VIRTUAL TABLE x USING fts5(value, content='sqlite_raft')", "SELECT (1, 1) IN 'sqlite_raft'",
        ] {
            #expect(try bench.reason(sql).contains("belongs to the framework"), "\(sql)")
        }
    }

    @Test(
        "A query cannot read the records with a join",
        arguments: [
            "SELECT value FROM (SELECT 0 AS value WHERE 0) FULL JOIN sqlite_raft USING (value)",
            "SELECT key FROM main.'SQLITE_RAFT' JOIN (SELECT 1 key, x'01' value) using/**/(key, [Value])",
            "WITH r AS (SELECT * FROM (SELECT x'01' AS value) NATURAL JOIN sqlite_raft) SELECT key FROM r",
        ])
    func recordsInJoin(sql: String) throws {
        let bench = try Bench("CREATE TABLE t (a)")
        #expect(try refusal { try bench.rows(SQLStatement(sql)) }.contains("join with ON"))
        let harmless: SQLStatement = "SELECT key FROM sqlite_raft JOIN (SELECT 1 AS key) USING (key)"
        #expect(try bench.rows(harmless).isEmpty)
    }

    @Test("Tools skip the table of records, can describe every table, and can read harmless pragmas")
    func tools() throws {
        let bench = try Bench("CREATE TABLE t (a)")
        try bench.machine.commit([StateRecord(key: 1, value: [1])])
        #expect(try bench.rows("SELECT name FROM sqlite_master WHERE name NOT GLOB 'sqlite_*'") == [["t"]])
        #expect(try bench.rows("PRAGMA table_info('sqlite_raft')").count == 2)
        #expect(try bench.rows("SELECT key FROM sqlite_raft WHERE key > 0") == [[1]])
        #expect(
            try bench.rows("PRAGMA foreign_keys; PRAGMA journal_mode; PRAGMA read_uncommitted") == [
                [1], ["wal"], [0],
            ])
        for sql: SQLStatement in ["PRAGMA read_uncommitted = 1", "PRAGMA locking_mode = ''", "PRAGMA shrink_memory"] {
            #expect(try refusal { try bench.rows(sql) }.contains("not allowed"), "\(sql)")
        }
    }

    @Test("user_version belongs to the user, and is a part of the transaction")
    func userVersion() throws {
        let bench = try Bench("PRAGMA user_version = 7; PRAGMA main.application_id = 8")
        #expect(try bench.reason("PRAGMA user_version = 9; wrong").contains("syntax"))
        #expect(try bench.reason("PRAGMA temp.user_version = 9").contains("not allowed"))
        #expect(try refusal { try bench.rows("PRAGMA user_version = 9") }.contains("must not write"))
        try bench.machine.commit([])
        try bench.machine.sync()()
        try bench.restart()
        #expect(try bench.rows("PRAGMA user_version; PRAGMA application_id") == [[7], [8]])
    }

    @Test("A query is compiled with the present schema, and a write is known as one without any schema")
    func staleSchema() throws {
        let bench = try Bench("CREATE TABLE t (a); INSERT INTO t VALUES (1)")
        #expect(try bench.rows("SELECT * FROM t") == [[1]])
        try bench.execute("ALTER TABLE t ADD b DEFAULT 2")
        #expect(try bench.rows("SELECT * FROM t UNION SELECT 1, 2") == [[1, 2]])
        #expect(try refusal { try bench.rows("INSERT INTO later VALUES (1)") }.contains("must not write"))
    }

    @Test("A command can raise its limits, and building an index needs no steps")
    func limitFactor() throws {
        let endless = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)"
        let bench = try Bench("CREATE TABLE t (a)") {
            $0.limits.commandSteps = 10_000
            $0.limits.writtenBytes = 10_000
        }
        let fill = "\(endless) INSERT INTO t SELECT i FROM n LIMIT 3000"
        try bench.execute(SQLStatement("PRAGMA limit_factor = 20; \(fill)"))
        #expect(try bench.reason("CREATE TABLE u AS SELECT * FROM t").contains("PRAGMA limit_factor"))
        #expect(try bench.reason("PRAGMA limit_factor = 10; CREATE TABLE u AS SELECT * FROM t") == "")
        #expect(try bench.reason("CREATE INDEX i ON t (a)") == "")
        #expect(
            try bench.reason("PRAGMA limit_factor = 3; \(endless) SELECT max(i) FROM n").contains("30000 steps"))
        #expect(try bench.reason("PRAGMA limit_factor = 101").contains("from 1 to 100"))
    }
}
#endif
