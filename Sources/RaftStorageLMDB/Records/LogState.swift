import CLMDB
import RaftCore
import RaftMembership

/// The state of the log after a commit, kept in memory while the storage is open.
struct LogState: Sendable {
    var record = BoundsRecord()
    var snapshot: Snapshot?
    /// The table of the entries, or nil before the first entry.
    var table: MDB_dbi?
    /// The first index in the table. At or below the base until purged entries are removed.
    var oldest: LogIndex = 1

    var hasGarbage: Bool { table != nil && oldest <= record.base.index }

    /// Changes this state as writing `batch` changes the log (rule L7).
    /// - Parameter position: Returns the position of the entry at an index before the batch, or nil if the entry is
    ///   corrupt or missing.
    /// - Throws: `StorageError`: `misuse` if the batch does not fit, `corrupt` if the log cannot end at its last entry.
    mutating func apply(_ batch: StorageBatch, position: (LogIndex) throws -> LogID?) throws {
        var bounds = LogBounds(base: record.base.index, last: record.last.index, snapshot: snapshot?.last)
        try bounds.apply(batch)
        func misuse(_ what: String) -> StorageError { StorageError(.misuse, "the log rejects a batch: \(what)") }
        func written(_ index: LogIndex) throws -> LogID? {
            for entries in [batch.entries, batch.repairs] where !entries.isEmpty {
                if entries.firstIndex <= index, index <= entries.lastIndex {
                    return entries.id(at: index - entries.firstIndex)
                }
            }
            return try position(index)
        }
        if let index = batch.truncateAfter, index < record.last.index {
            // The entry there may be intact only after the repairs.
            guard let end = index == record.base.index ? record.base : try written(index) else {
                throw StorageError(.corrupt, "log entry \(index) is missing or corrupt")
            }
            record.last = end
        }
        if !batch.repairs.isEmpty, batch.repairs.lastIndex == record.last.index {
            let repaired = batch.repairs.id(at: batch.repairs.count - 1)
            guard repaired == record.last else {
                throw misuse("its last entry, \(record.last), cannot be repaired by \(repaired)")
            }
        }
        if !batch.entries.isEmpty {
            guard batch.entries.term(at: 0) >= record.last.term else {
                throw misuse("entry \(batch.entries.id(at: 0)) has an earlier term than its last entry, \(record.last)")
            }
            record.last = batch.entries.id(at: batch.entries.count - 1)
        }
        if let snapshot = batch.snapshot {
            self.snapshot = snapshot
            record.hasSnapshot = true
        }
        if let base = batch.purgeThrough, base.index > record.base.index {
            if base.index < record.last.index {
                // A repair may have a later term than the entries after it, which then cannot have followed it. Every
                // start would report them as corrupt.
                if let here = try written(base.index), here.term > base.term {
                    throw misuse("it cannot be purged through \(base): the entry there is different")
                }
            } else {
                // A base after the last entry empties the log.
                record.last = base
            }
            if !hasGarbage { oldest = record.base.index.next }
            // Later commits remove the entries.
            record.base = base
        }
        if batch.hardState != nil { record.hasHardState = true }
    }
}
