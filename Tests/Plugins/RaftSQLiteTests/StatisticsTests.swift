#if SQLite
import RaftCore
import RaftTesting
import TestHelpers
import Testing

@testable import RaftSQLite

@Suite("The statistics of ANALYZE in the state machine sql")
struct StatisticsTests {
    /// Without statistics SQLite uses the index on `state`, and with them that on `owner`, which reverses the rows.
    private static let search = "SELECT id FROM job WHERE owner BETWEEN 7 AND 8 AND state = 1"
    private static let byState: [[SQLValue]] = [[192], [193]]
    private static let byOwner: [[SQLValue]] = [[193], [192]]

    private static let schema = """
        CREATE TABLE job (id INTEGER PRIMARY KEY, owner, state);
        CREATE INDEX by_state ON job (state); CREATE INDEX by_owner ON job (owner);
        WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200)
        INSERT INTO job SELECT i, 200 - i, 1 FROM n
        """

    private static func jobs() throws -> Bench { try Bench(schema) }

    /// Returns the rows of the search in a command and in a query, which must agree.
    private func search(in bench: Bench) throws -> [[SQLValue]] {
        let rows = try bench.execute(SQLStatement(Self.search))[0].rows
        #expect(try bench.rows(SQLStatement(Self.search)) == rows)
        return rows
    }

    @Test("ANALYZE changes the plans of commands and of open readers, each time and also after a restart")
    func plans() throws {
        let bench = try Self.jobs()
        #expect(try search(in: bench) == Self.byState)
        try bench.execute("ANALYZE")
        #expect(try search(in: bench) == Self.byOwner)
        try bench.restart()
        #expect(try search(in: bench) == Self.byOwner)
        try bench.execute("UPDATE job SET state = id WHERE owner NOT IN (7, 8); ANALYZE job")
        #expect(try search(in: bench) == Self.byState)
    }

    @Test("Statistics that were rolled back decide no plan", arguments: [false, true], [false, true])
    func rollback(ofBatch: Bool, hasRTree: Bool) throws {
        let bench = try Self.jobs()
        try bench.execute("CREATE TABLE other (a); ANALYZE other")
        if hasRTree { try bench.execute("CREATE VIRTUAL TABLE box USING rtree(id, a, b)") }
        if ofBatch {
            try bench.execute("ANALYZE", commits: false)
            #expect(try bench.execute(SQLStatement(Self.search), commits: false)[0].rows == Self.byOwner)
            bench.machine.rollback()
        } else {
            #expect(try bench.reason("ANALYZE; wrong").contains("syntax"))
        }
        #expect(try search(in: bench) == Self.byState)
    }

    @Test("A second writer forgets the statistics that it has rolled back, whatever the first one commits then")
    func secondWriter() throws {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        let file = directory.path + "/db"
        try RawConnection(":memory:", isReadOnly: false).execute("\(Self.schema); VACUUM INTO '\(file)'")
        let first = try RawConnection(file, isReadOnly: false)
        let second = try SQLConnection(file, isReadOnly: false, limits: SQLConnection.Limits())
        defer { second.close() }
        try second.raw.execute("BEGIN")
        _ = try second.run(["ANALYZE"])
        // A database with an R-Tree does this before each command.
        try second.raw.reloadSchema()
        let version = try second.raw.run("PRAGMA schema_version")
        try second.raw.execute("ROLLBACK")
        second.clearSchemaCache()
        try first.execute("PRAGMA schema_version = \(version)")
        #expect(try second.run([SQLStatement(Self.search)])[0].rows == Self.byState)
    }

    @Test("Members have equal results and digests, whenever they restart", arguments: 1...(isProving ? 8 : 2))
    func members(seed: Int) throws {
        var random = SeededRandom(seed: UInt64(seed))
        let tables = (0..<12).map { "CREATE TABLE t\($0) (a, b); INSERT INTO t\($0) VALUES (1, 2), (2, 1);" }
        let schema = tables.joined() + "CREATE VIRTUAL TABLE f USING fts5(a); CREATE TABLE log (a)"
        let steady = try Bench(schema)
        let restarting = try Bench(schema)
        for _ in 0..<40 {
            let one = "t\(random.index(below: 3))"
            let other = "t\(random.index(below: 3))"
            let change = random.pick([
                "ANALYZE", "ANALYZE \(one)", "ANALYZE; wrong", "CREATE INDEX i\(one) ON \(one) (a)",
                "CREATE INDEX i\(one) ON \(one) (a); ANALYZE \(one); DROP INDEX i\(one)", "DROP INDEX i\(one)",
                "INSERT INTO \(one) SELECT b, a + 1 FROM \(one) LIMIT 8",
                "DELETE FROM \(one); ANALYZE; INSERT INTO \(one) VALUES (1, 2), (2, 1)",
                "DROP TABLE IF EXISTS old; ALTER TABLE \(one) RENAME TO old; CREATE TABLE \(one) AS SELECT * FROM old",
                "INSERT INTO f VALUES ('a'); ANALYZE; INSERT INTO f VALUES ('b')",
            ])
            let join = "SELECT x.rowid, y.rowid FROM \(one) x, \(other) y WHERE x.b = y.b LIMIT 20"
            #expect(try steady.reason(change) == restarting.reason(change), "seed \(seed): \(change)")
            try restarting.restart()
            let results = try [steady, restarting].map {
                try $0.execute(SQLStatement(join))[0].rows + $0.rows(SQLStatement("EXPLAIN QUERY PLAN \(join)"))
            }
            #expect(results[0] == results[1], "seed \(seed): \(change)")
            #expect(try digest(of: steady) == digest(of: restarting), "seed \(seed): \(change)")
        }
        #expect(try steady.reason("INSERT INTO f (f) VALUES ('integrity-check')") == "")
    }

    @Test("A table forgets the estimate of a dropped index, as it does at a restart")
    func droppedIndex() throws {
        let bench = try Self.jobs()
        try bench.execute("CREATE TABLE t (a); CREATE INDEX i ON t (a); INSERT INTO t VALUES (8), (7); ANALYZE")
        try bench.execute("DROP INDEX i")
        let join: SQLStatement = "SELECT a, id FROM t, job WHERE id < 3"
        let before = try bench.execute(join)
        try bench.restart()
        #expect(try bench.execute(join) == before)
    }

    @Test("The digest covers the statistics")
    func digests() throws {
        let digests = try ["ANALYZE; DELETE FROM job", "DELETE FROM job; ANALYZE"].map { sql in
            let bench = try Self.jobs()
            try bench.execute(SQLStatement(sql))
            return try digest(of: bench)
        }
        #expect(digests[0] != digests[1])
    }

    @Test("Only ANALYZE changes statistics, only in a command, and it leaves foreign keys on")
    func rules() throws {
        let bench = try Bench("CREATE TABLE p (id PRIMARY KEY); CREATE TABLE c (p REFERENCES p ON DELETE CASCADE)")
        try bench.execute("INSERT INTO p VALUES (1); INSERT INTO c VALUES (1); BEGIN; ANALYZE; DELETE FROM p; COMMIT")
        for sql in [
            "INSERT INTO sqlite_stat1 VALUES ('p', NULL, '9')", "UPDATE 'sqlite_stat1' SET stat = '9'",
            "DELETE FROM sqlite_stat1", "DROP TABLE sqlite_stat1",
            "CREATE TRIGGER r AFTER INSERT ON p BEGIN DELETE FROM sqlite_stat1; END",
        ] {
            #expect(try bench.reason(sql).contains("ANALYZE"), "\(sql)")
        }
        #expect(try bench.reason("SELECT * FROM pragma_optimize").contains("not allowed"))
        #expect(try refusal { try bench.rows("ANALYZE") }.contains("must not write"))
        #expect(try bench.rows("SELECT tbl FROM sqlite_stat1 ORDER BY 1") == [["c"], ["p"]])
    }

    private func digest(of bench: Bench) throws -> [UInt8] {
        try bytes { try bench.machine.snapshot()?.writeForDigest(to: $0) }
    }
}
#endif
