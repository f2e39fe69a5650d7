import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform
import RaftTracing
import Synchronization

/// Acknowledges a commit after one write and one sync of a write-ahead log, and copies it to LMDB later (rules D7 to
/// D13).
///
/// LMDB alone needs two syncs for a commit, one after the other. This storage does for a commit: `check`,
/// `WriteAheadLog.append`, `LogCopier.add`.
///
/// Entries go into the write-ahead log only if LMDB is certain to have space for them; otherwise LMDB itself decides.
/// If a copy still finds no space, the commits stay in the write-ahead log, also over a restart, and further entries
/// are rejected.
final class WriteAheadLogStorage: CompleteStorage {
    private let lmdb: LMDBStorage
    /// The write-ahead log, or nil once closed.
    private let wal: Mutex<WriteAheadLog?>
    private let copier: LogCopier
    private let options: LMDBOptions
    /// The thread that copies; nil if commits copy, in tests.
    private let thread: WorkerThread?

    /// Puts a write-ahead log in front of `lmdb`, after it has copied what the last process left in one (rule D10).
    /// - Returns: `lmdb` itself if `options` want no write-ahead log, or if the disk has no space for one.
    static func open(_ lmdb: LMDBStorage, options: LMDBOptions) throws -> any LogStorage {
        let path = lmdb.directory.writeAheadLog
        try lmdb.directory.remove(path + ".new")
        var note = lmdb.writeAheadLogMarker ?? WriteAheadLogMarker(environment: .random(in: 1...UInt64.max))
        var wal = try WriteAheadLog.open(at: path, environment: note.environment)
        if note.isInUse {
            let content = try WriteAheadLogContent(of: path, after: note)
            if let corruption = content.corruption, !lmdb.isSalvaging { throw StorageError(.corrupt, corruption) }
            if let notice = content.discarded { lmdb.tracer.notice(.storageDiscarded, notice, fields: [.path(path)]) }
            if content.last > note.record {
                note.record = content.last
                do {
                    try lmdb.commit(content.batches, noting: note, isPromised: true)
                } catch let error as StorageError where error.code == .full && lmdb.isUsable {
                    guard content.corruption == nil, let wal else { throw error }
                    return try resume(lmdb, with: content.batches, in: wal, through: note)
                }
            }
            if let corruption = content.corruption { return SalvagedStorage(lmdb, corruption: corruption) }
        } else if !isEmpty(path, after: note) {
            // An older copy of the environment was put back. These records would mix with new ones (rule D8).
            wal = nil
        }
        let blocks = options.writeAheadLogBlocks(in: lmdb.directory)
        if blocks == 0 {
            wal = nil
        } else if wal?.blocks != blocks || lmdb.wasRepaired {
            // After a failed sync, the blocks of the old file may be bad.
            wal = nil
            do {
                wal = try WriteAheadLog.create(at: path, environment: note.environment, blocks: blocks)
            } catch let error as StorageError where error.code == .io {
                // The name of the new file may not be durable, so the next start must not trust it (rule D2).
                throw lmdb.fail(with: error)
            } catch let error as StorageError where error.code == .full {}
        }
        if note.isInUse != (wal != nil) {
            note.isInUse = wal != nil
            try lmdb.commit([], noting: note, isPromised: true)
        }
        guard let wal else {
            try lmdb.directory.remove(path)
            return lmdb
        }
        return try WriteAheadLogStorage(lmdb, wal: wal, note: note, options: options)
    }

    /// Returns a storage in which the commits of the last process still wait, because LMDB has no space (rule D10).
    /// - Parameter note: The note that LMDB will have when they are copied.
    private static func resume(
        _ lmdb: LMDBStorage, with batches: [StorageBatch], in wal: WriteAheadLog, through note: WriteAheadLogMarker
    ) throws -> WriteAheadLogStorage {
        try wal.keep(((lmdb.writeAheadLogMarker?.record ?? 0) + 1)...note.record)
        // They wait as one commit, with the number of the last.
        var before = note
        before.record -= 1
        let storage = try WriteAheadLogStorage(lmdb, wal: wal, note: before, options: lmdb.options)
        storage.copier.add(batches, leadingTo: try storage.check(batches), space: 0, blocks: 0)
        _ = try storage.copyIfSpaceAllows()
        return storage
    }

    /// Returns whether the write-ahead log at `path` is intact, and has no record that the environment lacks.
    private static func isEmpty(_ path: String, after note: WriteAheadLogMarker) -> Bool {
        guard let content = try? WriteAheadLogContent(of: path, after: note) else { return false }
        return content.corruption == nil && content.last == note.record
    }

    private init(_ lmdb: LMDBStorage, wal: WriteAheadLog, note: WriteAheadLogMarker, options: LMDBOptions) throws {
        self.lmdb = lmdb
        wal.dropCachedPages()
        self.wal = Mutex(wal)
        self.options = options
        // The write-ahead log's syncs wait behind a copy on the same disk, so one copy is small: 512 KiB by default.
        let copier = try LogCopier(to: lmdb, note, step: max(2, wal.blocks / 32))
        self.copier = copier
        thread = options.copyStep == nil ? WorkerThread(name: "raft-copy") : nil
        thread?.schedule { copier.run() }
    }

    deinit { stopThread() }

    private func stopThread() {
        copier.stop()
        // Nothing may use the environment when it is closed.
        thread?.stopAndJoin()
    }

    func close() {
        stopThread()
        // If this fails, the next start copies from the write-ahead log.
        do {
            try copier.copyAll()
            try copier.finish()
        } catch {}
        wal.withLock { $0 = nil }
        lmdb.close()
    }

    // MARK: Writing

    func commit(_ batches: [StorageBatch]) throws {
        guard !batches.isEmpty else { return }
        _ = try lmdb.usable()
        guard let wal = wal.withLock({ $0 }) else { return }
        // Everything that could reject the commit comes before its record is written (rule D12).
        let states = try check(batches)
        let hasEntries = batches.contains { !$0.entries.isEmpty }
        let space = hasEntries ? try ensureSpace(for: batches) : LMDBStorage.CommitSpace()
        // Repairs are rare, and the entries around them are in LMDB.
        guard space.isCertain, wal.suits(batches), batches.allSatisfy(\.repairs.isEmpty) else {
            return try copier.commitDirectly(batches)
        }
        // Votes and purges must find space here while LMDB has none, and so must the no-op of a new leader (rule D12).
        let spare = hasEntries ? wal.blocks / (copier.lacksSpace ? 16 : 8) : 0
        var blocks: Int?
        do {
            while blocks == nil {
                wal.release(through: copier.lastCopied)
                blocks = try wal.append(batches, as: copier.last + 1, leaving: spare)
                if blocks == nil { try copier.copyAll() }
            }
        } catch let error as StorageError where error.code == .full {
            // Some file systems need space also where they overwrite.
            return try copier.commitDirectly(batches)
        } catch {
            // No later sync can tell whether the record is on disk (rule D2).
            guard lmdb.isUsable else { throw error }
            throw lmdb.fail(with: error as? StorageError ?? StorageError(.io, "\(error)"))
        }
        copier.add(batches, leadingTo: states, space: space.need, blocks: blocks ?? 0)
        if let step = options.copyStep, copier.last - copier.lastCopied >= step { _ = try copyIfSpaceAllows() }
    }

    /// Returns the state of the log after each batch.
    /// - Throws: `StorageError` if a batch does not fit. The copy to LMDB then never fails for such a reason.
    private func check(_ batches: [StorageBatch]) throws -> [LogState] {
        var states: [LogState] = []
        var state = copier.read { $0.state }
        for (position, batch) in batches.enumerated() {
            try state.apply(batch) { index in
                for batch in batches[..<position].reversed() {
                    if let id = batch.entries.position(of: index) ?? batch.repairs.position(of: index) { return id }
                }
                return try self.position(of: index)
            }
            states.append(state)
        }
        return states
    }

    /// Returns the position of an entry in the log, or nil if the entry is corrupt.
    private func position(of index: LogIndex) throws -> LogID? {
        if let id = copier.read({ $0.position(of: index) }) { return id }
        do {
            return try lmdb.entries(in: index..<index.next, maxBytes: 1).id(at: 0)
        } catch let error as StorageError where error.code == .corrupt || error.code == .missing {
            return nil
        }
    }

    /// Reserves space in LMDB for batches with entries. Unless it is certain, nothing waits afterwards.
    private func ensureSpace(for batches: [StorageBatch]) throws -> LMDBStorage.CommitSpace {
        do {
            if !copier.lacksSpace {
                let space = try lmdb.ensureSpace(for: batches, beside: copier.space)
                if space.isCertain { return space }
            }
        } catch let error as StorageError where error.code == .full {}
        do {
            // What waits may need less, and a purge among it frees space.
            try copier.copyAll()
        } catch let error as StorageError where error.code == .full && lmdb.isUsable {
            // A leader answers no reads before its no-op is stored. The write-ahead log keeps it with the others.
            guard batches.allSatisfy({ !$0.mayBeRejected || $0.entries.mayUseReserve }) else { throw error }
            return LMDBStorage.CommitSpace()
        }
        return try lmdb.ensureSpace(for: batches)
    }

    /// Copies everything that waits. Returns false if LMDB has no space for it.
    private func copyIfSpaceAllows() throws -> Bool {
        do {
            try copier.copyAll()
            return true
        } catch let error as StorageError where error.code == .full {
            return false
        }
    }

    func hasSpace(forEntries bytes: Int) throws -> Bool {
        try copyIfSpaceAllows() && lmdb.hasSpace(forEntries: bytes)
    }

    func whenCopied(_ action: @escaping @Sendable () -> Void) { copier.whenCopied(action) }

    // MARK: Reading

    func recover() throws -> RecoveredLog {
        try lmdb.recover(with: copier.read { $0 })
    }

    func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        _ = try lmdb.usable()
        guard !range.isEmpty else { throw StorageError(.misuse, "the range of entries is empty") }
        let first = range.lowerBound
        let (record, outdatedFrom, waiting) = copier.read { changes in
            (changes.state.record, changes.outdatedFrom, changes.entries(in: range, maxBytes: maxBytes))
        }
        guard first > record.base.index, first <= record.last.index else {
            throw LMDBStorage.missing(first, in: record)
        }
        if !waiting.isEmpty { return waiting }
        let end = min(range.upperBound, outdatedFrom ?? record.last.index.next)
        return try lmdb.entries(in: first..<max(end, first.next), maxBytes: maxBytes)
    }

    var place: StorageLocation? {
        var place = lmdb.place
        let check = place?.check
        place?.check = { [self] in
            try copier.check()
            try check?()
            try wal.withLock { $0 }?.check(in: lmdb.directory)
        }
        return place
    }
}

extension EntryBatch {
    /// Returns the position of the entry at `index`, or nil if it is not in this batch.
    fileprivate func position(of index: LogIndex) -> LogID? {
        isEmpty || index < firstIndex || index > lastIndex ? nil : id(at: index - firstIndex)
    }
}
