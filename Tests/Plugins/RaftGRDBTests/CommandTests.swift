#if SQLite
import Foundation
import RaftGRDB
import Synchronization
import TestHelpers
import Testing

@Suite("Commands on SQLite")
struct CommandTests {
    private let one: OpenStore

    init() throws { one = try OpenStore() }

    private func names() throws -> [String] { try one.store.answer("SELECT name FROM item ORDER BY id") }

    @Test(
        "A refused command changes nothing, and the other commands of its batch stay (C7)",
        arguments: [
            ("INSERT INTO item (name) VALUES ('a')", "UNIQUE constraint failed: item.name"),
            ("INSERT OR FAIL INTO item (name) VALUES ('y'), ('a')", "UNIQUE constraint failed: item.name"),
            ("INSERT INTO part VALUES (77)", "FOREIGN KEY constraint failed"),
            ("SELECT 1" + String(repeating: " UNION SELECT 1", count: 600), "too many terms in compound SELECT"),
            ("CREATE TABLE item (a)", "table item already exists"),
            ("SELECT abs(-1 << 63)", "integer overflow"),
            (
                "CREATE VIRTUAL TABLE w USING fts5(a); SELECT * FROM w WHERE w MATCH 'typed:text'",
                "no such column: typed"
            ),
            ("SELECT randomblob(1 << 40)", "string or blob too big"),
            ("SELECT datetime('now')", "a statement uses the current time, but the command has no date"),
        ])
    func refusal(sql: String, reason: String) throws {
        try one.apply("INSERT INTO item (name) VALUES ('a')")
        #expect(throws: CommandRefused(reason)) { try one.apply("INSERT INTO item (name) VALUES ('x'); \(sql)") }
        #expect(try one.commit("INSERT INTO item (name) VALUES ('b') RETURNING id") == ["2"])
        #expect(try names() == ["a", "b"])
    }

    @Test(
        "A statement that does not fit the schema is no outcome (C7)",
        arguments: [
            ("SELECT * FROM missing", "no such table: missing"),
            ("INSERT INTO item (color) VALUES (1)", "table item has no column named color"),
            (#"DELETE FROM item WHERE "color" = 1"#, "no such column: color"),
            ("SELECT missing(1)", "no such function: missing"),
            ("SELECT * FROM item INDEXED BY colors", "no such index: colors"),
            ("INSERT INTO item VALUES (1, 2, 3, 4)", "has 3 columns but 4 values were supplied"),
            ("INSERT INTO item (name) VALUES (1) ON CONFLICT (value) DO NOTHING", "does not match any PRIMARY KEY"),
            ("SELEKT 1", "syntax error"),
        ])
    func errorOfProgram(sql: String, reason: String) throws {
        let error = try #require(#expect(throws: (any Error).self) { try one.apply("SELECT 1; \(sql); SELECT 2") })
        #expect(!(error is CommandRefused))
        #expect("\(error)".contains("the schema of version 1: ") && "\(error)".contains(reason))
    }

    @Test("A command sees no counters and no deferral of the command before it")
    func counters() throws {
        try one.apply("PRAGMA defer_foreign_keys = ON; INSERT INTO item (name) VALUES ('a'), ('b')")
        let counters = "SELECT last_insert_rowid(), changes(), total_changes()"
        #expect(try one.apply("\(counters); PRAGMA defer_foreign_keys") == ["0 0 0", "0"])
        #expect(try one.apply("INSERT INTO item (name) VALUES ('c'); \(counters)") == ["3 1 1"])
    }

    @Test("Defaults and triggers get the date of the command, and a reader gets the clock")
    func time() throws {
        try one.apply(
            """
            CREATE TABLE event (at DEFAULT CURRENT_TIMESTAMP, exact);
            CREATE TRIGGER note AFTER INSERT ON item BEGIN INSERT INTO event (exact) VALUES (strftime('%f')); END
            """)
        try one.commit(.init("INSERT INTO item DEFAULT VALUES", at: Date(timeIntervalSince1970: 1_000_000_000.25)))
        #expect(try one.store.answer("SELECT * FROM event") == ["2001-09-09 01:46:40 40.250"])
        #expect(try one.store.answer("SELECT date() > '2020'") == ["1"])
        for seconds in [Double.nan, .infinity, 1e300] {
            #expect(throws: CommandRefused.self) {
                try one.apply(.init("SELECT date()", at: Date(timeIntervalSince1970: seconds)))
            }
        }
    }

    @Test("Chance depends only on the entry, and never changes between releases")
    func chance() throws {
        let draw: Scripts.Command = "SELECT random(), random(), hex(randomblob(3))"
        let first = try one.apply(draw)
        #expect(first == ["-4616330145664149646 6869446166584666695 A7D8F3"])
        #expect(try one.apply(draw) != first)
    }

    @Test("A command that rolls the transaction back ends its batch, and is refused at the start of the next")
    func conflictRollback() throws {
        let twice: Scripts.Command = "INSERT OR ROLLBACK INTO item (name) VALUES ('x'), ('x')"
        // It also undoes the first migration, which must run again.
        #expect(throws: CommandRefused.self) { try one.apply(twice) }
        try one.commit("INSERT INTO item (name) VALUES ('a')")
        try one.apply("INSERT INTO item (name) VALUES ('b')")
        #expect(throws: TransactionLost.self) { try one.apply(twice) }
        one.store.rollback()
        #expect(try names() == ["a"])
    }

    @Test(
        "A command that ends the transaction stores nothing, and halts the state machine (C11, C13)",
        arguments: [
            "COMMIT", "ROLLBACK", "ROLLBACK; BEGIN", "ROLLBACK; INSERT INTO item (name) VALUES ('c')",
            Scripts.Command("COMMIT", catching: .andRefuse),
            Scripts.Command("INSERT OR ROLLBACK INTO item (name) VALUES ('b')", catching: .andGoOn),
        ])
    func endsTransaction(command: Scripts.Command) throws {
        try one.commit("INSERT INTO item (name) VALUES ('a')")
        try one.apply("INSERT INTO item (name) VALUES ('b')")
        let error = #expect(throws: (any Error).self) { try one.apply(command) }
        #expect(error.map { "\($0)".hasPrefix("a command has ended the transaction") } == true)
        #expect(try names() == ["a"])
    }

    @Test(
        "A full database is no outcome, also if the command catches the error (C13)",
        arguments: [Scripts.Command.Catching.nothing, .andGoOn, .andRefuse])
    func full(catching: Scripts.Command.Catching) throws {
        let large = Scripts.Command(
            "INSERT INTO item (name, value) VALUES ('a', zeroblob(500000))", catching: catching)
        try one.commit("PRAGMA max_page_count = 30")
        #expect(#expect(throws: StorageError.self) { try one.apply(large) }?.code == .full)
        one.store.rollback()
        try one.apply("PRAGMA max_page_count = 1000")
        try one.commit(large)
        #expect(try names() == ["a"])
    }

    @Test("A write lock of another program is no outcome (C13)")
    func locked() throws {
        try one.commit("SELECT 1")
        try DatabaseQueue(path: one.path).write { _ in
            #expect(#expect(throws: StorageError.self) { try one.apply("SELECT 1") }?.code == .locked)
        }
        one.store.rollback()
        #expect(try one.commit("SELECT 1") == ["1"])
    }

    @Test("Each migration runs once and in order, also without a command and after a rollback (C10)")
    func migrations() throws {
        try one.commit("INSERT INTO item (name) VALUES ('a'); PRAGMA user_version = 77")
        #expect(try one.store.withReader { try $0.columns(in: "item").count } == 3)
        one.version = 3
        try one.apply("SELECT color FROM item")
        one.store.rollback()
        one.store.advance(to: EntryPosition(index: 9, version: 3))
        try one.store.commit([])
        #expect(try one.store.answer("SELECT count(color) FROM item; PRAGMA user_version") == ["1", "77"])
        #expect(try one.store.withReader { try $0.migratedVersion() } == 3)
        #expect(try one.store.withReader { try $0.columns(in: "item").count } == 4)
    }

    @Test("A migration that fails is not a refusal (C10, C11)")
    func failedMigration() throws {
        try one.commit("ALTER TABLE item ADD COLUMN color")
        one.version = 2
        let error = try #require(#expect(throws: (any Error).self) { try one.apply("SELECT 1") })
        #expect(!(error is CommandRefused))
        #expect("\(error)" == "the migration to version 2 failed: duplicate column name: color")
    }

    /// Creates a table in a command, and says what GRDB knows about it.
    private struct Probe: GRDBApplication {
        enum Command: Codable { case create, createAndRefuse, readDate, expectNoTable, readTable }

        static func migrate(_ db: Database, to version: Int) {}

        func apply(_ command: Command, in db: Database, at entry: EntryPosition) throws {
            if command == .readDate { _ = try db.transactionDate }
            if command == .readTable {
                _ = try db.primaryKey("t")
                return
            }
            guard command != .expectNoTable else {
                #expect(throws: DatabaseError.self) { try db.columns(in: "t") }
                return
            }
            try db.execute(sql: "CREATE TABLE t (a)")
            _ = try db.columns(in: "t")
            if command == .createAndRefuse { throw CommandRefused("no") }
        }
    }

    @Test("GRDB's caches keep nothing of a change that was undone, and no date of the transaction")
    func caches() throws {
        let store = GRDBMachine(Probe(), at: one.directory.path + "/probe")
        _ = try store.open()
        defer { store.close() }
        let entry = EntryPosition(index: 1)
        #expect(throws: CommandRefused.self) { try store.apply(.readDate, at: entry) }
        #expect(throws: CommandRefused("no")) { try store.apply(.createAndRefuse, at: entry) }
        try store.apply(.expectNoTable, at: entry)
        try store.apply(.create, at: entry)
        store.rollback()
        try store.apply(.expectNoTable, at: entry)
        let error = #expect(throws: (any Error).self) { try store.apply(.readTable, at: entry) }
        #expect(!(error is CommandRefused))
    }

    @Test(
        "GRDB's caches keep nothing of an undone change after a commit, also across a refusal",
        arguments: [false, true])
    func cachesAfterCommit(rollsBack: Bool) throws {
        let store = GRDBMachine(Probe(), at: one.directory.path + "/probe")
        _ = try store.open()
        defer { store.close() }
        let entry = EntryPosition(index: 1)
        try store.apply(.expectNoTable, at: entry)
        try store.commit([])
        if rollsBack {
            try store.apply(.create, at: entry)
            #expect(throws: CommandRefused.self) { try store.apply(.readDate, at: entry) }
            try store.apply(.readTable, at: entry)
            store.rollback()
        } else {
            #expect(throws: CommandRefused("no")) { try store.apply(.createAndRefuse, at: entry) }
        }
        try store.apply(.expectNoTable, at: entry)
    }

    /// Returns the number of statements that have read the schema since the last successful command.
    private struct SchemaReads: GRDBApplication {
        final class Counter: Sendable { let value = Atomic(0) }
        let counter = Counter()

        static func migrate(_ db: Database, to version: Int) throws { try db.execute(sql: "CREATE TABLE t (a)") }

        func apply(_ refuses: Bool, in db: Database, at entry: EntryPosition) throws -> Int {
            db.trace { [counter] event in
                if "\(event)".contains("sqlite_master") { counter.value.add(1, ordering: .relaxed) }
            }
            _ = try db.primaryKey("t")
            if refuses { throw CommandRefused("no") }
            return counter.value.exchange(0, ordering: .relaxed)
        }
    }

    @Test("A refusal that has not changed the schema makes no later command read it again")
    func refusalKeepsCaches() throws {
        let store = GRDBMachine(SchemaReads(), at: one.directory.path + "/reads")
        _ = try store.open()
        defer { store.close() }
        let entry = EntryPosition(index: 1)
        #expect(try store.apply(false, at: entry) > 0)
        try store.commit([])
        _ = try store.apply(false, at: entry)
        for _ in 0..<3 {
            #expect(throws: CommandRefused("no")) { try store.apply(true, at: entry) }
        }
        #expect(try store.apply(false, at: entry) == 0)
    }
}
#endif
