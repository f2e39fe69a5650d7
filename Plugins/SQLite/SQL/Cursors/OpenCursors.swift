#if SQLite
import RaftCore
import RaftFiles
import Synchronization

/// The cursors of one member that have pages, and the limits on them. Any thread may use this object.
final class OpenCursors: Sendable {
    private struct Entry {
        let cursor: SQLCursor
        let timer: Task<Void, Never>
        var lastUse = ContinuousClock.now
    }

    /// The path of the database, beside which the files are.
    let path: String
    let quota: QueryQuota
    let maximumResultBytes: Int
    private let capacity: Int
    private let timeout: Duration
    /// The number of cursors that have pages, including those whose queries still run.
    private let slots = Atomic(0)
    /// The finished cursors. Release a removed one outside the lock.
    private let entries = Mutex<[SQLCursor.ID: Entry]>([:])

    init(beside path: String, quota: QueryQuota, options: SQLiteMachine.Options) {
        self.path = path
        self.quota = quota
        maximumResultBytes = options.limits.queryBytes
        capacity = options.maximumCursors
        timeout = options.cursorTimeout
    }

    var count: Int { slots.load(ordering: .relaxed) }

    // MARK: Filling

    /// Runs queries whose rows go to a cursor, unless that is nil.
    func fill<Value>(_ cursor: SQLCursor?, on connection: SQLConnection, _ queries: () throws -> Value) rethrows
        -> Value
    {
        connection.pager = cursor.map { RowPager(filling: $0, among: self) }
        defer { connection.pager = nil }
        return try queries()
    }

    func takeSlot() throws(SQLError) {
        guard slots.add(1, ordering: .relaxed).newValue > capacity else { return }
        slots.subtract(1, ordering: .relaxed)
        throw SQLError(busy: "\(capacity) cursors are open: retry later, or raise machine.sql.maximumCursors")
    }

    func releaseSlot(freeing diskBytes: Int) {
        quota.release(diskBytes)
        slots.subtract(1, ordering: .relaxed)
    }

    /// Creates a file without a name, so that not even a crash leaves its rows behind.
    func makeFile() throws(StorageError) -> File {
        let name = "\(path)-cursor-\(UInt64.random(in: .min ... .max))"
        let file = try File(creating: name)
        try File.remove(name)
        return file
    }

    // MARK: Fetching

    func add(_ cursor: SQLCursor) -> SQLCursor.ID {
        let id = String(UInt128.random(in: .min ... .max), radix: 16)
        entries.withLock { $0[id] = Entry(cursor: cursor, timer: Task { await closeWhenIdle(id) }) }
        return id
    }

    /// Returns an encoded page. Idempotent, so that a client can retry.
    func page(_ number: Int, of id: SQLCursor.ID) throws(SQLError) -> [UInt8] {
        let cursor = entries.withLock { entries in
            entries[id]?.lastUse = .now
            return entries[id]?.cursor
        }
        guard let cursor else { throw Self.missing }
        return try cursor.page(number)
    }

    static let missing = SQLError(
        .aborted,
        "the cursor is closed: its reader has moved to another member, as after a change of leader, or has stalled for "
            + "a minute, or its node has restarted or is low on disk space; run the query again")

    // MARK: Closing

    func close(_ id: SQLCursor.ID) { entries.withLock { $0.removeValue(forKey: id) }?.timer.cancel() }

    func closeAll(where isClosed: (SQLCursor) -> Bool = { _ in true }) {
        for (id, entry) in entries.withLock({ $0 }) where isClosed(entry.cursor) { close(id) }
    }

    private func closeWhenIdle(_ id: SQLCursor.ID) async {
        while let lastUse = entries.withLock({ $0[id]?.lastUse }), lastUse + timeout > .now {
            guard (try? await Task.sleep(until: lastUse + timeout)) != nil else { return }
        }
        close(id)
    }
}
#endif
