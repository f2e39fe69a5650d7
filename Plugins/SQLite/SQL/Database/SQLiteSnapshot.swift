#if SQLite
    import GRDBSQLite
    import Glibc
    public import RaftCore

    /// The snapshot of a replicated SQLite database, as followers and backups get it.
    ///
    /// It has the pages of the database file. All numbers have four bytes, and are little-endian:
    ///
    /// | part | content |
    /// |---|---|
    /// | header | `RSQL`, the format (1), the size of a page, the number of pages |
    /// | for each page | its number, counted from 1, and its bytes |
    ///
    /// The pages have numbers because SQLite's backup interface gives out the first page last.
    public enum SQLiteSnapshot {
        private static let magic = Array("RSQL".utf8)
        /// The number of bytes that are written between two syncs. One large sync would delay those of the log.
        private static let bytesPerSync = 8 << 20

        /// Writes a snapshot as an ordinary database file, which `sqlite3` can open. The framework's table is left out.
        /// - Parameters:
        ///   - source: The bytes that the state machine has written.
        ///   - path: The file to create. It must not exist.
        /// - Throws: `StorageError`, or the error of `source`. No file is left then.
        public static func export(_ source: SnapshotSource, to path: String) throws {
            try writeFile(from: source, at: path) {
                try $0.execute("PRAGMA secure_delete = ON; DROP TABLE _raft")
            }
        }

        /// Creates a synced database file from a snapshot, with the changes of `edit`.
        static func writeFile(from source: SnapshotSource, at path: String, edit: (RawConnection) throws -> Void) throws
        {
            let file = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
            guard file >= 0 else { throw StorageError(cannot: "create", path) }
            defer { close(file) }
            do {
                try copyPages(from: source, to: file, at: path)
                try withStorageErrors(at: path) {
                    let connection = try RawConnection(DatabaseFiles.uri(of: path), isReadOnly: false)
                    defer { connection.close() }
                    try connection.execute("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; BEGIN")
                    try edit(connection)
                    try connection.execute("COMMIT")
                }
                guard fsync(file) == 0 else { throw StorageError(cannot: "sync", path) }
            } catch {
                unlink(path)
                throw error
            }
        }

        private static func copyPages(from source: SnapshotSource, to file: Int32, at path: String) throws {
            guard try source.read(4) == magic else {
                throw StorageError(.damaged, "the snapshot does not contain an SQLite database")
            }
            guard try source.read(UInt32.self) == 1 else {
                throw StorageError(.tooNew, "a newer release has written the snapshot: upgrade this program")
            }
            let (size, count) = (Int(try source.read(UInt32.self)), Int(try source.read(UInt32.self)))
            guard (512...65536).contains(size), size.nonzeroBitCount == 1 else {
                throw StorageError(.damaged, "the snapshot has the impossible page size \(size)")
            }
            // SQLite never uses the page at 1 GiB, where it keeps its locks.
            let expected = count > (1 << 30) / size ? count - 1 : count
            guard count > 0, source.remaining == UInt64(expected * (size + 4)) else {
                throw StorageError(.damaged, "the snapshot has \(source.remaining) bytes for \(count) pages of \(size)")
            }
            var page = [UInt8](repeating: 0, count: size)
            for written in 1...expected {
                let number = Int(try source.read(UInt32.self))
                guard (1...count).contains(number) else {
                    throw StorageError(.damaged, "the snapshot has page \(number) of only \(count)")
                }
                try page.withUnsafeMutableBytes { try source.read(into: $0) }
                // Turns the write-ahead mode off, so that the file is complete by itself.
                if number == 1 { (page[18], page[19]) = (1, 1) }
                let result = pwrite(file, page, size, (number - 1) * size)
                guard result == size else {
                    throw StorageError(cannot: "write", path, code: result < 0 ? errno : ENOSPC)
                }
                if written % (bytesPerSync / size) == 0, fdatasync(file) != 0 {
                    throw StorageError(cannot: "sync", path)
                }
            }
        }

        /// Writes the commit that `connection` has pinned. `check` is called now and then, and throws to stop.
        static func write(_ connection: RawConnection, to sink: SnapshotSink, check: () throws -> Void) throws {
            let size = try connection.run("PRAGMA page_size")
            try sink.write(magic)
            for number in [1, size, try connection.run("PRAGMA page_count")] {
                try sink.write(UInt32(clamping: number))
            }
            let stream = PageStream(sink)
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
        private(set) var failure: (any Error)?

        init(_ sink: SnapshotSink) { self.sink = sink }

        private func write(_ page: UnsafeRawBufferPointer, at offset: Int64) -> Int32 {
            do {
                try sink.write(UInt32(clamping: offset / Int64(page.count) + 1))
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
