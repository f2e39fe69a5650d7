import Synchronization

// A task runs the closure of its read itself, on a copy of the state machine, so that a slow closure holds up nobody.
// But while that copy exists, the next command copies each collection that it changes, which takes a fifth of a second
// for a million entries. So the applier lets the readers finish first. It blocks no thread for that, and gives up on a
// slow reader, whose collections the command then copies once (rule P14).

/// The tasks that have got a copy of the present state. Thread-safe.
final class Borrowers: Sendable {
    /// The nanoseconds for which commands wait for a task that has no thread yet. A busy host can withhold one for
    /// several time slices of its scheduler.
    static var startTimeout: UInt64 { 10_000_000 }
    /// The nanoseconds for which they wait for a closure that runs.
    static var closureTimeout: UInt64 { 1_000_000 }

    private let wait: BorrowerWait
    /// The number of copies that exist.
    private let holding = Atomic(0)
    /// The number of those whose closures have not begun.
    private let unstarted = Atomic(0)
    private let lastLoan = Atomic<UInt64>(0)
    private let lastStart = Atomic<UInt64>(0)

    init(awaitedBy wait: BorrowerWait) { self.wait = wait }

    /// Whether commands must still wait.
    var delayCommands: Bool {
        guard holding.load(ordering: .acquiring) > 0 else { return false }
        guard unstarted.load(ordering: .acquiring) == 0 else {
            return wait.clock() < lastLoan.load(ordering: .relaxed) + Self.startTimeout
        }
        return wait.clock() < lastStart.load(ordering: .relaxed) + Self.closureTimeout
    }

    /// Records that the applier hands out copies now.
    func beginLoans() { lastLoan.store(wait.clock(), ordering: .relaxed) }

    fileprivate func add() {
        holding.add(1, ordering: .relaxed)
        unstarted.add(1, ordering: .relaxed)
    }

    fileprivate func start() {
        lastStart.store(wait.clock(), ordering: .relaxed)
        unstarted.subtract(1, ordering: .releasing)
    }

    fileprivate func remove() {
        if holding.subtract(1, ordering: .releasing).newValue == 0 {
            wait.review(isAlarm: false)
        }
    }
}

/// A copy of a state machine for one task.
///
/// `@unchecked Sendable`: the applier passes it to the task, and does not use it afterwards.
final class BorrowedState<Machine: StateMachine>: @unchecked Sendable {
    @exclusivity(unchecked) private var machine: Machine?
    private let borrowers: Borrowers?

    /// - Parameter borrowers: Nil if commands do not wait for this copy.
    init(_ machine: Machine, among borrowers: Borrowers?) {
        self.machine = machine
        self.borrowers = borrowers
        borrowers?.add()
    }

    deinit {
        // The task was cancelled.
        if machine != nil {
            use { _ in }
        }
    }

    /// Passes the copy to `body`, and releases it. Call it only once.
    func use<Value>(_ body: (Machine) throws -> Value) rethrows -> Value {
        borrowers?.start()
        defer { borrowers?.remove() }
        return try consumeCopy(body)
    }

    /// A function of its own, so that the copy is gone before commands continue.
    @inline(never)
    private func consumeCopy<Value>(_ body: (Machine) throws -> Value) rethrows -> Value {
        guard let copy = machine.take() else { preconditionFailure("a borrowed state is used only once") }
        return try body(copy)
    }
}

/// The wait of an applier for its borrowers. Thread-safe.
///
/// One alarm serves all waits, and none cancels it, because most are far shorter than the wake-up of its thread.
final class BorrowerWait: Job {
    private struct Waiter {
        let borrowers: Borrowers
        let alarms: any TimedQueue
        let resume: @Sendable (_ byAlarm: Bool) -> Void
    }

    private struct State {
        var waiter: Waiter?
        var hasAlarm = false
    }

    fileprivate let clock: @Sendable () -> UInt64
    private let state = Mutex(State())

    init(clock: @escaping @Sendable () -> UInt64) { self.clock = clock }

    /// Calls `resume` when `borrowers` no longer delay commands. It replaces an earlier wait that has not ended.
    func begin(for borrowers: Borrowers, alarms: any TimedQueue, resume: @escaping @Sendable (Bool) -> Void) {
        state.withLock { $0.waiter = Waiter(borrowers: borrowers, alarms: alarms, resume: resume) }
        review(isAlarm: false)
    }

    func run() { review(isAlarm: true) }

    /// Ends the wait if it is over, and otherwise ensures that an alarm comes.
    fileprivate func review(isAlarm: Bool) {
        let (finished, alarms) = state.withLock { state -> (Waiter?, (any TimedQueue)?) in
            if isAlarm {
                state.hasAlarm = false
            }
            guard let waiter = state.waiter, waiter.borrowers.delayCommands else { return (state.waiter.take(), nil) }
            guard !state.hasAlarm else { return (nil, nil) }
            state.hasAlarm = true
            return (nil, waiter.alarms)
        }
        alarms?.schedule(self, at: Instant(nanoseconds: clock()) + Borrowers.closureTimeout)
        finished?.resume(isAlarm)
    }
}

// Lends the state to the reads of tasks, and holds commands back for them.
extension Applier {
    /// Serves the reads that were deferred, so that no command of the same drain follows them. A read may always see a
    /// later state.
    func serveBorrowingReads() {
        guard !state.borrowingReads.isEmpty else { return }
        let borrowers = state.borrowers ?? Borrowers(awaitedBy: borrowerWait)
        state.borrowers = borrowers
        borrowers.beginLoans()
        for (read, proof) in state.borrowingReads {
            read.borrowers = borrowers
            serve(read, proof)
        }
        state.borrowingReads.removeAll(keepingCapacity: true)
    }

    /// Returns the borrowers for which commands must wait, and forgets any others.
    @inline(__always)
    func activeBorrowers() -> Borrowers? {
        guard let borrowers = state.borrowers else { return nil }
        if !borrowers.delayCommands {
            state.borrowers = nil
        }
        return state.borrowers
    }

    /// Puts drained requests back if they must wait for borrowers.
    /// - Returns: Whether it has. The applier then counts as scheduled, and may already run on another thread.
    @inline(__always)
    func waitForBorrowers(before requests: [ApplyRequest]) -> Bool {
        guard state.borrowers != nil, requests.contains(where: \.appliesEntries), let borrowers = activeBorrowers(),
            let alarms
        else { return false }
        queue.putBack(requests)
        borrowerWait.begin(for: borrowers, alarms: alarms) { [self] byAlarm in
            // After a timeout, slow closures may have all threads of the pool.
            schedule(onLoan: !byAlarm && isQuick.load(ordering: .relaxed))
        }
        return true
    }
}
