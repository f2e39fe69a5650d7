#if SQLite
import RaftGRDB
import TestHelpers
import Testing

/// An application that leaves foreign keys at their default.
private struct Family: GRDBApplication {
    @TaskLocal static var migration = ""
    static let version = 2

    static func migrate(_ db: Database, to version: Int) throws {
        let first = """
            CREATE TABLE parent (id INTEGER PRIMARY KEY); CREATE TABLE child (id REFERENCES Parent ON DELETE CASCADE);
            CREATE TABLE log (id); CREATE TRIGGER logged AFTER DELETE ON child BEGIN INSERT INTO log VALUES (1); END;
            INSERT INTO parent VALUES (1), (2); INSERT INTO child VALUES (1), (2)
            """
        try db.execute(sql: version == 1 ? first : migration)
    }

    func apply(_ command: Int, in db: Database, at entry: EntryPosition) {}
}

@Suite("Foreign keys in migrations", .timeLimit(.minutes(1)))
struct MigrationForeignKeyTests {
    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    /// Runs `body` with a database of version 1, whose next commit runs the migration.
    private func withPending(_ migration: String, _ body: (GRDBMachine<Family>) throws -> Void) throws {
        let machine = GRDBMachine(Family(), at: directory.path + "/state")
        _ = try machine.open()
        defer { machine.close() }
        machine.advance(to: EntryPosition(index: 1, version: 1))
        try machine.commit([])
        machine.advance(to: EntryPosition(index: 2, version: 2))
        try Family.$migration.withValue(migration) { try body(machine) }
    }

    private func children(in machine: GRDBMachine<Family>) throws -> [Int] {
        try machine.withReader { try Int.fetchAll($0, sql: "SELECT id FROM child ORDER BY id") }
    }

    @Test("A migration runs the actions of foreign keys by default")
    func cascade() throws {
        try withPending("DELETE FROM parent WHERE id = 1") { machine in
            try machine.commit([])
            let remaining = try children(in: machine)
            #expect(remaining == [2])
        }
    }

    @Test(
        "The dry run and the real run both refuse what would harm valid rows, or fail because of them (C10)",
        arguments: [
            "DROP TABLE parent",
            "-- Rebuild\ndrop /* it */ table if exists main.[PARENT]; CREATE TABLE parent (id INTEGER PRIMARY KEY)",
            "ALTER TABLE parent RENAME TO old; CREATE TABLE parent (id INTEGER PRIMARY KEY); DROP TABLE old",
            "DROP TABLE parent; DROP TABLE child",
            "ALTER TABLE log ADD p NOT NULL DEFAULT 1 REFERENCES parent",
            "CREATE TABLE tree (id PRIMARY KEY, up REFERENCES tree ON DELETE RESTRICT); DROP TABLE tree",
            "CREATE TABLE a (id PRIMARY KEY); CREATE TABLE b (id REFERENCES a); DROP TABLE a; CREATE TABLE a (id)",
        ])
    func refused(migration: String) throws {
        try withPending(migration) { machine in
            #expect(machine.usableVersion() == 1)
            let error = #expect(throws: (any Error).self) { try machine.commit([]) }
            #expect("\(error as Any)".contains("checksForeignKeys(inMigrationTo:)"))
            machine.rollback()
            let remaining = try children(in: machine)
            #expect(remaining == [1, 2])
        }
    }

    @Test(
        "A migration may drop a table to which no other table refers, and add a key without a default",
        arguments: [
            "DROP TABLE child; DROP TABLE parent",
            "ALTER TABLE child ADD p DEFAULT NULL REFERENCES parent",
            "CREATE TABLE new (id REFERENCES parent); DROP TABLE child; ALTER TABLE new RENAME TO child",
            "CREATE TABLE tree (id PRIMARY KEY, up REFERENCES tree ON DELETE CASCADE); DROP TABLE tree",
            "CREATE TABLE a (id REFERENCES b); DROP TABLE IF EXISTS b; CREATE TABLE b (id PRIMARY KEY)",
            "CREATE VIRTUAL TABLE words USING fts5(text); DROP TABLE words",
            "ALTER /* no DROP */ TABLE parent RENAME TO other",
        ])
    func allowed(migration: String) throws {
        try withPending(migration) { machine in
            #expect(machine.usableVersion() == 2)
            try machine.commit([])
        }
    }
}
#endif
