import Glibc
import RaftCore
import RaftMembership
import RaftMemory

/// A mistake in a storage.
enum ToyFault: String, CaseIterable, Sendable {
    // Entries, hard states and reading.
    case emptyLogRejected, truncationNotWritten, truncationOffByOne, baseTermForgotten, pastEndIgnored,
        hardStateDroppedWithEntries
    case noOpsDropped, configurationsForgotten, purgeBeforeEntries, firstHardStateWins
    case pastTheUpperBound, moreThanMaxBytes, nothingWhenFirstIsLarge, emptyInsteadOfMissing
    case gapsAccepted, rejectedInPart, unknownKindsReplaced, largeEntriesRejected, manyEntriesCut
    case sixteenthHardStateNotWritten, missingDuringCommit
    // Files.
    case notLocked, fileLeftOpen, recordsUnchecked
    // Crashes.
    case batchesApart, hardStateApart, recordBeforeBody, recordInTwoWrites, createdInTwoSteps
    case neverSynced, syncedTooEarly, recordNotSynced, namesNotSynced, pageCacheTrusted
    // Corruption and failures.
    case corruptionToldWhenRead, corruptionToldWhenReadAfterFailure
    case failureSwallowed, failureNotFinal, memoryAheadAfterFailure, failedSyncTrusted
    case fullToldAsBroken, reserveUsedUp
    // Snapshots.
    case bodiesReadFromStart, partsServed, partsForgotten, otherPartContinued, firstSnapshotOfCommitWins
    case supersededBodiesKept, unfinishedSnapshotsNamed, purgeDroppedWithSnapshot
    case bodyNotSynced, bodyRemovedTooEarly, snapshotApart, failedBodySyncRepeated, fullBodyToldAsBroken
}

extension ToyFault? {
    /// Returns the batches that the storage accepts instead of `batches`.
    func taken(_ batches: [StorageBatch]) throws -> [StorageBatch] {
        var batches = batches
        switch self {
        case .hardStateDroppedWithEntries:
            for position in batches.indices where !batches[position].entries.isEmpty {
                batches[position].hardState = nil
            }
        case .noOpsDropped:
            batches.removeAll { $0.entries.count == 1 && $0.entries.kind(at: 0) == .noOp }
        case .pastEndIgnored:
            for position in batches.indices where (batches[position].purgeThrough?.index.rawValue ?? 0) > 45 {
                batches[position].purgeThrough = nil
            }
        case .truncationOffByOne:
            for position in batches.indices where batches[position].entries.isEmpty {
                batches[position].truncateAfter = batches[position].truncateAfter?.next
            }
        case .purgeDroppedWithSnapshot:
            for position in batches.indices where batches[position].snapshot?.last == batches[position].purgeThrough {
                batches[position].purgeThrough = nil
            }
        case .purgeBeforeEntries:
            batches = batches.flatMap { batch -> [StorageBatch] in
                guard batch.purgeThrough != nil, !batch.entries.isEmpty else { return [batch] }
                var rest = batch
                rest.purgeThrough = nil
                return [StorageBatch(purgeThrough: batch.purgeThrough), rest]
            }
        case .firstHardStateWins:
            for position in batches.indices.filter({ batches[$0].hardState != nil }).dropFirst() {
                batches[position].hardState = nil
            }
        case .unknownKindsReplaced:
            for position in batches.indices where batches[position].entries.count == 1 {
                let entry = batches[position].entries
                guard !entry.kind(at: 0).isKnown else { continue }
                var builder = EntryBatchBuilder(firstIndex: entry.firstIndex)
                builder.append(.noOp, term: entry.term(at: 0), payload: [])
                batches[position].entries = builder.finish()
            }
        case .largeEntriesRejected:
            if let large = batches.first(where: { $0.entries.count == 1 && $0.entries.byteCount > 1 << 16 }) {
                throw StorageError(.misuse, "entry \(large.entries.firstIndex) is larger than 64 KiB")
            }
        case .manyEntriesCut:
            for position in batches.indices {
                batches[position].entries = batches[position].entries.slice(
                    from: batches[position].entries.firstIndex, maxCount: 512)
            }
        default: break
        }
        return batches
    }

    /// Returns the batches that the storage writes instead of `batches`.
    func written(_ batches: [StorageBatch], number: Int, in directory: String) throws -> [StorageBatch] {
        var batches = batches
        for position in batches.indices {
            switch self {
            case .truncationNotWritten: batches[position].truncateAfter = nil
            case .sixteenthHardStateNotWritten where number % 16 == 15: batches[position].hardState = nil
            case .hardStateApart:
                guard let hardState = batches[position].hardState else { break }
                let file = try ToyFile(directory + "/hard-state")
                try file.write(hardState.encoded(), at: 0)
                try file.sync()
                try ToyFile(directory, O_RDONLY | O_DIRECTORY).sync()
                batches[position].hardState = nil
            default: break
            }
        }
        return batches
    }

    func replayHardState(in directory: String, into memory: MemoryStorage) throws {
        guard self == .hardStateApart, access(directory + "/hard-state", F_OK) == 0 else { return }
        let bytes = try ToyFile(directory + "/hard-state").readAll()
        guard bytes.count == HardState.encodedSize else { return }
        guard let hardState = try? bytes.withUnsafeBytes({ try HardState(decoding: $0) }) else {
            throw StorageError(.corrupt, "\(directory)/hard-state is corrupt")
        }
        try memory.commit([StorageBatch(hardState: hardState)])
    }

    /// Returns what the storage recovers instead of `found`.
    func recovered(_ found: RecoveredLog) throws -> RecoveredLog {
        var found = found
        switch self {
        case .emptyLogRejected where found == RecoveredLog():
            throw StorageError(.missing, "there is no log")
        case .configurationsForgotten: found.configurations = []
        case .baseTermForgotten:
            var terms = TermRuns(base: LogID(term: .zero, index: found.terms.base.index))
            var index = terms.base.index.next
            while index <= found.terms.last.index, let term = found.terms.term(at: index) {
                terms.append(LogID(term: term, index: index))
                index = index.next
            }
            found.terms = terms
        default: break
        }
        return found
    }
}
