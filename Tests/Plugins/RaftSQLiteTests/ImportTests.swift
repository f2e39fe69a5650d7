#if SQLite
import Foundation
import RaftCore
import TestHelpers
import Testing

@testable import RaftSQLite

@Suite("Existing databases in the state machine sql")
struct ImportTests {
    /// Returns a state machine with the content of an ordinary database file.
    private func imported(_ script: String, onNotes: ([String]) -> Void = { _ in }) throws -> Bench {
        let directory = try TemporaryDirectory()
        let file = directory.path + "/old.db"
        try RawConnection(":memory:", isReadOnly: false).execute("VACUUM INTO '\(file)'")
        try RawConnection(file, isReadOnly: false).execute(script)
        let importer = SQLiteMachine(at: directory.path + "/new/db")
        try #require(importer.canImport(file))
        let imported = try importer.importedState(from: file, at: .zero)
        onNotes(imported.notes)
        let state = try bytes(imported.view.write)
        let bench = try Bench()
        try bench.machine.install(source(of: state), records: [])
        withExtendedLifetime(directory) {}
        return bench
    }

    @Test("An existing database comes in with its rows, row ids, counters and full-text index")
    func importing() throws {
        let bench = try imported(
            """
            PRAGMA page_size = 1024; PRAGMA auto_vacuum = FULL; VACUUM; PRAGMA journal_mode = WAL;
            PRAGMA user_version = 5;
            CREATE TABLE t (a DEFAULT 'UTC' CHECK (a <> ''), b REFERENCES n);
            INSERT INTO t (rowid, a, b) VALUES (40, '_raft', 1);
            CREATE TABLE n (id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO n VALUES (7); DELETE FROM n;
            CREATE VIRTUAL TABLE f USING fts5(a); INSERT INTO f VALUES ('old words');
            CREATE TRIGGER r AFTER INSERT ON n BEGIN INSERT INTO f VALUES ('new words'); END;
            CREATE VIEW v AS SELECT sin(0); CREATE INDEX i ON t (a); ANALYZE
            """)
        #expect(try bench.execute("INSERT INTO n DEFAULT VALUES")[0].lastRowID == 8)
        #expect(try bench.rows("SELECT rowid, a FROM t; SELECT count(*) FROM f('words')") == [[40, "_raft"], [2]])
        #expect(try bench.rows("PRAGMA user_version; PRAGMA page_size; PRAGMA auto_vacuum") == [[5], [4096], [0]])
    }

    @Test("An import keeps the statistics of sqlite_stat1 that belong to a table, and no others")
    func statistics() throws {
        let bench = try imported(
            """
            CREATE TABLE t (a); CREATE INDEX i ON t (a); CREATE TABLE old (a); INSERT INTO t VALUES (1), (2);
            INSERT INTO old VALUES (1); ANALYZE; ALTER TABLE old RENAME TO new;
            PRAGMA writable_schema = ON; CREATE TABLE IF NOT EXISTS sqlite_stat4(tbl,idx,neq,nlt,ndlt,sample)
            """)
        #expect(try bench.rows("SELECT name FROM sqlite_master WHERE name GLOB '*stat*'") == [["sqlite_stat1"]])
        #expect(try bench.rows("SELECT * FROM sqlite_stat1") == [["t", "i", "2 1"]])
    }

    @Test("The database of a program that was killed in a transaction is rejected with that cause")
    func hotJournal() throws {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        let live = directory.path + "/live.db"
        let killed = directory.path + "/killed.db"
        try RawConnection(":memory:", isReadOnly: false).execute("VACUUM INTO '\(live)'")
        let writer = try RawConnection(live, isReadOnly: false)
        defer { writer.close() }
        try writer.execute(
            "CREATE TABLE t (a); PRAGMA cache_size = 1; BEGIN; INSERT INTO t VALUES (randomblob(999999))")
        for suffix in ["", "-journal"] {
            try FileManager.default.copyItem(atPath: live + suffix, toPath: killed + suffix)
        }
        let importer = SQLiteMachine(at: directory.path + "/new/db")
        let error = #expect(throws: StorageError.self) { try importer.importedState(from: killed, at: .zero) }
        #expect(error?.message.contains("has an unfinished transaction in \(killed)-journal") == true)
    }

    @Test("The database of a node is imported without its records")
    func databaseOfNode() throws {
        let bench = try imported(
            """
            PRAGMA writable_schema = ON; CREATE TABLE sqlite_raft (key INTEGER PRIMARY KEY, value BLOB NOT NULL);
            INSERT INTO sqlite_raft VALUES (1, x'01'); CREATE TABLE t (a)
            """)
        #expect(try bench.rows("SELECT name FROM sqlite_master ORDER BY 1") == [["sqlite_raft"], ["t"]])
        #expect(try bench.rows("SELECT count(*) FROM sqlite_raft; PRAGMA integrity_check") == [[0], ["ok"]])
    }

    @Test("An import rejects each foreign key that cannot work")
    func brokenForeignKeys() throws {
        let error = try #require(throws: StorageError.self) {
            try imported(
                """
                CREATE TABLE p (id INTEGER PRIMARY KEY, label); CREATE TABLE good (a REFERENCES P);
                CREATE TABLE loose (a REFERENCES p (label)); CREATE TABLE orphan (a REFERENCES gone)
                """)
        }
        let lines = error.message.split(separator: "\n  ").dropFirst()
        #expect(lines.map { $0.prefix { $0 != ":" } } == ["table loose", "table orphan"], "\(error)")
    }

    @Test("An import says that foreign keys are enforced, and lists their actions")
    func actionsOfForeignKeys() throws {
        var notes: [String] = []
        _ = try imported("CREATE TABLE t (a DEFAULT 'references')") { notes = $0 }
        #expect(notes.isEmpty)
        _ = try imported(
            """
            CREATE TABLE p (a, b, PRIMARY KEY (a, b)); CREATE TABLE plain (a, b, FOREIGN KEY (a, b) REFERENCES p);
            CREATE TABLE c (a, b, FOREIGN KEY (a, b) REFERENCES p ON DELETE CASCADE ON UPDATE SET NULL)
            """
        ) { notes = $0 }
        #expect(notes.first?.hasPrefix("foreign keys are enforced") == true)
        #expect(
            notes.dropFirst() == ["table c: its foreign key to p will run ON UPDATE SET NULL and ON DELETE CASCADE"])
    }

    @Test("A file that ends within a page is rejected, although SQLite would fill it with zeros")
    func truncated() throws {
        let directory = try TemporaryDirectory()
        let file = directory.path + "/old.db"
        try RawConnection(":memory:", isReadOnly: false).execute(
            "CREATE TABLE t AS SELECT hex(zeroblob(25)) a; VACUUM INTO '\(file)'")
        try Data(contentsOf: URL(filePath: file)).dropLast(20).write(to: URL(filePath: file))
        let importer = SQLiteMachine(at: directory.path + "/new/db")
        let error = #expect(throws: StorageError.self) { try importer.importedState(from: file, at: .zero) }
        #expect(error?.message.contains("is truncated") == true)
        withExtendedLifetime(directory) {}
    }

    @Test("A node that cannot parse its schema is told to keep the database, and to use the newer SQLite")
    func schemaOfNewerVersion() throws {
        let directory = try TemporaryDirectory()
        let file = directory.path + "/db"
        try RawConnection(":memory:", isReadOnly: false).execute("VACUUM INTO '\(file)'")
        try RawConnection(file, isReadOnly: false).execute(
            """
            CREATE TABLE t (a); PRAGMA writable_schema = ON;
            UPDATE sqlite_master SET sql = 'CREATE TABLE t (a) WITH NEWER SYNTAX'
            """)
        let error = try #require(throws: StorageError.self) { try SQLiteMachine(at: file).open() }
        #expect(error.message.contains("if a newer SQLite has written it, keep it"), "\(error)")
        withExtendedLifetime(directory) {}
    }

    @Test("An import names everything in the schema that the rules refuse, each once")
    func refusedSchema() throws {
        let error = try #require(throws: StorageError.self) {
            try imported(
                """
                CREATE TABLE good (a); CREATE TABLE _raft_own (a); CREATE INDEX its ON _raft_own (a);
                CREATE TABLE json_each (a); CREATE TABLE quoted (a CHECK (a <> "b"));
                CREATE TABLE zone (a DEFAULT (datetime('now', 'localtime'))); CREATE TABLE own (a DEFAULT (uuid()));
                CREATE VIRTUAL TABLE old USING fts4(a); CREATE INDEX rounded ON good (sin(a));
                CREATE VIEW local AS SELECT date(a, 'localtime') FROM good; CREATE VIEW stale AS SELECT * FROM gone;
                CREATE TRIGGER power AFTER UPDATE OF a ON good BEGIN SELECT pow(2, 3); END;
                CREATE TRIGGER fine AFTER UPDATE ON good BEGIN SELECT 'utc'; END
                """)
        }
        let named = error.message.split(separator: "\n  ").dropFirst().map { String($0.prefix { $0 != ":" }) }
        #expect(
            named.sorted() == [
                "index rounded", "table _raft_own", "table json_each", "table own", "table quoted", "table zone",
                "trigger power", "view local", "virtual table old",
            ], "\(error)")
    }

    @Test(
        "An import refuses rows that would later halt or split the members",
        arguments: [
            ("INSERT INTO t (rowid) VALUES (9223372036854775807)", "at random"),
            ("INSERT INTO t (a) VALUES (zeroblob(5000000))", "a value has more"),
            (
                """
                INSERT INTO t VALUES (1, 2); CREATE INDEX i ON t (a); PRAGMA writable_schema = ON;
                UPDATE sqlite_master SET sql = 'CREATE INDEX i ON t (b)' WHERE name = 'i'
                """, "missing from index i"
            ),
        ])
    func refusedRows(change: String, reason: String) throws {
        let error = try #require(throws: StorageError.self) { try imported("CREATE TABLE t (a, b); \(change)") }
        #expect(error.message.contains(reason))
    }
}
#endif
