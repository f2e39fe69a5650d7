/// The state of restores through the log: the running one, and the result of the last one.
///
/// A restore begins, sends its entries in numbered chunks, and ends. Until then the entries are gathered beside the
/// present state and are not visible. The final command replaces the present state, at the same index on every node.
/// Each command carries the number of its restore, so that repeating it has no further effect. Only one restore runs at
/// a time, and a new one replaces one that never ended.
struct KeyValueRestoration: Sendable {
    /// A restore that is running.
    struct Pending: Sendable {
        var id: UInt64
        /// The number of the next chunk.
        var next: UInt32 = 0
        var tree = PersistentTree<[UInt8]>()
    }

    /// A restore that has completed.
    struct Ended: Hashable, Sendable {
        var id: UInt64
        /// The number of keys before the restore. `after` is the number of restored keys.
        var before: UInt64
        var after: UInt64
    }

    var pending: Pending?
    var ended: Ended?

    var isEmpty: Bool { pending == nil && ended == nil }

    mutating func begin(_ id: UInt64) -> KeyValueOutput {
        if pending?.id != id {
            pending?.tree.removeAll()
            pending = Pending(id: id)
        }
        return .restoring(next: pending?.next ?? 0)
    }

    /// Adds a chunk of a restore.
    /// - Returns: The number of the next expected chunk. Chunks that were already added, or that come too early, are
    ///   ignored.
    mutating func add(_ entries: [KeyValueEntry], chunk number: UInt32, of id: UInt64) -> KeyValueOutput {
        guard var gathered = pending, gathered.id == id else { return .noRestoration }
        guard number == gathered.next else { return .restoring(next: gathered.next) }
        // Removed meanwhile, so that the tree has one owner and is not copied.
        pending = nil
        for entry in entries {
            gathered.tree.updateValue(entry.value, forKey: ByteKey(entry.key))
        }
        gathered.next += 1
        pending = gathered
        return .restoring(next: gathered.next)
    }

    /// Replaces `tree` with the gathered state if that is complete.
    mutating func end(
        _ id: UInt64, chunks: UInt32, keys: UInt64, replacing tree: inout PersistentTree<[UInt8]>
    ) -> KeyValueOutput {
        if let ended, ended.id == id { return .restored(before: ended.before, after: ended.after) }
        guard let gathered = pending, gathered.id == id else { return .noRestoration }
        guard gathered.next == chunks, gathered.tree.count == Int(clamping: keys) else {
            return .restoring(next: gathered.next)
        }
        let done = Ended(id: id, before: UInt64(tree.count), after: UInt64(gathered.tree.count))
        pending = nil
        tree.removeAll()
        tree = gathered.tree
        ended = done
        return .restored(before: done.before, after: done.after)
    }

    mutating func abandon(_ id: UInt64) -> KeyValueOutput {
        guard pending?.id == id else { return .noRestoration }
        pending?.tree.removeAll()
        pending = nil
        return .ok(existed: true)
    }
}
