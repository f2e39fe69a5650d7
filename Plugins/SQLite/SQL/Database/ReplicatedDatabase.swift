#if SQLite
import GRDBSQLite
public import RaftCore
import RaftFiles
import Synchronization

/// An SQLite database that keeps the contract of `StoredStateMachine`. A state machine passes its calls on to it.
///
/// Use it to replicate SQLite through another library, as `GRDBMachine` does for GRDB.
///
/// `@unchecked Sendable`: any thread may use ``read(_:)``, ``corruption`` and ``health``, which have locks. All other
/// calls come one at a time, as that contract says.
public final class ReplicatedDatabase<Connection: DatabaseConnection>: @unchecked Sendable {
    /// A closure that opens a connection, and registers the functions that the state machine needs.
    ///
    /// The database runs statements of its own on it. An authorizer must allow all outside the closures of commands
    /// and reads. The hooks for commits, rollbacks and the write-ahead log belong to the database.
    public typealias Connect = @Sendable (_ uri: String, _ isReadOnly: Bool) throws -> Connection

    /// The objects that belong to one database file. An install replaces them.
    private struct Writing {
        let connection: Connection
        let writer: BatchWriter
        let checkpointer: Checkpointer
        let file: FileIntegrity
        let views = ViewCounter()

        func close() {
            checkpointer.close()
            writer.close()
            connection.close()
        }
    }

    /// The path of the database file.
    public let path: String
    private let logLimit: Int
    let connect: Connect
    /// The callback that cancels reads when the write-ahead log has reached its limit. Set before ``open()``.
    var onLogLimit: () -> Void = {}
    let readers: ReadConnections<Connection>
    let queryQuota = QueryQuota()
    let progress = ProgressCounter()
    private var isTemporary = false
    private var files: DatabaseFiles?
    private var writing: Writing?
    /// The file of `writing`, for other threads.
    private let currentFile = Mutex<FileIntegrity?>(nil)
    /// The checks of the files that were last opened; nil if their pages have no checksums.
    private var checked: CheckedDatabase?
    /// The reason why the last database without checksums was not converted.
    private let conversionFailure = Mutex<String?>(nil)
    /// The reason why there is no `writing`, although the database is open: a corrupt or an installed file.
    private var openFailure: (any Error)?
    private var isWaitingForSpace: Bool { (openFailure as? StorageError)?.code == .full }

    /// Creates the database object, without touching any file.
    /// - Parameters:
    ///   - path: The database file. Other files have names that begin with it. SQLite limits its absolute form,
    ///     without symbolic links, to 479 bytes.
    ///   - logLimit: The size of the write-ahead log at which reads are interrupted, in bytes.
    ///   - connect: Opens a connection.
    public init(at path: String, logLimit: Int = 256 << 20, connect: @escaping Connect) {
        self.path = path
        self.logLimit = logLimit
        self.connect = connect
        readers = ReadConnections(connect: connect)
    }

    deinit { close() }

    /// The name and version of SQLite, as a cluster records them (rule C17).
    public var library: String { "SQLite \(String(cString: sqlite3_libversion()))" }
    /// The hash that tells builds of that version apart if they round differently.
    public var libraryFingerprint: UInt64? { LibraryProbes.fingerprint }

    // MARK: Opening and closing

    /// Opens or creates the database, and returns the framework's records.
    ///
    /// A database of release 0.1.0 gets page checksums, for which it is copied. If that fails, it is used without them,
    /// and ``health`` says so. If the database is too corrupt to be opened, there are no records, ``corruption`` is
    /// set, and only an install helps (rule C18).
    public func open() throws -> [StateRecord] {
        guard sqlite3_libversion_number() >= 3_037_000, sqlite3_threadsafe() != 0 else {
            let version = String(cString: sqlite3_libversion())
            throw StorageError(
                .misuse, "SQLite \(version) cannot be used: install 3.37 or later, built for threads")
        }
        // Every SQLite has this function. Without it this member would follow other rules than the others.
        guard sqliteFunction("sqlite3_db_config", as: UnsafeRawPointer.self) != nil else {
            throw StorageError(
                .misuse, "this program holds SQLite, but does not export its functions: build it with make static")
        }
        let files = try DatabaseFiles(locking: path)
        try checkLength(of: files.path)
        self.files = files
        do {
            if isTemporary { try files.removeDatabase() }
            let records = try openOrAwaitSnapshot(files)
            guard writing != nil, checked == nil else { return records }
            if acceptConversion(of: files.path, files) { try switchFiles(files) } else { files.removeBarrier() }
            return records
        } catch {
            close()
            throw error
        }
    }

    private func openOrAwaitSnapshot(_ files: DatabaseFiles) throws -> [StateRecord] {
        do {
            try openFiles(files)
            return try writing?.writer.records() ?? []
        } catch {
            guard let finding = corruption(behind: error, in: files) else { throw storageError(ofOpening: error) }
            readers.close()
            writing.take()?.close()
            let file = FileIntegrity(of: files.path)
            file.record(DatabaseCorruption(description: finding, haltsCommits: true))
            currentFile.withLock { $0 = file }
            openFailure = StorageError(.corrupt, finding)
            return []
        }
    }

    /// Returns the corruption that has kept the database from opening; nil unless a snapshot is sure to be the remedy.
    private func corruption(behind error: any Error, in files: DatabaseFiles) -> String? {
        if let found = checked?.findings.first { return found.description }
        guard let failure = error as? SQLiteFailure, failure.isCorruption else { return nil }
        // With a barrier but no checksum, the first page is lost. Without both, the file may not be ours.
        let isCertain = checked == nil ? DatabaseFiles.hasBarrier(at: files.path) : !failure.isOfSchema
        return isCertain ? "\(files.path): \(failure)" : nil
    }

    private func storageError(ofOpening error: any Error) -> any Error {
        guard let failure = error as? SQLiteFailure else { return error }
        guard failure.lacksFile else { return failure.storageError(at: path) }
        return StorageError(.full, "\(path): SQLite cannot create its files; check space and permissions")
    }

    /// Throws if the path is too long for SQLite, which would only say that it cannot open the file.
    ///
    /// It includes the longer names that come later, so that no install, import or recovery fails because of them. In
    /// a recovery, the temporary database may get one of its own, to try migrations.
    private func checkLength(of path: String) throws {
        guard let system = sqlite3_vfs_find(nil) else { return }
        let longestSuffix = (isTemporary ? "" : "-temporary-temporary") + "-recv-journal"
        let limit = Int(system.pointee.mxPathname) - longestSuffix.utf8.count
        guard path.utf8.count > limit else { return }
        throw StorageError(
            .misuse,
            "\(path): the path is too long for SQLite: it has \(path.utf8.count) bytes, and the limit is \(limit); "
                + "choose a directory with a shorter path")
    }

    /// Completes an install if there is one, and opens the writing connection.
    private func openFiles(_ files: DatabaseFiles) throws {
        try readers.replaceFiles {
            checked = nil
            try files.prepare()
            if try files.isEmpty() {
                try createDatabase(at: files.copyPath)
                try files.accept(files.copyPath, hasChecksums: true)
                try files.prepare()
            }
            checked = try CheckedDatabase(at: files.path, isOwn: true, progress: progress.advance)
            if let checked {
                if let found = checked.findings.first { throw found }
                // Somebody may have copied the database alone.
                try files.createBarrier()
            }
            let file = try startWriting(files)
            openFailure = nil
            return file
        }
    }

    private func startWriting(_ files: DatabaseFiles) throws -> FileIntegrity {
        let uri = FileIntegrity(of: files.path, checked: checked).uri(basedOn: CommandInputs.fileSystem)
        let connection = try connect(uri + "&\(CheckedDatabase.writerParameter)=1", false)
        let writer = BatchWriter(
            connection.handle, at: path, mayDeferForeignKeys: Connection.mayDeferForeignKeys,
            checker: connection as? any SchemaChecker)
        do {
            try writer.setUp()
            try files.syncFolder()
            let file = FileIntegrity(of: files.path, checked: checked)
            let checkpointer = try Checkpointer(of: file, limitInBytes: logLimit)
            writing = Writing(connection: connection, writer: writer, checkpointer: checkpointer, file: file)
            currentFile.withLock { $0 = file }
            return file
        } catch {
            writer.close()
            connection.close()
            throw error
        }
    }

    /// Returns an empty database beside this one, whose ``close()`` deletes its files.
    public func makeTemporary() -> ReplicatedDatabase {
        let temporary = ReplicatedDatabase(at: path + "-temporary", logLimit: logLimit, connect: connect)
        temporary.isTemporary = true
        return temporary
    }

    /// Closes the database, and interrupts its reads and views.
    public func close() {
        readers.close()
        writing?.views.isClosed.store(true, ordering: .relaxed)
        writing.take()?.close()
        if isTemporary {
            try? files?.removeDatabase()
            try? files?.remove("-lock")
        }
        files = nil
    }

    private func use<Value>(_ body: (Writing) throws -> Value) throws -> Value {
        if isWaitingForSpace, let files { try finishInstall(files) }
        guard let writing else { throw openFailure ?? StorageError.closed }
        return try withStorageErrors(at: path) { try body(writing) }
    }

    // MARK: Batches

    /// Runs a command in the transaction of the batch, as if it had one of its own. If it throws, it changes
    /// nothing.
    /// - Parameters:
    ///   - index: The command's entry, which selects the sequence of `random()` and `randomblob()`.
    ///   - randomKey: The key of that entry. Without one, these numbers are predictable.
    ///   - wallClock: The time since 1970 that `'now'` means. If it is nil, a command that needs it is refused.
    ///   - checksForeignKeys: If false, foreign keys are off while `body` runs, and the command is refused if it
    ///     leaves a new violation. All tables with foreign keys are read twice for that.
    ///   - body: Runs the statements. It throws errors of SQLite as ``SQLiteFailure``.
    /// - Throws: an error that `apply` must pass on: `CommandRefused` for an error of SQLite that every node gets,
    ///   `StorageError` for others, `TransactionLost`, or the error of `body`.
    public func runCommand<Value>(
        at index: LogIndex, randomKey: RandomKey?, wallClock: Duration?, checksForeignKeys: Bool = true,
        _ body: (Connection) throws -> Value
    ) throws -> Value {
        let randomness = Randomness(seed: index.rawValue, key: randomKey)
        return try run(randomness, wallClock: wallClock, isSetup: false, checksForeignKeys: checksForeignKeys, body)
    }

    /// Runs a change that is not a command, such as a migration, like a command. It may leave violations of foreign
    /// keys if these are off.
    ///
    /// A later command that throws may undo it, so check after each error whether it must run again.
    /// `randomKey` must be that of the same entry on every member, wherever its batches end.
    public func runSetup(
        step: Int, randomKey: RandomKey?, checksForeignKeys: Bool = true, _ body: (Connection) throws -> Void
    ) throws {
        let randomness = Randomness(seed: ~UInt64(truncatingIfNeeded: step), key: randomKey)
        try run(randomness, wallClock: nil, isSetup: true, checksForeignKeys: checksForeignKeys, body)
    }

    private func run<Value>(
        _ randomness: Randomness, wallClock: Duration?, isSetup: Bool, checksForeignKeys: Bool,
        _ body: (Connection) throws -> Value
    ) throws -> Value {
        try use { writing in
            try beginIfNeeded(writing)
            do {
                return try writing.writer.run(
                    randomness, wallClock: wallClock, isSetup: isSetup, checksForeignKeys: checksForeignKeys
                ) { try body(writing.connection) }
            } catch {
                if writing.connection.isSchemaCacheVolatile || !(error is CommandRefused || error is TransactionLost) {
                    writing.connection.clearSchemaCache()
                }
                throw error
            }
        }
    }

    private func beginIfNeeded(_ writing: Writing) throws {
        guard !writing.writer.isInTransaction else { return }
        try writing.checkpointer.maintain(
            pages: writing.writer.loggedPages, hasViews: writing.views.count.load(ordering: .relaxed) > 0,
            interruptReads: {
                readers.interrupt()
                onLogLimit()
            })
        writing.views.retainedBytes.store(writing.checkpointer.bytesRetainedByViews, ordering: .relaxed)
        try writing.writer.begin()
        // Without checksums nothing watches the log, and a recovery does not repeat a batch.
        guard hasRejectedFrame || (SpilledFrames.isSQLiteAffected && (checked == nil || isTemporary)) else { return }
        try SpilledFrames.postponeAllChecksums(on: RawConnection(borrowing: writing.connection.handle))
    }

    private var hasRejectedFrame: Bool { checked?.hasRejectedFrame.load(ordering: .relaxed) == true }

    /// Lends out the writing connection for reading. It sees the open transaction, if there is one.
    /// - Throws: `StorageError` for each ``SQLiteFailure``.
    public func inspect<Value>(_ body: (Connection) throws -> Value) throws -> Value {
        try use { try body($0.connection) }
    }

    /// Commits the batch, together with the changes of the framework's records.
    public func commit(_ changes: [StateRecord]) throws { try commit(changes, commandCount: nil) }

    /// - Parameter commandCount: The new number of successful commands; nil if it has not changed.
    func commit(_ changes: [StateRecord], commandCount: Int64?) throws {
        try use { writing in
            if let corruption = writing.file.corruption, corruption.haltsCommits { throw corruption }
            do {
                try writing.file.recordingCorruption {
                    try beginIfNeeded(writing)
                    try writing.checkpointer.check()
                    try writing.writer.commit(changes, commandCount: commandCount)
                }
            } catch let error as StorageError where error.code == .corrupt {
                // This error would stop the node. A state machine that halts gets a snapshot instead (rule C18).
                throw DatabaseCorruption(description: error.message, haltsCommits: true)
            } catch let failure as SQLiteFailure where failure.code == SQLITE_BUSY && hasRejectedFrame {
                throw StorageError(.locked, "\(path): this batch is repeated, to avoid a bug of SQLite before 3.50.2")
            }
            checked?.hasRejectedFrame.store(false, ordering: .relaxed)
        }
    }

    /// Undoes everything since the last commit.
    public func rollback() {
        writing?.writer.rollback()
        if let connection = writing?.connection, connection.isSchemaCacheVolatile {
            connection.clearSchemaCache()
        }
    }

    /// Makes all commits durable.
    public func sync() throws {
        // A database that was too corrupt to be opened has no commits.
        guard writing != nil || corruption == nil else { return }
        try use { writing in
            do {
                try writing.file.recordingCorruption {
                    try writing.checkpointer.check()
                    try writing.writer.sync()
                }
            } catch let error as StorageError where error.code == .corrupt {
                // The node keeps its log, and runs until a snapshot replaces the database (rule C18).
                throw StorageError(.locked, error.message)
            }
        }
    }

    // MARK: Disk space

    /// Sets the disk space that the temporary files of reads leave free: the value of `RaftOptions.diskReserve`.
    public func useDiskReserve(_ bytes: Int) { queryQuota.state.withLock { $0.diskReserve = bytes } }

    /// Measures the disk. The node does so at least once a second, so this also finds a file that has vanished.
    public func measureDisk() -> DiskSpace? {
        try? writing?.file.checkFiles()
        return (try? writing?.writer.usedBytes()).flatMap { files?.measureDisk(usedBytes: $0) }
    }

    /// The size of the write-ahead log's file in bytes.
    var logBytes: Int { files?.size(of: "-wal") ?? 0 }

    /// Truncates the write-ahead log, which otherwise keeps its size even after a rollback.
    public func releaseSpace() {
        guard let writing, logBytes != 0, writing.views.count.load(ordering: .relaxed) == 0 else {
            return
        }
        writing.checkpointer.truncateLog()
    }

    // MARK: Reads and snapshots

    /// Runs `body` on a read-only connection that shows the last commit (rule C13). Any thread may call this.
    /// - Throws: the error of `body`; ``SQLError`` of code `limit` if its temporary files do not fit.
    public func read<Value>(_ body: (Connection.Reader) throws -> Value) throws -> Value {
        try queryQuota.run { try readers.read(body) }
    }

    /// The corruption that was found in the current file (rule C18). Any thread may read it.
    public var corruption: String? { currentFile.withLock { $0 }?.corruption?.description }

    /// The corruption, the lack of checksums, and the progress of long calls. Any thread may read it.
    public var health: StateHealth {
        var health = StateHealth(corruption: corruption, progress: progress.value)
        guard let file = currentFile.withLock({ $0 }), !file.hasChecksums,
            let reason = conversionFailure.withLock({ $0 })
        else { return health }
        health.problems.append(
            RaftProblem(
                "the database has no page checksums, so this node would serve a corrupt value: \(reason)",
                advice: "remove the cause, and restart the node"))
        return health
    }

    /// Returns a view of the last commit. The write-ahead log grows until it is released.
    public func snapshot() throws -> any SnapshotView {
        try use { writing in
            try writing.file.checkFiles()
            return try writing.file.recordingCorruption { try DatabaseView(of: writing.file, countedIn: writing.views) }
        }
    }

    /// Replaces the database with that of a snapshot. Reads and views that have begun finish on the old files.
    ///
    /// The install counts once the new file is complete. If the disk is then too full to open it, later calls
    /// retry. After any other error at that point all calls throw, and the next start finds the new state.
    public func install(_ source: SnapshotSource, records: [StateRecord]) throws {
        guard let files else { throw StorageError.closed }
        try files.removeUnfinished()
        defer { try? files.removeUnfinished() }
        let received = files.receivedPath
        try SQLiteSnapshot.writeFile(from: source, at: received) { try RecordTable.replace(with: records, in: $0) }
        if try PageChecksums.fit(in: File(opening: received)) {
            try PageChecksums.add(to: File(opening: received, isWritable: true), progress: progress.advance)
            try files.accept(received, hasChecksums: true)
        } else if !acceptConversion(of: received, files) {
            try files.accept(received, hasChecksums: false)
        }
        try switchFiles(files)
    }

    /// Makes a copy with checksums of a database the state, and returns whether it has. A failure changes nothing.
    private func acceptConversion(of source: String, _ files: DatabaseFiles) -> Bool {
        do {
            try convert(source, into: files.copyPath)
            try files.accept(files.copyPath, hasChecksums: true)
            return true
        } catch {
            try? files.remove("-copy", "-copy-journal")
            conversionFailure.withLock { $0 = (error as? StorageError)?.message ?? "\(error)" }
            return false
        }
    }

    /// Opens the database that was accepted, in place of the old one.
    private func switchFiles(_ files: DatabaseFiles) throws {
        // It is closed last: SQLite then sees that its file is gone, and makes no checkpoint.
        let old = writing.take()
        currentFile.withLock { $0 = nil }
        defer { old?.close() }
        old?.checkpointer.wait()
        do { try finishInstall(files) } catch { if !isWaitingForSpace { throw error } }
    }

    private func finishInstall(_ files: DatabaseFiles) throws {
        do { try openFiles(files) } catch {
            let failure = storageError(ofOpening: error)
            openFailure = failure
            throw failure
        }
        if checked == nil { files.removeBarrier() }
    }

    /// The sizes of the files, and the version of SQLite.
    public var metrics: [StateMachineMetric] {
        func size(_ suffix: String) -> Double { Double(files?.size(of: suffix) ?? 0) }
        return [
            StateMachineMetric(
                "sqlite_database_bytes", size(""), meaning: "The size of the database file.", gauge: .init("size")),
            StateMachineMetric(
                "sqlite_wal_bytes", size("-wal"), meaning: "The size of SQLite's write-ahead log.",
                gauge: .init("write-ahead log")),
            StateMachineMetric(
                "sqlite_version", Double(sqlite3_libversion_number()),
                meaning: "The version of SQLite, such as 3040001 for 3.40.1."),
        ]
    }
}
#endif
