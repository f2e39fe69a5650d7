/// A transaction whose comparisons are decided and whose operations are checked, on the state before it.
struct TransactionPlan {
    private let transaction: KeyValueTransaction
    /// The result of each transaction that runs, the outer one first and the nested ones in their order.
    private var decisions: ArraySlice<Bool> = []
    private var changesKeys = false
    private var returnsItems = false
    /// The number of keys that comparisons and ranges may visit, and the number that they have visited.
    private let visitLimit: Int
    private var visits = 0
    /// The deletes after the last operation that can still reject the transaction.
    private var finalDeletes: [DeleteRequest] = []
    /// The size of the values that puts with `keepsValue` may still copy.
    private var keptBytes: Int
    /// The size of the items that may still be returned.
    var budget: Int

    /// - Throws: The reason why the transaction is rejected.
    init(
        _ transaction: KeyValueTransaction, on state: StoreState, limits: KeyValueLimits,
        visitLimit: Int = KeyValueLimits.visitedKeys
    ) throws {
        try transaction.validate(within: limits)
        self.visitLimit = visitLimit
        self.transaction = transaction
        budget = limits.resultBytes
        keptBytes = limits.resultBytes
        try decide(transaction, on: state, sizeLimit: limits.sizeBytes)
    }

    /// Runs the operations. Changes nothing if it throws a ``KeyValueError``.
    mutating func run(on state: inout StoreState) throws -> TransactionResult {
        // Only ranges and returned items can still reject it. A copy makes the next write more expensive, so most need
        // none.
        let before = changesKeys && returnsItems ? state : nil
        do {
            return try run(transaction, on: &state)
        } catch {
            if let before { state = before }
            throw error
        }
    }

    private mutating func decide(
        _ transaction: KeyValueTransaction, on state: StoreState, sizeLimit: Int
    ) throws {
        var succeeded = true
        for comparison in transaction.comparisons where succeeded {
            try visit(state.keys.work(of: comparison, limit: visitLimit - visits))
            succeeded = try state.keys.holds(comparison)
        }
        decisions.append(succeeded)
        for operation in succeeded ? transaction.success : transaction.failure {
            switch operation {
            case .range(let range):
                try state.keys.check(readable: range.revision)
                try expectItems(in: state)
            case .put(let put):
                try state.check(put, sizeLimit: sizeLimit)
                if put.keepsValue { try keep(state.keys.find(put.key)?.header.length ?? 0) }
                if put.returnsPrevious { try expectItems(in: state) }
                changesKeys = true
            case .delete(let delete):
                if delete.returnsPrevious { try expectItems(in: state) }
                if !delete.span.isSingleKey { finalDeletes.append(delete) }
                changesKeys = true
            case .transaction(let inner): try decide(inner, on: state, sizeLimit: sizeLimit)
            }
        }
    }

    /// Plans an operation whose result can reject the transaction. The deletes before it may be rolled back then.
    ///
    /// A delete that stays is paid for by the puts of its keys. One that is rolled back can be repeated for ever.
    private mutating func expectItems(in state: StoreState) throws {
        returnsItems = true
        while let delete = finalDeletes.popLast() {
            visits += state.keys.work(ofUndoing: delete, limit: visitLimit - visits)
            guard visits > visitLimit else { continue }
            throw KeyValueError(
                .tooManyKeys,
                "the transaction deletes too many keys before an operation that returns items; put the deletes last")
        }
    }

    private mutating func keep(_ bytes: Int) throws {
        keptBytes -= bytes
        guard keptBytes < 0 else { return }
        throw KeyValueError(
            .tooManyKeys, "the puts of the transaction keep, and so copy, more than \(budget) bytes of values; split it"
        )
    }

    private mutating func visit(_ count: Int) throws {
        visits += count
        guard visits > visitLimit else { return }
        throw KeyValueError(
            .tooManyKeys,
            "the transaction visits more than \(visitLimit) keys or changes, or reads as much in values; narrow its "
                + "spans, or read them in a query")
    }

    private mutating func run(
        _ transaction: KeyValueTransaction, on state: inout StoreState
    ) throws -> TransactionResult {
        let succeeded = decisions.removeFirst()
        var results: [OperationResult] = []
        for operation in succeeded ? transaction.success : transaction.failure {
            switch operation {
            case .range(let range):
                try visit(state.keys.work(of: range, limit: visitLimit - visits))
                let (result, size) = try state.keys.range(range, cutAt: budget, work: &visits)
                guard !result.more || result.items.count == range.limit else { throw KeyValueError.resultTooLarge }
                budget -= size
                results.append(.range(result))
            case .put(let put):
                let result = try state.put(put)
                budget -= result.previous.map { KeyValueLimits.versionOverhead + $0.key.count + $0.value.count } ?? 0
                results.append(.put(result))
            case .delete(let delete): results.append(.delete(try state.delete(delete, budget: &budget)))
            case .transaction(let inner): results.append(.transaction(try run(inner, on: &state)))
            }
            guard budget >= 0 else { throw KeyValueError.resultTooLarge }
        }
        return TransactionResult(revision: state.keys.pendingRevision, succeeded: succeeded, results: results)
    }
}
