/// A transaction whose comparisons are decided and whose operations are checked, on the state before it.
struct TransactionPlan {
    private let transaction: KeyValueTransaction
    /// The result of each transaction that runs, the outer one first and the nested ones in their order.
    private var decisions: ArraySlice<Bool> = []
    private var changesKeys = false
    private var returnsItems = false
    /// The number of keys that comparisons and ranges may still visit.
    private var visits = KeyValueLimits.visitedKeys
    /// The size of the items that may still be returned.
    var room = KeyValueLimits.resultBytes

    /// - Throws: The reason why the transaction is refused.
    init(_ transaction: KeyValueTransaction, on state: StoreState, sizeLimit: Int) throws(KeyValueError) {
        try transaction.checkForm()
        self.transaction = transaction
        try decide(transaction, on: state, sizeLimit: sizeLimit)
    }

    /// Runs the operations. Changes nothing if it throws.
    mutating func run(on state: inout StoreState) throws(KeyValueError) -> TransactionResult {
        // Only the size of the result can still refuse it. A copy makes the next write dearer, so most need none.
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
    ) throws(KeyValueError) {
        var succeeded = true
        for comparison in transaction.comparisons where succeeded {
            if !comparison.span.isSingleKey { try visit(state.keys.count(comparison.span)) }
            succeeded = state.keys.holds(comparison)
        }
        decisions.append(succeeded)
        for operation in succeeded ? transaction.success : transaction.failure {
            switch operation {
            case .range(let range):
                try state.keys.check(readable: range.revision)
                if range.visitsAllKeys {
                    try visit(state.keys.count(range.span, at: range.revision > 0 ? range.revision : .max))
                }
                returnsItems = true
            case .put(let put):
                try state.check(put, sizeLimit: sizeLimit)
                (changesKeys, returnsItems) = (true, returnsItems || put.returnsPrevious)
            case .delete(let delete): (changesKeys, returnsItems) = (true, returnsItems || delete.returnsPrevious)
            case .transaction(let inner): try decide(inner, on: state, sizeLimit: sizeLimit)
            }
        }
    }

    private mutating func visit(_ count: Int) throws(KeyValueError) {
        visits -= count
        guard visits < 0 else { return }
        throw KeyValueError(
            .tooManyOperations,
            "the transaction compares, filters or sorts more than \(KeyValueLimits.visitedKeys) keys; narrow its spans")
    }

    private mutating func run(
        _ transaction: KeyValueTransaction, on state: inout StoreState
    ) throws(KeyValueError) -> TransactionResult {
        let succeeded = decisions.removeFirst()
        var results: [OperationResult] = []
        for operation in succeeded ? transaction.success : transaction.failure {
            switch operation {
            case .range(let range):
                let (result, size) = state.keys.range(range, cutAt: room)
                guard !result.more || result.items.count == range.limit else { throw .resultTooLarge }
                room -= size
                results.append(.range(result))
            case .put(let put):
                let result = state.put(put)
                room -= result.previous.map { KeyValueLimits.versionOverhead + $0.key.count + $0.value.count } ?? 0
                results.append(.put(result))
            case .delete(let delete): results.append(.delete(try state.delete(delete, room: &room)))
            case .transaction(let inner): results.append(.transaction(try run(inner, on: &state)))
            }
            guard room >= 0 else { throw .resultTooLarge }
        }
        return TransactionResult(revision: state.keys.pendingRevision, succeeded: succeeded, results: results)
    }
}
