#if SQLite
import GRDBSQLite

/// A connection that a ``ReplicatedDatabase`` can use, such as one that GRDB owns.
public protocol DatabaseConnection: AnyObject, Sendable {
    /// The type that the closure of a read gets.
    associatedtype Reader

    /// Whether a command can run `PRAGMA defer_foreign_keys`. SQLite compiles the check for it each time.
    static var mayDeferForeignKeys: Bool { get }
    /// The `sqlite3` object. It is valid until ``close()``.
    var handle: OpaquePointer { get }
    /// Runs `body` in a read transaction that has already pinned the last commit.
    func read<Value>(_ body: (Reader) throws -> Value) throws -> Value
    /// Whether undoing changes can invalidate what is cached about the schema. True by default.
    var isSchemaCacheVolatile: Bool { get }
    /// Drops what is cached about the schema, because changes were undone.
    func clearSchemaCache()
    /// Closes the connection.
    func close()
}

extension DatabaseConnection {
    public static var mayDeferForeignKeys: Bool { true }
    public var isSchemaCacheVolatile: Bool { true }
}

/// A connection on SQLite's C interface. All its errors are of the type ``SQLiteFailure``.
///
/// `@unchecked Sendable`: its owner lends it to one thread at a time.
final class RawConnection: DatabaseConnection, @unchecked Sendable {
    let handle: OpaquePointer
    private var ownsHandle: Bool
    private var statements: [String: RawStatement] = [:]

    /// Opens a database.
    /// - Parameter name: A path, or a URI that begins with `file:`.
    init(_ name: String, isReadOnly: Bool) throws {
        var opened: OpaquePointer?
        let access = isReadOnly ? SQLITE_OPEN_READONLY : SQLITE_OPEN_READWRITE
        let code = sqlite3_open_v2(name, &opened, access | SQLITE_OPEN_URI | SQLITE_OPEN_NOMUTEX, nil)
        guard code == SQLITE_OK, let opened else {
            defer { sqlite3_close_v2(opened) }
            throw SQLiteFailure(lastOf: opened)
        }
        sqlite3_extended_result_codes(opened, 1)
        handle = opened
        ownsHandle = true
    }

    /// Uses a connection that another object owns. ``close()`` then finalizes only the statements of this object.
    init(borrowing handle: OpaquePointer) {
        self.handle = handle
        ownsHandle = false
    }

    deinit { close() }

    var isInTransaction: Bool { sqlite3_get_autocommit(handle) == 0 }

    /// All compiled statements of the connection, also those of virtual tables.
    var statementHandles: some Sequence<OpaquePointer> {
        sequence(state: nil) { [handle] (last: inout OpaquePointer?) -> OpaquePointer? in
            last = sqlite3_next_stmt(handle, last)
            return last
        }
    }

    /// Runs statements that are needed once, and ignores their rows.
    func execute(_ sql: String) throws {
        guard sqlite3_exec(handle, sql, nil, nil, nil) == SQLITE_OK else { throw SQLiteFailure(lastOf: handle) }
    }

    /// Lends out a prepared statement, and resets it afterwards. It stays cached, so `sql` must be one of a few
    /// texts.
    func withStatement<Value>(_ sql: String, _ body: (RawStatement) throws -> Value) throws -> Value {
        let cached = statements[sql]
        let statement = try cached ?? RawStatement(sql, on: handle)
        if cached == nil { statements[sql] = statement }
        defer {
            sqlite3_reset(statement.handle)
            // SQLite calls a progress handler by this count, which would otherwise grow with each use.
            sqlite3_stmt_status(statement.handle, SQLITE_STMTSTATUS_VM_STEP, 1)
        }
        return try body(statement)
    }

    /// Runs a cached statement, and returns the first value of its first row; 0 if it has no rows.
    @discardableResult
    func run(_ sql: String) throws -> Int64 {
        try withStatement(sql) { try $0.step() ? $0.integer(at: 0) : 0 }
    }

    /// Runs a cached statement with parameters, and returns the first value of each row.
    func texts(_ sql: String, _ parameters: String...) throws -> [String] {
        try withStatement(sql) { rows in
            for (position, text) in zip(Int32(1)..., parameters) { try rows.bind(text, at: position) }
            var texts: [String] = []
            while try rows.step() { texts.append(rows.text(at: 0)) }
            return texts
        }
    }

    /// Returns a name for the row id of a table; nil if its columns hide all three.
    func rowIDName(of table: String) throws -> String? {
        let columns = try texts("SELECT lower(name) FROM pragma_table_xinfo(?1)", table)
        return ["_rowid_", "rowid", "oid"].first { !columns.contains($0) }
    }

    /// Returns whether the main database has a table with exactly this name.
    func hasTable(_ name: String) throws -> Bool {
        try !texts("SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = ?1", name).isEmpty
    }

    /// Makes SQLite read the schema and the statistics again, and reconnect virtual tables, as a restart does.
    func reloadSchema() throws {
        try forgetSchema()
        try execute("SELECT 1 FROM sqlite_master WHERE 0")
    }

    /// Makes SQLite reload the schema at the next statement that needs it.
    func forgetSchema() throws { try execute("PRAGMA writable_schema = RESET") }

    /// Returns an option of `sqlite3_db_config`.
    func isOn(_ option: Int32) -> Bool {
        var value: Int32 = 0
        withUnsafeMutablePointer(to: &value) {
            callVariadic(
                "sqlite3_db_config", fixed: (Int(bitPattern: handle), Int(option)), variadic: (-1, Int(bitPattern: $0)))
        }
        return value != 0
    }

    /// Sets an option of `sqlite3_db_config`. If that changes it, SQLite compiles all statements again.
    func configure(_ option: Int32, isOn: Bool) {
        callVariadic("sqlite3_db_config", fixed: (Int(bitPattern: handle), Int(option)), variadic: (isOn ? 1 : 0, 0))
    }

    /// Sets the pragmas that matter for every connection. Their defaults depend on how SQLite was built.
    ///
    /// With `secure_delete = ON`, which is Debian's default, each freed page goes through the write-ahead log: a
    /// table could only be dropped with space for a copy of it. Errors of a mapped file would crash the process.
    func setPragmas() throws {
        try execute(
            """
            PRAGMA locking_mode = NORMAL; PRAGMA secure_delete = FAST; PRAGMA temp_store = FILE;
            PRAGMA mmap_size = 0; PRAGMA threads = 0; PRAGMA cache_size = -2048; PRAGMA cache_spill = ON;
            PRAGMA synchronous = NORMAL; PRAGMA foreign_keys = ON; PRAGMA recursive_triggers = OFF;
            PRAGMA automatic_index = ON; PRAGMA reverse_unordered_selects = OFF; PRAGMA trusted_schema = ON;
            PRAGMA legacy_alter_table = OFF
            """)
        #if canImport(Darwin)
        // There, `fsync` leaves the data in the cache of the drive.
        try execute("PRAGMA fullfsync = ON; PRAGMA checkpoint_fullfsync = ON")
        #endif
    }

    /// Begins a read transaction on the last commit. `BEGIN` alone would wait for the first statement.
    ///
    /// It reads a table, because only that makes SQLite load a changed schema. Compiling alone uses the old one.
    func pinLastCommit() throws {
        try run("BEGIN")
        try run("SELECT 1 FROM sqlite_master WHERE 0")
    }

    func read<Value>(_ body: (RawConnection) throws -> Value) throws -> Value {
        defer { _ = try? run("ROLLBACK") }
        try pinLastCommit()
        return try body(self)
    }

    func clearSchemaCache() {}

    func close() {
        statements = [:]
        if ownsHandle { sqlite3_close_v2(handle) }
        ownsHandle = false
    }
}

/// A prepared statement. Parameters count from 1, and columns from 0.
final class RawStatement {
    /// The `sqlite3_stmt` object.
    let handle: OpaquePointer

    init(_ sql: String, on connection: OpaquePointer) throws {
        var prepared: OpaquePointer?
        guard sqlite3_prepare_v2(connection, sql, -1, &prepared, nil) == SQLITE_OK, let prepared else {
            throw SQLiteFailure(lastOf: connection)
        }
        handle = prepared
    }

    deinit { sqlite3_finalize(handle) }

    /// Runs the statement up to its next row, and returns whether there is one.
    @discardableResult
    func step() throws -> Bool {
        switch sqlite3_step(handle) {
        case SQLITE_ROW: return true
        case SQLITE_DONE: return false
        default: throw SQLiteFailure(lastOf: sqlite3_db_handle(handle))
        }
    }

    func bind(_ number: Int64, at position: Int32) throws {
        try check(sqlite3_bind_int64(handle, position, number))
    }

    func bind(_ bytes: [UInt8], at position: Int32) throws {
        try check(sqlite3_bind_blob64(handle, position, bytes, UInt64(bytes.count), Self.copy))
    }

    func bind(_ text: String, at position: Int32) throws {
        try check(sqlite3_bind_text(handle, position, text, Int32(clamping: text.utf8.count), Self.copy))
    }

    func integer(at column: Int32) -> Int64 { sqlite3_column_int64(handle, column) }
    func text(at column: Int32) -> String { String(decoding: bytes(at: column), as: UTF8.self) }

    /// Returns the bytes of a text or a blob. They are valid until the next step.
    func bytes(at column: Int32) -> UnsafeRawBufferPointer {
        let start = sqlite3_column_blob(handle, column)
        return UnsafeRawBufferPointer(
            start: start, count: start == nil ? 0 : Int(sqlite3_column_bytes(handle, column)))
    }

    private func check(_ code: Int32) throws {
        guard code == SQLITE_OK else { throw SQLiteFailure(lastOf: sqlite3_db_handle(handle)) }
    }

    /// `SQLITE_TRANSIENT`, a macro that Swift does not import.
    private static var copy: sqlite3_destructor_type { unsafeBitCast(-1, to: sqlite3_destructor_type.self) }
}
#endif
