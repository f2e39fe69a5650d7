import RaftCore
import RaftMembership

/// The changes that are in the write-ahead log and not yet in LMDB (rule D13).
///
/// Entries below the lowest index that waits are read from LMDB, and all others from here.
struct PendingChanges: Sendable {
    /// The state of the log after all changes.
    var state: LogState
    /// The last hard state that waits.
    private(set) var hardState: HardState?
    /// The entries that wait, consecutive and oldest first, with the numbers of their records.
    private var parts: [(record: UInt64, entries: EntryBatch)] = []

    /// The last record with changes.
    private var lastRecord: UInt64 = 0

    init(_ state: LogState) { self.state = state }

    /// The lowest index that waits, or nil if no entries wait.
    var firstIndex: LogIndex? { parts.first?.entries.firstIndex }

    /// The index from which on the entries in LMDB are outdated; nil if LMDB has all changes.
    var outdatedFrom: LogIndex? { lastRecord == 0 ? nil : firstIndex ?? state.record.last.index.next }

    /// Adds a batch without repairs.
    /// - Parameter state: The state of the log after the batch.
    mutating func add(_ batch: StorageBatch, of record: UInt64, leadingTo state: LogState) {
        if let index = batch.truncateAfter { truncate(after: index) }
        if !batch.entries.isEmpty { parts.append((record, batch.entries)) }
        // A base after the last entry empties the log.
        if let base = batch.purgeThrough, let last = parts.last, last.entries.lastIndex <= base.index { parts = [] }
        if let hardState = batch.hardState { self.hardState = hardState }
        self.state = state
        lastRecord = record
    }

    private mutating func truncate(after index: LogIndex) {
        while let last = parts.last, last.entries.lastIndex > index {
            parts.removeLast()
            let kept = last.entries.prefix(through: index)
            if !kept.isEmpty { parts.append((last.record, kept)) }
        }
    }

    /// Forgets the changes that LMDB has.
    /// - Parameter record: The last record that was copied.
    mutating func drop(through record: UInt64) {
        if lastRecord <= record {
            lastRecord = 0
            hardState = nil
        }
        // Later records have only appended to these, or removed some of them.
        parts.removeFirst(parts.firstIndex { $0.record > record } ?? parts.count)
    }

    /// Returns the position of an entry that waits.
    func position(of index: LogIndex) -> LogID? {
        part(with: index).map { parts[$0].entries.id(at: index - parts[$0].entries.firstIndex) }
    }

    /// Returns entries from `range.lowerBound` on, as `LogStorage.entries` does; none if that entry does not wait.
    func entries(in range: Range<LogIndex>, maxBytes: Int) -> EntryBatch {
        var found: [EntryBatch] = []
        var size = 0
        var next = range.lowerBound
        var position = part(with: next)
        while let here = position, here < parts.count, next < range.upperBound, found.isEmpty || size < maxBytes {
            let piece = parts[here].entries.slice(
                from: next, maxCount: range.upperBound - next, maxBytes: maxBytes - size)
            // The first entry of a slice may be larger than the limit.
            if !found.isEmpty, size + piece.byteCount > maxBytes { break }
            found.append(piece)
            size += piece.byteCount
            next = piece.lastIndex.next
            if next <= parts[here].entries.lastIndex { break }
            position = here + 1
        }
        return EntryBatch.joining(found)
    }

    /// Calls `body` with the bytes of each entry that waits, from `index` on; not at all if that entry does not wait.
    func forEachEntry(from index: LogIndex, _ body: (UnsafeRawBufferPointer) throws -> Void) rethrows {
        guard let start = part(with: index) else { return }
        for part in parts[start...] {
            for position in max(0, index - part.entries.firstIndex)..<part.entries.count {
                try part.entries.withUnsafeBytes(ofEntryAt: position, body)
            }
        }
    }

    /// Returns the position in `parts` of the entry at `index`.
    private func part(with index: LogIndex) -> Int? {
        var low = 0
        var high = parts.count
        while low < high {
            let middle = (low + high) / 2
            if parts[middle].entries.lastIndex < index { low = middle + 1 } else { high = middle }
        }
        return low < parts.count && parts[low].entries.firstIndex <= index ? low : nil
    }
}
