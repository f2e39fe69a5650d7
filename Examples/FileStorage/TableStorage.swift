import RaftCore
import RaftMembership
import Synchronization

/// A log in a database, with a row for each entry. No entry stays in memory.
public final class TableStorage: LogStorage {
    private let database: Database
    /// The first error of the database. It is final (rule D2).
    private let failure = Mutex<StorageError?>(nil)

    public init(_ database: Database) { self.database = database }

    public func recover() throws -> RecoveredLog {
        let log = try database.log()
        var recovery = LogRecovery(base: log.base)
        while recovery.next <= log.last {
            if let entry = log.entries[recovery.next] {
                try entry.withUnsafeBytes { try recovery.visit($0) }  // records corruption: a leader resends the entry
            } else {
                try recovery.visitMissing()
            }
        }
        return recovery.finish(
            hardState: try log.hardState?.withUnsafeBytes { try HardState(decoding: $0) },
            snapshot: try log.snapshot?.withUnsafeBytes { try Snapshot(decoding: $0) })
    }

    public func commit(_ batches: [StorageBatch]) throws {
        try failure.withLock { failure in
            if let failure { throw failure }
            do {
                try database.transaction { log in
                    for batch in batches { try write(batch, to: &log) }
                }
            } catch let error as StorageError where error.code == .misuse || error.code == .full {
                throw error  // nothing has changed
            } catch {
                // It is unknown what is on disk now, and a later commit that succeeds says nothing about this one.
                let reason = StorageError(.io, "\(error): check the disk, and restart the node")
                failure = reason
                throw reason
            }
        }
    }

    private func write(_ batch: StorageBatch, to log: inout Database.Log) throws {
        let snapshot = try log.snapshot?.withUnsafeBytes { try Snapshot(decoding: $0) }
        var bounds = LogBounds(base: log.base.index, last: log.last, snapshot: snapshot?.last)
        try bounds.apply(batch)  // throws for a batch that does not fit, and ends the transaction

        if let index = batch.truncateAfter { log.entries = log.entries.filter { $0.key <= index } }
        for entries in [batch.repairs, batch.entries] {
            for position in 0..<entries.count {
                log.entries[entries.firstIndex + position] = entries.withUnsafeBytes(ofEntryAt: position) { Array($0) }
            }
        }
        if let snapshot = batch.snapshot { log.snapshot = snapshot.encoded() }
        if let position = batch.purgeThrough, position.index > log.base.index {
            log.entries = log.entries.filter { $0.key > position.index }
            log.base = position
        }
        if let hardState = batch.hardState { log.hardState = hardState.encoded() }
        log.last = bounds.last
    }

    public func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        let log = try database.log()
        var bytes: [UInt8] = []
        var count = 0
        while range.contains(range.lowerBound + count), let entry = log.entries[range.lowerBound + count] {
            if count > 0, bytes.count + entry.count > maxBytes { break }
            bytes += entry
            count += 1
        }
        guard count > 0 else { throw StorageError(.missing, "the log has no entry \(range.lowerBound)") }
        return try EntryBatch(verifying: bytes, firstIndex: range.lowerBound, count: count)
    }

    public func close() {}
}
