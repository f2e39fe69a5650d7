#if SQLite
import RaftCore
import Testing

@testable import RaftSQLite

@Suite("The state machine sql serves drivers for other languages")
struct DriverSupportTests {
    private let bench: Bench

    init() throws { bench = try Bench("CREATE TABLE t (id INTEGER PRIMARY KEY, name VARCHAR(9) UNIQUE, other)") }

    private func describe(_ sql: String) throws -> SQLDescription {
        try bench.machine.withReader { try $0.describe(sql) }
    }

    @Test("A description has the parameters, and the columns with their declared types")
    func description() throws {
        let found = try describe("SELECT id, name AS n, other, ? AS e FROM t WHERE id IN (:a, ?4, :a); DROP TABLE t")
        #expect(found.parameters == [nil, ":a", nil, "?4"])
        #expect(found.columns == ["id", "n", "other", "e"])
        #expect(found.declaredTypes == ["INTEGER", "VARCHAR(9)", nil, nil])
        #expect(found.isReadOnly && !found.isExplain)
        #expect(try describe("EXPLAIN QUERY PLAN SELECT 1").isExplain)
        #expect(throws: SQLError(.invalid, "no such table: u")) { try describe("SELECT * FROM u") }
    }

    @Test(
        "Describing a statement does not run it",
        arguments: [
            ("INSERT INTO t (id) VALUES (1) RETURNING id", false), ("DROP TABLE t", false),
            ("PRAGMA user_version = 1", false), ("PRAGMA foreign_keys = OFF", true), ("BEGIN", true),
            ("/* */ savepoint a", true), ("ROLLBACK TO a", true), ("", true),
        ])
    func noEffect(sql: String, isReadOnly: Bool) throws {
        #expect(try describe(sql).isReadOnly == isReadOnly)
        #expect(try bench.rows("SELECT count(*) FROM t; PRAGMA user_version; PRAGMA foreign_keys") == [[0], [0], [1]])
    }

    @Test("The answer of a query has declared types, also without rows")
    func declaredTypes() throws {
        #expect(try bench.machine.answer(["SELECT name, 1 FROM t"])[0].declaredTypes == ["VARCHAR(9)", nil])
    }

    @Test("Positional values bind to named parameters, and a name may have its first character")
    func binding() throws {
        #expect(try bench.rows(SQLStatement("SELECT :a, ?, @b, :a", [1, 2, 3])) == [[1, 2, 3, 1]])
        #expect(try bench.rows(SQLStatement("SELECT :a, @a, $b", [3], named: [":a": 1, "a": 2])) == [[1, 2, 3]])
    }

    @Test("A name wins over a position", arguments: ["", ";\n"])
    func nameWins(suffix: String) throws {
        let sql = "SELECT :a, ?, :c" + suffix
        for positional: [SQLValue] in [[1, 2, 3], [1, 2], [2]] {
            #expect(try bench.rows(SQLStatement(sql, positional, named: ["a": 7, "c": 9])) == [[7, 2, 9]])
        }
        #expect(throws: (any Error).self) { try bench.rows(SQLStatement(sql, [1, 2, 3, 4], named: ["a": 7])) }
    }

    @Test(
        "An error has SQLite's primary result code",
        arguments: [
            ("SELEC", 1), ("INSERT INTO t (name) VALUES (1), (1)", 19), ("INSERT INTO t (id) VALUES ('x')", 20),
            ("ATTACH 'a' AS a", 23), ("SELECT ?", 25), (SQLStatement("SELECT 1", [1]), 25),
            ("SELECT zeroblob(5000000)", 18),
        ] as [(SQLStatement, Int32)])
    func resultCode(statement: SQLStatement, code: Int32) throws {
        let refusal = try #require(throws: CommandRefused.self) { try bench.execute(statement) }
        #expect(RaftError(refusal: refusal).refusal(as: SQLError.self)?.resultCode == code)
    }

    @Test("Pragmas that frameworks send when they connect are accepted, and change nothing")
    func ignoredPragmas() throws {
        let settings = """
            analysis_limit=1 auto_vacuum=FULL automatic_index=0 busy_timeout=7 cache_size=-7 cache_spill=0 \
            checkpoint_fullfsync=1 fullfsync=1 hard_heap_limit=1 journal_mode=DELETE journal_size_limit=7 \
            mmap_size=134217728 page_size=512 soft_heap_limit=1 synchronous=OFF temp_store=MEMORY threads=2 \
            wal_autocheckpoint=7 case_sensitive_like=OFF ignore_check_constraints=0 legacy_alter_table=OFF \
            query_only=false read_uncommitted=0 recursive_triggers=no secure_delete=OFF locking_mode=NORMAL \
            encoding='UTF-8' optimize=0x10002 journal_mode=WAL
            """.split(separator: " ")
        func values(on connection: SQLConnection) throws -> [[String]] {
            // The heap limits belong to the process, so other tests change them.
            try settings.map { $0.prefix { $0 != "=" } }.filter { $0 != "optimize" && !$0.hasSuffix("heap_limit") }
                .map { try connection.raw.texts("PRAGMA \($0)") }
        }
        func allValues() throws -> [[String]] {
            try bench.machine.database.inspect { try values(on: $0) }
                + bench.machine.database.read { try values(on: $0) }
        }
        let before = try allValues()
        let script = SQLStatement(settings.map { "PRAGMA \($0);" }.joined())
        try bench.execute(script)
        #expect(try bench.rows(script).last == ["wal"])
        #expect(try allValues() == before)
        #expect(try bench.rows("SELECT name FROM sqlite_master WHERE name = 'sqlite_stat1'").isEmpty)
    }

    @Test(
        "A pragma that changes results or promises something is refused",
        arguments: [
            "read_uncommitted = 1", "legacy_alter_table = ON", "query_only = ON", "case_sensitive_like = ON",
            "secure_delete = ON", "locking_mode = EXCLUSIVE", "encoding = 'UTF-16'",
        ])
    func refusedPragma(setting: String) throws {
        #expect(try bench.reason("PRAGMA \(setting)").contains("is not allowed"))
    }
}
#endif
