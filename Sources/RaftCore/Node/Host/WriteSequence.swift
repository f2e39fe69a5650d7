import RaftMembership

/// Keeps a node's writes to storage in order when the disk is full (rule D4).
///
/// Once the disk has no space for some entries, later entries are rejected too, because the log must not have gaps.
/// That lasts until a write begins at or before the rejected entries. Hard states, snapshots, and purges of stored
/// entries are still written.
struct WriteSequence {
    struct Outcome {
        /// Writes that are durable.
        var persisted: [WriteID] = []
        /// Writes that were not made, because the disk has no space.
        var rejected: [WriteID] = []
        /// The reason that storage gave for the rejection.
        var reason = "an earlier entry was rejected"
    }

    /// The index of the first entry that storage has rejected; nil if storage has all entries.
    private(set) var rejectedFrom: LogIndex?
    /// The hard state in storage; nil before the first write that contains one.
    private(set) var hardState: HardState?

    /// Writes batches in order, and rejects entries for which the disk has no space.
    /// - Parameter commit: commits batches to storage as one transaction.
    /// - Throws: any error of storage, except a full disk for a batch that may be rejected.
    /// - Returns: nil if all batches are durable.
    mutating func write(
        _ batches: [StorageBatch], _ ids: [WriteID], by commit: ([StorageBatch]) throws -> Void
    ) throws -> Outcome? {
        var outcome = Outcome()
        if rejectedFrom == nil {
            do {
                try self.commit(batches, by: commit)
                return nil
            } catch let error as StorageError where error.code == .full && batches.contains(where: \.mayBeRejected) {
                // The disk has no space for all batches: write them one by one.
                outcome.reason = error.message
                if batches.count == 1 {
                    reject(batches[0], ids[0], into: &outcome)
                    return outcome
                }
            }
        }
        for (batch, id) in zip(batches, ids) { try write(batch, id, into: &outcome, by: commit) }
        return outcome
    }

    private mutating func write(
        _ batch: StorageBatch, _ id: WriteID, into outcome: inout Outcome, by commit: ([StorageBatch]) throws -> Void
    ) throws {
        guard batch.changesLog else {
            var batch = batch
            if let rejectedFrom {
                // Storage may have other entries at the rejected indexes. They must not count as committed (rule C6).
                if let hint = batch.hardState?.commitHint {
                    batch.hardState?.commitHint = min(hint, rejectedFrom.previous)
                }
                if let base = batch.purgeThrough?.index, base >= rejectedFrom { self.rejectedFrom = base.next }
            }
            try self.commit([batch], by: commit)
            outcome.persisted.append(id)
            return
        }
        if let rejectedFrom, batch.truncateAfter.map({ $0 >= rejectedFrom }) ?? true {
            outcome.rejected.append(id)
            return
        }
        do {
            try self.commit([batch], by: commit)
            rejectedFrom = nil
            outcome.persisted.append(id)
        } catch let error as StorageError where error.code == .full && batch.mayBeRejected {
            outcome.reason = error.message
            reject(batch, id, into: &outcome)
        }
    }

    private mutating func commit(_ batches: [StorageBatch], by commit: ([StorageBatch]) throws -> Void) throws {
        try commit(batches)
        // By position, so that no batch is copied.
        for position in batches.indices.reversed() {
            guard let state = batches[position].hardState else { continue }
            hardState = state
            return
        }
    }

    private mutating func reject(_ batch: StorageBatch, _ id: WriteID, into outcome: inout Outcome) {
        let first = batch.truncateAfter?.next ?? batch.entries.firstIndex
        rejectedFrom = min(rejectedFrom ?? first, first)
        outcome.rejected.append(id)
    }
}

extension StorageBatch {
    /// Whether the batch changes the end of the log. Repairs do not: they replace entries within the log.
    fileprivate var changesLog: Bool { truncateAfter != nil || !entries.isEmpty }

    /// Whether the batch may be rejected when the disk is full: it has entries, and nothing for which space is
    /// reserved.
    package var mayBeRejected: Bool { !entries.isEmpty && repairs.isEmpty && snapshot == nil }
}
