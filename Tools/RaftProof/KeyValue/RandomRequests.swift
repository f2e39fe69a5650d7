import RaftKeyValue
import RaftTesting

/// The source of random commands and queries on a few keys.
///
/// It knows the present state, so that most requests are near the edges: comparisons that may or may not hold,
/// revisions around the compacted and the present one, and leases that may just have ended.
struct RandomRequests {
    private var random: SeededRandom
    private let state: KeyValueModel.State
    private let items: [KeyValueItem]
    private let serial: Int64

    private static let keys = ["a", "a/1", "a/2", "b", "b/1", "c"].map { Array($0.utf8) }
    /// The first key after those of this source. Locks are above it.
    private static let end = Array("d".utf8)

    /// - Parameter serial: The number of the request. It makes values and leases unique.
    init(seed: UInt64, model: KeyValueModel, serial: Int64) {
        random = SeededRandom(seed: seed)
        state = model.state
        items = model.items(at: state.revision)
        self.serial = serial
    }

    mutating func command() -> KeyValueCommand {
        switch random.index(below: 40) {
        case 0..<11: .put(put(random.pick(Self.keys)))
        case 11..<14: .delete(DeleteRequest(span(), returnsPrevious: random.chance(500)))
        case 14..<29: .transaction(transaction(writing: Self.keys[...], depth: 0))
        case 29..<31: .compact(revision())
        case 31..<35: .grant(LeaseID(rawValue: serial), timeToLive: .milliseconds(random.next(in: 1500...4000)))
        case 35..<38: .keepAlive([lease(), lease()])
        case 38: .revoke(lease())
        default:
            .setLimits(
                KeyValueLimits(
                    historyAge: .milliseconds(random.pick([0, 1000, 3000])), historyBytes: random.pick([1000, 4000])))
        }
    }

    mutating func query() -> KeyValueQuery {
        switch random.index(below: 10) {
        case 0..<6: .range(range())
        case 6..<8: .transaction(transaction(writing: [], depth: 0))
        case 8: .lease(lease(), withKeys: random.chance(500))
        default: .leases(after: nil)
        }
    }

    /// Returns a span within the keys of this source.
    mutating func span() -> KeySpan {
        let key = random.pick(Self.keys)
        return switch random.index(below: 4) {
        case 0: .key(key)
        case 1: .prefix(key)
        case 2: KeySpan(key: key, rangeEnd: random.pick(Self.keys))
        default: KeySpan(key: key, rangeEnd: Self.end)
        }
    }

    /// Returns a revision from just below the compacted one to just above the present one.
    mutating func revision() -> Revision {
        if random.chance(300) {
            return max(1, random.pick([state.compacted, state.revision]) + random.pick([-1, 0, 1]))
        }
        return Revision(random.next(in: UInt64(max(1, state.compacted))...UInt64(state.revision)))
    }

    /// Returns a lease of this source. Those of locks have random numbers, which are far higher.
    private mutating func lease() -> LeaseID {
        let own = state.leases.keys.filter { $0.rawValue < serial }.sorted()
        return own.isEmpty ? LeaseID(rawValue: serial) : random.pick(own)
    }

    private mutating func put(_ key: [UInt8]) -> PutRequest {
        var request = PutRequest(key: key, value: Array("\(serial)".utf8), returnsPrevious: random.chance(500))
        switch random.index(below: 20) {
        case 0:
            request.value = []
            request.keepsValue = true
        case 1: request.keepsLease = true
        case 2..<9 where !state.leases.isEmpty: request.lease = lease()
        default: break
        }
        return request
    }

    private mutating func range() -> RangeRequest {
        var request = RangeRequest(
            random.chance(200) ? .all : span(), revision: random.chance(400) ? revision() : 0,
            limit: random.pick([0, 0, 1, 2]), keysOnly: random.chance(100), countOnly: random.chance(100))
        if random.chance(300) { request.sortTarget = random.pick(RangeRequest.SortTarget.allCases) }
        request.isDescending = random.chance(200)
        if random.chance(100) { request.minModRevision = revision() }
        if random.chance(100) { request.maxCreateRevision = revision() }
        return request
    }

    private mutating func comparison() -> KeyValueComparison {
        let key = random.pick(Self.keys)
        let item = items.first { $0.key == key } ?? KeyValueItem(key: key)
        return KeyValueComparison(
            random.chance(800) ? .key(key) : span(),
            random.chance(700) ? .equal : random.pick(KeyValueComparison.Relation.allCases),
            to: random.pick([
                .version(item.version), .createRevision(item.createRevision), .modRevision(item.modRevision),
                .value(item.value), .lease(item.lease),
            ]))
    }

    private mutating func transaction(writing keys: ArraySlice<[UInt8]>, depth: Int) -> KeyValueTransaction {
        KeyValueTransaction(
            if: (0..<random.index(below: 3)).map { _ in comparison() }, then: branch(writing: keys, depth: depth),
            else: branch(writing: keys, depth: depth))
    }

    /// Returns operations in any order. Each gets a part of `keys` for itself, so that no key is changed twice.
    private mutating func branch(writing keys: ArraySlice<[UInt8]>, depth: Int) -> [KeyValueOperation] {
        var operations: [KeyValueOperation] = []
        var rest = keys
        for _ in 0..<random.next(in: 1...4) {
            let own = rest.prefix(1 + random.index(below: 3))
            rest = rest.dropFirst(own.count)
            var operation = KeyValueOperation.range(range())
            let choice = random.index(below: 10)
            if choice == 0, depth < 2 {
                operation = .transaction(transaction(writing: own, depth: depth + 1))
            } else if choice < 3, let first = own.first {
                let span = KeySpan(key: first, rangeEnd: own.count == 1 ? [] : own[own.endIndex - 1])
                operation = .delete(DeleteRequest(span, returnsPrevious: random.chance(500)))
            } else if choice < 8, !own.isEmpty {
                operation = .put(put(random.pick(Array(own))))
            }
            operations.insert(operation, at: random.index(below: operations.count + 1))
        }
        return operations
    }
}
