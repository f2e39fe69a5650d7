public import RaftCore
public import RaftMembership
import Synchronization

/// A log in memory, for tests, benchmarks, and clusters that need no disk.
///
/// `commit` returns at once, so it runs on the driver's own queue. A node that is restarted with the same
/// `MemoryStorage` finds its data there, as on a disk.
///
/// A storage of your own can use this class for reads, and also write to disk: see *Writing a storage* in `RaftFiles`.
public final class MemoryStorage: LogStorage {
    private struct Log {
        var hardState: HardState?
        var base = LogID.zero
        var snapshot: Snapshot?
        /// Consecutive batches. The first may begin at or below the base.
        var batches: [EntryBatch] = []

        @inline(__always)
        var lastIndex: LogIndex { batches.isEmpty ? base.index : batches[batches.count - 1].lastIndex }
        var bounds: LogBounds { LogBounds(base: base.index, last: lastIndex, snapshot: snapshot?.last) }

        /// Appends a batch of the common kind: entries that follow the last one, with or without a hard state.
        /// - Returns: Whether the batch was of that kind. If not, nothing is changed.
        mutating func append(_ batch: StorageBatch) -> Bool {
            // `== nil` would copy the snapshot's record four times.
            guard case nil = batch.snapshot else { return false }
            guard batch.truncateAfter == nil, batch.repairs.isEmpty, batch.purgeThrough == nil,
                !batch.entries.isEmpty, batch.entries.firstIndex == lastIndex.next
            else { return false }
            batches.append(batch.entries)
            if let state = batch.hardState { hardState = state }
            return true
        }
    }

    private let log = Mutex(Log())
    /// The bodies of snapshots, or nil if they are kept elsewhere.
    private let bodies: MemorySnapshots?

    /// Creates an empty storage.
    ///
    /// - Parameter keepsSnapshots: Whether to keep snapshot bodies here. Pass false if you use this class in a storage
    ///   of your own: `StorageProvider.durable(in:named:)` keeps them in files.
    public convenience init(keepsSnapshots: Bool = true) {
        self.init(keepsSnapshots: keepsSnapshots, commitsInstantly: true)
    }

    /// - Parameter commitsInstantly: Pass false to commit on the queue of storage, as a storage on disk does.
    package init(keepsSnapshots: Bool = true, commitsInstantly: Bool) {
        bodies = keepsSnapshots ? MemorySnapshots() : nil
        self.commitsInstantly = commitsInstantly
    }

    public let commitsInstantly: Bool

    public func recover() throws -> RecoveredLog {
        let stored = log.withLock { $0 }
        var recovery = LogRecovery(base: stored.base)
        for batch in stored.batches {
            for position in 0..<batch.count where batch.firstIndex + position > stored.base.index {
                try batch.withUnsafeBytes(ofEntryAt: position) { try recovery.visit($0) }
            }
        }
        return recovery.finish(hardState: stored.hardState, snapshot: stored.snapshot)
    }

    public func commit(_ batches: [StorageBatch]) throws {
        try log.withLock { log in
            if batches.count == 1, log.append(batches[0]) { return }
            try check(batches, against: log.bounds)
            for batch in batches {
                Self.apply(batch, to: &log)
                if let snapshot = batch.snapshot { bodies?.removeSuperseded(by: snapshot.id) }
            }
        }
    }

    /// Checks that `commit` would accept `batches`. Use it in a storage that writes them to disk first.
    /// - Throws: `StorageError` code `misuse` if a batch does not fit.
    public func check(_ batches: [StorageBatch]) throws { try check(batches, against: log.withLock { $0.bounds }) }

    /// Checks all batches before any is applied, so that a rejected commit changes nothing.
    private func check(_ batches: [StorageBatch], against bounds: LogBounds) throws {
        var bounds = bounds
        for batch in batches {
            try bounds.apply(batch)
            if let snapshot = batch.snapshot, let bodies, !bodies.isFinished(snapshot.id) {
                throw StorageError(.misuse, "the body of snapshot \(snapshot.id) was not finished")
            }
        }
    }

    /// The batches that rebuild the current state in an empty storage. Use them to rewrite a storage's file.
    public var content: [StorageBatch] {
        let stored = log.withLock { $0 }
        let start = StorageBatch(snapshot: stored.snapshot, purgeThrough: stored.base, hardState: stored.hardState)
        let entries = stored.batches.map { $0.slice(from: stored.base.index.next) }
        return [start] + entries.filter { !$0.isEmpty }.map { StorageBatch(entries: $0) }
    }

    private static func apply(_ batch: StorageBatch, to log: inout Log) {
        if let index = batch.truncateAfter {
            while let last = log.batches.last, last.lastIndex > index {
                log.batches.removeLast()
                let rest = last.prefix(through: index)
                if !rest.isEmpty { log.batches.append(rest) }
            }
        }
        if !batch.repairs.isEmpty { log.batches = log.batches.replacing(batch.repairs) }
        if !batch.entries.isEmpty { log.batches.append(batch.entries) }
        if let snapshot = batch.snapshot { log.snapshot = snapshot }
        if let base = batch.purgeThrough, base.index > log.base.index {
            log.base = base
            let kept = log.batches.drop { $0.lastIndex <= base.index }
            log.batches = Array(kept)
        }
        if let hardState = batch.hardState { log.hardState = hardState }
    }

    public func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        try log.withLock { stored in
            guard range.lowerBound > stored.base.index, range.lowerBound <= stored.lastIndex, !range.isEmpty else {
                throw StorageError(.missing, "there is no entry \(range.lowerBound)")
            }
            // Finds the last batch that begins at or before the index.
            var low = 0
            var high = stored.batches.count - 1
            while low < high {
                let middle = (low + high + 1) / 2
                if stored.batches[middle].firstIndex <= range.lowerBound { low = middle } else { high = middle - 1 }
            }
            let count = range.upperBound - range.lowerBound
            return stored.batches[low].slice(from: range.lowerBound, maxCount: count, maxBytes: maxBytes)
        }
    }

    public func close() {}
}

extension MemoryStorage: CompleteStorage {
    package var snapshots: (any SnapshotStore)? { bodies }
}

extension StorageProvider {
    /// A log in memory that is lost when the node stops.
    public static var memory: StorageProvider { StorageProvider { _ in MemoryStorage() } }

    /// A log in the given storage, which outlives the node.
    public static func memory(_ storage: MemoryStorage) -> StorageProvider { StorageProvider { _ in storage } }
}
