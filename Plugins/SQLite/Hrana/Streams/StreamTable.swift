#if SQLite
/// The streams that the leader holds between two requests, by the key in their baton.
///
/// The caller must close the streams that a function returns, unless it uses them.
struct StreamTable {
    private struct Entry {
        let stream: Stream
        let isInTransaction: Bool
        let since: ContinuousClock.Instant
    }

    private let capacity: Int
    private var entries: [UInt128: Entry] = [:]

    init(capacity: Int) { self.capacity = capacity }

    var count: Int { entries.count }

    /// Adds a stream. A full table evicts the one that has been idle the longest, preferably outside a transaction.
    mutating func insert(
        _ stream: Stream, key: UInt128, isInTransaction: Bool, at now: ContinuousClock.Instant
    ) -> Stream? {
        let evicted = entries.count < capacity ? nil : leastNeeded.flatMap { remove($0) }
        entries[key] = Entry(stream: stream, isInTransaction: isInTransaction, since: now)
        return evicted
    }

    private var leastNeeded: UInt128? {
        func rank(_ entry: Entry) -> (Int, ContinuousClock.Instant) { (entry.isInTransaction ? 1 : 0, entry.since) }
        return entries.min { rank($0.value) < rank($1.value) }?.key
    }

    mutating func remove(_ key: UInt128) -> Stream? { entries.removeValue(forKey: key)?.stream }

    /// Removes the streams that have had no request after `time`.
    mutating func removeAll(idleSince time: ContinuousClock.Instant) -> [Stream] {
        entries.filter { $0.value.since <= time }.keys.compactMap { remove($0) }
    }
}
#endif
