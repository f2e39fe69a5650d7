#if SQLite
import Foundation
import RaftGRDB
import RaftSQLite
import Synchronization
import TestHelpers
import Testing

@Suite("The files of a replicated SQLite database", .timeLimit(.minutes(2)))
struct DatabaseFileTests {
    private static let fill: Scripts.Command = "INSERT INTO item (value) VALUES (randomblob(20000))"
    private static let endless =
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT count(*) FROM n"

    // MARK: Importing

    @Test("An existing database comes in if it has what the migrations create, and no migration runs on it")
    func importing() throws {
        let target = try OpenStore()
        target.version = 3
        let file = target.directory.path + "/existing"
        let existing = try DatabaseQueue(path: file)
        try existing.write { try Scripts.migrate($0, to: 1) }
        let error = try #require(throws: StorageError.self) { try target.store.importedState(from: file, at: .zero) }
        #expect(error.message.contains("column item.color is missing") && error.message.contains("index colors"))

        try existing.write { db in
            for version in 2...3 { try Scripts.migrate(db, to: version) }
            try db.execute(sql: "INSERT INTO item (color) VALUES ('red'); CREATE TABLE grdb_migrations (a)")
        }
        let state = try bytes { try target.store.importedState(from: file, at: .zero).view.write(to: $0) }
        try target.store.install(source(of: state), records: [])
        #expect(try target.commit("SELECT color FROM item") == ["red"])
        let files = try FileManager.default.contentsOfDirectory(atPath: target.directory.path)
        #expect(!files.contains { $0.contains("temporary") })
    }

    @Test("The database of a node comes in with its version, and without its records")
    func importingState() throws {
        let old = try OpenStore()
        try old.apply("INSERT INTO item (name) VALUES ('a')")
        try old.store.commit([StateRecord(key: 1, value: [1])])
        let new = try OpenStore()
        new.version = 3
        try new.store.install(
            source(of: bytes { try new.store.importedState(from: old.path, at: .zero).view.write(to: $0) }), records: []
        )
        #expect(try new.commit("SELECT name, color IS NULL FROM item") == ["a 0"])
    }

    @Test("A table cannot hide a built-in name")
    func builtInName() throws {
        #expect(throws: CommandRefused.self) { try OpenStore().apply("CREATE TABLE pragma_table_list (a)") }
    }

    // MARK: Opening

    @Test("A second node cannot open the database, also through a link")
    func lock() throws {
        let first = try OpenStore()
        try FileManager.default.createSymbolicLink(atPath: first.path + "2", withDestinationPath: first.path)
        for path in [first.path, first.path + "2"] {
            #expect(
                #expect(throws: StorageError.self) { try GRDBMachine(Scripts(), at: path).open() }?.code == .locked)
        }
        first.store.close()
        #expect(try GRDBMachine(Scripts(), at: first.path).open().isEmpty)
    }

    @Test(
        "A database that was not replicated, and a file that is no database, are refused and stay unchanged (C15)")
    func foreign() throws {
        let directory = try TemporaryDirectory()
        try DatabaseQueue(path: directory.path + "/own").write { try $0.execute(sql: "CREATE TABLE t (a)") }
        try Data(repeating: 65, count: 5000).write(to: URL(filePath: directory.path + "/text"))
        for (name, code) in [("own", StorageError.Code.foreign), ("text", .corrupt)] {
            let path = "\(directory.path)/\(name)"
            let before = FileManager.default.contents(atPath: path)
            #expect(
                #expect(throws: StorageError.self) { try GRDBMachine(Scripts(), at: path).open() }?.code == code)
            #expect(FileManager.default.contents(atPath: path) == before)
        }
    }

    @Test("A path may have new folders and the special characters of a URI")
    func unusualPath() throws {
        let directory = try TemporaryDirectory()
        let store = GRDBMachine(Scripts(), at: directory.path + "/a/b c/d?e#f%41")
        _ = try store.open()
        #expect(try store.answer("SELECT count(*) FROM sqlite_raft") == ["0"])
        store.close()
        let files = try FileManager.default.contentsOfDirectory(atPath: directory.path + "/a/b c")
        #expect(files.sorted() == ["", "-lock", "-part", "-sync"].map { "d?e#f%41" + $0 })
    }

    @Test("The temporary files of commands and reads are beside the database, and leave nothing behind")
    func scratchFiles() throws {
        let directory = try TemporaryDirectory()
        let folder = directory.path + "/a&b=c%41"
        let store = GRDBMachine(Scripts(), at: folder + "/state")
        _ = try store.open()
        defer { store.close() }
        func countScratchFiles() throws -> Int {
            try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").count {
                let target = try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/fd/" + $0)
                return target?.hasPrefix(folder + "/sqlite-scratch-") == true
            }
        }
        let entry = EntryPosition(index: 1)
        for _ in 1...300 { _ = try store.apply(Self.fill, at: entry) }
        _ = try store.apply("UPDATE item SET value = randomblob(20000)", at: entry)
        #expect(try countScratchFiles() == 1)
        try store.commit([])
        try store.withReader { db in
            let rows = try Row.fetchCursor(db, sql: "SELECT value FROM item ORDER BY value")
            #expect(try rows.next() != nil && countScratchFiles() == 1)
        }
        #expect(try FileManager.default.contentsOfDirectory(atPath: folder).allSatisfy { $0.hasPrefix("state") })
    }

    /// Closes the store, and flips a bit of its file.
    private func flipBit(of one: OpenStore, at place: (Data) -> Int?) throws {
        one.store.close()
        var file = try Data(contentsOf: URL(filePath: one.path))
        file[try #require(place(file))] ^= 1
        try file.write(to: URL(filePath: one.path))
    }

    @Test("A node whose database is too corrupt to open offers its version, and works after an install (C10, C18)")
    func unreadable() throws {
        let one = try OpenStore()
        try one.commit("INSERT INTO item (name) VALUES ('a')")
        let snapshot = try one.snapshot()
        try flipBit(of: one) { _ in 0 }
        #expect(try one.store.open().isEmpty)
        #expect(one.store.usableVersion() == Scripts.version)
        try one.store.install(source(of: snapshot), records: [])
        #expect(try one.commit("SELECT name FROM item") == ["a"])
    }

    @Test("A command that catches the error of a corrupt page is not committed (C18)")
    func caughtCorruption() throws {
        let one = try OpenStore()
        try one.commit("INSERT INTO item (value) VALUES ('needle')")
        try flipBit(of: one) { $0.range(of: Data("needle".utf8))?.lowerBound }
        _ = try one.store.open()
        _ = try? one.apply(Scripts.Command("SELECT value FROM item", catching: .andGoOn))
        let error = #expect(throws: (any Error).self) { try one.store.commit([]) }
        #expect("\(error as Any)".contains("has a wrong checksum"))
    }

    // MARK: Snapshots and digests

    @Test("An export is a plain database with the commit that its view has pinned, and needs no other file (S11)")
    func export() throws {
        let one = try OpenStore()
        for _ in 1...300 { try one.commit(Self.fill) }
        let view = try #require(try one.store.snapshot())
        try one.commit("DELETE FROM item")
        let before = one.directory.contents
        let snapshot = try bytes(view.write)
        try SQLiteSnapshot.export(source(of: snapshot), to: one.path + ".sqlite")
        let checks =
            "PRAGMA integrity_check; SELECT count(*) FROM item; SELECT * FROM sqlite_schema WHERE name GLOB '*raft'"
        #expect(try DatabaseQueue(path: one.path + ".sqlite").read { try $0.texts(checks) } == ["ok", "300"])
        #expect(one.directory.contents == (before + ["state.sqlite"]).sorted())
        #expect(throws: StorageError.self) { try SQLiteSnapshot.export(source(of: snapshot), to: one.path) }
    }

    @Test("An export is rejected beside a file that SQLite would apply to it", arguments: ["-wal", "-journal"])
    func exportBesideOldLog(suffix: String) throws {
        let one = try OpenStore()
        let path = one.path + ".sqlite"
        try Data([1]).write(to: URL(filePath: path + suffix))
        let error = #expect(throws: StorageError.self) {
            try SQLiteSnapshot.export(source(of: one.snapshot()), to: path)
        }
        #expect(error?.message.contains("\(suffix) exists") == true)
        #expect(!FileManager.default.fileExists(atPath: path))
    }

    @Test("An export has all rows, and no remains of deleted rows or of the framework's records", arguments: 1...3)
    func exportHasNoRemains(step: Int) throws {
        let one = try OpenStore()
        // Rows of all sizes use the overflow pages and the free blocks that others have left.
        func insert(_ word: String) -> Scripts.Command {
            """
            WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 400)
            INSERT INTO item (name)
            SELECT i || replace(hex(zeroblob(1 + abs(random()) % (i * \(step)))), '0', '\(word)') FROM n
            """
        }
        try one.commit("CREATE TABLE pair (k TEXT COLLATE swiftCompare PRIMARY KEY) WITHOUT ROWID")
        for word in ["secret", "kept", "secret!"] { try one.commit(insert(word)) }
        try one.commit("INSERT INTO pair SELECT name FROM item; INSERT INTO item (id) VALUES (-1)")
        try one.commit("DELETE FROM item WHERE name LIKE '%secret%'; DELETE FROM pair WHERE k LIKE '%secret%'")
        try one.commit("UPDATE item SET value = name")
        try one.store.commit([StateRecord(key: 1, value: Array(String(repeating: "secret", count: 3000).utf8))])
        try SQLiteSnapshot.export(source(of: one.snapshot()), to: one.path + ".sqlite")
        let file = try Data(contentsOf: URL(filePath: one.path + ".sqlite"))
        for word in ["secret", "sqlite_raft", "_raft_dropped"] {
            #expect(file.range(of: Data(word.utf8)) == nil, "\(word)")
        }
        let rows = "PRAGMA integrity_check; SELECT * FROM item; SELECT * FROM pair"
        let isEqual =
            try DatabaseQueue(path: one.path + ".sqlite").read { try $0.texts(rows) } == one.store.answer(rows)
        #expect(isEqual)
    }

    @Test(
        "A copy leaves out free pages, and its receiver can use them (S11)",
        arguments: [1, 1013, 1014, 1015, 1016, 2500], [false, true])
    func freePages(count: Int, areAtEnd: Bool) throws {
        let one = try OpenStore()
        let other = try OpenStore()
        let old = "CREATE TABLE old AS SELECT zeroblob(\(count * 4084 - 3000))"
        let kept = "CREATE TABLE dbstat AS SELECT 7"
        try one.commit(Scripts.Command(areAtEnd ? "\(kept); \(old)" : "\(old); \(kept)"))
        try one.commit("DROP TABLE old")
        #expect(try one.store.answer("PRAGMA freelist_count") == ["\(count)"])
        let snapshot = try one.snapshot()
        #expect(try snapshot.count == 16 + 4100 * (#require(Int(one.store.answer("PRAGMA page_count")[0])) - count))
        try other.store.install(source(of: snapshot), records: [])
        let checks = "PRAGMA integrity_check; PRAGMA freelist_count; SELECT * FROM dbstat"
        #expect(try other.store.answer(checks) == ["ok", areAtEnd ? "0" : "\(count)", "7"])
        #expect(try other.digest() == one.digest())
        try other.commit(Scripts.Command(old))
        #expect(try other.store.answer(checks) == ["ok", "0", "7"])
        // A page that is lost must not be taken for a free one.
        let cut = Array(snapshot[..<16] + snapshot[4116...])
        #expect(throws: StorageError.self) { try other.store.install(source(of: cut), records: []) }
    }

    @Test("Dropping a table does not write its pages again, whatever the defaults of this SQLite are")
    func dropIsSmall() throws {
        let one = try OpenStore()
        try one.commit("CREATE TABLE old AS SELECT zeroblob(8000000)")
        one.store.close()
        _ = try one.store.open()
        try one.commit("DROP TABLE old")
        #expect(one.metric("sqlite_wal_bytes") < 100_000)
    }

    @Test("A view reports the growth of the write-ahead log, also that for an earlier view which overlaps it (S14)")
    func retainedBytes() throws {
        let one = try OpenStore()
        for _ in 1...3 { try one.commit(Self.fill) }
        var view = try one.store.snapshot()
        #expect(view?.retainedBytes == 0)
        for _ in 1...11 { try one.commit(Self.fill) }
        let retained = try #require(view?.retainedBytes)
        #expect((200_000...500_000).contains(retained))
        view = try one.store.snapshot()
        try one.commit(Self.fill)
        #expect(view?.retainedBytes ?? 0 > retained)
        view = nil
        try one.commit(Self.fill)
        #expect(try one.store.snapshot()?.retainedBytes == 0)
    }

    @Test(
        "A scrub finds corruption in a table or an index, and the state machine goes on (C18, C19)",
        arguments: ["item", "by_value"])
    func scrubbing(tree: String) throws {
        let one = try OpenStore()
        try one.commit("CREATE INDEX by_value ON item (value)")
        for _ in 1...3 { try one.commit(Self.fill) }
        let root = try one.store.answer("SELECT rootpage FROM sqlite_schema WHERE name = '\(tree)'")
        one.store.close()
        var file = try Data(contentsOf: URL(filePath: one.path))
        let start = (try #require(Int(root[0])) - 1) * 4096
        file.replaceSubrange(start..<start + 4096, with: repeatElement(0xa5, count: 4096))
        try file.write(to: URL(filePath: one.path))

        let store = GRDBMachine(Scripts(), at: one.path)
        _ = try store.open()
        defer { store.close() }
        let sink = SnapshotSink { _ in }
        sink.checksIntegrity = true
        #expect(throws: (any Error).self) { try store.snapshot()?.writeForDigest(to: sink) }
        #expect(store.health.corruption != nil)
        try store.commit([])
    }

    @Test(
        "A corrupt database is reported, is not copied, and then takes no commit (C18, S11)", arguments: [false, true])
    func corruptDatabase(isQueried: Bool) throws {
        let one = try OpenStore()
        for _ in 1...3 { try one.commit(Self.fill) }
        let root = try one.store.answer("SELECT rootpage FROM sqlite_schema WHERE name = 'item'")
        one.store.close()
        var file = try Data(contentsOf: URL(filePath: one.path))
        let start = (try #require(Int(root[0])) - 1) * 4096
        file.replaceSubrange(start..<start + 4096, with: repeatElement(0xa5, count: 4096))
        try file.write(to: URL(filePath: one.path))

        let store = GRDBMachine(Scripts(), at: one.path)
        _ = try store.open()
        defer { store.close() }
        if isQueried {
            #expect(#expect(throws: StorageError.self) { try store.answer("SELECT value FROM item") }?.code == .corrupt)
            #expect(store.health.corruption != nil)
        }
        let view = try #require(try store.snapshot())
        let error = #expect(throws: (any Error).self) { try bytes(view.write) }
        #expect("\(error as Any)".contains("is corrupt") && store.health.corruption != nil)
        #expect(throws: (any Error).self) { try store.commit([]) }
    }

    @Test("A snapshot with a wrong header or page number is refused, and leaves no file", arguments: 0..<20)
    func corruptSnapshot(offset: Int) throws {
        let one = try OpenStore()
        try one.commit("INSERT INTO item (name) VALUES ('a')")
        var snapshot = try one.snapshot()
        snapshot[offset] ^= 0x80
        let before = one.directory.contents
        #expect(throws: StorageError.self) { try one.store.install(source(of: snapshot), records: []) }
        #expect(try one.store.answer("SELECT name FROM item") == ["a"] && one.directory.contents == before)
    }

    @Test("A read and a view that outlive an install see the old state, and do not harm the new one (C13)")
    func installUnderReaders() throws {
        let one = try OpenStore()
        let other = try OpenStore()
        try one.commit("INSERT INTO item (name) VALUES ('old')")
        try other.commit("INSERT INTO item (name) VALUES ('new')")
        let digest = try one.digest()
        var view = try one.store.snapshot()
        try one.store.withReader { db in
            try one.store.install(source(of: other.snapshot()), records: [])
            try one.commit("INSERT INTO item (name) VALUES ('later')")
            #expect(try db.texts("SELECT name FROM item") == ["old"])
        }
        #expect(try bytes { try view?.writeForDigest(to: $0) } == digest)
        view = nil
        #expect(try DatabaseQueue(path: one.path).read { try $0.texts("SELECT count(*) FROM item") } == ["2"])
    }

    @Test("The bytes of the digest change only together with its format (H7)")
    func digestFormat() throws {
        let one = try OpenStore()
        try one.commit("CREATE TABLE t (a, b, c, d, e); INSERT INTO t VALUES (1, 1.5, 'x', x'02', NULL)")
        #expect(try one.store.snapshot()?.digestFormat == 1)
        let checksum = try one.digest().reduce(UInt32(0)) { $0 &* 31 &+ UInt32($1) }
        #expect(checksum == 2_290_164_409)
    }

    @Test("The digest depends on every stored value, and not on pages or records")
    func digest() throws {
        let schema: Scripts.Command = """
            CREATE TABLE "a ""b" (k TEXT COLLATE swiftCompare PRIMARY KEY, v, u AS (swiftUppercaseString(k)))
                WITHOUT ROWID;
            CREATE INDEX values_first ON "a ""b" (v);
            CREATE VIRTUAL TABLE search USING fts5(text);
            INSERT INTO search VALUES ('one two');
            INSERT INTO item (name, value) VALUES ('a', 1)
            """
        let one = try OpenStore()
        let other = try OpenStore()
        try one.commit(schema)
        try one.commit(#"INSERT INTO "a ""b" VALUES ('x', 2), ('y', 1)"#)
        try other.apply("CREATE TABLE gap AS SELECT zeroblob(90000)")
        try other.apply(schema)
        try other.apply(#"DROP TABLE gap; INSERT INTO "a ""b" VALUES ('y', 1), ('x', 2)"#)
        try other.store.commit([StateRecord(key: 0, value: [1])])
        #expect(try one.digest() == other.digest() && one.snapshot() != other.snapshot())
        var digests: Set = [try one.digest()]
        let changes: [Scripts.Command] = [
            "UPDATE item SET value = 1.0", "UPDATE item SET value = '1'", "UPDATE item SET value = x'31'",
            "UPDATE item SET value = NULL", "UPDATE sqlite_sequence SET seq = 9", #"UPDATE "a ""b" SET v = 3"#,
            "INSERT INTO part VALUES (1)", "UPDATE part SET rowid = 5", "UPDATE search SET text = 'three'",
            "DROP INDEX values_first",
        ]
        for change in changes {
            try one.commit(change)
            #expect(digests.insert(try one.digest()).inserted, "\(change.sql)")
        }
    }

    // MARK: The write-ahead log

    /// Writes about 8 MB, and returns the largest size of the write-ahead log.
    private func write(to one: OpenStore) throws -> Int {
        var largest = 0
        for _ in 1...250 {
            try one.commit(Self.fill)
            largest = max(largest, one.metric("sqlite_wal_bytes"))
        }
        return largest
    }

    @Test(
        "The write-ahead log stays bounded, also while reads overlap or never end",
        arguments: [nil, "SELECT 1", endless])
    func boundedLog(query: String?) throws {
        let one = try OpenStore(writeAheadLimit: 1 << 20)
        try one.commit(Self.fill)
        let store = one.store
        let isDone = Atomic(false)
        let readers = DispatchGroup()
        let started = DispatchSemaphore(value: 0)
        for _ in 1...2 where query != nil {
            readers.enter()
            Thread.detachNewThread {
                started.signal()
                while !isDone.load(ordering: .relaxed) { _ = try? store.answer(query ?? "") }
                readers.leave()
            }
            started.wait()
        }
        defer {
            isDone.store(true, ordering: .relaxed)
            repeat { store.close() } while readers.wait(timeout: .now() + .milliseconds(10)) == .timedOut
        }
        for _ in 1...250 {
            // A reader whose thread gets no processor may hold the log for a moment.
            do { try one.commit(Self.fill) } catch let error as StorageError where error.code == .locked {}
            try #require(one.metric("sqlite_wal_bytes") < 2_200_000)
        }
        #expect(one.metric("sqlite_database_bytes") > 3_000_000)
    }

    @Test("Pages that wait in the log count against the space, and free pages for it, unless they are holes (D15)")
    func reportedSpace() throws {
        let one = try OpenStore()
        let other = try OpenStore()
        func megabytes(_ open: OpenStore) throws -> Int {
            try #require(open.store.measureDisk()).reusable / 1_000_000
        }
        try one.commit("CREATE TABLE old AS SELECT zeroblob(3500000); CREATE TABLE last (a)")
        #expect(try megabytes(one) == -3)
        one.store.releaseSpace()
        #expect(try megabytes(one) == 0 && one.metric("sqlite_wal_bytes") == 0)
        try one.commit("DROP TABLE old")
        try other.store.install(source(of: one.snapshot()), records: [])
        #expect(try megabytes(one) == 3 && megabytes(other) == 0)
    }

    @Test("A read that does not return stops writes at twice the limit, until it returns")
    func stuckReader() throws {
        let one = try OpenStore(writeAheadLimit: 1 << 20)
        try one.commit(Self.fill)
        try one.store.withReader { _ in
            #expect(#expect(throws: StorageError.self) { try write(to: one) }?.code == .locked)
        }
        #expect(try write(to: one) < 2_200_000)
    }

    @Test("A snapshot never stops writes, and the log is used again afterwards (S11)")
    func logUnderView() throws {
        let one = try OpenStore(writeAheadLimit: 1 << 20)
        try one.commit(Self.fill)
        let digest = try one.digest()
        var view = try one.store.snapshot()
        let size = try write(to: one)
        #expect(try size > 5_000_000 && bytes { try view?.writeForDigest(to: $0) } == digest)
        view = nil
        #expect(try write(to: one) < size + 2_200_000)
    }
}
#endif
