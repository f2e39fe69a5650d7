import CLMDB
import RaftCore
import RaftMembership

/// Applies batches inside one transaction. Its `state` is valid once the transaction is committed.
struct EnvironmentWriter {
    /// The size of the largest table that is rebuilt, in pages. Later commits rewrite the list of the freed pages until
    /// they have used them up.
    private static let mostPagesForRebuild = 4096

    private(set) var state: LogState

    private let transaction: Transaction
    private let main: MDB_dbi
    /// The environment's path, for error messages.
    private let path: String

    init(_ transaction: Transaction, state: LogState, path: String) throws(LMDBError) {
        self.transaction = transaction
        self.state = state
        self.path = path
        main = try transaction.openMain()
    }

    /// Applies a batch in this order: truncation, repairs, entries, snapshot, purge, hard state (rule L7).
    mutating func apply(_ batch: StorageBatch) throws {
        let before = self.state
        var state = before
        try state.apply(batch) { index in
            try before.table.flatMap { try transaction.position(of: index, in: $0) }
        }
        if let index = batch.truncateAfter, index < before.record.last.index {
            try truncate(before, after: index)
        }
        if !batch.repairs.isEmpty, let table = before.table { try write(batch.repairs, replacingIn: table) }
        if !batch.entries.isEmpty {
            let table = try state.table ?? makeTable()
            state.table = table
            try append(batch.entries, to: table)
        }
        if let snapshot = batch.snapshot {
            // The caller has checked that the snapshot's body is finished.
            try transaction.put(snapshot.encoded(), as: Schema.snapshot, in: main)
        }
        if let hardState = batch.hardState {
            try transaction.put(hardState.encoded(), as: Schema.hardState, in: main)
        }
        if state.record != before.record {
            try transaction.put(state.record.encoded(), as: Schema.record, in: main)
        }
        self.state = state
    }

    /// Notes which records of the write-ahead log are in the environment.
    func write(_ note: WriteAheadLogMarker) throws {
        try transaction.put(note.encoded(), as: Schema.writeAheadLogMarker, in: main)
    }

    /// Writes a record again without a change, so that the transaction counts.
    func touch() throws { try transaction.put(Schema.encodedVersion, as: Schema.format, in: main) }

    /// Removes at most `limit` purged entries from the table.
    mutating func collectGarbage(atMost limit: Int) throws {
        guard limit > 0, state.hasGarbage, let table = state.table else { return }
        let cursor = try Cursor(transaction, table)
        var rest = limit
        while let index = try cursor.first()?.index, index <= state.record.base.index {
            guard rest > 0 else {
                state.oldest = index
                return
            }
            try cursor.delete()
            rest -= 1
        }
        state.oldest = state.record.base.index.next
    }

    /// Removes all purged entries at once, by emptying the table and appending the other entries again.
    ///
    /// LMDB rebalances two pages for almost every entry that it deletes, which costs several times as much as appending
    /// one. So this is faster for many small entries. For any other table it does nothing.
    /// - Parameters:
    ///   - minimum: The number of purged entries below which deleting them is quick enough.
    ///   - maxBytes: The limit for the size of the entries that stay, which need new pages.
    mutating func rebuildIfMostlyPurged(atLeast minimum: Int, copyingAtMost maxBytes: Int) throws {
        guard state.hasGarbage, let table = state.table else { return }
        let first = state.record.base.index.next
        let purged = first - state.oldest
        let retained = state.record.last.index.next - first
        guard purged >= max(minimum, 2 * retained),
            try transaction.pageCount(of: table) <= Self.mostPagesForRebuild,
            let entries = try copyEntries(from: first, count: retained, in: table, maxBytes: maxBytes)
        else { return }
        try transaction.removeAll(in: table)
        try append(entries, to: table)
        state.oldest = first
    }

    /// Returns the last entries of the table; nil if they are too large, or if one is missing or corrupt.
    private func copyEntries(from first: LogIndex, count: Int, in table: MDB_dbi, maxBytes: Int) throws -> EntryBatch? {
        let cursor = try Cursor(transaction, table)
        var bytes: [UInt8] = []
        var item = try cursor.seek(from: first)
        while let entry = item {
            guard bytes.count + entry.value.count <= maxBytes else { return nil }
            bytes.append(contentsOf: entry.value)
            item = try cursor.next()
        }
        return try? EntryBatch(verifying: bytes, firstIndex: first, count: count)
    }

    /// Removes the entries after `index`.
    private func truncate(_ state: LogState, after index: LogIndex) throws {
        guard let table = state.table else { return }
        if index == state.record.base.index, !state.hasGarbage { return try transaction.removeAll(in: table) }
        let cursor = try Cursor(transaction, table)
        while let last = try cursor.last()?.index, last > index { try cursor.delete() }
    }

    /// Replaces corrupt entries, and those between them.
    private func write(_ repairs: EntryBatch, replacingIn table: MDB_dbi) throws {
        for position in 0..<repairs.count {
            try repairs.withUnsafeBytes(ofEntryAt: position) { bytes in
                try transaction.replace(bytes, at: repairs.firstIndex + position, in: table)
            }
        }
    }

    private func append(_ entries: EntryBatch, to table: MDB_dbi) throws {
        let cursor = try Cursor(transaction, table)
        for position in 0..<entries.count {
            try entries.withUnsafeBytes(ofEntryAt: position) { bytes in
                try cursor.append(bytes, at: entries.firstIndex + position)
            }
        }
    }

    private func makeTable() throws -> MDB_dbi {
        guard let made = try transaction.open(Schema.entries, creating: true) else {
            throw StorageError(.io, "\(path): the table of entries cannot be created")
        }
        return made
    }
}
