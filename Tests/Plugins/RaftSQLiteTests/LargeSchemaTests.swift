#if SQLite
import GRDBSQLite
import RaftCore
import RaftTesting
import TestHelpers
import Testing

@testable import RaftSQLite

@Suite("Changes of a large schema")
struct LargeSchemaTests {
    private static let heavy = CommandRefused.heavy.description

    private static func fill(_ table: String, rows: Int) -> String {
        "\(HeavyCommandTests.numbers(rows)) INSERT INTO \(table) (a) SELECT i FROM n"
    }

    /// Applies and commits a command with the small or the large budget, and returns the reason for its refusal.
    private func reason(_ sql: String, isEnlarged: Bool, on bench: Bench) throws -> String {
        var command = SQLBatch([SQLStatement(sql)], time: 0)
        if isEnlarged {
            command = try #require(SQLiteMachine.enlargingBudget(of: command))
        }
        let reason = try refusal { try bench.machine.apply(command, at: bench.entry) }
        try bench.machine.commit([])
        return reason
    }

    @Test(
        "From version 2 on, the large budget admits a drop of a small table, and an index on an empty one (C10, C21)",
        arguments: [
            ("DROP TABLE empty", true), ("DROP TABLE small", true), ("DROP INDEX of_small", true),
            ("CREATE INDEX i ON empty (a)", true), ("CREATE INDEX i ON small (a)", false), ("DROP TABLE large", false),
            ("DROP INDEX of_large", false), ("DROP TABLE search", false), ("CREATE TABLE t AS SELECT 1", false),
            ("INSERT INTO empty VALUES (1); CREATE INDEX i ON empty (a)", false),
            ("CREATE INDEX i ON empty (a); \(fill("empty", rows: 4092))", true),
            ("CREATE INDEX i ON empty (a); \(fill("empty", rows: 4093))", false),
            ("CREATE INDEX i ON empty (zeroblob(a)); INSERT INTO empty VALUES (9)", false),
        ], [1, 2])
    func budget(change: (sql: String, fits: Bool), version: Int) throws {
        let bench = try Bench(
            """
            CREATE TABLE empty (a); CREATE TABLE small (a); CREATE TABLE large (a); \(Self.fill("small", rows: 4088));
            \(Self.fill("large", rows: 4089)); CREATE INDEX of_small ON small (a); CREATE INDEX of_large ON large (a);
            CREATE VIRTUAL TABLE search USING fts5(a)
            """)
        bench.version = version
        let before = try bench.rows("SELECT sql FROM sqlite_master")
        let fits = change.fits && version == 2
        #expect(try reason(change.sql, isEnlarged: false, on: bench) == Self.heavy)
        #expect(try reason(change.sql, isEnlarged: true, on: bench) == (fits ? "" : Self.heavy))
        #expect(try (bench.rows("SELECT sql FROM sqlite_master") != before) == fits)
    }

    @Test("A change of the schema resets no connection, and runs no statement for other tables")
    func work() throws {
        final class Trace { var statements: [String] = [] }
        func statements(beside tables: Int) throws -> [String] {
            let schema = (0..<tables).map { "CREATE TABLE t\($0) (a); CREATE INDEX i\($0) ON t\($0) (a);" }
            let bench = try Bench(schema.joined())
            try bench.execute("INSERT INTO t0 VALUES (1)")
            let trace = Trace()
            let handle = try bench.machine.database.inspect { $0.handle }
            sqlite3_trace_v2(
                handle, UInt32(SQLITE_TRACE_STMT),
                { _, trace, _, sql in
                    guard let trace, let sql = sql?.assumingMemoryBound(to: CChar.self) else { return 0 }
                    Unmanaged<Trace>.fromOpaque(trace).takeUnretainedValue().statements.append(String(cString: sql))
                    return 0
                }, Unmanaged.passUnretained(trace).toOpaque())
            defer { withExtendedLifetime(trace) { _ = sqlite3_trace_v2(handle, 0, nil, nil) } }
            #expect(try reason("CREATE TABLE new (a)", isEnlarged: false, on: bench) == "")
            for sql in ["CREATE INDEX of_new ON new (a)", "DROP TABLE t0"] {
                #expect(try reason(sql, isEnlarged: false, on: bench) == Self.heavy)
                #expect(try reason(sql, isEnlarged: true, on: bench) == "")
            }
            try bench.execute("ALTER TABLE t1 RENAME TO renamed")
            #expect(try reason("INSERT INTO new VALUES (1)", isEnlarged: false, on: bench) == "")
            return trace.statements
        }
        let few = try statements(beside: 2)
        #expect(few.contains("DROP TABLE t0"))
        #expect(!few.contains { $0.contains("writable_schema") })
        #expect(try statements(beside: 60).count == few.count)
    }

    @Test(
        "A member that follows each change and one that restarts have the same outcomes and steps (C21)", .slow,
        arguments: 1...(isProving ? 20 : 3) as ClosedRange<UInt64>, [1, 2])
    func history(seed: UInt64, version: Int) throws {
        var random = SeededRandom(seed: seed)
        let steady = try Bench()
        let restarting = try Bench()
        steady.version = version
        restarting.version = version
        // The first two are different for SQLite, and equal for Swift.
        let tables = ["\u{E9}", "e\u{301}", "t"]
        for _ in 0..<60 {
            let changes = (0...random.index(below: 3)).map { _ in
                let table = random.pick(tables)
                let index = "i\(random.index(below: 4))"
                return random.pick([
                    "CREATE TABLE IF NOT EXISTS \(table) (a, b)", "CREATE TABLE IF NOT EXISTS \(table) (a, b UNIQUE)",
                    "CREATE TABLE IF NOT EXISTS \(table) (a, b); CREATE INDEX IF NOT EXISTS \(index) ON \(table) (a)",
                    "DROP INDEX IF EXISTS \(index)", "DROP TABLE IF EXISTS \(table)", "DROP VIEW IF EXISTS v",
                    "CREATE VIEW IF NOT EXISTS v AS SELECT * FROM \(table)", "SELECT * FROM v",
                    "ALTER TABLE \(table) RENAME TO \(random.pick(tables))",
                ])
            }
            let change = changes.joined(separator: "; ")
            let isEnlarged = !change.contains("ALTER") && random.index(below: 2) == 0
            // The budget of 512 entries admits each of these with another number of indexes.
            let probes = tables.flatMap { table in [300, 200, 150].map { Self.fill(table, rows: $0) } }
            let outcomes = try [steady, restarting].map { bench in
                var outcomes = [try isEnlarged ? reason(change, isEnlarged: true, on: bench) : bench.reason(change)]
                outcomes.append("\(try bench.machine.database.inspect { $0.countedSteps })")
                try bench.machine.commit([])
                if bench === restarting {
                    try bench.restart()
                }
                for probe in probes {
                    outcomes.append(
                        try refusal { try bench.machine.apply(SQLBatch([SQLStatement(probe)]), at: bench.entry) })
                    bench.machine.rollback()
                }
                return outcomes
            }
            try #require(outcomes[0] == outcomes[1], "seed \(seed): \(change)")
        }
    }

    @Test(
        "A view that names a dropped index fails as it does after a restart (C21)",
        arguments: [(version: 1, commits: true), (2, true), (2, false)])
    func droppedIndexOfView(version: Int, commits: Bool) throws {
        let bench = try Bench(
            """
            CREATE TABLE t (a, b); CREATE INDEX i ON t (a); CREATE VIEW v AS SELECT a, b FROM t INDEXED BY i;
            CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (new.a, new.b); END
            """)
        bench.version = version
        let insert = "INSERT INTO v VALUES (1, 2)"
        try bench.execute(SQLStatement(insert))
        if commits {
            try bench.execute("DROP INDEX i")
        }
        #expect(try bench.reason(commits ? insert : "DROP INDEX i; \(insert)").contains("no such index: i"))
    }

    @Test("The action of a foreign key uses the columns of a parent that was created again (C21)", arguments: [1, 2])
    func droppedParent(version: Int) throws {
        let bench = try Bench(
            #"CREATE TABLE "p""" (id INTEGER PRIMARY KEY, x); CREATE TABLE c (r REFERENCES [P"] ON DELETE CASCADE)"#)
        bench.version = version
        for sql in [
            #"INSERT INTO [p"] VALUES (1, 1); DELETE FROM [p"]"#,
            #"DROP TABLE [p"]; CREATE TABLE [p"] (x INTEGER PRIMARY KEY, id)"#,
            #"INSERT INTO [p"] VALUES (1, 2), (2, 1); INSERT INTO c VALUES (1), (2); DELETE FROM [p"] WHERE x = 1"#,
        ] {
            try bench.execute(SQLStatement(sql))
        }
        #expect(try bench.rows("SELECT r FROM c") == [[2]])
    }

    @Test("A script with more definitions than the large budget admits does not try it", arguments: [1024, 1025])
    func tooManyDefinitions(count: Int) {
        let script = SQLBatch([SQLStatement(String(repeating: "DROP TABLE IF EXISTS t;", count: count))])
        #expect((SQLiteMachine.enlargingBudget(of: script) != nil) == (count == 1024))
    }
}
#endif
