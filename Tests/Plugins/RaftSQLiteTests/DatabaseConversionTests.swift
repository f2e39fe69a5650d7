#if SQLite
import RaftCore
import RaftCrashRecorder
import RaftFiles
import TestHelpers
import Testing

@testable import RaftSQLite
@testable import RaftTesting

@Suite("Databases of release 0.1.0, which have no checksums")
struct DatabaseConversionTests {
    /// All that `VACUUM` would change: gaps in row ids, the order of the schema, and an orphaned `sqlite_sequence`.
    private static let script = """
        CREATE VIEW first AS SELECT 1; CREATE TABLE gone (id INTEGER PRIMARY KEY AUTOINCREMENT);
        CREATE TABLE t (a CHECK (a <> ''), b AS (a || '!') STORED);
        CREATE TRIGGER t AFTER DELETE ON t BEGIN SELECT 1; END; CREATE TABLE pair (k PRIMARY KEY) WITHOUT ROWID;
        INSERT INTO t (rowid, a) VALUES (7, 'seven'), (90, printf('%.5000c', 'x')); INSERT INTO pair VALUES (1);
        DROP TABLE gone; PRAGMA user_version = 5
        """
    private static let records = [StateRecord(key: 0, value: [1, 2, 3])]

    private let files: DirectoryImage
    private let digest: [UInt8]
    private let snapshot: [UInt8]
    private let schema: [SQLValue]

    /// Makes the files of a killed node, whose last commits are in the write-ahead log.
    init() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/db"
        _ = try File(creating: path)
        let old = try RawConnection(path, isReadOnly: false)
        defer { old.close() }
        try old.execute("PRAGMA page_size = 4096; PRAGMA journal_mode = WAL")
        try RecordTable.create(in: old)
        try old.execute(Self.script)
        try RecordTable.store(Self.records, in: old)
        let view = try DatabaseView(of: FileIntegrity(of: path), countedIn: ViewCounter())
        digest = try bytes(view.writeForDigest)
        snapshot = try bytes(view.write)
        schema = try old.texts("SELECT rowid || name FROM sqlite_schema").map(SQLValue.text)
        files = try DirectoryImage(ofDatabaseIn: directory.path)
    }

    private func expectConverted(_ machine: SQLiteMachine, _ comment: Comment? = nil) throws {
        #expect(machine.health.problems.isEmpty, comment)
        #expect(try machine.hasChecksums, comment)
        #expect(try machine.digestBytes() == digest, comment)
        let results = try machine.answer(["SELECT rowid FROM t", "SELECT rowid || name FROM sqlite_schema"])
        #expect(results[0].rows == [[7], [90]], comment)
        #expect(results[1].rows.flatMap { $0 } == schema, comment)
    }

    @Test("A start adds checksums, and changes no row, no row id and no record (C16, C18)")
    func start() throws {
        let copy = try DatabaseCopy(of: files)
        #expect(try copy.machine.open().map(\.value) == [[1, 2, 3]])
        try expectConverted(copy.machine)
        #expect(try copy.rows("PRAGMA integrity_check") == [["ok"]])
        #expect(copy.machine.health.progress > 0)
        // This is the first thing that 0.1.0 does.
        #expect(throws: StorageError.self) { try File.remove(copy.folder + "/db-part") }
    }

    @Test("An install adds checksums to a snapshot (C16, C18)")
    func install() throws {
        let bench = try Bench()
        try bench.machine.install(source(of: snapshot), records: [])
        try expectConverted(bench.machine)
        #expect(try File.names(in: bench.directory.path).allSatisfy { !["db-recv", "db-copy"].contains($0) })
    }

    @Test("A snapshot of ours has no checksums, so the file that 0.1.0 makes of it and changes is not corrupt later")
    func thereAndBack() throws {
        let bench = try Bench("CREATE TABLE t (a); INSERT INTO t (rowid, a) VALUES (7, 0)")
        let copy = try DatabaseCopy(of: DirectoryImage(directories: [], files: [:]))
        try SQLiteSnapshot.writeFile(from: source(of: bench.machine.snapshotBytes()), at: copy.folder + "/db") {
            try $0.execute("INSERT INTO t (rowid, a) VALUES (90, zeroblob(9000))")
        }
        _ = try copy.machine.open()
        #expect(try copy.rows("SELECT rowid FROM t") == [[7], [90]])
        #expect(try copy.machine.hasChecksums)
    }

    @Test("A kill or a power failure at any call of the conversion loses nothing (C14)", .slow)
    func crashes() throws {
        let original = try DatabaseCopy(of: files)
        let (_, states) = try CrashStates.record(in: original.folder, with: .systemCalls, ignoring: ["*-shm"]) {
            _ = try original.machine.open()
            original.machine.close()
        }
        try states.visitEachImage { state in
            let comment: Comment = "\(state.crash)"
            // Release 0.1.0 must not start on a state with checksums.
            let reserved = (state.image.files["db-new"] ?? state.image.files["db"])?[PageChecksums.reserveField]
            #expect(reserved == 0 || state.image.directories == ["db-part"], comment)
            let copy = try DatabaseCopy(of: state.image)
            #expect(try copy.machine.open().map(\.value) == [[1, 2, 3]], comment)
            try expectConverted(copy.machine, comment)
        }
    }

    @Test(
        "Without the space for a copy the database works as before, says so, and is converted at the next start (D15)",
        .slow, arguments: [false, true])
    func fullDisk(isInstall: Bool) throws {
        var unconverted = 0
        for calls in 0... {
            let copy = try DatabaseCopy(of: isInstall ? DirectoryImage(directories: [], files: [:]) : files)
            if isInstall { _ = try copy.machine.open() }
            let recording = try CrashRecorder?.some(.systemCalls).startRecording(in: copy.folder)
            recording.fail(.noSpace(after: calls))
            let result = Result {
                if isInstall {
                    try copy.machine.install(source(of: snapshot), records: Self.records)
                } else {
                    _ = try copy.machine.open()
                }
            }
            let hasFailed = recording.calls().contains(where: \.hasFailed)
            recording.stop()
            guard hasFailed else { break }
            if case .failure(let error) = result {
                #expect((error as? StorageError)?.code == .full, "after \(calls) calls: \(error)")
                if isInstall { continue }
            } else {
                try copy.machine.commit([])
                #expect(try copy.machine.digestBytes() == digest)
                let hasChecksums = try copy.machine.hasChecksums
                #expect(copy.machine.health.problems.count == (hasChecksums ? 0 : 1))
                #expect(DatabaseFiles.hasBarrier(at: copy.folder + "/db") == hasChecksums)
                if !hasChecksums { unconverted += 1 }
            }
            copy.machine.close()
            _ = try copy.machine.open()
            try expectConverted(copy.machine, "after \(calls) calls")
        }
        #expect(unconverted > 0)
    }
}
#endif
