import DequeModule
import RaftMembership

/// A cache of the most recent entries, bounded in bytes. It serves the state machine and the peers that are up to date.
struct EntryCache: Hashable, Sendable {
    private var batches = Deque<EntryBatch>()
    private(set) var byteCount = 0

    /// The first index in the cache; nil if the cache is empty.
    var firstIndex: LogIndex? { batches.first?.firstIndex }

    mutating func append(_ batch: EntryBatch) {
        guard !batch.isEmpty else { return }
        assert(batches.last.map { $0.lastIndex.next == batch.firstIndex } ?? true, "the cache has no gaps")
        batches.append(batch)
        byteCount += batch.byteCount
    }

    mutating func truncate(after index: LogIndex) {
        while let last = batches.last, last.lastIndex > index {
            batches.removeLast()
            byteCount -= last.byteCount
            if last.firstIndex <= index {
                append(last.prefix(through: index))
                break
            }
        }
    }

    /// Evicts the oldest entries while the cache has more than `limit` bytes. Entries after `index` are not on disk
    /// yet, so they stay.
    mutating func evict(downTo limit: Int, through index: LogIndex) {
        while byteCount > limit, !batches.isEmpty, batches[0].lastIndex <= index {
            byteCount -= batches.removeFirst().byteCount
        }
    }

    /// Evicts the two oldest batches, unless the cache is small or they have entries after `index`.
    ///
    /// Each pulse does this. Its batch takes several times its bytes in memory, so an idle node would otherwise grow
    /// far beyond the limit (rule H5).
    mutating func shrink(through index: LogIndex) {
        guard batches.count > 256 else { return }
        evict(downTo: 0, through: min(index, batches[1].lastIndex))
    }

    /// Returns entries from `index` on, within the limits; nil if that entry is not in the cache. The first entry is
    /// returned even if it exceeds `maxBytes`. Small neighbouring batches are joined, so that one request carries
    /// several of them.
    func entries(from index: LogIndex, maxCount: Int, maxBytes: Int) -> EntryBatch? {
        // The usual case: the caller wants exactly the last batch.
        if let last = batches.last, last.firstIndex == index, last.count <= maxCount, last.byteCount <= maxBytes {
            return last
        }
        guard let position = position(of: index) else { return nil }
        let first = batches[position].slice(from: index, maxCount: maxCount, maxBytes: maxBytes)
        if first.lastIndex < batches[position].lastIndex || position + 1 == batches.count { return first }
        if first.count >= maxCount || first.byteCount >= 32 << 10 { return first }
        var parts = [first]
        var count = first.count
        var bytes = first.byteCount
        for next in batches[(position + 1)...] {
            guard count < maxCount, bytes < maxBytes else { break }
            let part = next.slice(from: next.firstIndex, maxCount: maxCount - count, maxBytes: maxBytes - bytes)
            // A slice has at least one entry, even if that entry is too large.
            guard bytes + part.byteCount <= maxBytes else { break }
            parts.append(part)
            count += part.count
            bytes += part.byteCount
            if part.count < next.count { break }
        }
        return EntryBatch.joining(parts)
    }

    func recount(into recount: inout Recount) {
        recount.compare("cached bytes", byteCount, with: batches.reduce(0) { $0 + $1.byteCount })
    }

    private func position(of index: LogIndex) -> Int? {
        guard let firstIndex, index >= firstIndex, let last = batches.last, index <= last.lastIndex
        else { return nil }
        var low = 0
        var high = batches.count - 1
        // The entry is nearly always in one of the last batches. Checking these first avoids a search through cold
        // memory.
        for position in stride(from: high, through: max(low, high - 3), by: -1)
        where batches[position].firstIndex <= index {
            return position
        }
        while low < high {
            let middle = (low + high + 1) / 2
            if batches[middle].firstIndex <= index {
                low = middle
            } else {
                high = middle - 1
            }
        }
        return low
    }
}
