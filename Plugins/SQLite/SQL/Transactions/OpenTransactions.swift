#if SQLite
import Synchronization

/// The open transactions of one member, with their quotas and their idle timeout. Any thread may use it.
final class OpenTransactions: Sendable {
    enum Quota { case readOnly, readWrite }

    private struct State {
        /// Each transaction, with the quota in which it has a slot.
        var all: [ObjectIdentifier: (transaction: OpenTransaction, slot: Quota?)] = [:]
        /// Whether the task that expires transactions is running. It is while `all` is not empty.
        var hasTimer = false
    }

    private let state = Mutex(State())

    private var transactions: [OpenTransaction] { state.withLock { $0.all.values.map(\.transaction) } }

    /// Adds a transaction, and aborts it once it has been idle for `idleTimeout`, which must be the same for all.
    func add(_ transaction: OpenTransaction, idleTimeout: Duration) {
        let hadTimer = state.withLock { state in
            state.all[ObjectIdentifier(transaction)] = (transaction, nil)
            return exchange(&state.hasTimer, with: true)
        }
        guard !hadTimer else { return }
        Task { await expireTransactions(after: idleTimeout) }
    }

    func remove(_ transaction: OpenTransaction) { state.withLock { $0.all[ObjectIdentifier(transaction)] = nil } }

    // MARK: Quotas

    /// Counts a transaction towards a quota, or throws if that is used up. Idempotent.
    func takeSlot(for transaction: OpenTransaction, in quota: Quota, _ options: SQLiteMachine.Options) throws(SQLError)
    {
        let (limit, setting) =
            quota == .readOnly
            ? (options.maximumReadOnlyTransactions, "maximumReadOnlyTransactions")
            : (options.maximumTransactions, "maximumTransactions")
        let id = ObjectIdentifier(transaction)
        try state.withLock { state throws(SQLError) in
            guard state.all[id]?.slot == quota || state.all.values.count(where: { $0.slot == quota }) < limit else {
                throw SQLError(busy: "\(limit) transactions are reading: retry later, or raise machine.sql.\(setting)")
            }
            state.all[id]?.slot = quota
        }
    }

    func releaseSlot(of transaction: OpenTransaction) {
        state.withLock { $0.all[ObjectIdentifier(transaction)]?.slot = nil }
    }

    // MARK: Aborts

    func abortAll(because reason: String) {
        for transaction in transactions { transaction.abort(SQLError(aborted: reason)) }
    }

    func abortSnapshots() {
        for transaction in transactions { Task { await transaction.abortSnapshot() } }
    }

    /// Aborts idle transactions, until none is open.
    ///
    /// A timer for each transaction would wake several threads to start and to stop. One suffices, because a deadline
    /// that is set during its sleep is later than the end of that sleep.
    private func expireTransactions(after timeout: Duration) async {
        var isNeeded = true
        while isNeeded {
            var next = ContinuousClock.now + timeout
            for transaction in transactions {
                next = min(next, await transaction.expire(after: timeout) ?? next)
            }
            try? await Task.sleep(until: next)
            isNeeded = state.withLock { state in
                state.hasTimer = !state.all.isEmpty
                return state.hasTimer
            }
        }
    }
}
#endif
