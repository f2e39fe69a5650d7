import RaftKeyValue

/// The semantics of the store in their simplest form: it keeps a copy of all keys for each revision.
struct ReferenceStore {
    struct Refusal: Error {
        let code: KeyValueError.Code
    }

    /// The keys at each revision, from revision 1.
    private var states: [[[UInt8]: KeyValueItem]] = [[:]]
    private var present: [[UInt8]: KeyValueItem] = [:]
    private var hasChanges = false
    private(set) var events: [KeyValueEvent] = []
    private(set) var leases: [LeaseID: KeyValueLease] = [:]
    var compacted: Revision = 0

    var revision: Revision { Revision(states.count) }
    private var pending: Revision { revision + (hasChanges ? 1 : 0) }

    /// The size after all compacted history is freed.
    var bytes: Int {
        let past = events.filter { $0.revision > compacted }.map { $0.item.key.count + ($0.previous?.value.count ?? 0) }
        let sizes = past + present.values.map { $0.key.count + $0.value.count } + leases.map { _ in 0 }
        return sizes.reduce(0) { $0 + $1 + KeyValueLimits.versionOverhead }
    }

    mutating func apply(_ command: KeyValueCommand, at now: Duration) throws -> KeyValueOutput {
        defer { commit() }
        switch command {
        case .put(let put):
            guard case .put(let result) = try run(.put(put)) else { break }
            return .put(result)
        case .delete(let delete):
            guard case .delete(let result) = try run(.delete(delete)) else { break }
            return .delete(result)
        case .transaction(let transaction):
            guard case .transaction(let result) = try run(.transaction(transaction)) else { break }
            return .transaction(result)
        case .compact(let wanted):
            try require(wanted > compacted, .compacted)
            try require(wanted <= revision, .futureRevision)
            compacted = wanted
        case .grant(let id?, let wanted):
            try require(leases[id] == nil, .leaseExists)
            let time = max(wanted, .seconds(2))
            let lease = KeyValueLease(id: id, timeToLive: time, deadline: now + time)
            leases[id] = lease
            return .granted(lease, revision: revision)
        case .revoke(let id):
            try require(leases[id] != nil, .leaseNotFound)
            revoke(id)
        case .keepAlive(let ids):
            for id in ids { if let time = leases[id]?.timeToLive { leases[id]?.deadline = now + time } }
            return .renewed(ids.map { leases[$0]?.timeToLive }, revision: revision)
        case .tick:
            let due = leases.values.filter { $0.deadline <= now }
            for lease in due.sorted(by: { ($0.deadline, $0.id) < ($1.deadline, $1.id) }) { revoke(lease.id) }
        default: break
        }
        return .done(revision: revision)
    }

    func lease(_ id: LeaseID) -> KeyValueLease? {
        var lease = leases[id]
        let keys = items(.all).filter { $0.lease == id }.map(\.key)
        lease?.keys = keys
        lease?.keyCount = keys.count
        return lease
    }

    func range(_ request: RangeRequest) throws -> RangeResult {
        try require(!request.span.key.isEmpty, .emptyKey)
        try require(request.revision <= revision, .futureRevision)
        try require(request.revision <= 0 || request.revision >= compacted, .compacted)
        let all = items(request.span, at: request.revision)
        var found = all.filter {
            !request.countOnly && $0.modRevision >= request.minModRevision
                && $0.createRevision >= request.minCreateRevision
                && (request.maxModRevision == 0 || $0.modRevision <= request.maxModRevision)
                && (request.maxCreateRevision == 0 || $0.createRevision <= request.maxCreateRevision)
        }
        func precedes(_ one: KeyValueItem, _ other: KeyValueItem) -> Bool {
            switch request.sortTarget {
            case .key: one.key.lexicographicallyPrecedes(other.key)
            case .value: one.value.lexicographicallyPrecedes(other.value)
            case .version: one.version < other.version
            case .createRevision: one.createRevision < other.createRevision
            case .modRevision: one.modRevision < other.modRevision
            }
        }
        // The sort is stable, so equal items stay in the order of their keys.
        found.sort { request.isDescending ? precedes($1, $0) : precedes($0, $1) }
        let more = request.limit > 0 && found.count > request.limit
        if more { found.removeLast(found.count - request.limit) }
        for index in found.indices where request.keysOnly { found[index].value = [] }
        return RangeResult(revision: pending, items: found, count: all.count, more: more)
    }

    static func covers(_ span: KeySpan, _ key: [UInt8]) -> Bool {
        guard !span.rangeEnd.isEmpty else { return key == span.key }
        return !key.lexicographicallyPrecedes(span.key)
            && (span.rangeEnd == [0] || key.lexicographicallyPrecedes(span.rangeEnd))
    }

    private func items(_ span: KeySpan, at revision: Revision = 0) -> [KeyValueItem] {
        let state = revision > 0 ? states[Int(revision) - 1] : present
        guard !span.rangeEnd.isEmpty else { return state[span.key].map { [$0] } ?? [] }
        return state.values.filter { Self.covers(span, $0.key) }.sorted { $0.key.lexicographicallyPrecedes($1.key) }
    }

    private func require(_ condition: Bool, _ code: KeyValueError.Code) throws {
        guard condition else { throw Refusal(code: code) }
    }

    private mutating func change(_ key: [UInt8], to item: KeyValueItem?) {
        let shown = item ?? KeyValueItem(key: key, modRevision: revision + 1)
        events.append(KeyValueEvent(item == nil ? .delete : .put, shown, previous: present[key]))
        present[key] = item
        hasChanges = true
    }

    private mutating func commit() {
        if hasChanges { states.append(present) }
        hasChanges = false
    }

    private mutating func revoke(_ id: LeaseID) {
        for item in items(.all) where item.lease == id { change(item.key, to: nil) }
        leases[id] = nil
        commit()
    }

    // MARK: Transactions

    private mutating func run(_ operation: KeyValueOperation) throws -> OperationResult {
        try validate(operation)
        _ = try changes(in: [operation])
        var after = self
        let result = try after.execute(operation, before: self)
        self = after
        return result
    }

    private func validate(_ operation: KeyValueOperation) throws {
        switch operation {
        case .range(let range): try require(!range.span.key.isEmpty, .emptyKey)
        case .delete(let delete): try require(!delete.span.key.isEmpty, .emptyKey)
        case .put(let put):
            try require(!put.key.isEmpty, .emptyKey)
            try require(!put.keepsValue || put.value.isEmpty, .valueProvided)
            try require(!put.keepsLease || put.lease == nil, .leaseProvided)
        case .transaction(let inner):
            try require(inner.comparisons.allSatisfy { !$0.span.key.isEmpty }, .emptyKey)
            try (inner.success + inner.failure).forEach(validate)
        }
    }

    /// Returns the puts and deletes among some operations. Throws if two of them conflict.
    private func changes(in operations: [KeyValueOperation]) throws -> [KeyValueOperation] {
        var all: [KeyValueOperation] = []
        for operation in operations {
            var added = [operation]
            if case .transaction(let inner) = operation {
                added = try changes(in: inner.success) + changes(in: inner.failure)
            }
            for (one, other) in all.flatMap({ one in added.map { (one, $0) } }) {
                switch (one, other) {
                case (.put(let one), .put(let other)): try require(one.key != other.key, .duplicateKey)
                case (.put(let put), .delete(let delete)), (.delete(let delete), .put(let put)):
                    try require(!Self.covers(delete.span, put.key), .duplicateKey)
                default: break
                }
            }
            all += added
        }
        return all
    }

    private func holds(_ comparison: KeyValueComparison) -> Bool {
        let found = items(comparison.span)
        if found.isEmpty, case .value = comparison.target { return false }
        return (found.isEmpty ? [KeyValueItem(key: [])] : found).allSatisfy { item in
            let (left, right): ([Int64], [Int64]) =
                switch comparison.target {
                case .version(let number): ([item.version], [number])
                case .createRevision(let number): ([item.createRevision], [number])
                case .modRevision(let number): ([item.modRevision], [number])
                case .lease(let id): ([item.lease?.rawValue ?? 0], [id?.rawValue ?? 0])
                case .value(let value): (item.value.map(Int64.init), value.map(Int64.init))
                }
            switch comparison.relation {
            case .equal: return left == right
            case .notEqual: return left != right
            case .less: return left.lexicographicallyPrecedes(right)
            case .greater: return right.lexicographicallyPrecedes(left)
            }
        }
    }

    private mutating func execute(_ operation: KeyValueOperation, before: ReferenceStore) throws -> OperationResult {
        switch operation {
        case .range(let request): return .range(try range(request))
        case .put(let put):
            try require(put.lease.map { leases[$0] != nil } ?? true, .leaseNotFound)
            let old = present[put.key]
            try require(old != nil || !put.keepsValue && !put.keepsLease, .keyNotFound)
            let item = KeyValueItem(
                key: put.key, value: put.keepsValue ? old?.value ?? [] : put.value,
                createRevision: old?.createRevision ?? revision + 1, modRevision: revision + 1,
                version: (old?.version ?? 0) + 1, lease: put.keepsLease ? old?.lease : put.lease)
            change(put.key, to: item)
            return .put(PutResult(revision: pending, previous: put.returnsPrevious ? old : nil))
        case .delete(let delete):
            let found = items(delete.span)
            for item in found { change(item.key, to: nil) }
            return .delete(
                DeleteResult(revision: pending, deleted: found.count, previous: delete.returnsPrevious ? found : []))
        case .transaction(let inner):
            let succeeded = inner.comparisons.allSatisfy(before.holds)
            let results = try (succeeded ? inner.success : inner.failure).map { try execute($0, before: before) }
            return .transaction(TransactionResult(revision: pending, succeeded: succeeded, results: results))
        }
    }
}
