#if SQLite
import GRDB
import GRDBSQLite
import RaftCore
import RaftSQLite

/// A connection that GRDB owns.
///
/// `@unchecked Sendable`: the database lends it to one thread at a time.
final class GRDBConnection: DatabaseConnection, @unchecked Sendable {
    let handle: OpaquePointer
    private let queue: DatabaseQueue
    /// The version of the schema at the last read.
    private var schemaVersion: Int?
    /// A statement that only GRDB's cache retains, from a time without uncommitted changes.
    ///
    /// GRDB clears that cache at each change of the schema, and has no other way to report one.
    private weak var witness: Statement?

    init(_ uri: String, isReadOnly: Bool, prepare: @escaping @Sendable (Database) throws -> Void) throws {
        // GRDB has no option for a VFS, so the URI names it.
        guard sqlite3_compileoption_used("USE_URI") != 0 else {
            throw StorageError(
                .misuse, "this SQLite was built without SQLITE_USE_URI: install that of Debian or Ubuntu")
        }
        var configuration = Configuration()
        configuration.readonly = isReadOnly
        configuration.busyMode = .timeout(1)
        configuration.prepareDatabase { db in
            // The first read opens the files. If GRDB's own read failed, its `errno` would be lost.
            guard sqlite3_exec(db.sqliteConnection, "PRAGMA schema_version", nil, nil, nil) == SQLITE_OK else {
                throw SQLiteFailure(lastOf: db.sqliteConnection)
            }
            try prepare(db)
        }
        if !isReadOnly {
            configuration.allowsUnsafeTransactions = true
            // GRDB keeps this date until the transaction ends, and batches end at different commands on each node.
            configuration.transactionClock = .custom { _ in
                throw CommandRefused("transactionDate would differ between nodes: put the date in the command")
            }
        }
        do {
            queue = try DatabaseQueue(path: uri, configuration: configuration)
        } catch let error as DatabaseError {
            throw SQLiteFailure(error, of: nil)
        }
        guard let handle = queue.inDatabase({ $0.sqliteConnection }) else {
            throw StorageError(.misuse, "prepare(_:) must not close the connection")
        }
        self.handle = handle
    }

    /// Runs `body` in the transaction that is open, if any.
    func use<Value>(_ body: (Database) throws -> Value) throws -> Value {
        do { return try queue.inDatabase(body) } catch let error as DatabaseError {
            throw SQLiteFailure(error, of: handle)
        }
    }

    func read<Value>(_ body: (Database) throws -> Value) throws -> Value {
        // The application gets GRDB's own errors, except those that the node must act on (rule C18).
        do {
            return try readLastCommit(body)
        } catch let error as DatabaseError where SQLiteFailure(error, of: handle).isCorruption {
            throw SQLiteFailure(error, of: handle)
        }
    }

    private func readLastCommit<Value>(_ body: (Database) throws -> Value) throws -> Value {
        let cancellation = QueryCancellation.current
        return try queue.read { db in
            let version = try Int.fetchOne(db.cachedStatement(sql: "PRAGMA schema_version"))
            if version != schemaVersion {
                db.clearSchemaCache()
                // Only a read of a table makes SQLite load a changed schema. Compiling alone uses the old one.
                try db.execute(sql: "SELECT 1 FROM sqlite_master WHERE 0")
            }
            schemaVersion = version
            guard let cancellation else { return try body(db) }
            sqlite3_progress_handler(
                handle, 10_000,
                {
                    Unmanaged<QueryCancellation>.fromOpaque($0.unsafelyUnwrapped).takeUnretainedValue().isCancelled
                        ? 1 : 0
                },
                Unmanaged.passUnretained(cancellation).toOpaque())
            defer { withExtendedLifetime(cancellation) { sqlite3_progress_handler(handle, 0, nil, nil) } }
            return try body(db)
        }
    }

    /// Whether the schema may have changed since the last commit. If not, a refusal keeps GRDB's caches, which it takes
    /// a scan of the whole schema to fill again.
    var isSchemaCacheVolatile: Bool { witness == nil }

    /// Records that no rollback can undo the present schema.
    func didCommit() {
        guard witness == nil else { return }
        queue.inDatabase { witness = try? $0.cachedStatement(sql: "SELECT 'the schema is committed'") }
    }

    func clearSchemaCache() { queue.inDatabase { $0.clearSchemaCache() } }

    /// Closes the connection. If user code has kept a statement, GRDB closes it when that is released.
    func close() { try? queue.close() }
}

extension SQLiteFailure {
    fileprivate init(_ error: DatabaseError, of connection: OpaquePointer?) {
        self.init(code: error.extendedResultCode.rawValue, message: error.message ?? "\(error)", of: connection)
    }
}
#endif
