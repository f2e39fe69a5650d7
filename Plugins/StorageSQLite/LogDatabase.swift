#if SQLite
import RaftCore
import RaftFiles
import RaftMembership

/// The open database of a log.
///
/// A function that throws ``OutOfMemory`` can be called again after `connection.rollBack()`.
///
/// `@unchecked Sendable`: ``SQLiteStorage`` uses it only under its mutex.
final class LogDatabase: @unchecked Sendable {
    static let pageSize = 4096
    private static let schema = [
        "CREATE TABLE entries (id INTEGER PRIMARY KEY, entry BLOB)",
        "CREATE TABLE state (id INTEGER PRIMARY KEY, record BLOB)",
    ]

    let connection: Connection
    let files: LogFiles
    let budget: DiskBudget
    /// The state after the last commit.
    private(set) var state: LogState
    /// The highest number that a commit has had. It is above that of `state` only if commits are lost.
    private(set) var highestCommit: UInt64
    /// Whether there may be rows outside the bounds of `state`.
    var mayHaveGarbage = true

    /// Fills an empty file with the database of an empty log. The caller syncs it.
    static func create(at path: String) throws {
        let connection = try Connection(path)
        try connection.execute(
            """
            PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF;
            PRAGMA page_size = \(pageSize); PRAGMA auto_vacuum = INCREMENTAL
            """)
        try connection.transaction {
            for table in schema { try connection.execute(table) }
            try LogState().encoded().withUnsafeBytes {
                try connection.run("INSERT INTO state VALUES (1, ?1)", blob: $0)
            }
        }
        try connection.execute("PRAGMA journal_mode = WAL")
    }

    /// Opens the database, and verifies everything but the content of the entries. Writes nothing.
    init(_ files: LogFiles, budget: DiskBudget) throws {
        self.files = files
        self.budget = budget
        let connection = try Connection(files.path)
        self.connection = connection
        // The exclusive lock keeps other programs out, and the index of the write-ahead log out of a mapped file. The
        // other defaults depend on how SQLite was built.
        try connection.execute(
            """
            PRAGMA locking_mode = EXCLUSIVE; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON;
            PRAGMA checkpoint_fullfsync = ON; PRAGMA journal_size_limit = \(budget.reserve); PRAGMA mmap_size = 0;
            PRAGMA secure_delete = OFF; PRAGMA temp_store = MEMORY; PRAGMA cache_size = -2048; PRAGMA cache_spill = ON;
            PRAGMA cell_size_check = ON; PRAGMA trusted_schema = OFF
            """)
        func corrupt(_ reason: String) -> StorageError { StorageError(.corrupt, "\(files.path) is corrupt: \(reason)") }
        // First, because a later release may have other tables.
        var found: LogState?
        try connection.run("SELECT record FROM state WHERE id = 1") { row in
            found = try LogState(decoding: row.bytes(at: 0), of: files.path)
            return false
        }
        guard let found else { throw corrupt("the record with its hard state is missing") }
        guard try connection.texts("SELECT sql FROM sqlite_master ORDER BY name") == Self.schema,
            try connection.texts("PRAGMA journal_mode") == ["wal"],
            try connection.integer("PRAGMA page_size") == Int64(Self.pageSize)
        else { throw corrupt("its schema or its mode was changed") }
        // With a corrupt list of free pages, for example, a later commit would overwrite entries.
        if let finding = try connection.checkStructure() { throw corrupt(finding) }
        state = found
        highestCommit = max(found.commit, try files.readLastCommit())
    }

    /// The reason why commits that have returned are missing; nil if none is.
    var lostCommits: String? {
        guard highestCommit > state.commit else { return nil }
        return "\(files.path)-wal is corrupt or was removed: the log ends with commit \(state.commit), but it had "
            + "commit \(highestCommit)"
    }

    // MARK: Reading

    /// Verifies every entry.
    func recover(progressed: () -> Void) throws -> RecoveredLog {
        var recovery = LogRecovery(base: state.base)
        try visitEntries(from: state.base.index.next, through: state.last.index) { index, entry in
            while recovery.next < index { try recovery.visitMissing() }
            try recovery.visit(entry)
            progressed()
            return true
        }
        while recovery.next <= state.last.index { try recovery.visitMissing() }
        return try recovery.finish(hardState: state.hardState, snapshot: state.snapshot, last: state.last)
    }

    func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        let first = range.lowerBound
        guard !range.isEmpty, first > state.base.index, first <= state.last.index else {
            throw StorageError(.missing, "the log has no entry \(first)")
        }
        return try read(from: first, through: min(range.upperBound.previous, state.last.index), maxBytes: maxBytes)
    }

    /// Returns verified entries, at least the first one.
    private func read(from first: LogIndex, through last: LogIndex, maxBytes: Int) throws -> EntryBatch {
        // A batch holds less than 4 GiB.
        let limit = min(maxBytes, 1 << 30)
        var bytes: [UInt8] = []
        var count = 0
        try visitEntries(from: first, through: last) { index, entry in
            guard index == first + count, count == 0 || bytes.count + entry.count <= limit else { return false }
            bytes.append(contentsOf: entry)
            count += 1
            return true
        }
        guard count > 0 else { throw StorageError(.corrupt, "\(files.path): log entry \(first) is missing") }
        do {
            return try EntryBatch(verifying: bytes, firstIndex: first, count: count)
        } catch {
            throw StorageError(error.code, "\(files.path): log entries \(first) to \(first + (count - 1)): \(error)")
        }
    }

    private func visitEntries(
        from first: LogIndex, through last: LogIndex, _ visit: (LogIndex, UnsafeRawBufferPointer) throws -> Bool
    ) throws {
        try connection.run(
            "SELECT id, entry FROM entries WHERE id BETWEEN ?1 AND ?2 ORDER BY id", with: first.key, last.key
        ) {
            try visit(LogIndex(UInt64(clamping: $0.integer(at: 0))), $0.bytes(at: 1))
        }
    }

    // MARK: Writing

    /// Applies `batches` in one durable transaction.
    ///
    /// Truncations and purges only move the bounds. Deleting the rows writes all their pages to the write-ahead log,
    /// which takes more time and space than a commit has.
    func commit(_ batches: [StorageBatch]) throws {
        var next = state
        // Also after lost commits, so that a new cluster does not inherit their loss.
        next.commit = highestCommit &+ 1
        try connection.transaction {
            for batch in batches {
                try next.apply(batch) { try read(from: $0, through: $0, maxBytes: 0).id(at: 0) }
                try store(batch.repairs)
                try store(batch.entries)
            }
            try next.encoded().withUnsafeBytes {
                try connection.run("UPDATE state SET record = ?1 WHERE id = 1", blob: $0)
            }
        }
        state = next
        highestCommit = next.commit
        try? files.recordLastCommit(next.commit)
        if batches.contains(where: { $0.truncateAfter != nil || $0.purgeThrough != nil }) { mayHaveGarbage = true }
    }

    private func store(_ entries: EntryBatch) throws {
        for position in 0..<entries.count {
            let key = (entries.firstIndex + position).key
            try entries.withUnsafeBytes(ofEntryAt: position) {
                try connection.run("INSERT OR REPLACE INTO entries VALUES (?1, ?2)", with: key, blob: $0)
            }
        }
    }

    /// Copies the write-ahead log to the database file.
    ///
    /// If a frame is corrupt later, SQLite puts the earlier ones over that newer file. Only the number of the last
    /// commit shows that, so it must survive a power failure from now on (rule D11).
    func checkpoint() throws {
        try files.recordLastCommit(highestCommit, syncs: true)
        try connection.checkpoint()
    }

    /// Leaves the whole log in the database file. Does nothing unless this connection has written.
    func prepareToClose() throws {
        guard connection.uncopiedPages != nil, lostCommits == nil else { return }
        try connection.rollBack()
        try checkpoint()
        try files.emptyWriteAheadLog()
    }
}

extension LogIndex {
    /// The id of the entry's row.
    var key: Int64 { Int64(clamping: rawValue) }
}
#endif
