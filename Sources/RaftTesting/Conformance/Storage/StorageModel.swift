import RaftCore
import RaftMembership

/// The data that a storage must hold, in plain arrays.
struct StorageModel: Hashable, Sendable {
    private(set) var hardState: HardState?
    private(set) var base = LogID.zero
    private(set) var snapshot: Snapshot?
    /// The entries after the base, each in a batch of its own.
    private(set) var entries: [EntryBatch] = []

    var last: LogID { entries.last?.id(at: 0) ?? base }

    /// Applies a valid batch: truncation, repairs, entries, snapshot, purge, hard state, in this order (rule L7).
    mutating func apply(_ batch: StorageBatch) {
        if let index = batch.truncateAfter {
            entries.removeSubrange(min(index - base.index, entries.count)...)
        }
        for position in 0..<batch.repairs.count {
            let index = batch.repairs.firstIndex + position
            entries[index - base.index - 1] = batch.repairs.slice(from: index, maxCount: 1)
        }
        for position in 0..<batch.entries.count {
            entries.append(batch.entries.slice(from: batch.entries.firstIndex + position, maxCount: 1))
        }
        if let snapshot = batch.snapshot { self.snapshot = snapshot }
        if let purge = batch.purgeThrough, purge.index > base.index {
            entries.removeFirst(min(purge.index - base.index, entries.count))
            base = purge
        }
        if let hardState = batch.hardState { self.hardState = hardState }
    }

    func applying(_ batches: [StorageBatch]) -> StorageModel {
        var model = self
        for batch in batches { model.apply(batch) }
        return model
    }

    /// Returns what a storage must recover.
    func recovered() throws -> RecoveredLog {
        var recovery = LogRecovery(base: base)
        for entry in entries { try entry.withUnsafeBytes { try recovery.visit($0) } }
        return recovery.finish(hardState: hardState, snapshot: snapshot)
    }
}

extension StorageModel {
    /// Returns the first difference between `storage` and this model in words; nil if there is none.
    /// - Throws: the errors of the storage.
    func difference(from storage: any LogStorage) throws -> String? {
        let wanted = try recovered()
        let found = try storage.recover()
        if found.hardState != wanted.hardState {
            return "the hard state is \(Self.text(found.hardState)) instead of "
                + Self.text(wanted.hardState)
        }
        if found.terms.base != wanted.terms.base || found.terms.last != wanted.terms.last {
            return "the log reaches from \(found.terms.base) to \(found.terms.last) instead of "
                + "from \(wanted.terms.base) to \(wanted.terms.last)"
        }
        if found.terms != wanted.terms { return "the terms are \(found.terms.runs)" }
        if found.configurations != wanted.configurations {
            return
                "the configurations are at \(found.configurations.map(\.id)) instead of "
                + "\(wanted.configurations.map(\.id)), or their content differs"
        }
        if let difference = try differenceOfSnapshot(found.snapshot, from: storage) { return difference }
        if let difference = try differenceOfEntries(from: storage) { return difference }
        return nil
    }

    private func differenceOfSnapshot(_ found: Snapshot?, from storage: any LogStorage) throws -> String? {
        func text(_ snapshot: Snapshot?) -> String { snapshot.map { "(\($0.id))" } ?? "none" }
        let wanted = snapshot
        guard found == wanted else {
            return "the snapshot is \(text(found)) instead of \(text(wanted)), or its content differs"
        }
        guard let wanted else { return nil }
        guard let body = try storage.snapshots?.open(wanted.id) else { return "there are no bodies" }
        var bytes: [UInt8] = []
        while bytes.count < Int(wanted.size) {
            let piece = try body.read(at: UInt64(bytes.count), count: Int(wanted.size) - bytes.count)
            guard !piece.isEmpty else { return "the body of snapshot \(wanted.id) ends at byte \(bytes.count)" }
            bytes += piece
        }
        guard bytes == StorageSamples.body(of: wanted.id) else {
            return "the body of snapshot \(wanted.id) differs from what was written"
        }
        return nil
    }

    private func differenceOfEntries(from storage: any LogStorage) throws -> String? {
        var next = base.index.next
        while next <= last.index {
            let found = try storage.entries(in: next..<last.index.next, maxBytes: .max)
            guard found.count > 0, found.firstIndex == next, found.lastIndex <= last.index else {
                return "entries from \(next) on came as \(found.count) from \(found.firstIndex) on"
            }
            for position in 0..<found.count {
                let index = next + position
                let entry = entries[index - base.index - 1]
                guard found.slice(from: index, maxCount: 1) == entry else {
                    return "entry \(index) differs from what was committed"
                }
            }
            next = found.lastIndex.next
        }
        return nil
    }

    private static func text(_ state: HardState?) -> String {
        guard let state else { return "none" }
        return "(term \(state.term), start \(state.startCounter), commit \(state.commitHint))"
    }
}
