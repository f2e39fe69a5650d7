#if SQLite
import GRDBSQLite
public import RaftCore
import RaftFiles

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The snapshot of a replicated SQLite database, in the format for followers and backups.
///
/// It has the pages of the database file. All numbers have four bytes, and are little-endian:
///
/// | part | content |
/// |---|---|
/// | header | `RSQL`, the format (1), the size of a page, the number of pages in the file |
/// | for each page | its number, counted from 1, and its bytes |
///
/// The pages have numbers because SQLite's backup interface gives out the first page last. Either all
/// pages are there, or all except the free ones. The bytes for their checksums are zero, so that release 0.1.0 can
/// install a snapshot.
public enum SQLiteSnapshot {
    private static let magic = Array("RSQL".utf8)
    /// The number of bytes that are written between two syncs. One large sync would delay those of the log.
    static let bytesPerSync = 8 << 20

    /// Writes a snapshot as an ordinary database file, which `sqlite3` can open.
    ///
    /// Nothing remains in it of the framework's records, or of deleted rows. The last migration stays known.
    /// - Parameters:
    ///   - source: The bytes that the state machine has written.
    ///   - path: The file to create. It must not exist, and neither must its `-wal` or `-journal` file.
    /// - Throws: `StorageError`, or the error of `source`. No file is left then.
    public static func export(_ source: SnapshotSource, to path: String) throws {
        if let reason = obstacle(toExportTo: path) { throw StorageError(.io, reason) }
        try writeFile(from: source, at: path, clearsUnusedBytes: true, edit: RecordTable.drop)
    }

    /// Returns the reason why an export cannot have this path; nil if it can.
    ///
    /// SQLite would apply the write-ahead log or the `-journal` file of an earlier database to the new one.
    public static func obstacle(toExportTo path: String) -> String? {
        let files = ["", "-wal", "-journal"].filter { access(path + $0, F_OK) == 0 }.map { path + $0 }
        guard !files.isEmpty else { return nil }
        let names = files.joined(separator: " and ")
        let cause = files.contains(path) ? "" : ", and SQLite would take its content for that of the export"
        return "\(names) \(files.count == 1 ? "exists" : "exist")\(cause): remove "
            + "\(files.count == 1 ? "it" : "them"), or choose another name"
    }

    /// Creates a synced database file without checksums from a snapshot, with the changes of `edit`.
    static func writeFile(
        from source: SnapshotSource, at path: String, clearsUnusedBytes: Bool = false,
        edit: (RawConnection) throws -> Void
    ) throws {
        let file = try File(creating: path)
        do {
            try copyPages(from: source, to: file)
            var roots: [Int] = []
            try withStorageErrors(at: path) {
                let connection = try RawConnection(DatabaseFiles.uri(of: path), isReadOnly: false)
                defer { connection.close() }
                try connection.setPragmas()
                try connection.execute("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; BEGIN")
                try edit(connection)
                try connection.execute("COMMIT")
                try connection.withStatement("SELECT rootpage FROM sqlite_schema WHERE rootpage > 0") { rows in
                    while try rows.step() { roots.append(Int(rows.integer(at: 0))) }
                }
            }
            if clearsUnusedBytes { try UnusedBytes.clear(in: file, roots: roots) }
            try file.sync()
        } catch {
            unlink(path)
            throw error
        }
    }

    private static func copyPages(from source: SnapshotSource, to file: File) throws {
        guard try source.read(4) == magic else {
            throw StorageError(.corrupt, "the snapshot does not contain an SQLite database")
        }
        let version = try source.read(UInt32.self)
        guard version == 1 else {
            throw StorageError.laterFormat(of: "the database snapshot", version: Int(version), known: 1)
        }
        let size = Int(try source.read(UInt32.self))
        let count = Int(try source.read(UInt32.self))
        guard (512...65536).contains(size), size.nonzeroBitCount == 1 else {
            throw StorageError(.corrupt, "the snapshot has the impossible page size \(size)")
        }
        func write(_ page: Page, as number: Int) throws {
            try page.bytes.withUnsafeBytes { try file.write($0, at: (number - 1) * size) }
        }
        var page = Page(bytes: [UInt8](repeating: 0, count: size))
        var first = page
        var used = UsedPages()
        while source.remaining > 0 {
            let number = Int(try source.read(UInt32.self))
            guard number <= count, used.insert(number) else {
                throw StorageError(.corrupt, "the snapshot has the impossible page \(number) of \(count)")
            }
            try page.bytes.withUnsafeMutableBytes { try source.read(into: $0) }
            if number == 1 { first = page } else { try write(page, as: number) }
            if used.count % (bytesPerSync / size) == 0 { try file.sync(dataOnly: true) }
        }
        let missing = UsedPages.count(through: count, pageSize: size) - used.count
        guard used.contains(1), try first.number(at: 28) == count, try [0, first.number(at: 36)].contains(missing)
        else { throw StorageError(.corrupt, "the snapshot has \(used.count) of \(count) pages") }
        if missing > 0 { try used.listFreePages(in: &first, write: write) }
        // Turns the write-ahead mode off, so that the file is complete by itself.
        first.bytes[18] = 1
        first.bytes[19] = 1
        try write(first, as: 1)
    }

    /// Writes the commit that `connection` has pinned.
    /// - Parameters:
    ///   - pages: The pages to write; nil for all.
    ///   - check: Called now and then, and throws to stop.
    static func write(
        _ connection: RawConnection, pages: UsedPages? = nil, to sink: SnapshotSink, check: () throws -> Void
    ) throws {
        let size = try connection.run("PRAGMA page_size")
        try sink.write(magic)
        for number in [1, size, try connection.run("PRAGMA page_count")] {
            try sink.write(UInt32(clamping: number))
        }
        let stream = PageStream(sink, pages: pages)
        try PageStream.$current.withValue(stream) {
            let target = try RawConnection("file:/raft-pages?vfs=\(PageStream.fileSystem)", isReadOnly: false)
            defer { target.close() }
            try target.execute("PRAGMA page_size = \(size); PRAGMA journal_mode = OFF; PRAGMA cache_size = 16")
            guard let backup = sqlite3_backup_init(target.handle, "main", connection.handle, "main") else {
                throw SQLiteFailure(lastOf: target.handle)
            }
            defer { sqlite3_backup_finish(backup) }
            var code = SQLITE_OK
            while code == SQLITE_OK {
                try check()
                code = sqlite3_backup_step(backup, 1024)
            }
            if let failure = stream.failure { throw failure }
            guard code == SQLITE_DONE else {
                throw SQLiteFailure(
                    code: code, message: String(cString: sqlite3_errstr(code)), of: connection.handle)
            }
        }
    }
}

/// The target of a backup that needs no second copy on disk: an empty file that passes its writes to a sink.
///
/// `@unchecked Sendable`: only the thread that runs the backup uses it.
private final class PageStream: @unchecked Sendable {
    @TaskLocal static var current: PageStream?

    private let sink: SnapshotSink
    private let pages: UsedPages?
    private(set) var failure: (any Error)?

    init(_ sink: SnapshotSink, pages: UsedPages?) {
        self.sink = sink
        self.pages = pages
    }

    private func write(_ page: UnsafeRawBufferPointer, at offset: Int64) -> Int32 {
        let number = Int(offset) / page.count + 1
        guard pages?.contains(number) != false else { return SQLITE_OK }
        do {
            try sink.write(UInt32(clamping: number))
            try sink.write(page)
            return SQLITE_OK
        } catch {
            failure = error
            return SQLITE_IOERR
        }
    }

    static let fileSystem: String = registerFileSystem(named: "raft-pages") { system in
        system.xOpen = { _, _, file, flags, granted in
            file?.pointee.pMethods = PageStream.methods
            granted?.pointee = flags
            return SQLITE_OK
        }
        system.xAccess = { _, _, _, exists in
            exists?.pointee = 0
            return SQLITE_OK
        }
        system.xDelete = { _, _, _ in SQLITE_OK }
    }

    // Unsafe only by its type: the table never changes.
    private nonisolated(unsafe) static let methods: UnsafePointer<sqlite3_io_methods> = {
        var methods = sqlite3_io_methods()
        methods.iVersion = 1
        methods.xWrite = { _, bytes, count, offset in
            let page = UnsafeRawBufferPointer(start: bytes, count: Int(count))
            return PageStream.current?.write(page, at: offset) ?? SQLITE_IOERR
        }
        methods.xRead = { _, bytes, count, _ in
            bytes?.initializeMemory(as: UInt8.self, repeating: 0, count: Int(count))
            let shortRead = SQLITE_IOERR | 2 << 8
            return shortRead
        }
        methods.xFileSize = { _, size in
            size?.pointee = 0
            return SQLITE_OK
        }
        methods.xCheckReservedLock = { _, isLocked in
            isLocked?.pointee = 0
            return SQLITE_OK
        }
        methods.xClose = { _ in SQLITE_OK }
        methods.xTruncate = { _, _ in SQLITE_OK }
        methods.xSync = { _, _ in SQLITE_OK }
        methods.xLock = { _, _ in SQLITE_OK }
        methods.xUnlock = { _, _ in SQLITE_OK }
        methods.xFileControl = { _, _, _ in SQLITE_NOTFOUND }
        methods.xSectorSize = { _ in 512 }
        methods.xDeviceCharacteristics = { _ in 0 }
        let table = UnsafeMutablePointer<sqlite3_io_methods>.allocate(capacity: 1)
        table.initialize(to: methods)
        return UnsafePointer(table)
    }()
}
#endif
