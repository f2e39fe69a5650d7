import RaftCore
import RaftKeyValue

/// The key-value store as a specification. It keeps a whole copy of the keys for each revision, and shares no logic
/// with the plugin.
struct KeyValueModel {
    /// The state of the store between two commands, apart from its history.
    struct State {
        var revision: Revision = 1
        var compacted: Revision = 0
        var leases: [LeaseID: Lease] = [:]
    }

    struct Lease {
        var timeToLive: Duration
        /// The end, in the log's time.
        var deadline: Duration
    }

    /// The keys in order, and the changes that led to them.
    private struct Version {
        var items: [KeyValueItem] = []
        var events: [KeyValueEvent] = []
    }

    private(set) var state = State()
    /// The versions by revision. Compaction removes none, so that all earlier answers can be checked.
    private var versions = [Version(), Version()]

    /// Returns the changes of a revision, each with the item before it.
    func events(of revision: Revision) -> [KeyValueEvent] { versions[Int(revision)].events }

    func items(at revision: Revision) -> [KeyValueItem] { versions[Int(revision)].items }

    // MARK: Commands

    /// Applies a command at the log's `time`.
    mutating func apply(_ command: KeyValueCommand, at time: Duration) throws(Refusal) -> KeyValueOutput {
        switch command {
        case .put(let request): return try write(.put(request))
        case .delete(let request): return try write(.delete(request))
        case .transaction(let request): return try write(.transaction(request))
        case .compact(let revision): try compact(to: revision)
        case .grant(let id?, let asked):
            guard state.leases[id] == nil else { throw Refusal(.leaseExists) }
            let timeToLive = max(asked, .seconds(2))
            state.leases[id] = Lease(timeToLive: timeToLive, deadline: time + timeToLive)
            return .granted(
                KeyValueLease(id: id, timeToLive: timeToLive, deadline: time + timeToLive), revision: state.revision)
        case .revoke(let id): try end(id)
        case .keepAlive(let ids):
            for id in ids { if let lease = state.leases[id] { state.leases[id]?.deadline = time + lease.timeToLive } }
            return .renewed(ids.map { state.leases[$0]?.timeToLive }, revision: state.revision)
        case .tick:
            let due = state.leases.filter { $0.value.deadline <= time }
            for (id, _) in due.sorted(by: { ($0.value.deadline, $0.key) < ($1.value.deadline, $1.key) }) { try end(id) }
        case .setLimits: break
        default: preconditionFailure("the workload does not propose \(command)")
        }
        return .done(revision: state.revision)
    }

    mutating func compact(to revision: Revision) throws(Refusal) {
        guard revision > state.compacted else { throw Refusal(.compacted, state.compacted) }
        guard revision <= state.revision else { throw Refusal(.futureRevision, state.revision) }
        state.compacted = revision
    }

    /// Ends a lease, and deletes its keys in one revision.
    private mutating func end(_ lease: LeaseID) throws(Refusal) {
        guard state.leases.removeValue(forKey: lease) != nil else { throw Refusal(.leaseNotFound) }
        var next = Version(items: items(at: state.revision))
        for item in next.items where item.lease == lease { remove(item, from: &next, after: state) }
        commit(next)
    }

    private mutating func write(_ operation: KeyValueOperation) throws(Refusal) -> KeyValueOutput {
        var next = Version(items: items(at: state.revision))
        let result = try run(operation, on: &next, after: state)
        commit(next)
        switch result {
        case .put(let result): return .put(result)
        case .delete(let result): return .delete(result)
        case .transaction(let result): return .transaction(result)
        case .range: preconditionFailure("no command is a range")
        }
    }

    private mutating func commit(_ next: Version) {
        guard !next.events.isEmpty else { return }
        versions.append(next)
        state.revision += 1
    }

    // MARK: Queries

    /// Returns the answer that the store gives in `state`, which may be an earlier one.
    func answer(_ query: KeyValueQuery, in state: State) throws(Refusal) -> KeyValueAnswer {
        var version = Version(items: items(at: state.revision))
        switch query {
        case .range(let request): return .range(try range(request, in: version, after: state))
        case .transaction(let request): return .transaction(try run(request, on: &version, after: state))
        case .lease(let id, let withKeys):
            let keys = version.items.filter { $0.lease == id }.map(\.key)
            let lease = state.leases[id].map {
                KeyValueLease(
                    id: id, timeToLive: $0.timeToLive, deadline: $0.deadline, keyCount: keys.count,
                    keys: withKeys ? keys : [])
            }
            return .lease(lease, revision: state.revision)
        case .leases(nil): return .leases(state.leases.keys.sorted(), more: false, revision: state.revision)
        default: preconditionFailure("the workload does not ask \(query)")
        }
    }

    // MARK: Operations

    /// Runs an operation on `next`. Comparisons and checks see `state`, the one before the command.
    private func run(
        _ operation: KeyValueOperation, on next: inout Version, after state: State
    ) throws(Refusal) -> OperationResult {
        switch operation {
        case .range(let request): return .range(try range(request, in: next, after: state))
        case .put(let request): return .put(try put(request, on: &next, after: state))
        case .transaction(let request): return .transaction(try run(request, on: &next, after: state))
        case .delete(let request):
            let found = next.items.filter { request.span.covers($0.key) }
            for item in found { remove(item, from: &next, after: state) }
            return .delete(
                DeleteResult(
                    revision: revision(of: next, after: state), deleted: found.count,
                    previous: request.returnsPrevious ? found : []))
        }
    }

    private func revision(of next: Version, after state: State) -> Revision {
        state.revision + (next.events.isEmpty ? 0 : 1)
    }

    private func run(
        _ transaction: KeyValueTransaction, on next: inout Version, after state: State
    ) throws(Refusal) -> TransactionResult {
        let succeeded = transaction.comparisons.allSatisfy { $0.holds(for: items(at: state.revision)) }
        var results: [OperationResult] = []
        for operation in succeeded ? transaction.success : transaction.failure {
            results.append(try run(operation, on: &next, after: state))
        }
        return TransactionResult(revision: revision(of: next, after: state), succeeded: succeeded, results: results)
    }

    private func put(_ request: PutRequest, on next: inout Version, after state: State) throws(Refusal) -> PutResult {
        let old = next.items.first { $0.key == request.key }
        if let lease = request.lease, state.leases[lease] == nil { throw Refusal(.leaseNotFound) }
        if request.keepsValue || request.keepsLease, old == nil { throw Refusal(.keyNotFound) }
        let revision = state.revision + 1
        let item = KeyValueItem(
            key: request.key, value: request.keepsValue ? old?.value ?? [] : request.value,
            createRevision: old?.createRevision ?? revision, modRevision: revision, version: (old?.version ?? 0) + 1,
            lease: request.keepsLease ? old?.lease : request.lease)
        next.items.removeAll { $0.key == item.key }
        next.items.insert(item, at: next.items.count { $0.key.lexicographicallyPrecedes(item.key) })
        next.events.append(KeyValueEvent(.put, item, previous: old))
        return PutResult(revision: revision, previous: request.returnsPrevious ? old : nil)
    }

    private func remove(_ item: KeyValueItem, from next: inout Version, after state: State) {
        next.items.removeAll { $0.key == item.key }
        next.events.append(
            KeyValueEvent(.delete, KeyValueItem(key: item.key, modRevision: state.revision + 1), previous: item))
    }

    private func range(_ request: RangeRequest, in next: Version, after state: State) throws(Refusal) -> RangeResult {
        guard request.revision <= state.revision else { throw Refusal(.futureRevision, state.revision) }
        guard request.revision <= 0 || request.revision >= state.compacted else {
            throw Refusal(.compacted, state.compacted)
        }
        var found = (request.revision > 0 ? items(at: request.revision) : next.items).filter {
            request.span.covers($0.key)
        }
        var result = RangeResult(revision: revision(of: next, after: state), count: found.count)
        if request.countOnly { return result }
        found.removeAll { !request.admits($0) }
        // The sort is stable, so equal items stay in the order of their keys.
        found.sort { request.isDescending ? request.precedes($1, $0) : request.precedes($0, $1) }
        result.items = request.limit > 0 ? Array(found.prefix(request.limit)) : found
        result.more = result.items.count < found.count
        if request.keysOnly { for position in result.items.indices { result.items[position].value = [] } }
        return result
    }
}

/// The part of a refusal that the specification fixes.
struct Refusal: Error, Hashable {
    var code: KeyValueError.Code
    var revision: Revision?

    init(_ code: KeyValueError.Code, _ revision: Revision? = nil) {
        self.code = code
        self.revision = revision
    }

    /// Creates the refusal that a caller has got. One without a value counts as `malformed`, which the model never is.
    init(_ error: RaftError) {
        let value = error.refusal(as: KeyValueError.self)
        self.init(value?.code ?? .malformed, value?.revision)
    }
}

extension KeySpan {
    /// Returns whether the key is in the span, without the plugin's own code for it.
    func covers(_ other: [UInt8]) -> Bool {
        if rangeEnd.isEmpty { return other == key }
        return !other.lexicographicallyPrecedes(key) && (rangeEnd == [0] || other.lexicographicallyPrecedes(rangeEnd))
    }
}

extension RangeRequest {
    fileprivate func admits(_ item: KeyValueItem) -> Bool {
        item.modRevision >= minModRevision && item.createRevision >= minCreateRevision
            && (maxModRevision == 0 || item.modRevision <= maxModRevision)
            && (maxCreateRevision == 0 || item.createRevision <= maxCreateRevision)
    }

    fileprivate func precedes(_ first: KeyValueItem, _ second: KeyValueItem) -> Bool {
        switch sortTarget {
        case .key: first.key.lexicographicallyPrecedes(second.key)
        case .version: first.version < second.version
        case .createRevision: first.createRevision < second.createRevision
        case .modRevision: first.modRevision < second.modRevision
        case .value: first.value.lexicographicallyPrecedes(second.value)
        }
    }
}

extension KeyValueComparison {
    fileprivate func holds(for items: [KeyValueItem]) -> Bool {
        let found = items.filter { span.covers($0.key) }
        if case .value = target, found.isEmpty { return false }
        return (found.isEmpty ? [KeyValueItem(key: [])] : found).allSatisfy { item in
            switch target {
            case .version(let other): holds([item.version], [other])
            case .createRevision(let other): holds([item.createRevision], [other])
            case .modRevision(let other): holds([item.modRevision], [other])
            case .value(let other): holds(item.value, other)
            case .lease(let other): holds([item.lease?.rawValue ?? 0], [other?.rawValue ?? 0])
            }
        }
    }

    private func holds<Element: Comparable>(_ left: [Element], _ right: [Element]) -> Bool {
        switch relation {
        case .equal: left == right
        case .notEqual: left != right
        case .less: left.lexicographicallyPrecedes(right)
        case .greater: right.lexicographicallyPrecedes(left)
        }
    }
}
