// Upper bounds on what a command costs, from its form alone. They hold in every state, so a server can use them to
// limit the commands of one client before any of them is applied.

extension KeyValueCommand {
    /// The work of one operation on a single key, in visited keys.
    fileprivate static var workOfKey: Int { 16 }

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

    /// Whether the command may put a key or grant a lease. Only those are refused for lack of room.
    public var addsData: Bool {
        switch self {
        case .put, .grant: true
        case .transaction(let transaction): transaction.hasPut
        case .checked(let command, _): command.addsData
        // Users, tokens and addresses have small limits of their own, and an operator must log in to delete.
        case .delete, .compact, .revoke, .keepAlive, .setLimits, .publish, .tick, .access: false
        }
    }

    /// The largest size of the items in the command's output, as ``KeyValueLimits`` counts it; 0 if it has none.
    ///
    /// With values from a time with raised limits, the bound is ``KeyValueLimits/resultBytes`` instead.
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

extension KeyValueTransaction {
    fileprivate var hasPut: Bool {
        [success, failure].joined().contains { operation in
            switch operation {
            case .put: true
            case .transaction(let inner): inner.hasPut
            case .range, .delete: false
            }
        }
    }

    fileprivate var maximumWork: Int {
        let branches = max(success.reduce(0) { $0 + $1.maximumWork }, failure.reduce(0) { $0 + $1.maximumWork })
        return comparisons.reduce(branches) { $0 + $1.span.maximumWork }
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
        // Values stay when the limit is lowered.
        let valueBytes = max(limits.requestBytes, KeyValueLimits().requestBytes)
        return KeyValueLimits.versionOverhead + key.count + (withValues ? valueBytes : 0)
    }
}
