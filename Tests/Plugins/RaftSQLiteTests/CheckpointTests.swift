#if SQLite
import Foundation
import GRDBSQLite
import RaftCore
import RaftCrashRecorder
import TestHelpers
import Testing

@testable import RaftSQLite
@testable import RaftTesting

@Suite("The checkpoints of a database")
struct CheckpointTests {
    private let bench: Bench

    init() throws {
        bench = try Bench("CREATE TABLE early (a); CREATE TABLE counter (a); INSERT INTO counter VALUES (0)")
        try bench.restart()
    }

    private func connect() throws -> RawConnection {
        let connection = try RawConnection(bench.machine.database.readers.openFile().uri(), isReadOnly: false)
        try connection.setPragmas()
        return connection
    }

    /// Returns the files after five increments and a checkpoint. If that is not whole, it lacks the last one.
    private func killedAfterCheckpoint(isWhole: Bool) throws -> DirectoryImage {
        try bench.execute("INSERT INTO early VALUES (1)")
        for _ in 1...4 { try bench.execute("UPDATE counter SET a = a + 1") }
        let view = isWhole ? nil : try bench.machine.snapshot()
        try bench.execute("UPDATE counter SET a = a + 1")
        try connect().execute("PRAGMA wal_checkpoint(PASSIVE)")
        withExtendedLifetime(view) {}
        return try DirectoryImage(ofDatabaseIn: bench.directory.path)
    }

    @Test(
        "A write-ahead log that has lost what a checkpoint has copied is corrupt, at each start (C18)",
        arguments: [("frame", true), ("frame", false), ("cut", true), ("header", false), ("removed", false)])
    func lostFrames(fault: String, isWhole: Bool) throws {
        var image = try killedAfterCheckpoint(isWhole: isWhole)
        switch fault {
        case "frame": image.files["db-wal"]?[32 + 2 * 4120 + 100] ^= 1
        case "cut": image.files["db-wal"]?.removeLast(4120)
        case "header": image.files["db-wal"]?[16] ^= 1
        default: image.files["db-wal"] = nil
        }
        let copy = try DatabaseCopy(of: image)
        for _ in 1...2 {
            copy.machine.close()
            _ = try copy.machine.open()
            #expect(copy.machine.health.corruption?.contains("db-wal is corrupt") == true)
        }
        try copy.machine.install(source(of: bench.machine.snapshotBytes()), records: [])
        copy.machine.close()
        _ = try copy.machine.open()
        #expect(try copy.rows("SELECT a FROM counter") == [[5]])
    }

    @Test(
        "The loss of a log that is all copied, or of frames that are not, leaves a whole commit (C14)",
        arguments: [true, false])
    func harmlessLoss(isWhole: Bool) throws {
        var image = try killedAfterCheckpoint(isWhole: isWhole)
        if isWhole { image.files["db-wal"] = nil } else { image.files["db-wal"]?.removeLast(600) }
        let copy = try DatabaseCopy(of: image)
        _ = try copy.machine.open()
        #expect(try copy.rows("SELECT a FROM counter") == [[isWhole ? 5 : 4]])
    }

    @Test("A new database does not inherit the checkpoint of one that was moved away")
    func movedAway() throws {
        let copy = try DatabaseCopy(of: killedAfterCheckpoint(isWhole: false).without(["db", "db-wal"]))
        _ = try copy.machine.open()
        #expect(copy.machine.health.corruption == nil)
    }

    @Test("No crash in a checkpoint, or when the log starts again, counts as corruption (C14, C18)", .slow)
    func crashes() throws {
        bench.machine.close()
        let (_, states) = try CrashStates.record(in: bench.directory.path, with: .systemCalls, ignoring: ["*-shm"]) {
            try bench.restart()
            let increment: SQLStatement = "UPDATE counter SET a = a + 1; INSERT INTO early VALUES (1)"
            try bench.execute(increment)
            var view = try bench.machine.snapshot()
            try bench.execute("UPDATE counter SET a = a")
            try connect().execute("PRAGMA wal_checkpoint(PASSIVE)")
            withExtendedLifetime(view) {}
            view = nil
            try bench.execute(increment)
            try connect().execute("PRAGMA wal_checkpoint(PASSIVE)")
            try bench.execute(increment)
            bench.machine.releaseSpace()
            try bench.execute(increment)
            bench.machine.close()
        }
        try states.visitEachImage { state in
            let copy = try DatabaseCopy(of: state.image)
            _ = try copy.machine.open()
            try #require(copy.machine.health.corruption == nil, "\(state.crash)")
            let difference = try copy.rows("SELECT a - (SELECT count(*) FROM early) FROM counter")
            try #require(difference == [[0]], "\(state.crash)")
        }
    }

    @Test(
        "A commit after a refused command that has outgrown the cache survives a kill, in any version of SQLite (C14)")
    func rollbackAfterSpill() throws {
        try bench.machine.database.inspect { try $0.raw.execute("PRAGMA cache_size = 1") }
        let refused = """
            WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 60)
            INSERT INTO early SELECT zeroblob(3000) FROM n;
            UPDATE early SET a = randomblob(3000) WHERE rowid > 40; INSERT INTO early (rowid) VALUES (1)
            """
        func runBatch() throws {
            #expect(try bench.reason(refused, commits: false).contains("UNIQUE"))
            try bench.execute("UPDATE counter SET a = a + 1")
        }
        do { try runBatch() } catch let error as StorageError where error.code == .locked {
            #expect(error.message.contains("is repeated"))
            bench.machine.rollback()
            try runBatch()
        }
        try bench.machine.sync()()
        let copy = try DatabaseCopy(of: DirectoryImage(ofDatabaseIn: bench.directory.path))
        #expect(try copy.machine.open().isEmpty)
        #expect(try copy.rows("SELECT a FROM counter") == [[1]])
    }

    /// A step that runs when a checkpoint has read the length of the log, and has not yet used it.
    private final class Window: @unchecked Sendable {
        // `@unchecked`: only the thread of the test uses it.
        @TaskLocal static var current: Window?
        var passes = 0
        let step: () -> Void

        init(step: @escaping () -> Void) { self.step = step }
    }

    @Test("A commit that starts the log again during a checkpoint is not lost, in any version of SQLite (C14)")
    func logRestartsDuringCheckpoint() throws {
        let checkpointer = try Checkpointer(of: bench.machine.database.readers.openFile(), limitInBytes: 0)
        try bench.execute("INSERT INTO early VALUES (zeroblob(200000))")
        var file: UnsafeMutablePointer<sqlite3_file>?
        sqlite3_file_control(checkpointer.connection.handle, "main", SQLITE_FCNTL_FILE_POINTER, &file)
        let original = try #require(file?.pointee.pMethods)
        var methods = original.pointee
        // SQLite calls this in that window. The second checkpoint follows a complete one.
        methods.xUnfetch = { _, _, _ in
            Window.current?.passes += 1
            if Window.current?.passes == 2 { Window.current?.step() }
            return SQLITE_OK
        }
        let window = Window { _ = try? bench.execute("UPDATE counter SET a = 1") }
        try withUnsafePointer(to: &methods) { methods in
            file?.pointee.pMethods = methods
            defer { file?.pointee.pMethods = original }
            _ = try Window.$current.withValue(window) { try checkpointer.copyPages() }
        }
        checkpointer.close()
        try #require(window.passes >= 2)
        try bench.execute("INSERT INTO early VALUES (2)")
        try bench.restart()
        #expect(try bench.rows("SELECT a FROM counter; SELECT count(*) FROM early") == [[1], [2]])
    }
}
#endif
