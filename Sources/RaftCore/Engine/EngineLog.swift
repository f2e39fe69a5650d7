package import RaftMembership

/// The engine's in-memory view of the log: the terms of all entries, a cache of recent entries, and the durable prefix.
///
/// It tracks three of the five watermarks (rule D6): *accepted* (`last`), *submitted* (each accepted entry has a write)
/// and *flushed* (durable without a gap from the start). A truncation lowers all three at once. When a write completes,
/// only the entries of that write can raise *flushed*.
package struct EngineLog: Hashable, Sendable {
    /// A write that storage has not confirmed.
    struct PendingWrite: Hashable, Sendable {
        var id: WriteID
        /// The first index of this write that is still part of the log; nil if none is.
        var firstIndex: LogIndex?
        /// Whether the write changes the term, the vote or the identity.
        var changesHardState: Bool
        /// Whether the disk had no space for the write. Another write must then carry its content (rule D4).
        var isRejected = false
    }

    package private(set) var terms: TermRuns
    private(set) var cache = EntryCache()
    private(set) var pendingWrites: [PendingWrite] = []
    /// The last index up to which all entries are durable in their current form.
    package private(set) var flushed: LogIndex
    private var lastWrite = WriteID(rawValue: 0)
    /// The number of bytes of all entries appended since the start.
    var appendedBytes: UInt64 = 0
    /// Corrupt entries after the valid log. They do not count until a leader has resent them (rule D3).
    package private(set) var corruption: CorruptTail?
    /// Consecutive entries that are all pulses: the last such run with which the log has ended since the start.
    private var pulses = LogIndex.zero..<LogIndex.zero

    init(_ recovered: RecoveredLog) {
        terms = recovered.terms
        corruption = recovered.corruption
        flushed = terms.last.index
    }

    package var last: LogID { terms.last }
    package var base: LogID { terms.base }
    /// The last entry that this node has had. A corrupt entry is not a lost one (rule D3).
    var end: LogIndex { max(last.index, corruption?.lastIndex ?? .zero) }

    /// Whether a write is pending that changes the term, the vote or the identity.
    var isHardStatePending: Bool { pendingWrites.contains { $0.changesHardState } }

    /// Adds entries after the last one, in memory only. The caller must then call `submit`.
    mutating func append(_ batch: EntryBatch) {
        guard !batch.isEmpty else { return }
        precondition(batch.firstIndex == last.index.next, "entries are appended in order")
        let firstTerm = batch.term(at: 0)
        if firstTerm == batch.term(at: batch.count - 1) {
            terms.append(term: firstTerm, count: batch.count)
        } else {
            for position in 0..<batch.count {
                terms.append(batch.id(at: position))
            }
        }
        cache.append(batch)
        appendedBytes += UInt64(batch.byteCount)
        if !batch.isPlain {
            recordPulses(endOf: batch)
        }
    }

    @inline(never)
    private mutating func recordPulses(endOf batch: EntryBatch) {
        var position = batch.count
        while position > 0, batch.kind(at: position - 1) == .pulse {
            position -= 1
        }
        guard position < batch.count else { return }
        let first = batch.firstIndex + position
        pulses = (first == pulses.upperBound ? pulses.lowerBound : first)..<batch.lastIndex.next
        cache.shrink(through: flushed)
    }

    /// The last entry that is not known to be a pulse.
    var lastChange: LogIndex { pulses.contains(last.index) ? LogIndex(pulses.lowerBound.rawValue - 1) : last.index }

    /// Returns whether there are entries after `index` up to `last`, and all are known to be pulses (rule H5).
    package func hasOnlyPulses(after index: LogIndex, through last: LogIndex) -> Bool {
        index < last && pulses.contains(index.next) && pulses.contains(last)
    }

    /// Removes the entries that a snapshot covers, up to a position in the log.
    mutating func purge(through position: LogID) { terms.purge(through: position) }

    /// Removes the corrupt entries up to `index`, which are valid again.
    mutating func repair(through index: LogIndex) { corruption?.removeFirst(through: index) }

    mutating func dropCorruption() { corruption = nil }

    /// Replaces the whole log with a snapshot. Nothing is durable until the write of the snapshot is. The caller must
    /// then call `submit` for a write that contains the whole new log.
    mutating func reset(to snapshot: Snapshot) {
        terms = TermRuns(base: snapshot.last)
        cache = EntryCache()
        pulses = LogIndex.zero..<LogIndex.zero
        flushed = .zero
        for write in pendingWrites.indices {
            pendingWrites[write].firstIndex = nil
        }
    }

    mutating func truncate(after index: LogIndex) {
        terms.truncate(after: index)
        cache.truncate(after: index)
        pulses = pulses.clamped(to: LogIndex.zero..<index.next)
        flushed = min(flushed, index)
        for position in pendingWrites.indices {
            if let first = pendingWrites[position].firstIndex, first > index {
                pendingWrites[position].firstIndex = nil
            }
        }
    }

    /// The first entry that the disk rejected; nil if every entry is durable or being written.
    var firstRejected: LogIndex? { pendingWrites.lazy.filter(\.isRejected).compactMap(\.firstIndex).min() }

    /// Whether a write that contains entries is pending.
    var isWritingEntries: Bool { pendingWrites.contains { $0.firstIndex != nil && !$0.isRejected } }

    /// Records that storage rejected a write.
    mutating func rejected(_ id: WriteID) {
        guard let position = pendingWrites.firstIndex(where: { $0.id == id }) else { return }
        pendingWrites[position].isRejected = true
        forgetRejected()
    }

    /// Returns the content of one write that replaces all writes with entries from `first` on: every entry from there
    /// to the end. All of them are in memory, because the cache keeps entries that are not on disk.
    /// - Returns: the entries, and whether a replaced write would have changed the term, the vote or the identity.
    mutating func gatherUnwritten(from first: LogIndex) -> (entries: EntryBatch, changesHardState: Bool) {
        var changesHardState = false
        for position in pendingWrites.indices {
            guard let index = pendingWrites[position].firstIndex, index >= first else { continue }
            pendingWrites[position].firstIndex = nil
            guard pendingWrites[position].isRejected else { continue }
            changesHardState = changesHardState || pendingWrites[position].changesHardState
            pendingWrites[position].changesHardState = false
        }
        forgetRejected()
        return (EntryBatch.joining(batches(from: first)), changesHardState)
    }

    private func batches(from first: LogIndex) -> [EntryBatch] {
        var batches: [EntryBatch] = []
        var next = max(first, base.index.next)
        while next <= last.index, let batch = cachedEntries(from: next, maxCount: .max) {
            batches.append(batch)
            next = batch.lastIndex.next
        }
        return batches
    }

    /// The number of bytes of the entries that the disk rejected.
    var rejectedBytes: Int {
        firstRejected.map { batches(from: $0).reduce(0) { $0 + $1.byteCount } } ?? 0
    }

    private mutating func forgetRejected() {
        pendingWrites.removeAll { $0.isRejected && $0.firstIndex == nil && !$0.changesHardState }
    }

    /// Registers a write whose entries begin at `firstIndex`, and returns its identifier.
    mutating func submit(firstIndex: LogIndex?, changesHardState: Bool) -> WriteID {
        lastWrite.rawValue += 1
        pendingWrites.append(
            PendingWrite(id: lastWrite, firstIndex: firstIndex, changesHardState: changesHardState))
        return lastWrite
    }

    /// Records that a write is durable. Returns false if the write was not pending.
    mutating func persisted(_ id: WriteID) -> Bool {
        guard let position = pendingWrites.firstIndex(where: { $0.id == id }) else { return false }
        pendingWrites.removeElement(at: position)
        // The durable part ends before the lowest entry that is still being written (rule L11).
        var lowest = last.index.next
        for write in pendingWrites {
            if let first = write.firstIndex {
                lowest = min(lowest, first)
            }
        }
        flushed = lowest.previous
        assert(flushed <= last.index, "only entries of the log are durable (D6)")
        return true
    }

    mutating func evict(downTo limit: Int) { cache.evict(downTo: limit, through: flushed) }
}

extension EngineLog {
    /// Returns entries from `index` on that are still in memory; nil if the entry at `index` is not.
    package func cachedEntries(from index: LogIndex, maxCount: Int) -> EntryBatch? {
        cache.entries(from: index, maxCount: maxCount, maxBytes: .max)
    }

    /// Returns whether the cache has all entries from `index` on.
    func isCached(_ index: LogIndex) -> Bool { cache.firstIndex.map { $0 <= index } ?? false }

    /// Returns the highest index up to which this log may match one that has the entry `theirs` (rule L6).
    func lastPossibleMatch(with theirs: LogID) -> LogIndex {
        let index = min(theirs.index, last.index)
        guard let own = terms.term(at: index), own > theirs.term else { return index }
        return min(index, terms.lastIndex(withTermAtMost: theirs.term))
    }
}
