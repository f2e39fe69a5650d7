/// An ordered map from keys to values with revisions, transactions and leases, as a replicated state machine.
///
/// The semantics are those of etcd. The state machine is a value type: equal commands give equal outputs and states on
/// every node. A copy costs a few references. Another thread may read it while the state machine changes, and the next
/// write copies only the path to one leaf.
///
/// By itself it keeps everything in memory. As the reader of a ``KeyValueDatabase`` it reads values from files. So a
/// function that returns values throws a ``KeyValueError`` for a bad request, and `StorageError` code `corrupt` for a
/// bad file.
public struct KeyValueMachine: Sendable {
    var state = StoreState()
    var retention = Retention()
    /// The addresses that gateways have published, in the order of their nodes. A new cluster begins without any.
    @_documentation(visibility: internal)
    public internal(set) var gateways: [GatewayAddresses] = []
    /// The users, roles and tokens. Set it only in a store that you import; commands change that of a cluster.
    public var access = KeyValueAccess()
    /// Whether all leases get their whole time to live at the next entry.
    var renewsLeases = false
    /// The wall clock at the last restore or recovery, as a revision; 0 if there was none.
    var restartedAt: Int64 = 0
    /// The log's time of the entry that is applied, in nanoseconds.
    var now: Int64 = 0
    /// The recorder of events; nil until a node has given its tracer.
    var reporter: StoreReporter?
    /// The writer of the files; nil for a store in memory.
    var checkpointer: WeakCheckpointer?

    /// The amount by which a restore raises the revision, at least.
    static var restoreStep: Revision { 1_000_000_000 }
    /// The highest revision to which a clock leads; a right one reaches it in 2057.
    ///
    /// Some clients, such as those in Lua, keep only 14 digits. This leaves them headroom even after a wrong clock.
    private static var highestClockRevision: Revision { 98_000_000_000_000 }
    /// The number of leases and their keys after which a tick stops to end leases. That takes a few milliseconds.
    private static var expiriesPerTick: Int { 2000 }

    /// Creates a state machine without keys, at revision 1.
    public init() {}

    /// Creates a state machine that packs its values into arrays of about this size, in place of 1 MiB.
    ///
    /// No result depends on the size. Tests use a small one, so that few commands cause much packing.
    public init(segmentBytes: Int) { state.keys = KeySpace(values: ValueStore(segmentBytes: segmentBytes)) }

    /// A copy for checkpoints, snapshots and rollbacks. Keeping it does not slow down the writes of the original.
    var withoutTree: KeyValueMachine {
        var copy = self
        copy.state.keys.dropTree()
        return copy
    }

    // MARK: Reading

    /// The current revision.
    public var revision: Revision { state.keys.revision }

    /// The oldest revision that can be read and watched; 0 if nothing was compacted.
    public var compactedRevision: Revision { state.keys.compactedRevision }

    /// The number of keys.
    public var count: Int { state.keys.tree.count }

    /// The store's revisions, sizes and limits. They are maintained incrementally, so reading them is cheap.
    public var status: KeyValueStatus {
        KeyValueStatus(
            revision: revision, compactedRevision: compactedRevision, keys: count, bytes: state.bytes,
            historyBytes: state.keys.historyBytes, leases: state.leases.count, limits: retention.limits)
    }

    /// All items in the order of their keys. Read a large store with ``range(_:cutAt:)`` instead.
    public var items: [KeyValueItem] {
        get throws { try range(RangeRequest(.all), cutAt: .max).items }
    }

    /// All leases in the order of their IDs, without their keys.
    public var leases: [KeyValueLease] {
        var found: [KeyValueLease] = []
        state.leases.scan { lease in
            found.append(describe(lease, withKeys: false))
            return true
        }
        return found
    }

    /// Returns one page of a range. ``RangeRequest/next(after:)`` asks for the next one.
    /// - Parameter bytes: The size of the items at which the page ends.
    public func range(
        _ request: RangeRequest, cutAt bytes: Int = KeyValueLimits.pageBytes
    ) throws -> RangeResult {
        try request.span.validate()
        try state.keys.check(readable: request.revision)
        var work = 0
        return try state.keys.range(request, cutAt: bytes, work: &work).result
    }

    /// Runs a transaction that has only ranges.
    /// - Parameters:
    ///   - bytes: The size of the items above which it is rejected; nil for ``KeyValueLimits/resultBytes``.
    ///   - keys: The work above which it is rejected; nil for a hundred times ``KeyValueLimits/visitedKeys``.
    public func read(
        _ transaction: KeyValueTransaction, atMost bytes: Int? = nil, visitingAtMost keys: Int? = nil
    ) throws -> TransactionResult {
        var limits = retention.limits
        limits.sizeBytes = 0
        var plan = try TransactionPlan(
            transaction, on: state, limits: limits, visitLimit: keys ?? KeyValueLimits.visitedKeysOfQuery)
        guard transaction.isReadOnly else {
            throw KeyValueError(.notReadOnly, "a query cannot put or delete; propose the transaction as a command")
        }
        if let bytes { plan.budget = bytes }
        var copy = state
        return try plan.run(on: &copy)
    }

    /// Returns the keys of a lease in order, up to the one with which they reach `bytes`.
    public func keys(of lease: LeaseID, cutAt bytes: Int = .max) -> [[UInt8]] {
        state.leases.keys(of: lease, cutAt: bytes)
    }

    /// Returns a lease, or nil if it does not exist.
    public func lease(_ id: LeaseID, withKeys: Bool = false) -> KeyValueLease? {
        state.leases[id].map { describe($0, withKeys: withKeys) }
    }

    func result(of query: KeyValueQuery) throws -> KeyValueAnswer {
        switch query {
        case .range(let request): return .range(try range(request))
        case .transaction(let transaction): return .transaction(try read(transaction))
        case .lease(let id, let withKeys): return .lease(lease(id, withKeys: withKeys), revision: revision)
        case .watch: return .watch(.created(at: revision))
        case .leases(let after):
            var ids: [LeaseID] = []
            state.leases.scan(after: after) { lease in
                ids.append(lease.id)
                return ids.count <= KeyValueLimits.batchCount
            }
            let page = Array(ids.prefix(KeyValueLimits.batchCount))
            return .leases(page, more: ids.count > page.count, revision: revision)
        case .status: return .status(status)
        }
    }

    private func describe(_ lease: LeaseTable.Lease, withKeys: Bool) -> KeyValueLease {
        KeyValueLease(
            id: lease.id, timeToLive: .nanoseconds(lease.timeToLive), deadline: .nanoseconds(lease.deadline),
            keyCount: state.leases.keyCount(of: lease.id),
            keys: withKeys ? state.leases.keys(of: lease.id, cutAt: KeyValueLimits.pageBytes) : [])
    }

    // MARK: Writing

    mutating func execute(_ command: KeyValueCommand) throws -> KeyValueOutput {
        try commit { store in try store.change(by: command) }
    }

    mutating func execute(_ put: PlainPut) throws -> KeyValueOutput {
        try commit { store in
            let caller = store.access.isEnabled ? put.caller : nil
            if let caller { try store.check(put, of: caller) }
            try store.retention.limits.check(value: put.value.count)
            try store.state.checkQuota(store.retention.limits.sizeBytes)
            if let caller { store.access.renewToken(of: caller, at: store.now) }
            store.state.write(put.key, value: put.value, lease: nil)
            return .put(PutResult(revision: store.state.keys.pendingRevision))
        }
    }

    /// Makes the change of a command, and does a share of the compaction that fits its size.
    @inline(__always)
    private mutating func commit(
        _ change: (inout Self) throws -> KeyValueOutput
    ) throws -> KeyValueOutput {
        let before = (revision: revision, bytes: state.bytes, historyBytes: state.keys.historyBytes)
        let output = try change(&self)
        state.keys.commit()
        if revision > max(before.revision, compactedRevision) {
            retention.record(revisionsFrom: before.revision + 1, at: now)
        }
        // A change counts for at least `versionOverhead` bytes, and takes two steps. So this frees more than was added.
        let added = max(0, state.bytes - before.bytes, state.keys.historyBytes - before.historyBytes)
        retention.sweep(&state, steps: min(4 * added / KeyValueLimits.versionOverhead, Retention.maximumSteps), at: now)
        reporter?.committed(compactedRevision: state.keys.compactedRevision, at: now)
        if state.keys.values.isInMemory, state.keys.values.isCheckpointDue { try state.keys.checkpointInMemory() }
        return output
    }

    private mutating func change(by command: KeyValueCommand) throws -> KeyValueOutput {
        let limits = retention.limits
        switch command {
        case .put(let put):
            try put.validate(within: limits)
            try state.check(put, sizeLimit: limits.sizeBytes)
            // The value may be from a time with higher limits.
            if put.returnsPrevious, state.keys.find(put.key)?.size ?? 0 > limits.resultBytes {
                throw KeyValueError.resultTooLarge
            }
            return .put(try state.put(put))
        case .delete(let delete):
            try delete.span.validate()
            var budget = limits.resultBytes
            return .delete(try state.delete(delete, budget: &budget))
        case .transaction(let transaction):
            var plan = try TransactionPlan(transaction, on: state, limits: limits)
            return .transaction(try plan.run(on: &state))
        case .compact(let wanted):
            guard wanted > compactedRevision else { throw KeyValueError.compacted(wanted, at: compactedRevision) }
            try state.keys.check(readable: wanted)
            state.keys.compact(to: wanted)
            reporter?.historyCompacted(to: wanted, reason: "request")
            retention.sweep(&state, steps: Retention.maximumSteps, at: now)
        case .compactThrough(let last):
            guard last >= max(1, compactedRevision) else { throw KeyValueError.compacted(last, at: compactedRevision) }
            try state.keys.check(readable: last)
            state.keys.compact(through: last)
            reporter?.historyCompacted(to: last + 1, reason: "request")
            retention.sweep(&state, steps: Retention.maximumSteps, at: now)
        case .grant(let id, let timeToLive): return try grant(id, timeToLive: timeToLive)
        case .revoke(let id):
            guard state.leases[id] != nil else { throw KeyValueError.leaseNotFound(id) }
            state.revoke(id)
        case .keepAlive(let ids):
            return .renewed(ids.map { state.leases.renew($0, at: now).map { .nanoseconds($0) } }, revision: revision)
        case .setLimits(let new):
            try new.validate()
            retention.set(new, for: state.keys, at: now)
        case .publish(let gateway): try gateways.publish(gateway)
        case .tick:
            // Before leases end, so that their revisions are not taken for old ones.
            retention.tick(&state, at: now)
            expireDueLeases()
            access.tokens.tick(at: now)
        case .access(let change): try access.apply(change, at: now)
        case .checked(let command, let caller):
            try check(command, of: caller)
            let output = try change(by: command)
            caller.bytes.withUnsafeBytes { access.renewToken(of: $0, at: now) }
            return output
        }
        return .done(revision: revision)
    }

    private mutating func grant(_ wanted: LeaseID?, timeToLive: Duration) throws -> KeyValueOutput {
        let timeToLive = try KeyValueLimits.granted(timeToLive)
        try state.checkQuota(retention.limits.sizeBytes)
        let id = LeaseID(stored: wanted?.rawValue ?? 0) ?? state.leases.chooseID(at: now)
        guard state.leases[id] == nil else {
            throw KeyValueError(.leaseExists, "lease \(id) exists already; choose another number, or none")
        }
        let lease = LeaseTable.Lease(id: id, timeToLive: timeToLive, deadline: now.addingClamped(timeToLive))
        state.leases.set(lease)
        return .granted(describe(lease, withKeys: false), revision: revision)
    }

    private mutating func expireDueLeases() {
        var work = 0
        var named = 0
        var others = (leases: 0, keys: 0)
        while work < Self.expiriesPerTick, let (deadline, id) = state.leases.earliest, deadline <= now {
            let keys = state.revoke(id)
            work += 1 + keys
            if named < StoreReporter.namedLeases {
                named += 1
                reporter?.leaseExpired(id, keys: keys, revision: revision)
            } else {
                others.leases += 1
                others.keys += keys
            }
        }
        if others.leases > 0 { reporter?.moreLeasesExpired(others.leases, keys: others.keys, revision: revision) }
    }

    // MARK: Restoring

    /// Makes this state the start of a new history.
    mutating func restart(at wallClock: Duration) {
        let clock = Self.clockRevision(at: wallClock)
        // Soon after a restore, the step leads beyond the clock, and alone would give two restores of one backup the
        // same revision. So the time since then counts too; only by half, so that the clock catches up.
        let elapsed = restartedAt > 0 ? max(0, clock - restartedAt) : 0
        let byClock = min(max(clock, revision + Self.restoreStep + elapsed / 2), Self.highestClockRevision)
        restartedAt = clock
        state.keys.jump(to: max(revision + Self.restoreStep, byClock))
        // The lost history may have chosen numbers for leases whose holders still renew them.
        state.leases.chosen &+= revision &+ wallClock.clampedNanoseconds
        retention = Retention(limits: retention.limits)
        renewsLeases = state.leases.count > 0
        // The lost history may have revoked some of them.
        access.tokens = TokenTable()
    }

    /// Returns the revision of a time since 1970. It counts 100,000 in a second, from the start of 2026 on.
    private static func clockRevision(at wallClock: Duration) -> Revision {
        let start = Duration.seconds(1_767_225_600)
        return min((max(wallClock, start) - start).clampedNanoseconds / 10_000, highestClockRevision)
    }

    mutating func renewLeases() {
        state.leases.renewAll(at: now)
        renewsLeases = false
    }
}
