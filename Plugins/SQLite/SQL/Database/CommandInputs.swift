#if SQLite
import GRDBSQLite
import RaftCore

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The time, the chance and the counters that the statements of one command see. They are the same on every node.
///
/// They are replaced below SQL, so that triggers and the defaults of columns are covered too.
///
/// `@unchecked Sendable`: only the thread that runs the command uses it.
final class CommandInputs: @unchecked Sendable {
    /// The inputs of the command that runs on this thread.
    @TaskLocal static var current: CommandInputs?
    /// The largest count for ``restoreChanges(to:)``, whose work grows with it. It decides outcomes (rule C10).
    private static let maximumRestoredChanges: Int64 = 100_000

    /// Whether a statement has asked for the time, and the command has none.
    private(set) var missedClock = false
    /// The value of `changes()` until a statement changes a row.
    var changes: Int64
    /// Whether `total_changes()` is refused, because earlier statements of the connection would be missing from it.
    var refusesTotalChanges = false
    /// SQLite's total of changes for which ``changes`` is valid.
    private var totalAtChanges: Int64
    private let wallClock: Duration?
    private var earlierChanges: Int64
    private let randomness: Randomness
    /// Nil until the first draw, so that other commands do not pay for it.
    private var generator: (any RandomNumberGenerator)?

    init(_ randomness: Randomness, wallClock: Duration?, changes: Int64 = 0, on connection: OpaquePointer) {
        self.randomness = randomness
        self.wallClock = wallClock
        self.changes = changes
        earlierChanges = sqlite3_total_changes64(connection)
        totalAtChanges = earlierChanges
    }

    // MARK: Time

    /// The name of a VFS that is the default one, except that its clock shows the time of the command.
    static let fileSystem: String = registerFileSystem(named: "raft-command") { system in
        system.xCurrentTimeInt64 = { _, result in
            guard let time = CommandInputs.current?.julianMilliseconds() else { return SQLITE_ERROR }
            result?.pointee = time
            return SQLITE_OK
        }
    }

    private func julianMilliseconds() -> Int64? {
        guard let wallClock else {
            missedClock = true
            return nil
        }
        let unixEpoch: Int128 = 210_866_760_000_000
        return Int64(clamping: unixEpoch + wallClock.attoseconds / 1_000_000_000_000_000)
    }

    // MARK: Chance and counters

    /// Moves SQLite's count of changes into ``changes``, and leaves it 0, as at the start of a command.
    func takeChanges(from connection: RawConnection) throws {
        let total = sqlite3_total_changes64(connection.handle)
        guard total != totalAtChanges else { return }
        changes = sqlite3_changes64(connection.handle)
        totalAtChanges = total
        try RecordTable.resetCounters(of: connection, lastRowID: sqlite3_last_insert_rowid(connection.handle))
    }

    /// Makes ``changes`` SQLite's own count, which each trigger saves, sets and restores.
    ///
    /// Only a statement can set that count, so this writes one row of a temporary table as often.
    func restoreChanges(to connection: RawConnection) throws {
        let total = sqlite3_total_changes64(connection.handle)
        guard changes > 0, total == totalAtChanges else { return }
        guard changes <= Self.maximumRestoredChanges else {
            throw SQLError(
                .limit,
                "this write cannot use changes() after one of more than \(Self.maximumRestoredChanges) rows: read "
                    + "the count with a query, and run a write without rows before this one")
        }
        let lastRowID = sqlite3_last_insert_rowid(connection.handle)
        defer { sqlite3_set_last_insert_rowid(connection.handle, lastRowID) }
        try DeferredKeys.changeRows(changes, on: connection)
        earlierChanges += sqlite3_total_changes64(connection.handle) - total
    }

    /// Runs writes of the framework, which neither `changes()` nor `total_changes()` may show.
    func hideChanges(on connection: RawConnection, of body: () throws -> Void) throws {
        try takeChanges(from: connection)
        try body()
        try RecordTable.resetCounters(of: connection, lastRowID: sqlite3_last_insert_rowid(connection.handle))
        let total = sqlite3_total_changes64(connection.handle)
        earlierChanges += total - totalAtChanges
        totalAtChanges = total
    }

    /// Fails a call of `total_changes()` on a ``ReplicatedConnection``, whose statements run on different members.
    static func refuseTotalChanges(in call: OpaquePointer?) {
        sqlite3_result_error(call, "total_changes() is not kept for a connection: add up changes() instead", -1)
        sqlite3_result_error_code(call, SQLITE_AUTH)
    }

    /// Replaces `random`, `randomblob`, `changes` and `total_changes`.
    static func replaceFunctions(of connection: OpaquePointer) throws {
        typealias Function = @convention(c) (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Void
        func replace(_ name: String, arguments: Int32, with function: Function) throws {
            let flags = SQLITE_UTF8 | SQLITE_INNOCUOUS
            guard sqlite3_create_function(connection, name, arguments, flags, nil, function, nil, nil) == SQLITE_OK
            else { throw SQLiteFailure(lastOf: connection) }
        }
        try replace("random", arguments: 0) { call, _, _ in
            // Like SQLite's own function, it never returns the number whose `abs` overflows.
            let number = Int64(truncatingIfNeeded: CommandInputs.current?.next() ?? 0)
            sqlite3_result_int64(call, max(number, -.max))
        }
        try replace("randomblob", arguments: 1) { call, _, values in
            CommandInputs.current?.returnBlob(of: max(1, sqlite3_value_int64(values?[0])), from: call)
        }
        try replace("changes", arguments: 0) { call, _, _ in
            let connection = sqlite3_context_db_handle(call)
            guard let inputs = CommandInputs.current, inputs.totalAtChanges == sqlite3_total_changes64(connection)
            else { return sqlite3_result_int64(call, sqlite3_changes64(connection)) }
            sqlite3_result_int64(call, inputs.changes)
        }
        try replace("total_changes", arguments: 0) { call, _, _ in
            if CommandInputs.current?.refusesTotalChanges == true { return CommandInputs.refuseTotalChanges(in: call) }
            let total = sqlite3_total_changes64(sqlite3_context_db_handle(call))
            sqlite3_result_int64(call, total - (CommandInputs.current?.earlierChanges ?? total))
        }
    }

    private func returnBlob(of count: Int64, from call: OpaquePointer?) {
        guard count <= sqlite3_limit(sqlite3_context_db_handle(call), SQLITE_LIMIT_LENGTH, -1) else {
            return sqlite3_result_error_toobig(call)
        }
        guard let bytes = sqlite3_malloc64(UInt64(count) + 8) else { return sqlite3_result_error_nomem(call) }
        for offset in stride(from: 0, to: Int(count), by: 8) {
            bytes.storeBytes(of: next().littleEndian, toByteOffset: offset, as: UInt64.self)
        }
        sqlite3_result_blob64(call, bytes, UInt64(count)) { sqlite3_free($0) }
    }

    private func next() -> UInt64 {
        if generator == nil {
            generator = randomness.makeGenerator()
        }
        return generator?.next() ?? 0
    }
}

/// Registers a changed copy of a VFS for the life of the process, and returns its name.
/// - Parameter other: The name of the VFS to copy; nil for the default one.
func registerFileSystem(named name: String, basedOn other: String? = nil, change: (inout sqlite3_vfs) -> Void)
    -> String
{
    // Without a default, opening a database fails with "no such vfs".
    guard var system = sqlite3_vfs_find(other)?.pointee else { return name }
    system.zName = UnsafePointer(strdup(name))
    change(&system)
    let registered = UnsafeMutablePointer<sqlite3_vfs>.allocate(capacity: 1)
    registered.initialize(to: system)
    sqlite3_vfs_register(registered, 0)
    return name
}
#endif
