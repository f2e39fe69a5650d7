#if SQLite
import GRDBSQLite
import RaftCore
import RaftFiles

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The error for an allocation that SQLite was denied. Nothing is wrong with the files, and a retry may succeed.
struct OutOfMemory: Error {}

/// A connection on SQLite's C interface, for one thread at a time. It throws `StorageError` and ``OutOfMemory``.
///
/// SQLite neither shortens the database file nor checkpoints by itself, not even when the connection is closed.
final class Connection {
    private let handle: OpaquePointer
    private let path: String
    private var statements: [String: OpaquePointer] = [:]
    /// The methods of the database file, which replace those of SQLite's VFS.
    private let methods = UnsafeMutablePointer<sqlite3_io_methods>.allocate(capacity: 1)
    /// The pages in the write-ahead log, or -1 if they are not known. SQLite writes it after each commit.
    private let pages = UnsafeMutablePointer<Int>.allocate(capacity: 1)

    /// Opens an existing file, and reads nothing yet.
    init(_ path: String) throws {
        var opened: OpaquePointer?
        // A relative path that begins with `file:` would count as a URI.
        let name = path.hasPrefix("/") ? path : "./" + path
        let code = sqlite3_open_v2(name, &opened, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, nil)
        guard let opened else {
            methods.deallocate()
            pages.deallocate()
            throw OutOfMemory()
        }
        handle = opened
        self.path = path
        if code & 0xff == SQLITE_CANTOPEN { try Self.checkLength(of: path) }
        try check(code)
        sqlite3_extended_result_codes(handle, 1)

        var file: UnsafeMutablePointer<sqlite3_file>?
        sqlite3_file_control(handle, "main", SQLITE_FCNTL_FILE_POINTER, &file)
        guard let file, let original = file.pointee.pMethods else { throw error(SQLITE_CANTOPEN) }
        methods.initialize(to: original.pointee)
        // Each checkpoint would cut off the space that is allocated ahead.
        methods.pointee.xTruncate = { _, _ in SQLITE_OK }
        file.pointee.pMethods = UnsafePointer(methods)

        // The hook also turns off automatic checkpoints, whose errors SQLite ignores, even that of an fsync.
        pages.initialize(to: -1)
        sqlite3_wal_hook(
            handle,
            { pages, _, _, count in
                pages?.storeBytes(of: Int(count), as: Int.self)
                return SQLITE_OK
            }, pages)
    }

    deinit {
        for statement in statements.values { sqlite3_finalize(statement) }
        // If it gets an exclusive lock now, SQLite checkpoints and deletes the write-ahead log. But that file is a part
        // of the reserve, and nothing may be written after a failure or by an inspection.
        methods.pointee.xLock = { _, _ in SQLITE_BUSY }
        sqlite3_close(handle)
        methods.deallocate()
        pages.deallocate()
    }

    /// Throws if the path is too long for SQLite, which only says that it cannot open the file.
    private static func checkLength(of path: String) throws {
        guard let system = sqlite3_vfs_find(nil), let resolved = realpath(path, nil) else { return }
        defer { free(resolved) }
        let length = strlen(resolved)
        let limit = Int(system.pointee.mxPathname) - "-journal".utf8.count
        guard length > limit else { return }
        throw StorageError(
            .misuse,
            "\(String(cString: resolved)): the path is too long for SQLite: it has \(length) bytes, and the limit is "
                + "\(limit); choose a directory with a shorter path")
    }

    // MARK: Statements

    /// Runs statements that are needed once, and ignores their rows.
    func execute(_ sql: String) throws { try check(sqlite3_exec(handle, sql, nil, nil, nil)) }

    /// Runs a statement, and passes its rows to `visit` until that returns false.
    /// - Parameters:
    ///   - sql: One of a few texts, because the statement stays cached.
    ///   - numbers: The first parameters.
    ///   - blob: The parameter after them.
    func run(
        _ sql: String, with numbers: Int64..., blob: UnsafeRawBufferPointer? = nil,
        visit: (Row) throws -> Bool = { _ in true }
    ) throws {
        let statement = try prepared(sql)
        defer {
            sqlite3_reset(statement)
            sqlite3_clear_bindings(statement)
        }
        for (position, number) in zip(Int32(1)..., numbers) {
            try check(sqlite3_bind_int64(statement, position, number))
        }
        if let blob {
            let position = Int32(numbers.count + 1)
            try check(sqlite3_bind_blob64(statement, position, blob.baseAddress, UInt64(blob.count), nil))
        }
        while true {
            let code = sqlite3_step(statement)
            if code == SQLITE_DONE { return }
            guard code == SQLITE_ROW else { throw error(code) }
            guard try visit(Row(statement: statement)) else { return }
        }
    }

    /// Returns the first value of a statement's last row; nil if it has no rows.
    func integer(_ sql: String) throws -> Int64? {
        var value: Int64?
        try run(sql) { row in
            value = row.integer(at: 0)
            return true
        }
        return value
    }

    /// Returns the first value of each row.
    func texts(_ sql: String) throws -> [String] {
        var texts: [String] = []
        try run(sql) { row in
            texts.append(String(decoding: try row.bytes(at: 0), as: UTF8.self))
            return true
        }
        return texts
    }

    /// Reads every page, and returns the first corruption of the file's structure; nil if there is none.
    func checkStructure() throws -> String? {
        guard let text = try texts("PRAGMA quick_check(1)").first, text != "ok" else { return nil }
        let finding = String(text.split(separator: "\n").last ?? "")
        // SQLite also reports a page that it could not load as a finding. Only its wording tells the two apart.
        guard finding.contains("to get page") || finding.contains("to get the page") else { return finding }
        if sqlite3_soft_heap_limit64(-1) > 0 { throw OutOfMemory() }
        throw StorageError(.io, "cannot read \(path): \(finding)")
    }

    private func prepared(_ sql: String) throws -> OpaquePointer {
        if let cached = statements[sql] { return cached }
        var statement: OpaquePointer?
        let code = sqlite3_prepare_v2(handle, sql, -1, &statement, nil)
        guard code == SQLITE_OK, let statement else { throw error(code) }
        statements[sql] = statement
        return statement
    }

    // MARK: Transactions

    /// Runs `body` in a transaction. If this throws, call ``rollBack()`` before anything else.
    func transaction<Value>(_ body: () throws -> Value) throws -> Value {
        try run("BEGIN IMMEDIATE")
        let value = try body()
        try run("COMMIT")
        return value
    }

    /// Undoes the transaction that an error has left open, if there is one.
    func rollBack() throws {
        guard sqlite3_get_autocommit(handle) == 0 else { return }
        try run("ROLLBACK")
    }

    /// The pages in the write-ahead log that the database file lacks; nil before the first commit or checkpoint.
    var uncopiedPages: Int? { pages.pointee < 0 ? nil : pages.pointee }

    /// Copies the write-ahead log to the database file, and syncs that. The next commit overwrites the log.
    func checkpoint() throws {
        var all: Int32 = 0
        var copied: Int32 = 0
        try check(sqlite3_wal_checkpoint_v2(handle, "main", SQLITE_CHECKPOINT_PASSIVE, &all, &copied))
        guard copied == all else { throw error(SQLITE_BUSY) }
        pages.pointee = 0
    }

    // MARK: Errors

    private func check(_ code: Int32) throws {
        guard code == SQLITE_OK else { throw error(code) }
    }

    private func error(_ code: Int32) -> any Error {
        // The second is SQLITE_IOERR_NOMEM, a macro that Swift does not import.
        guard code != SQLITE_NOMEM, code != SQLITE_IOERR | 12 << 8 else { return OutOfMemory() }
        let text = sqlite3_extended_errcode(handle) == code ? sqlite3_errmsg(handle) : sqlite3_errstr(code)
        let reason = "\(text.map { String(cString: $0) } ?? "unknown error") (SQLite's code \(code))"
        switch code & 0xff {
        case SQLITE_FULL:
            return StorageError(.full, "cannot write \(path): \(reason)")
        case SQLITE_BUSY:
            return StorageError(.locked, "\(path) is open in another program, such as sqlite3: close it first")
        case SQLITE_CORRUPT, SQLITE_NOTADB, SQLITE_ERROR, SQLITE_READONLY:
            // The statements are constant and the file was writable, so the last two come from its schema or header.
            return StorageError(.corrupt, "\(path) is corrupt: \(reason)")
        default:
            let systemCode = sqlite3_system_errno(handle)
            let cause = systemCode == 0 ? "" : ": \(File.describe(systemError: systemCode))"
            return StorageError(.io, "cannot use \(path): \(reason)\(cause)")
        }
    }
}

/// The current row of a statement. Columns count from 0.
struct Row {
    fileprivate let statement: OpaquePointer

    func integer(at column: Int32) -> Int64 { sqlite3_column_int64(statement, column) }

    /// Returns the bytes of a text or a blob. They are valid until the next row.
    func bytes(at column: Int32) throws -> UnsafeRawBufferPointer {
        guard let start = sqlite3_column_blob(statement, column) else {
            // An empty value would look like corruption.
            if sqlite3_errcode(sqlite3_db_handle(statement)) == SQLITE_NOMEM { throw OutOfMemory() }
            return UnsafeRawBufferPointer(start: nil, count: 0)
        }
        return UnsafeRawBufferPointer(start: start, count: Int(sqlite3_column_bytes(statement, column)))
    }
}
#endif
