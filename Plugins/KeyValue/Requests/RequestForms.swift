// The checks of a request that need no state.

extension KeyValueLimits {
    static func check(key count: Int) throws(KeyValueError) {
        guard count > keyBytes else { return }
        throw KeyValueError(.keyTooLong, "the key has \(count) bytes; at most \(keyBytes) are allowed")
    }

    /// Checks a bound of a span. It may have one more byte than a key, so that a span can begin after any key.
    static func check(bound count: Int) throws(KeyValueError) {
        if count > keyBytes + 1 { try check(key: count) }
    }

    static func check(value count: Int) throws(KeyValueError) {
        guard count > valueBytes else { return }
        throw KeyValueError(.valueTooLong, "the value has \(count) bytes; at most \(valueBytes) are allowed")
    }

    func check(value count: Int) throws(KeyValueError) {
        if count > requestBytes { throw .valueTooLong(count, limit: requestBytes) }
    }

    /// Throws if a store cannot have these limits.
    func validate() throws(KeyValueError) {
        guard (4096...Self.valueBytes).contains(requestBytes) else {
            throw KeyValueError(.malformed, "the size of a request must be from 4KiB to 10MiB, not \(requestBytes)")
        }
        guard (1...Self.highest.operations).contains(operations) else {
            throw KeyValueError(
                .malformed, "the number of operations must be from 1 to \(Self.highest.operations), not \(operations)")
        }
    }
}

extension KeySpan {
    func validate() throws(KeyValueError) {
        guard !key.isEmpty else { throw .emptyKey }
    }
}

extension PutRequest {
    func validate(within limits: KeyValueLimits) throws(KeyValueError) {
        guard !key.isEmpty else { throw .emptyKey }
        try KeyValueLimits.check(key: key.count)
        try limits.check(value: value.count)
        if keepsValue, !value.isEmpty { throw KeyValueError(.valueProvided, "a put that keeps the value has a value") }
        if keepsLease, lease ?? 0 != 0 { throw KeyValueError(.leaseProvided, "a put that keeps the lease has a lease") }
    }
}

/// The limits that are left for a transaction at its level of nesting.
struct TransactionBudget {
    let limits: KeyValueLimits
    private var length: Int
    private var depth = 0

    init(_ limits: KeyValueLimits) {
        self.limits = limits
        length = limits.operations
    }

    /// Checks the lengths of a transaction's lists, and adds them to `total`.
    /// - Returns: The remaining budget for its nested transactions.
    func check(lengths: Int..., total: inout Int) throws(KeyValueError) -> TransactionBudget {
        let longest = lengths.max() ?? 0
        total += lengths.reduce(0, +)
        guard longest <= length else { throw .tooMany(longest, "operations in one list", limit: length) }
        guard total <= limits.nestedOperations else {
            throw .tooMany(total, "or more comparisons and operations", limit: limits.nestedOperations)
        }
        guard depth <= KeyValueLimits.depth else {
            throw .tooMany(depth, "or more levels of nested transactions", limit: KeyValueLimits.depth)
        }
        var inner = self
        inner.length -= longest
        inner.depth += 1
        return inner
    }
}

extension KeyValueTransaction {
    /// Throws if each store with these limits would reject the transaction, such as for a key that it puts twice.
    public func validate(within limits: KeyValueLimits = .highest) throws(KeyValueError) {
        var total = 0
        try checkParts(budget: TransactionBudget(limits), total: &total)
        if success.count > 1 || failure.count > 1 || total > comparisons.count + success.count + failure.count {
            for branch in [success, failure] { _ = try Changes(of: branch) }
        }
    }

    private func checkParts(budget: TransactionBudget, total: inout Int) throws(KeyValueError) {
        let budget = try budget.check(lengths: comparisons.count, success.count, failure.count, total: &total)
        for comparison in comparisons {
            try comparison.span.validate()
            if case .value(let value) = comparison.target { try budget.limits.check(value: value.count) }
        }
        for operation in [success, failure].joined() {
            switch operation {
            case .range(let range): try range.span.validate()
            case .put(let put): try put.validate(within: budget.limits)
            case .delete(let delete): try delete.span.validate()
            case .transaction(let inner): try inner.checkParts(budget: budget, total: &total)
            }
        }
    }
}

/// The keys that a list of operations may put, and the spans that it may delete, each with its place in the list.
///
/// Changes with the same place are from one nested transaction, which has checked them against each other.
private struct Changes {
    private var puts: [(key: [UInt8], place: Int)] = []
    private var deletes: [(span: KeySpan, place: Int)] = []

    /// - Throws: ``KeyValueError/Code/duplicateKey`` if two operations that can both run change one key.
    init(of operations: [KeyValueOperation]) throws(KeyValueError) {
        for (place, operation) in operations.enumerated() {
            switch operation {
            case .range: break
            case .put(let put): puts.append((put.key, place))
            case .delete(let delete): deletes.append((delete.span, place))
            case .transaction(let transaction):
                for branch in [transaction.success, transaction.failure] {
                    let inner = try Changes(of: branch)
                    puts += inner.puts.map { ($0.key, place) }
                    deletes += inner.deletes.map { ($0.span, place) }
                }
            }
        }
        guard operations.count > 1 else { return }
        // Comparing all pairs of 10,000 operations would take longer than an election timeout.
        puts.sort { Self.precedes($0.key, $1.key) }
        guard !putsKeyTwice, !deletesPutKey else {
            throw KeyValueError(.duplicateKey, "the transaction puts a key twice, or puts and deletes it")
        }
    }

    private var putsKeyTwice: Bool { zip(puts, puts.dropFirst()).contains { $0.place != $1.place && $0.key == $1.key } }

    private var deletesPutKey: Bool {
        guard !deletes.isEmpty else { return false }
        // For each put, the next one that has another place.
        var next = [Int](repeating: puts.count, count: puts.count)
        for index in puts.indices.dropLast().reversed() {
            next[index] = puts[index].place == puts[index + 1].place ? next[index + 1] : index + 1
        }
        return deletes.contains { span, place in
            var index = firstPut(from: span.key)
            if index < puts.count, puts[index].place == place { index = next[index] }
            return index < puts.count && span.contains(puts[index].key)
        }
    }

    private func firstPut(from key: [UInt8]) -> Int {
        var low = 0
        var high = puts.count
        while low < high {
            let middle = (low + high) / 2
            if Self.precedes(puts[middle].key, key) { low = middle + 1 } else { high = middle }
        }
        return low
    }

    private static func precedes(_ key: [UInt8], _ other: [UInt8]) -> Bool {
        key.withUnsafeBytes { $0.compare(to: other) < 0 }
    }
}
