import CLMDB
import RaftCore
import RaftMembership

/// Reads and checks the records in the environment.
struct EnvironmentReader {
    let transaction: Transaction
    let main: MDB_dbi
    /// The environment's path, for error messages.
    let path: String

    init(_ transaction: Transaction, path: String) throws(LMDBError) {
        self.transaction = transaction
        self.path = path
        main = try transaction.openMain()
    }

    /// - Throws: `StorageError` code `tooNew` if a later release wrote the environment.
    func checkFormat() throws {
        let bytes = try transaction.value(of: Schema.format, in: main)
        var reader = ByteReader(bytes ?? UnsafeRawBufferPointer(start: nil, count: 0))
        guard let version = try? reader.read(UInt32.self), (try? reader.readChecksum()) == true else {
            throw StorageError(.corrupt, "\(path) is corrupt: its format version is missing")
        }
        guard version <= Schema.version else {
            throw StorageError.laterFormat(of: path, version: Int(version), known: Int(Schema.version))
        }
        guard version == Schema.version else {
            throw StorageError(
                .foreign, "\(path) is older than the first release: move the directory away, and restart this node")
        }
    }

    /// Returns the note about the write-ahead log. An environment that never had a write-ahead log has none.
    func writeAheadLogMarker() throws -> WriteAheadLogMarker? {
        try transaction.value(of: Schema.writeAheadLogMarker, in: main).map {
            try WriteAheadLogMarker(decoding: $0, path: path)
        }
    }

    /// Returns whether anything was ever committed, and the number of records of unknown kind. That number is 0 unless
    /// a key is corrupt.
    func content() throws(LMDBError) -> (hasLog: Bool, unknown: Int) {
        let cursor = try Cursor(transaction, main)
        var hasLog = false
        var unknown = 0
        var item = try cursor.first()
        while let record = item {
            if Schema.keysOfLog.contains(where: record.key.elementsEqual) {
                hasLog = true
            } else if !record.key.elementsEqual(Schema.format), !record.key.elementsEqual(Schema.writeAheadLogMarker) {
                unknown += 1
            }
            item = try cursor.next()
        }
        return (hasLog, unknown)
    }

    /// Throws if a record is of unknown kind.
    func checkKeys() throws {
        let unknown = try content().unknown
        guard unknown == 0 else {
            throw StorageError(.corrupt, "\(path) is corrupt: it has \(unknown) records of an unknown kind")
        }
    }

    /// - Parameter expected: Whether a missing hard state is corruption.
    func hardState(expected: Bool) throws -> HardState? {
        let found = try transaction.value(of: Schema.hardState, in: main)
        guard (found != nil) == expected else {
            throw StorageError(.corrupt, "\(path), hard state: it is \(expected ? "missing" : "unexpected")")
        }
        guard let bytes = found else { return nil }
        do {
            return try HardState(decoding: bytes)
        } catch {
            throw StorageError(error.code, "\(path), hard state: \(error)")
        }
    }

    /// - Parameter record: The record that says whether there must be a snapshot.
    func snapshot(of record: BoundsRecord) throws -> Snapshot? {
        let found = try transaction.value(of: Schema.snapshot, in: main)
        guard (found != nil) == record.hasSnapshot else {
            throw StorageError(.corrupt, "\(path), snapshot: it is \(record.hasSnapshot ? "missing" : "unexpected")")
        }
        guard let bytes = found else { return nil }
        let snapshot: Snapshot
        do {
            snapshot = try Snapshot(decoding: bytes)
        } catch {
            throw StorageError(error.code, "\(path), snapshot: \(error)")
        }
        guard snapshot.last.index >= record.base.index else {
            throw StorageError(
                .corrupt,
                "\(path), snapshot: it ends at \(snapshot.last), before the log's base \(record.base)")
        }
        return snapshot
    }

    func record() throws -> BoundsRecord {
        guard let bytes = try transaction.value(of: Schema.record, in: main) else { return BoundsRecord() }
        return try BoundsRecord(decoding: bytes, path: path)
    }

    /// Returns the state that a storage keeps in memory. The table's handle stays valid if the transaction commits.
    func state() throws -> LogState {
        var state = LogState()
        state.record = try self.record()
        state.snapshot = try snapshot(of: state.record)
        state.table = try transaction.open(Schema.entries, creating: false)
        state.oldest = state.record.base.index.next
        if let table = state.table {
            let cursor = try Cursor(transaction, table)
            if let first = try cursor.first()?.index, first < state.oldest { state.oldest = first }
        }
        return state
    }

    /// Returns the hard state, snapshot and log, with every checksum verified (rule D3).
    /// - Parameters:
    ///   - waiting: The changes that are not in the environment yet.
    ///   - progressed: Called for every entry.
    func recover(with waiting: PendingChanges? = nil, progressed: () -> Void = {}) throws -> RecoveredLog {
        var record = try self.record()
        var hardState = try hardState(expected: record.hasHardState)
        var snapshot = try snapshot(of: record)
        let end = waiting?.outdatedFrom
        if let waiting, end != nil {
            record = waiting.state.record
            hardState = waiting.hardState ?? hardState
            snapshot = waiting.state.snapshot
        }
        var recovery = LogRecovery(base: record.base)
        if let table = try transaction.open(Schema.entries, creating: false) {
            let cursor = try Cursor(transaction, table)
            var item = try cursor.seek(from: record.base.index.next)
            while let entry = item {
                if let end, let index = entry.index, index >= end { break }
                guard let index = entry.index, index >= recovery.next, index <= record.last.index else {
                    throw StorageError(.corrupt, "\(path): the log has a record outside its bounds")
                }
                progressed()
                do {
                    while recovery.next < index { try recovery.visitMissing() }
                    try recovery.visit(entry.value)
                } catch {
                    throw StorageError(error.code, "\(path): \(error.message)")
                }
                item = try cursor.next()
            }
        }
        if let waiting {
            try waiting.forEachEntry(from: recovery.next) { entry in
                progressed()
                try recovery.visit(entry)
            }
        }
        do {
            return try recovery.finish(hardState: hardState, snapshot: snapshot, last: record.last)
        } catch {
            throw StorageError(error.code, "\(path): \(error.message)")
        }
    }
}
