#if SQLite
import GRDBSQLite
import RaftCore

/// The error for a command that has ended the transaction of its batch. The state machine halts.
struct TransactionEnded: Error, CustomStringConvertible {
    let description =
        "a command has ended the transaction of its batch: use savepoints instead of COMMIT and ROLLBACK, and do "
        + "not catch the errors of ON CONFLICT ROLLBACK and RAISE(ROLLBACK)"
}

/// The writing connection: a transaction for each batch, and within it a savepoint for each command.
///
/// No result depends on where a batch ends, because batches differ between nodes.
final class BatchWriter {
    /// The number of pages in the write-ahead log after the last commit.
    private(set) var loggedPages = 0
    private let connection: RawConnection
    private let path: String
    private let mayDeferForeignKeys: Bool
    private let checker: (any SchemaChecker)?
    /// Whether the open transaction has commands that a rollback would lose.
    private var hasCommands = false
    /// Whether a commit is this object's own. Any other one would store half a batch, without the records.
    private var mayCommit = false
    private var wasCommitDenied = false
    private var wasRolledBack = false
    /// The schema after the last command; nil if it is unknown, or virtual tables may remember undone changes.
    private var schema: SchemaFacts?
    /// The value of `schema` at the last commit.
    private var committedSchema: SchemaFacts?

    /// Takes over the hooks of a connection, until `close`.
    /// - Parameter checker: The owner of the connection, if it checks the schema itself.
    init(_ handle: OpaquePointer, at path: String, mayDeferForeignKeys: Bool, checker: (any SchemaChecker)? = nil) {
        self.checker = checker
        connection = RawConnection(borrowing: handle)
        self.path = path
        self.mayDeferForeignKeys = mayDeferForeignKeys
        installHooks()
    }

    /// Sets up the connection, and creates the table of records.
    func setUp() throws {
        mayCommit = true
        defer { mayCommit = false }
        sqlite3_busy_timeout(connection.handle, 50)
        let hasTable = try RecordTable.exists(in: connection, at: path)
        try connection.setPragmas()
        // These are stored in the file.
        if !hasTable { try connection.execute("PRAGMA page_size = 4096; PRAGMA auto_vacuum = NONE") }
        let mode = try connection.withStatement("PRAGMA journal_mode = WAL") { statement in
            let mode = try statement.step() ? statement.text(at: 0) : ""
            // The change is committed by the last step.
            try statement.step()
            return mode
        }
        guard mode == "wal" else {
            throw StorageError(
                .io, "\(path): SQLite cannot use a write-ahead log there; choose a local file system")
        }
        try connection.execute(
            """
            PRAGMA synchronous = NORMAL; PRAGMA cache_size = -16384; PRAGMA journal_size_limit = 33554432;
            PRAGMA max_page_count = 4294967294
            """)
        if !hasTable { try RecordTable.create(in: connection) }
        try DeferredKeys.setUp(connection)
        restrictSchema()
        try CommandInputs.replaceFunctions(of: connection.handle)
        // The first read creates the files that read-only connections need.
        try connection.run("PRAGMA schema_version")
    }

    private func restrictSchema() {
        // The digest reads the row id beside all columns.
        sqlite3_limit(connection.handle, SQLITE_LIMIT_COLUMN, 1999)
        // An index on the text "b" would be corrupt as soon as its table gets a column b.
        connection.configure(SQLITE_DBCONFIG_DQS_DDL, isOn: false)
    }

    /// Sets the hooks. The one for the write-ahead log also turns SQLite's automatic checkpoints off.
    private func installHooks() {
        let writer = Unmanaged.passUnretained(self).toOpaque()
        sqlite3_commit_hook(connection.handle, { hooked($0).allowsCommit() ? 0 : 1 }, writer)
        sqlite3_rollback_hook(connection.handle, { hooked($0).wasRolledBack = true }, writer)
        sqlite3_wal_hook(
            connection.handle,
            { writer, _, _, pages in
                hooked(writer).loggedPages = Int(pages)
                return SQLITE_OK
            }, writer)
    }

    private func allowsCommit() -> Bool {
        if !mayCommit { wasCommitDenied = true }
        return mayCommit
    }

    func close() {
        rollback()
        sqlite3_commit_hook(connection.handle, nil, nil)
        sqlite3_rollback_hook(connection.handle, nil, nil)
        sqlite3_wal_hook(connection.handle, nil, nil)
        connection.close()
    }

    func records() throws -> [StateRecord] { try RecordTable.read(from: connection) }

    /// Returns the size of the pages that are not free.
    func usedBytes() throws -> Int {
        let pages = try connection.run("PRAGMA page_count") - connection.run("PRAGMA freelist_count")
        return Int(try pages * connection.run("PRAGMA page_size"))
    }

    // MARK: Batches

    var isInTransaction: Bool { connection.isInTransaction }

    func begin() throws {
        try connection.run("BEGIN IMMEDIATE")
        hasCommands = false
        wasCommitDenied = false
        wasRolledBack = false
    }

    func commit(_ changes: [StateRecord], commandCount: Int64? = nil) throws {
        try RecordTable.store(changes, in: connection)
        if let commandCount { try RecordTable.store(commandCount: commandCount, in: connection) }
        mayCommit = true
        defer { mayCommit = false }
        committedSchema = nil
        try connection.run("COMMIT")
        committedSchema = schema
    }

    func rollback() {
        schema = committedSchema?.afterUndo
        if isInTransaction { _ = try? connection.run("ROLLBACK") }
    }

    /// Syncs the write-ahead log. Only the commit of a real change is sure to do that; a checkpoint is not.
    func sync() throws {
        try connection.execute("PRAGMA synchronous = FULL")
        defer {
            rollback()
            try? connection.execute("PRAGMA synchronous = NORMAL")
        }
        try begin()
        // This writes the first page, although its content stays the same.
        try connection.execute("PRAGMA user_version = \(try connection.run("PRAGMA user_version"))")
        try commit([])
    }

    // MARK: Commands

    /// Runs `body` in a savepoint of the open transaction. If it throws, it has changed nothing.
    /// - Parameters:
    ///   - isSetup: Whether the caller runs `body` again if a later command rolls the transaction back.
    ///   - checksForeignKeys: If false, they are off. A command, but not a setup, must leave no new violation.
    func run<Value>(
        _ randomness: Randomness, wallClock: Duration?, isSetup: Bool, checksForeignKeys: Bool,
        _ body: () throws -> Value
    ) throws -> Value {
        if schema?.hasRTree != false { try SchemaFacts.reconnectVirtualTables(on: connection) }
        let schemaBefore = schema
        try connection.run("SAVEPOINT raft_command")
        try RecordTable.resetCounters(of: connection)
        let changesBefore = sqlite3_total_changes64(connection.handle)
        let inputs = CommandInputs(randomness, wallClock: wallClock, on: connection.handle)
        var pause: ForeignKeyPause?
        let outcome = Result {
            if !checksForeignKeys { pause = try ForeignKeyPause(on: connection, willCheck: !isSetup) }
            return try CommandInputs.$current.withValue(inputs, operation: body)
        }
        var result = checked(outcome, inputs)
        pause?.end()
        if wasRolledBack || wasCommitDenied { throw errorAfterRollback(result, isSetup: isSetup) }
        // SQLite itself resets this only when the transaction ends.
        if mayDeferForeignKeys, try connection.run("PRAGMA defer_foreign_keys") != 0 {
            try connection.execute("PRAGMA defer_foreign_keys = OFF")
        }
        if case .success = result, let reason = try obstacle(after: isSetup ? nil : pause) {
            result = .failure(CommandRefused(reason))
        }
        switch result {
        case .success: hasCommands = hasCommands || !isSetup
        case .failure(let error):
            // A virtual table stores what it remembers with statements of its own, which SQLite counts. So after a
            // refusal without any change, none has to be reconnected, which would reload the whole schema.
            let isUnchanged =
                error is CommandRefused && sqlite3_total_changes64(connection.handle) == changesBefore
                && (try? connection.run("PRAGMA schema_version")) == schemaBefore?.version
            schema = isUnchanged ? schemaBefore : schemaBefore?.afterUndo
            try connection.run("ROLLBACK TO raft_command")
        }
        try connection.run("RELEASE raft_command")
        return try result.get()
    }

    /// Returns the reason to undo a command that has succeeded; nil if it can stay.
    private func obstacle(after pause: ForeignKeyPause?) throws -> String? {
        do {
            if let reason = try pause?.firstNewViolation() { return reason }
        } catch let failure as SQLiteFailure where failure.isRefusal {
            return failure.description
        }
        let version = try connection.run("PRAGMA schema_version")
        if version != schema?.version {
            if checker == nil, let reason = try SchemaFacts.hiddenName(on: connection) { return reason }
            schema = try SchemaFacts(
                version: version, mayHaveVirtualTables: checker?.mayHaveVirtualTables ?? true, on: connection)
        } else if try schema?.defersKeys(on: connection) == false {
            return nil
        }
        // Foreign keys are off now only if they were off for the whole command, which then has not changed the count.
        guard connection.enforcesForeignKeys else { return nil }
        return try DeferredKeys.isCountNegative(on: connection) ? DeferredKeys.miscounted : nil
    }

    /// Returns the outcome of a command as if it had a transaction of its own.
    private func checked<Value>(_ result: Result<Value, any Error>, _ inputs: CommandInputs) -> Result<
        Value, any Error
    > {
        if case .failure(let failure as SQLiteFailure) = result, !failure.isRefusal {
            return .failure(failure.storageError(at: path, isOfCommand: true))
        }
        // A command that catches all errors must not turn a full disk into its outcome.
        if ![SQLITE_OK, SQLITE_ROW, SQLITE_DONE].contains(sqlite3_errcode(connection.handle)) {
            let last = SQLiteFailure(lastOf: connection.handle)
            if last.isLocal { return .failure(last.storageError(at: path, isOfCommand: true)) }
        }
        switch result {
        case .failure(let error) where !(error is SQLiteFailure || error is CommandRefused): return result
        case _ where inputs.missedClock:
            return .failure(CommandRefused("a statement uses the current time, but the command has no date"))
        case .failure(let failure as SQLiteFailure): return .failure(CommandRefused(failure.description))
        case .success where DeferredKeys.areViolated(on: connection):
            return .failure(CommandRefused("FOREIGN KEY constraint failed"))
        default: return result
        }
    }

    /// Returns the error for a command that has undone the whole transaction, as `OR ROLLBACK` and an interrupt do.
    private func errorAfterRollback<Value>(_ result: Result<Value, any Error>, isSetup: Bool) -> any Error {
        // The command may have begun another one.
        rollback()
        guard case .failure(let error) = result else { return TransactionEnded() }
        guard error is CommandRefused else { return error }
        if wasCommitDenied { return TransactionEnded() }
        return hasCommands && !isSetup ? TransactionLost() : error
    }
}

private func hooked(_ writer: UnsafeMutableRawPointer?) -> BatchWriter {
    Unmanaged<BatchWriter>.fromOpaque(writer.unsafelyUnwrapped).takeUnretainedValue()
}
#endif
