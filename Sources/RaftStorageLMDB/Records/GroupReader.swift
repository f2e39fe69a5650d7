import CLMDB
import RaftCore
import RaftMembership

/// Reads and checks the records in the environment.
struct GroupReader {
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
            throw StorageError(.damaged, "\(path) is damaged: its format version is missing")
        }
        guard version == Schema.version else {
            throw StorageError(
                .tooNew,
                "\(path) has format version \(version), but this release reads only version \(Schema.version): "
                    + (version > Schema.version ? "upgrade this node" : "start this node with an empty directory"))
        }
    }

    /// Returns the note about the write-ahead log. An environment that never had a write-ahead log has none.
    func writeAheadLogNote() throws -> WriteAheadLogNote? {
        try transaction.value(of: Schema.writeAheadLogNote, in: main).map {
            try WriteAheadLogNote(decoding: $0, path: path)
        }
    }

    /// Returns all groups that were ever written to, in order, and the number of records of unknown kind. That number
    /// is 0 unless a key is damaged.
    func content() throws(LMDBError) -> (groups: [GroupID], unknown: Int) {
        let cursor = try Cursor(transaction, main)
        var groups: Set<GroupID> = []
        var unknown = 0
        var item = try cursor.first()
        while let record = item {
            if let group = Schema.group(of: record.key) {
                groups.insert(group)
            } else if !record.key.elementsEqual(Schema.format), !record.key.elementsEqual(Schema.writeAheadLogNote) {
                unknown += 1
            }
            item = try cursor.next()
        }
        return (groups.sorted(), unknown)
    }

    /// Returns all groups, or throws if a record is of unknown kind.
    func groups() throws -> [GroupID] {
        let (groups, unknown) = try content()
        guard unknown == 0 else {
            throw StorageError(.damaged, "\(path) is damaged: it has \(unknown) records of an unknown kind")
        }
        return groups
    }

    /// - Parameter expected: Whether a missing hard state is damage.
    func hardState(of group: GroupID, expected: Bool) throws -> HardState? {
        let found = try transaction.value(of: Schema.hardState(group), in: main)
        guard (found != nil) == expected else {
            throw StorageError(
                .damaged, "\(path), hard state of group \(group): it is \(expected ? "missing" : "unexpected")")
        }
        guard let bytes = found else { return nil }
        do {
            return try HardState(decoding: bytes)
        } catch {
            throw StorageError(error.code, "\(path), hard state of group \(group): \(error)")
        }
    }

    /// - Parameter record: The group's record, which says whether there must be a snapshot.
    func snapshot(of group: GroupID, _ record: GroupRecord) throws -> Snapshot? {
        let found = try transaction.value(of: Schema.snapshot(group), in: main)
        guard (found != nil) == record.hasSnapshot else {
            throw StorageError(
                .damaged,
                "\(path), snapshot of group \(group): it is \(record.hasSnapshot ? "missing" : "unexpected")")
        }
        guard let bytes = found else { return nil }
        let snapshot: Snapshot
        do {
            snapshot = try Snapshot(decoding: bytes)
        } catch {
            throw StorageError(error.code, "\(path), snapshot of group \(group): \(error)")
        }
        guard snapshot.last.index >= record.base.index else {
            throw StorageError(
                .damaged,
                "\(path), snapshot of group \(group): it ends at \(snapshot.last), before the log's base "
                    + "\(record.base)")
        }
        return snapshot
    }

    func record(of group: GroupID) throws -> GroupRecord {
        guard let bytes = try transaction.value(of: Schema.record(group), in: main) else { return GroupRecord() }
        return try GroupRecord(decoding: bytes, group: group, path: path)
    }

    /// Returns the state that a storage keeps of the group. The table's handle stays valid if the transaction commits.
    func state(of group: GroupID) throws -> GroupState {
        var state = GroupState()
        state.record = try record(of: group)
        state.snapshot = try snapshot(of: group, state.record)
        state.table = try transaction.open(Schema.entries(group), creating: false)
        state.oldest = state.record.base.index.next
        if let table = state.table {
            let cursor = try Cursor(transaction, table)
            if let first = try cursor.first()?.index, first < state.oldest { state.oldest = first }
        }
        return state
    }

    /// Returns the hard state, snapshot and log of `group`, with every checksum verified (rule D3).
    /// - Parameters:
    ///   - waiting: The changes that are not in the environment yet.
    ///   - progressed: Called for every entry.
    func recover(
        _ group: GroupID, with waiting: WaitingGroup? = nil, progressed: () -> Void = {}
    ) throws -> RecoveredGroup {
        var record = try record(of: group)
        var hardState = try hardState(of: group, expected: record.hasHardState)
        var snapshot = try snapshot(of: group, record)
        let end = waiting?.outdatedFrom
        if let waiting, end != nil {
            record = waiting.state.record
            hardState = waiting.hardState ?? hardState
            snapshot = waiting.state.snapshot
        }
        var recovery = LogRecovery(base: record.base)
        if let table = try transaction.open(Schema.entries(group), creating: false) {
            let cursor = try Cursor(transaction, table)
            var item = try cursor.seek(from: record.base.index.next)
            while let entry = item {
                if let end, let index = entry.index, index >= end { break }
                guard let index = entry.index, index >= recovery.next, index <= record.last.index else {
                    throw StorageError(.damaged, "\(path), group \(group): the log has a record outside its bounds")
                }
                progressed()
                do {
                    while recovery.next < index { try recovery.visitMissing() }
                    try recovery.visit(entry.value)
                } catch {
                    throw StorageError(error.code, "\(path), group \(group), \(error.message)")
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
            throw StorageError(error.code, "\(path), group \(group): \(error.message)")
        }
    }
}
