import RaftKeyValue
import RaftTesting

/// Makes requests of all kinds, also ones that are refused.
struct RandomRequests {
    var random: SeededRandom
    /// The number of different keys. With few keys, requests meet.
    var keyCount = 12
    /// The revision around which requests ask.
    var revision: Revision = 20

    mutating func key() -> [UInt8] {
        guard !random.chance(5) else { return [] }
        let number = random.index(below: keyCount)
        let rest: [UInt8] = number < 4 ? [] : [UInt8(truncatingIfNeeded: number / 4 - 1)]
        return [[0, 1, 97, 255][number % 4]] + rest
    }

    mutating func span() -> KeySpan {
        switch random.index(below: 8) {
        case 0: .prefix(key())
        case 1: .from(key())
        case 2, 3: KeySpan(key: key(), rangeEnd: key())
        default: .key(key())
        }
    }

    /// Returns a value that is empty, short, or just below or above the size that a row holds.
    mutating func value() -> [UInt8] {
        [UInt8](repeating: random.pick([0, 200]), count: random.pick([0, 1, 1, 2, 2, 256, 257]))
    }

    mutating func lease() -> LeaseID { random.pick([-1, 1, 2, 256]) }

    mutating func someRevision() -> Revision { revision + 1 - Revision(random.index(below: random.pick([3, 40]))) }

    mutating func range() -> RangeRequest {
        var range = RangeRequest(random.chance(200) ? .all : span())
        if random.chance(500) { range.revision = someRevision() }
        if random.chance(400) { range.limit = random.index(below: 4) }
        if random.chance(400) { range.sortTarget = random.pick(RangeRequest.SortTarget.allCases) }
        range.isDescending = random.chance(400)
        range.keysOnly = random.chance(200)
        range.countOnly = random.chance(100)
        if random.chance(100) { range.minModRevision = someRevision() }
        if random.chance(100) { range.maxModRevision = someRevision() }
        if random.chance(100) { range.minCreateRevision = someRevision() }
        if random.chance(100) { range.maxCreateRevision = someRevision() }
        return range
    }

    mutating func put() -> PutRequest {
        var put = PutRequest(
            key: key(), value: value(), lease: random.chance(300) ? lease() : nil, returnsPrevious: random.chance(300))
        put.keepsValue = random.chance(60)
        put.keepsLease = random.chance(100)
        if put.keepsValue, random.chance(800) { put.value = [] }
        return put
    }

    mutating func delete() -> DeleteRequest {
        DeleteRequest(
            random.chance(keyCount > 50 ? 950 : 0) ? .key(key()) : span(), returnsPrevious: random.chance(300))
    }

    mutating func comparison() -> KeyValueComparison {
        let target: KeyValueComparison.Target =
            switch random.index(below: 5) {
            case 0: .version(Int64(random.index(below: 3)))
            case 1: .createRevision(someRevision())
            case 2: .modRevision(someRevision())
            case 3: .lease(random.chance(500) ? lease() : nil)
            default: .value(value())
            }
        return KeyValueComparison(span(), random.pick(KeyValueComparison.Relation.allCases), to: target)
    }

    mutating func transaction(depth: Int = 2) -> KeyValueTransaction {
        KeyValueTransaction(
            if: (0..<random.index(below: 3)).map { _ in comparison() }, then: operations(depth), else: operations(depth)
        )
    }

    private mutating func operations(_ depth: Int) -> [KeyValueOperation] {
        (0..<random.index(below: 4)).map { _ in
            switch random.index(below: depth > 0 ? 7 : 6) {
            case 0, 1: .range(range())
            case 2, 3, 4: .put(put())
            case 5: .delete(delete())
            default: .transaction(transaction(depth: depth - 1))
            }
        }
    }

    mutating func command() -> KeyValueCommand {
        switch random.index(below: 50) {
        case 0..<22: .put(put())
        case 22..<26: .delete(delete())
        case 26..<40: .transaction(transaction())
        case 40: .compact(someRevision())
        case 41..<45: .grant(lease(), timeToLive: .seconds(random.index(below: 9)))
        case 45: .revoke(lease())
        case 46, 47: .keepAlive([lease(), lease()])
        default: .tick
        }
    }
}
