/// The state of restores through the log: the running one, and the result of the last one.
///
/// A restore begins, sends its leases and items in numbered chunks, and ends. Until then they are gathered beside the
/// present state and are not visible. The final command replaces the present state, at the same index on every node.
/// Each command carries the number of its restore, so that repeating it has no further effect. Only one restore runs at
/// a time, and a new one replaces one that never ended. A restore that gets no chunk for ten minutes is dropped.
struct KeyValueRestoration: Sendable {
    /// A restore that is running.
    struct Pending: Sendable {
        var id: UInt64
        /// The number of the next chunk.
        var next: UInt32 = 0
        /// The log's time at which the restore is dropped, in nanoseconds.
        var deadline: Int64
        var state = StoreState()
    }

    /// A restore that has completed.
    struct Ended: Hashable, Sendable {
        var id: UInt64
        /// The number of keys before the restore. `after` is the number of restored keys.
        var before: UInt64
        var after: UInt64
    }

    /// The longest pause of a restore, in nanoseconds.
    private static var timeout: Int64 { 600_000_000_000 }

    var pending: Pending?
    var ended: Ended?

    mutating func begin(_ id: UInt64, at now: Int64) -> KeyValueOutput {
        if pending?.id != id { pending = Pending(id: id, deadline: now.addingClamped(Self.timeout)) }
        return .restoring(next: pending?.next ?? 0)
    }

    /// Adds a chunk of a restore.
    /// - Returns: The number of the next expected chunk. Chunks that were already added, or that come too early, are
    ///   ignored.
    mutating func add(
        _ items: [KeyValueItem], leases: [KeyValueLease], chunk: UInt32, of id: UInt64, sizeLimit: Int, at now: Int64
    ) throws(KeyValueError) -> KeyValueOutput {
        // A copy, so that a refused chunk changes nothing.
        guard var gathered = pending, gathered.id == id else { return .noRestoration }
        guard chunk == gathered.next else { return .restoring(next: gathered.next) }
        try gathered.state.checkRoom(sizeLimit)
        for lease in leases where lease.id != 0 {
            let timeToLive = try KeyValueLimits.granted(lease.timeToLive)
            gathered.state.leases.set(LeaseTable.Lease(id: lease.id, timeToLive: timeToLive, deadline: 0))
        }
        for item in items {
            try PutRequest(key: item.key, value: item.value).checkForm()
            var header = KeyVersion.Header()
            header.createRevision = item.createRevision
            header.modRevision = item.modRevision
            header.version = item.version
            header.lease = item.lease?.rawValue ?? 0
            guard item.createRevision > 0, item.version > 0, item.modRevision <= KeySpace.highestRevision,
                item.key.withUnsafeBytes({ gathered.state.load(header, key: $0, value: item.value) })
            else { throw .malformed("has an item that is repeated, has impossible revisions, or lacks its lease") }
            // The puts of one transaction can take a lease above its limit.
            let most = KeyValueLimits.leaseKeys + KeyValueLimits.nestedOperations
            if let lease = item.lease, gathered.state.leases.keyCount(of: lease) > most { throw .leaseFull(lease) }
        }
        gathered.next &+= 1
        gathered.deadline = now.addingClamped(Self.timeout)
        pending = gathered
        return .restoring(next: gathered.next)
    }

    /// Ends a restore if it is complete.
    /// - Returns: The output, and the gathered state if it is to replace the one that has `before` keys.
    mutating func end(_ id: UInt64, chunks: UInt32, keys: UInt64, before: Int) -> (KeyValueOutput, StoreState?) {
        if let ended, ended.id == id { return (.restored(before: ended.before, after: ended.after), nil) }
        guard let gathered = pending, gathered.id == id else { return (.noRestoration, nil) }
        guard gathered.next == chunks, gathered.state.keys.tree.count == keys else {
            return (.restoring(next: gathered.next), nil)
        }
        pending = nil
        ended = Ended(id: id, before: UInt64(before), after: keys)
        return (.restored(before: UInt64(before), after: keys), gathered.state)
    }

    /// Drops a restore whose sender has gone.
    mutating func expire(at now: Int64) {
        if let deadline = pending?.deadline, deadline <= now { pending = nil }
    }

    /// - Returns: Whether the restore was running.
    mutating func abandon(_ id: UInt64) -> Bool {
        guard pending?.id == id else { return false }
        pending = nil
        return true
    }
}
