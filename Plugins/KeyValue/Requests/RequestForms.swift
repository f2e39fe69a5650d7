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
}

extension KeySpan {
    func checkForm() throws(KeyValueError) {
        guard !key.isEmpty else { throw .emptyKey }
    }
}

extension PutRequest {
    func checkForm() throws(KeyValueError) {
        guard !key.isEmpty else { throw .emptyKey }
        try KeyValueLimits.check(key: key.count)
        try KeyValueLimits.check(value: value.count)
        if keepsValue, !value.isEmpty { throw KeyValueError(.valueProvided, "a put that keeps the value has a value") }
        if keepsLease, lease ?? 0 != 0 { throw KeyValueError(.leaseProvided, "a put that keeps the lease has a lease") }
    }
}

extension KeyValueTransaction {
    /// Throws if the transaction would be refused in every state, such as for a key that it puts twice.
    public func checkForm() throws(KeyValueError) {
        var total = 0
        try checkParts(room: KeyValueLimits.operations, total: &total)
        if success.count > 1 || failure.count > 1 || total > comparisons.count + success.count + failure.count {
            _ = try Changes(of: .transaction(self))
        }
    }

    /// Checks the lengths of a transaction's lists, and adds them to `total`.
    /// - Returns: The room that is left for nested transactions.
    static func check(lengths: Int..., room: Int, total: inout Int) throws(KeyValueError) -> Int {
        let longest = lengths.max() ?? 0
        total += lengths.reduce(0, +)
        guard longest <= room else { throw .tooMany(longest, "operations in one list", limit: room) }
        guard total <= KeyValueLimits.nestedOperations else {
            throw .tooMany(total, "or more comparisons and operations", limit: KeyValueLimits.nestedOperations)
        }
        return room - longest
    }

    private func checkParts(room: Int, total: inout Int) throws(KeyValueError) {
        let room = try Self.check(lengths: comparisons.count, success.count, failure.count, room: room, total: &total)
        for comparison in comparisons { try comparison.span.checkForm() }
        for operation in [success, failure].joined() {
            switch operation {
            case .range(let range): try range.span.checkForm()
            case .put(let put): try put.checkForm()
            case .delete(let delete): try delete.span.checkForm()
            case .transaction(let inner): try inner.checkParts(room: room, total: &total)
            }
        }
    }
}

/// The keys that some operations may put, and the spans that they may delete.
private struct Changes {
    var puts: [[UInt8]] = []
    var deletes: [KeySpan] = []

    init() {}

    /// - Throws: ``KeyValueError/Code/duplicateKey`` if two operations that can both run change one key.
    init(of operation: KeyValueOperation) throws(KeyValueError) {
        switch operation {
        case .range: break
        case .put(let put): puts = [put.key]
        case .delete(let delete): deletes = [delete.span]
        case .transaction(let transaction):
            for branch in [transaction.success, transaction.failure] {
                var earlier = Changes()
                for operation in branch {
                    let next = try Changes(of: operation)
                    guard !next.conflicts(with: earlier) else {
                        throw KeyValueError(.duplicateKey, "the transaction puts a key twice, or puts and deletes it")
                    }
                    earlier.add(next)
                }
                add(earlier)
            }
        }
    }

    private mutating func add(_ other: Changes) {
        puts += other.puts
        deletes += other.deletes
    }

    private func conflicts(with other: Changes) -> Bool {
        puts.contains { key in other.puts.contains(key) || other.deletes.contains { $0.contains(key) } }
            || deletes.contains { span in other.puts.contains { span.contains($0) } }
    }
}
