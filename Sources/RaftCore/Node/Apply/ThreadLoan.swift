import Synchronization

/// A job that can also run on a thread of its callers, as long as its work is quick.
protocol ThreadBorrower: Job {
    /// Does quick work in place of `run`, and leaves the rest to its own queue.
    func runOnLoan()
}

/// Finds a thread of the callers for the applier, which saves a write two wake-ups (rule P13). Thread-safe.
///
/// A task that wakes the driver lends its thread after the driver has returned. Without one, a job in the pool does.
final class ThreadLoan: Job {
    private struct State {
        /// The number of threads that will look for a borrower.
        var lenders = 0
        var borrower: (any ThreadBorrower)?
    }

    let pool: any CallerPool
    /// Whether a state machine may run on these threads. Otherwise a command could overflow the stack of one member.
    let isSafe: Bool
    private let state = Mutex(State())

    init(from pool: any CallerPool) {
        self.pool = pool
        isSafe = pool.hasLargeStacks
    }

    /// Has `borrower` run once, unless ``cancel()`` comes first.
    func request(for borrower: any ThreadBorrower) {
        let hasLender = state.withLock { state in
            state.borrower = borrower
            return state.lenders > 0
        }
        if !hasLender {
            pool.schedule(self)
        }
    }

    /// Withdraws the request. Returns false if there is none, or if it has a thread already.
    func cancel() -> Bool { state.withLock { $0.borrower.take() != nil } }

    /// Calls `wake`, and then runs a borrower that has asked meanwhile.
    func lend(after wake: () -> Void) {
        state.withLock { $0.lenders += 1 }
        wake()
        let borrower = state.withLock { state in
            state.lenders -= 1
            return state.borrower.take()
        }
        if let borrower {
            pool.runOutsideTask { borrower.runOnLoan() }
        }
    }

    func run() { state.withLock { $0.borrower.take() }?.runOnLoan() }
}
