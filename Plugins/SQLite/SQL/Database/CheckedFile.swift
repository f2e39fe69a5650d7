#if SQLite
import GRDBSQLite
import RaftCore
import Synchronization

/// One connection's database file or write-ahead log, which verifies each page that SQLite reads (rule C18).
///
/// It replaces methods of the file below SQLite's pager, so nothing gets past it. The connection uses it on one thread
/// at a time.
final class CheckedFile {
    private typealias Handle = UnsafeMutablePointer<sqlite3_file>?

    private static let pageSize = PageChecksums.pageSize
    /// The start of the first page, at which SQLite peeks without a lock. It then reads the whole page.
    private static let databaseHeaderSize = 100
    /// `SQLITE_IOERR_SHORT_READ` and `SQLITE_IOERR_FSYNC`, macros that Swift does not import.
    private static let shortRead = SQLITE_IOERR | 2 << 8
    private static let failedSync = SQLITE_IOERR | 4 << 8
    /// The place of this object's address: behind SQLite's own structure, where `ScratchFiles` leaves space.
    private static let addressOffset = Int(sqlite3_vfs_find(nil)?.pointee.szOsFile ?? 0)

    private let database: CheckedDatabase
    private let file: UnsafeMutablePointer<sqlite3_file>
    private let system: UnsafePointer<sqlite3_io_methods>
    /// Whether the connection applies commands. SQLite ignores some failed reads, such as that of its statistics, and a
    /// command may too. So after one, nothing is committed any more.
    private let isWriter: Bool
    /// The checkpoint that this connection has begun.
    private var checkpoint: CheckpointRecord?
    /// The result of storing that record. SQLite ignores it, so the writes of the checkpoint return it.
    private var recordResult = SQLITE_OK
    private var spilled = SpilledFrames()

    private init(
        _ file: UnsafeMutablePointer<sqlite3_file>, of database: CheckedDatabase,
        system: UnsafePointer<sqlite3_io_methods>, isWriter: Bool
    ) {
        self.file = file
        self.database = database
        self.system = system
        self.isWriter = isWriter
    }

    /// Takes over a file that has just been opened, if its URI names a ``CheckedDatabase``. Returns SQLite's code.
    static func attach(to file: UnsafeMutablePointer<sqlite3_file>, named name: UnsafePointer<CChar>?, flags: Int32)
        -> Int32
    {
        guard let name, flags & (SQLITE_OPEN_MAIN_DB | SQLITE_OPEN_WAL) != 0 else { return SQLITE_OK }
        let id = sqlite3_uri_int64(name, CheckedDatabase.idParameter, 0)
        guard id != 0 else { return SQLITE_OK }
        guard let database = CheckedDatabase.find(id: id), let system = file.pointee.pMethods else {
            return SQLITE_CANTOPEN
        }
        let isWriter = sqlite3_uri_boolean(name, CheckedDatabase.writerParameter, 0) != 0
        let checked = Unmanaged.passRetained(CheckedFile(file, of: database, system: system, isWriter: isWriter))
        UnsafeMutableRawPointer(file).storeBytes(
            of: checked.toOpaque(), toByteOffset: addressOffset, as: UnsafeMutableRawPointer.self)
        file.pointee.pMethods = methods(replacing: system, isLog: flags & SQLITE_OPEN_WAL != 0)
        return SQLITE_OK
    }

    private func report(_ finding: String?) -> Int32 {
        guard let finding else { return SQLITE_OK }
        database.findings.record(DatabaseCorruption(description: finding, haltsCommits: isWriter))
        return SQLITE_CORRUPT
    }

    // MARK: The database file

    private func readDatabase(into bytes: UnsafeMutableRawPointer, count: Int, at offset: Int) -> Int32 {
        if offset + count <= Self.databaseHeaderSize {
            return system.pointee.xRead(file, bytes, Int32(count), Int64(offset))
        }
        let start = offset % Self.pageSize
        // A corrupt header can name another size of pages.
        guard start + count <= Self.pageSize else { return SQLITE_CORRUPT }
        guard count == Self.pageSize else {
            // Newer versions of SQLite read parts of overflow pages past their cache.
            return withUnsafeTemporaryAllocation(byteCount: Self.pageSize, alignment: 8) { buffer in
                guard let page = buffer.baseAddress else { return SQLITE_NOMEM }
                let code = readDatabase(into: page, count: Self.pageSize, at: offset - start)
                bytes.copyMemory(from: page + start, byteCount: count)
                return code
            }
        }
        let code = system.pointee.xRead(file, bytes, Int32(count), Int64(offset))
        guard code == SQLITE_OK || code == Self.shortRead else { return code }
        return report(database.check(page: bytes, at: offset))
    }

    private func writeDatabase(_ bytes: UnsafeRawPointer, count: Int, at offset: Int) -> Int32 {
        guard recordResult == SQLITE_OK else { return recordResult }
        guard count == Self.pageSize else { return SQLITE_IOERR }
        return withUnsafeTemporaryAllocation(byteCount: Self.pageSize, alignment: 8) { buffer in
            guard let page = buffer.baseAddress else { return SQLITE_NOMEM }
            page.copyMemory(from: bytes, byteCount: count)
            PageChecksums.seal(page, at: offset)
            let code = system.pointee.xWrite(file, page, Int32(count), Int64(offset))
            if code == SQLITE_OK { database.didWritePage(at: offset) }
            return code
        }
    }

    // MARK: Checkpoints

    /// Records a checkpoint, also the one with which SQLite closes a database. The log has just been synced.
    ///
    /// <https://sqlite.org/walformat.html> describes the header of the log's index.
    private func beginCheckpoint() {
        let regionSize: Int32 = 32 << 10
        let saltOffset = 32
        let attemptedFramesOffset = 128
        var region: UnsafeMutableRawPointer?
        checkpoint = nil
        recordResult = SQLITE_IOERR
        guard system.pointee.xShmMap(file, 0, regionSize, 0, &region) == SQLITE_OK, let region else { return }
        let record = CheckpointRecord(
            salt: Int(bigEndian: region.load(fromByteOffset: saltOffset, as: Int.self)),
            frames: Int(region.load(fromByteOffset: attemptedFramesOffset, as: UInt32.self)), isComplete: false)
        checkpoint = record
        recordResult = store(record)
    }

    /// Syncs the file. A checkpoint that has copied the whole log truncates the file first, and no other does.
    private func syncDatabase(flags: Int32) -> Int32 {
        let record = checkpoint.take()
        let code = system.pointee.xSync(file, flags)
        guard code == SQLITE_OK, let record, record.isComplete else { return code }
        return store(record)
    }

    private func truncateDatabase(to size: Int64) -> Int32 {
        let code = recordResult == SQLITE_OK ? system.pointee.xTruncate(file, size) : recordResult
        if code == SQLITE_OK { checkpoint?.isComplete = true }
        return code
    }

    private func store(_ record: CheckpointRecord) -> Int32 {
        do {
            try database.store(record)
            return SQLITE_OK
        } catch {
            return (error as? StorageError)?.code == .full ? SQLITE_FULL : Self.failedSync
        }
    }

    // MARK: The write-ahead log

    /// Returns the frame whose page an access touches, and whether it has all of that page at its end.
    private static func frame(count: Int, at offset: Int) -> (number: Int, isWhole: Bool)? {
        guard offset >= RecoveredWAL.headerSize else { return nil }
        let (number, start) = RecoveredWAL.place(of: offset)
        guard start + count > RecoveredWAL.frameHeaderSize else { return nil }
        return (number, count >= pageSize && start + count == RecoveredWAL.frameSize)
    }

    private func readLog(into bytes: UnsafeMutableRawPointer, count: Int, at offset: Int) -> Int32 {
        let code = system.pointee.xRead(file, bytes, Int32(count), Int64(offset))
        guard let frame = Self.frame(count: count, at: offset), frame.isWhole else { return code }
        // SQLite reads only frames that it has seen, so a missing one was cut off. It reads as zeros.
        guard code == SQLITE_OK || code == Self.shortRead else { return code }
        let result = report(database.check(page: bytes + (count - Self.pageSize), inFrame: frame.number))
        return result == SQLITE_OK ? code : result
    }

    private func writeLog(_ bytes: UnsafeRawPointer, count: Int, at offset: Int) -> Int32 {
        if isWriter, !spilled.admitsWrite(of: bytes, count: count, at: offset) {
            database.hasRejectedFrame.store(true, ordering: .relaxed)
            // After this code, SQLite keeps a page in its cache instead of spilling it. So only the commit fails.
            return SQLITE_BUSY
        }
        let code = system.pointee.xWrite(file, bytes, Int32(count), Int64(offset))
        guard let frame = Self.frame(count: count, at: offset) else { return code }
        let isKnown = code == SQLITE_OK && frame.isWhole
        database.remember(page: isKnown ? bytes + (count - Self.pageSize) : nil, inFrame: frame.number)
        return code
    }

    // MARK: The tables of methods

    /// The address of each changed table, by that of the original and the kind of file. They last for ever.
    private static let tables = Mutex<[[Int]: Int]>([:])

    private static func reference(in file: Handle) -> Unmanaged<CheckedFile> {
        let start = UnsafeRawPointer(file.unsafelyUnwrapped)
        return .fromOpaque(start.load(fromByteOffset: addressOffset, as: UnsafeRawPointer.self))
    }

    private static func of(_ file: Handle) -> CheckedFile { reference(in: file).takeUnretainedValue() }

    private static func methods(replacing system: UnsafePointer<sqlite3_io_methods>, isLog: Bool)
        -> UnsafePointer<sqlite3_io_methods>?
    {
        let key = [Int(bitPattern: system), isLog ? 1 : 0]
        let address = tables.withLock { tables in
            if let known = tables[key] { return known }
            let table = UnsafeMutablePointer<sqlite3_io_methods>.allocate(capacity: 1)
            table.initialize(to: system.pointee)
            table.pointee.xClose = { CheckedFile.reference(in: $0).takeRetainedValue().system.pointee.xClose($0) }
            if isLog { replaceMethods(ofLog: &table.pointee) } else { replaceMethods(ofDatabase: &table.pointee) }
            tables[key] = Int(bitPattern: table)
            return Int(bitPattern: table)
        }
        return UnsafePointer(bitPattern: address)
    }

    private static func replaceMethods(ofLog methods: inout sqlite3_io_methods) {
        methods.xRead = { CheckedFile.of($0).readLog(into: $1.unsafelyUnwrapped, count: Int($2), at: Int($3)) }
        methods.xWrite = { CheckedFile.of($0).writeLog($1.unsafelyUnwrapped, count: Int($2), at: Int($3)) }
    }

    private static func replaceMethods(ofDatabase methods: inout sqlite3_io_methods) {
        methods.xRead = { CheckedFile.of($0).readDatabase(into: $1.unsafelyUnwrapped, count: Int($2), at: Int($3)) }
        methods.xWrite = { CheckedFile.of($0).writeDatabase($1.unsafelyUnwrapped, count: Int($2), at: Int($3)) }
        methods.xTruncate = { CheckedFile.of($0).truncateDatabase(to: $1) }
        methods.xSync = { CheckedFile.of($0).syncDatabase(flags: $1) }
        methods.xFileControl = { file, operation, argument in
            let checked = CheckedFile.of(file)
            if operation == SQLITE_FCNTL_CKPT_START { checked.beginCheckpoint() }
            return checked.system.pointee.xFileControl(file, operation, argument)
        }
        // A mapped page would not be checked. Without one, SQLite reads it.
        methods.xFetch = { _, _, _, page in
            page?.pointee = nil
            return SQLITE_OK
        }
    }
}
#endif
