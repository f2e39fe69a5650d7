import CLMDB
import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform
import Synchronization

extension LMDBStorage {
    func commit(_ batches: [StorageBatch]) throws {
        guard !batches.isEmpty else { return }
        try commit(batches, noting: nil)
    }

    /// Commits `batches` that were in the write-ahead log.
    /// - Parameters:
    ///   - note: Which records of the write-ahead log are in the environment after this commit (rule D9).
    ///   - isPromised: Whether the batches were accepted before, and must find space.
    func commit(_ batches: [StorageBatch], noting note: WriteAheadLogMarker?, isPromised: Bool = false) throws {
        // The log is shortest now, and the body of the snapshot before the last is gone.
        if hasPurged.exchange(false, ordering: .relaxed) { try compactForSnapshot() }
        let (environment, _) = try usable()
        let limit = try ensureSpace(for: batches, isPromised: isPromised).limit
        func write(collecting count: Int) throws {
            try transact(through: environment, within: limit) { writer in
                for batch in batches {
                    try writer.apply(batch)
                    // The fewest entries stay right after a purge. Their copies may need pages of the reserve.
                    if batch.purgeThrough != nil, count > 0, limit == nil {
                        try writer.rebuildIfMostlyPurged(atLeast: 16 * options.purgeStep, copyingAtMost: reserve / 16)
                    }
                }
                if let note { try writer.write(note) }
                try writer.collectGarbage(atMost: count)
            }
        }
        do {
            // Faster than entries are added. Otherwise the file would grow under load.
            try write(collecting: max(options.purgeStep, 2 * batches.reduce(0) { $0 + $1.entries.count }))
        } catch let error as StorageError where error.code == .full && isUsable {
            // LMDB reuses a page only from the second transaction after the one that freed it.
            try collectGarbage(through: environment)
            try transact(through: environment) { writer in try writer.touch() }
            try write(collecting: 0)
        }
        if batches.contains(where: { $0.purgeThrough != nil }) { hasPurged.store(true, ordering: .relaxed) }
    }

    /// Removes purged entries in steps. A failure is ignored, because later commits retry.
    func collectGarbage(through environment: LMDBEnvironment) throws {
        var step = 16 * options.purgeStep
        while step > 0, try usable().log.hasGarbage {
            do {
                try transact(through: environment) { writer in try writer.collectGarbage(atMost: step) }
            } catch let error as StorageError where error.code == .full {
                // A smaller step needs less space for the list of the pages that it frees.
                step = isUsable ? step / 16 : 0
            }
        }
    }

    /// Runs `body` in one transaction. Enlarges the map and retries if it is full.
    /// - Parameter limit: The offset in the file from which on no new pages may be taken.
    private func transact(
        through environment: LMDBEnvironment, within limit: Int? = nil, _ body: (inout EnvironmentWriter) throws -> Void
    ) throws {
        let (_, log) = try usable()
        while true {
            do {
                let after = try environment.write(within: limit, veto: { options.faults?(.commit) }) { transaction in
                    var writer = try EnvironmentWriter(transaction, state: log, path: directory.path)
                    try body(&writer)
                    return writer.state
                }
                return setLogState(after)
            } catch let error as LMDBError where error.result == .mapFull {
                guard limit == nil else {
                    let advice = SystemError(code: disk.withLock { $0.lastFailure }).advice.map { "; \($0)" } ?? ""
                    throw StorageError(
                        .full,
                        "\(environment.path) cannot grow, and has too few consecutive free pages for the entries"
                            + advice)
                }
                let size = environment.mapSize
                guard size < options.maximumMapSize else { throw mapIsFull(environment) }
                try grow(environment, to: 2 * size)
            } catch let error as LMDBError where error.result.code == .full {
                // If data pages found no space, the commit has no effect and the next one may succeed. If a meta page
                // found none, LMDB rejects all further transactions, and so must this storage.
                let failure = StorageError(.full, error.storageError(environment.path).message)
                if environment.isBroken {
                    // The first error is `full`. Later calls get `io`, because waiting for space does not help.
                    let last = fail(with: StorageError(.io, failure.message))
                    throw StorageError(.full, last.message)
                }
                throw failure
            } catch let error as StorageError where error.code == .misuse || error.code == .corrupt {
                // Nothing was written. The next start handles the corruption, which a leader can repair (rule D3).
                throw error
            } catch {
                throw fail(
                    with: (error as? LMDBError)?.storageError(environment.path) ?? (error as? StorageError)
                        ?? StorageError(.io, "writing to \(environment.path) failed: \(error)"))
            }
        }
    }
}
