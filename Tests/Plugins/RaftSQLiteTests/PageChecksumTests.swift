#if SQLite
import Foundation
import RaftCore
import TestHelpers
import Testing

@testable import RaftSQLite
@testable import RaftTesting

@Suite("The checksums of a database's pages")
struct PageChecksumTests {
    private static let query: SQLStatement = "SELECT a FROM t; SELECT a FROM u; SELECT hex(substr(a, -6)) FROM long"
    private let bench: Bench
    private let snapshot: [UInt8]
    private let rows: [[SQLValue]]

    init() throws {
        bench = try Bench(
            """
            CREATE TABLE t (a); CREATE TABLE u (a); CREATE TABLE long (a); CREATE INDEX i ON u (a);
            INSERT INTO t VALUES ('needle'); INSERT INTO u VALUES ('thread');
            INSERT INTO long VALUES (printf('%.9000c', 'x') || 'TheEnd')
            """)
        try bench.execute("ANALYZE u")
        snapshot = try bench.machine.snapshotBytes()
        rows = try bench.rows(Self.query)
    }

    /// Returns the closed database with a change of its file.
    private func changed(_ change: (inout [UInt8]) throws -> Void) throws -> DatabaseCopy {
        bench.machine.close()
        var image = try DirectoryImage(ofDatabaseIn: bench.directory.path)
        try change(&image.files["db", default: []])
        return try DatabaseCopy(of: image)
    }

    private func place(of text: String, in file: [UInt8]) throws -> Int {
        try #require(Data(file).range(of: Data(text.utf8), options: .backwards)).lowerBound
    }

    private func page(of text: String, in file: [UInt8]) throws -> Range<Int> {
        let start = try place(of: text, in: file) / 4096 * 4096
        return start..<start + 4096
    }

    private func expectRepair(of copy: DatabaseCopy) throws {
        #expect(copy.machine.health.corruption != nil)
        try copy.machine.install(source(of: snapshot), records: [])
        #expect(copy.machine.health.corruption == nil)
        #expect(try copy.rows(Self.query) == rows)
    }

    @Test(
        "A page that SQLite would accept is not served, and an install repairs it (C18)",
        arguments: ["flipped", "zeroed", "misplaced"])
    func wrongPage(fault: String) throws {
        let copy = try changed { file in
            switch fault {
            case "flipped": file[try place(of: "needle", in: file)] ^= 1
            case "zeroed": file.replaceSubrange(try page(of: "TheEnd", in: file), with: repeatElement(0, count: 4096))
            default: file[try page(of: "needle", in: file)] = file[3 * 4096..<4 * 4096]
            }
        }
        _ = try copy.machine.open()
        #expect(#expect(throws: StorageError.self) { try copy.rows(Self.query) }?.code == .corrupt)
        #expect(throws: (any Error).self) { try copy.machine.snapshotBytes() }
        try expectRepair(of: copy)
    }

    @Test(
        "With a flipped bit in its first page a database opens without records, stays unchanged, and is repaired (C18)",
        arguments: [
            (0, 1), (16, 0x10), (16, 0x20), (18, 1), (20, 8), (31, 1), (63, 1), (4000, 1), (4088, 1), (4095, 0x80),
        ])
    func firstPage(offset: Int, bit: UInt8) throws {
        let copy = try changed { $0[offset] ^= bit }
        let before = try DirectoryImage(ofDatabaseIn: copy.folder).files["db"]
        #expect(try copy.machine.open().isEmpty)
        try copy.machine.sync()()
        #expect(try DirectoryImage(ofDatabaseIn: copy.folder).files["db"] == before)
        try expectRepair(of: copy)
    }

    @Test("A database that has lost its first page or its end opens as corrupt (C18)", arguments: [true, false])
    func lostPages(isFirst: Bool) throws {
        let copy = try changed {
            if isFirst {
                $0.replaceSubrange(0..<4096, with: repeatElement(0, count: 4096))
            } else {
                $0.removeLast(4096)
            }
        }
        #expect(try copy.machine.open().isEmpty)
        try expectRepair(of: copy)
    }

    @Test("A first page that only the write-ahead log still has does not turn the checksums off (C18)")
    func firstPageInLog() throws {
        try bench.restart()
        try bench.machine.sync()()
        var image = try DirectoryImage(ofDatabaseIn: bench.directory.path)
        var file = try #require(image.files["db"])
        file.replaceSubrange(0..<4096, with: repeatElement(0, count: 4096))
        file[try place(of: "needle", in: file)] ^= 1
        image.files["db"] = file
        let copy = try DatabaseCopy(of: image)
        _ = try copy.machine.open()
        #expect(throws: (any Error).self) { try copy.rows(Self.query) }
        try expectRepair(of: copy)
    }

    @Test("Nothing is committed after a corrupt page of statistics, whose error SQLite ignores (C18)")
    func statistics() throws {
        let copy = try changed { $0[try place(of: "ui1 1", in: $0) + 2] ^= 8 }
        _ = try copy.machine.open()
        #expect(throws: DatabaseCorruption.self) { try copy.machine.commit([]) }
        try expectRepair(of: copy)
    }

    @Test("A bit that flips in the write-ahead log of a running node is neither served nor checkpointed (C18)")
    func runningLog() throws {
        let path = bench.directory.path + "/db-wal"
        let file = try FileHandle(forUpdating: URL(filePath: path))
        try file.seek(toOffset: UInt64(try place(of: "needle", in: Array(Data(contentsOf: URL(filePath: path))))))
        try file.write(contentsOf: Data("N".utf8))
        try file.close()
        #expect(throws: (any Error).self) { try bench.machine.digestBytes() }
        #expect(bench.machine.health.corruption?.contains("db-wal is corrupt") == true)
        bench.machine.releaseSpace()
        // Errors of storage would stop the node, which must run to get a snapshot.
        #expect(throws: DatabaseCorruption.self) { try bench.machine.commit([]) }
        #expect(#expect(throws: StorageError.self) { try bench.machine.sync() }?.code == .locked)
        try bench.machine.install(source(of: snapshot), records: [])
        #expect(try bench.rows(Self.query) == rows)
    }

    @Test("Free pages that were never written are no corruption, also after a kill (C18, S11)")
    func holes() throws {
        try bench.execute("CREATE TABLE gap AS SELECT zeroblob(400000); CREATE TABLE last (a)")
        try bench.execute("DROP TABLE gap")
        try bench.machine.install(source(of: bench.machine.snapshotBytes()), records: [])
        try bench.execute("INSERT INTO last VALUES (zeroblob(20000))")
        let image = try DirectoryImage(ofDatabaseIn: bench.directory.path)
        #expect(Data(image.files["db"] ?? []).range(of: Data(count: 50 * 4096)) != nil)
        let copy = try DatabaseCopy(of: image)
        _ = try copy.machine.open()
        _ = try copy.machine.snapshotBytes()
        #expect(copy.machine.health.corruption == nil)
    }

    @Test("A free page that is used again may not be blank any more (C18)")
    func reusedHole() throws {
        try bench.execute("CREATE TABLE gap AS SELECT zeroblob(400000); CREATE TABLE last (a)")
        try bench.execute("DROP TABLE gap")
        try bench.machine.install(source(of: bench.machine.snapshotBytes()), records: [])
        try bench.execute("INSERT INTO last VALUES (printf('%.9000c', 'x') || 'Reused')")
        bench.machine.releaseSpace()
        let url = URL(filePath: bench.directory.path + "/db")
        let file = try FileHandle(forUpdating: url)
        try file.seek(toOffset: UInt64(try page(of: "Reused", in: Array(Data(contentsOf: url))).lowerBound))
        try file.write(contentsOf: Data(count: 4096))
        try file.close()
        #expect(#expect(throws: StorageError.self) { try bench.rows("SELECT a FROM last") }?.code == .corrupt)
    }

    @Test("A plain SQLite reads the last commit of a killed node, and writes to an export")
    func otherPrograms() throws {
        let copy = try DatabaseCopy(of: DirectoryImage(ofDatabaseIn: bench.directory.path))
        #expect(try RawConnection(copy.folder + "/db", isReadOnly: true).texts("SELECT a FROM t") == ["needle"])
        try SQLiteSnapshot.export(source(of: snapshot), to: copy.folder + "/export")
        try RawConnection(copy.folder + "/export", isReadOnly: false).execute("UPDATE t SET a = 1; CREATE TABLE v (a)")
        _ = try copy.machine.importedState(from: copy.folder + "/export", at: .zero)
    }

    @Test("The corrupt database of a node is not imported, unless sqlite3 has copied it (C18)")
    func importing() throws {
        let copy = try changed { $0[try place(of: "needle", in: $0)] ^= 1 }
        let importer = SQLiteMachine(at: copy.folder + "/new/db")
        let error = #expect(throws: StorageError.self) {
            try importer.importedState(from: copy.folder + "/db", at: .zero)
        }
        #expect(error?.message.contains("has a wrong checksum") == true)
        try RawConnection(copy.folder + "/db", isReadOnly: false).execute("VACUUM INTO '\(copy.folder)/accepted'")
        _ = try importer.importedState(from: copy.folder + "/accepted", at: .zero)
    }
}
#endif
