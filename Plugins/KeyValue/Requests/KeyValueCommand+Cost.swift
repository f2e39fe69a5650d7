// Upper bounds on what a command costs, from its form alone. They hold in every state, so a server can use them to
// limit the commands of one client before any of them is applied.

extension KeyValueCommand {
    /// The work of one operation on a single key, in visited keys.
    fileprivate static var workOfKey: Int { 16 }

    /// The bytes that a put writes beside its key and value.
    static var growthOfKey: Int { SegmentRow.size(keyBytes: 0, valueBytes: 0) }

    /// An estimate of the most work that applying the command can take, in visited keys.
    ///
    /// It is 16 for a put, and at most ``KeyValueLimits/visitedKeys``, which takes about ten milliseconds. Removing
    /// many keys can take longer, but only once for each key that was put.
    public var maximumWork: Int {
        let work =
            switch self {
            case .put, .grant, .publish, .access(.logIn): Self.workOfKey
            case .checked(let command, _): command.maximumWork
            case .delete(let delete): delete.span.maximumWork
            case .transaction(let transaction): transaction.maximumWork
            case .keepAlive(let leases): 2 * Self.workOfKey * leases.count
            default: KeyValueLimits.visitedKeys
            }
        return min(work, KeyValueLimits.visitedKeys)
    }

    /// Whether the command may put a key or grant a lease. Only those are rejected when disk space or memory is low.
    public var addsData: Bool {
        switch self {
        case .put, .grant: true
        case .transaction(let transaction): transaction.hasPut
        case .checked(let command, _): command.addsData
        // Users, tokens and addresses have small limits of their own, and an operator must log in to delete.
        case .delete, .compact, .compactThrough, .revoke, .keepAlive, .setLimits, .publish, .tick, .access: false
        }
    }

    /// The most bytes that the command's puts and grants write beyond the size of the request.
    ///
    /// It is about a hundred for each key, unless a put keeps its value, which the store then copies. Tombstones do not
    /// count, because a member that lacks the space for them need not write them.
    public func maximumGrowth(within limits: KeyValueLimits) -> Int {
        var puts = PutCount()
        switch self {
        case .put(let put): puts.add(put)
        case .grant: puts.all = 1
        case .transaction(let transaction): puts.add(transaction)
        case .checked(let command, _): return command.maximumGrowth(within: limits)
        default: break
        }
        return puts.all * Self.growthOfKey + min(puts.keepingValue * limits.storedValueBytes, limits.resultBytes)
    }

    /// The largest size of the items in the command's output, as ``KeyValueLimits`` counts it; 0 if it has none.
    ///
    /// With values from a time with raised limits, the bound is ``KeyValueLimits/resultBytes`` instead.
    @_documentation(visibility: internal)
    public func maximumResultBytes(within limits: KeyValueLimits) -> Int {
        let bytes =
            switch self {
            case .put(let put): KeyValueOperation.put(put).maximumResultBytes(within: limits)
            case .delete(let delete): KeyValueOperation.delete(delete).maximumResultBytes(within: limits)
            case .transaction(let transaction): transaction.maximumResultBytes(within: limits)
            case .checked(let command, _): command.maximumResultBytes(within: limits)
            default: 0
            }
        return min(bytes, limits.resultBytes)
    }
}

/// The number of puts in both branches of a command.
private struct PutCount {
    var all = 0
    var keepingValue = 0

    mutating func add(_ put: PutRequest) {
        all += 1
        if put.keepsValue { keepingValue += 1 }
    }

    mutating func add(_ transaction: KeyValueTransaction) {
        add(transaction.success)
        add(transaction.failure)
    }

    private mutating func add(_ operations: [KeyValueOperation]) {
        for operation in operations {
            if case .put(let put) = operation { add(put) }
            if case .transaction(let inner) = operation { add(inner) }
        }
    }
}

extension KeyValueLimits {
    /// The size of the longest value that estimates expect. Values stay when the limit is lowered.
    fileprivate var storedValueBytes: Int { max(requestBytes, KeyValueLimits().requestBytes) }
}

extension KeyValueComparison {
    fileprivate var maximumWork: Int {
        guard case .value(let value) = target else { return span.maximumWork }
        let longest = KeyValueLimits().requestBytes
        return span.maximumWork + KeySpace.work(ofReading: readsValue(ofLength: longest) ? longest : value.count)
    }
}

extension KeyValueTransaction {
    fileprivate var hasPut: Bool {
        var puts = PutCount()
        puts.add(self)
        return puts.all > 0
    }

    fileprivate var maximumWork: Int {
        let branches = max(success.reduce(0) { $0 + $1.maximumWork }, failure.reduce(0) { $0 + $1.maximumWork })
        return comparisons.reduce(branches) { $0 + $1.maximumWork }
    }

    fileprivate func maximumResultBytes(within limits: KeyValueLimits) -> Int {
        max(
            success.reduce(0) { $0 + $1.maximumResultBytes(within: limits) },
            failure.reduce(0) { $0 + $1.maximumResultBytes(within: limits) })
    }
}

extension KeyValueOperation {
    fileprivate var maximumWork: Int {
        switch self {
        case .range(let range): range.span.maximumWork
        case .put: KeyValueCommand.workOfKey
        case .delete(let delete): delete.span.maximumWork
        case .transaction(let inner): KeyValueCommand.workOfKey + inner.maximumWork
        }
    }

    fileprivate func maximumResultBytes(within limits: KeyValueLimits) -> Int {
        switch self {
        case .range(let range):
            range.countOnly ? 0 : range.span.maximumBytes(withValues: !range.keysOnly, within: limits)
        case .put(let put):
            put.returnsPrevious ? KeySpan.key(put.key).maximumBytes(withValues: true, within: limits) : 0
        case .delete(let delete):
            delete.returnsPrevious ? delete.span.maximumBytes(withValues: true, within: limits) : 0
        case .transaction(let inner): inner.maximumResultBytes(within: limits)
        }
    }
}

extension KeySpan {
    fileprivate var maximumWork: Int { isSingleKey ? KeyValueCommand.workOfKey : KeyValueLimits.visitedKeys }

    fileprivate func maximumBytes(withValues: Bool, within limits: KeyValueLimits) -> Int {
        guard isSingleKey else { return limits.resultBytes }
        return KeyValueLimits.versionOverhead + key.count + (withValues ? limits.storedValueBytes : 0)
    }
}
