import RaftCore
import RaftMembership

/// An environment whose write-ahead log is missing or corrupt, opened to begin a new cluster (rules D11, Q1).
///
/// The first commit gives up the write-ahead log, in the same transaction. Until then no node starts on this data,
/// because it may lack acknowledged writes.
final class SalvagedStorage: CompleteStorage {
    private let lmdb: LMDBStorage
    private let corruption: String

    /// - Parameter corruption: The corruption of the write-ahead log, in one line.
    init(_ lmdb: LMDBStorage, corruption: String) {
        self.lmdb = lmdb
        self.corruption = corruption
    }

    var place: StorageLocation? { lmdb.place }

    func recover() throws -> RecoveredLog {
        var recovered = try lmdb.recover()
        recovered.lostCommits = corruption
        return recovered
    }

    func commit(_ batches: [StorageBatch]) throws {
        // With another number, the records that are left in the file belong to no environment.
        try lmdb.commit(batches, noting: WriteAheadLogMarker(environment: .random(in: 1...UInt64.max)))
    }

    func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        try lmdb.entries(in: range, maxBytes: maxBytes)
    }

    func close() { lmdb.close() }
}
