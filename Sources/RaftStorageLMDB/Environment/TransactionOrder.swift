import RaftPlatform

/// Keeps the transactions of an environment apart, in place of LMDB's lock file.
///
/// LMDB does not know of the readers then. A write never changes the pages of the last commit, but it may reuse those
/// of earlier ones. So a write waits until all readers are at the last commit. Readers do not wait for a write, except
/// while it makes its meta page durable.
struct TransactionOrder: Sendable {
    private struct State {
        /// The number of the last transaction whose commit has returned.
        var committed: Int
        /// The numbers of readers that see this transaction, and that see the one before.
        var readers = 0
        var earlierReaders = 0
        var isWriting = false
    }

    private let state: Monitor<State>

    init(committed: Int) { state = Monitor(State(committed: committed)) }

    /// Registers a reader, and returns the number of the transaction that it may see.
    func beginRead() -> Int {
        state.withLock { state in
            state.readers += 1
            return state.committed
        }
    }

    /// - Parameter transaction: The result of `beginRead`.
    func endRead(of transaction: Int) {
        let isEarlier = state.withLock { state in
            let isEarlier = transaction != state.committed
            if isEarlier { state.earlierReaders -= 1 } else { state.readers -= 1 }
            return isEarlier
        }
        if isEarlier { state.signal() }
    }

    /// Waits for the write that follows `transaction`. For a reader that has found its meta page, which may not be
    /// complete or durable yet.
    /// - Returns: Whether there was such a write, so that the reader must begin again.
    func waitForWrite(after transaction: Int) -> Bool {
        var hasWaited = false
        return state.wait { state -> WaitStep<Bool> in
            if state.committed != transaction { return .done(true) }
            guard state.isWriting else { return .done(hasWaited) }
            hasWaited = true
            return .wait
        }
    }

    /// Waits for the write under way, and for the readers that began before the last commit.
    func beginWrite() {
        state.wait { state -> WaitStep<Void> in
            guard !state.isWriting, state.earlierReaders == 0 else { return .wait }
            state.isWriting = true
            return .done(())
        }
    }

    /// - Parameter committed: The number of the last transaction now. It is unchanged if nothing was written.
    func endWrite(committed: Int) {
        state.withLock { state in
            state.isWriting = false
            guard committed != state.committed else { return }
            state.committed = committed
            state.earlierReaders = state.readers
            state.readers = 0
        }
        state.signal()
    }
}
