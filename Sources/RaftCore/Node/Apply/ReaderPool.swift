import Synchronization

/// A thread pool for reads, so that slow queries delay neither commands nor tasks (rule C13). Clients are served round
/// robin.
///
/// Most reads take less time than waking a thread, so one reader runs them back to back, and their answers are
/// delivered in batches. Meanwhile another thread is the *watchdog*: once a millisecond it delivers the answers so far,
/// and it becomes a reader if a read has waited that long. A reader removes one read at a time from the queue, so the
/// others stay available to every thread.
///
/// Two invariants hold whenever the lock is free:
/// - If a read could start and a thread is spare, then a reader is starting or there is a watchdog.
/// - A reader defers answers only while there is a watchdog, which delivers them if the next read is slow.
///
/// Thread-safe.
package final class ReaderPool: Sendable {
    /// The connection that a read comes from; nil for this process.
    package typealias Client = ObjectIdentifier?

    private struct Read {
        let client: Client
        /// The value of `State.tick` when the read arrived.
        let arrival: Int
        let work: @Sendable () -> Void
    }

    private struct RunningRead: Equatable {
        let client: Client
        /// The value of `State.tick` when the read started.
        let start: Int
    }

    private struct State {
        var queues: [any SerialQueue] = []
        var idle: [any SerialQueue] = []
        var waiting = FairQueue<Client, Read>()
        var running: [RunningRead] = []
        /// The number of readers that were woken and have not looked for a read yet.
        var starting = 0
        var hasWatchdog = false
        /// The number of waits that watchdogs have begun. It is the only clock of the pool.
        var tick = 0
        /// The last of those waits that has completed. A read with a lower tick is at least `interval` old.
        var completedTick = 0
        var isStopped = false
    }

    /// The maximum number of threads for an on-disk state. `StoredStateMachine` promises it.
    package static let threads = 16
    /// The nanoseconds between two checks of the watchdog.
    private static let interval: UInt64 = 1_000_000
    /// The number of waiting reads for each reader above which a free core gets a reader too.
    private static let backlog = 32
    /// The number of reads after which a reader delivers its answers, so that they are sent while it continues.
    private static let batchSize = 16

    private let makeQueue: @Sendable () -> any SerialQueue
    private let threads: Int
    /// The maximum number of reads that wait for a thread.
    private let limit: Int
    /// Nil if no queue can be a watchdog, as in the simulator. Then each read wakes a reader.
    private let threading: ReaderThreading?
    private let wakeUps: WakeUps?
    private let state = Mutex(State())

    package convenience init(
        in environment: any RuntimeEnvironment, threads: Int = ReaderPool.threads, limit: Int, wakeUps: WakeUps? = nil
    ) {
        self.init(threads: threads, limit: limit, threading: environment.makeThreading(), wakeUps: wakeUps) {
            environment.makeQueue(for: .read)
        }
    }

    package init(
        threads: Int = ReaderPool.threads, limit: Int, threading: ReaderThreading? = nil, wakeUps: WakeUps? = nil,
        makeQueue: @escaping @Sendable () -> any SerialQueue
    ) {
        self.makeQueue = makeQueue
        self.threads = threads
        self.limit = limit
        self.threading = threading
        self.wakeUps = wakeUps
    }

    /// Runs `work` soon, or returns false if too much work waits.
    package func run(for client: Client = nil, _ work: @escaping @Sendable () -> Void) -> Bool {
        withState { state in
            guard !state.isStopped, state.waiting.count < limit else { return false }
            state.waiting.append(Read(client: client, arrival: state.tick, work: work), for: client)
            if threading == nil { startReader(&state) } else { wakeThreadIfNeeded(&state) }
            return true
        }
    }

    /// Terminates the threads after the work that waits.
    package func stop() {
        let queues = withState { state in
            // A stopped queue accepts no job, so the reads that wait get their readers now.
            if threading != nil, !state.isStopped {
                for _ in 0..<min(state.waiting.count, threads) { startReader(&state) }
            }
            state.isStopped = true
            return state.queues
        }
        for queue in queues { queue.stop() }
    }

    /// Calls `body` under the lock. With `threading`, threads contend only for the outer one.
    private func withState<Value: Sendable>(_ body: (inout State) -> Value) -> Value {
        guard let threading else { return state.withLock { body(&$0) } }
        var value: Value?
        threading.withLock { value = state.withLock { body(&$0) } }
        guard let value else { preconditionFailure("`withLock` must call its argument") }
        return value
    }

    /// Returns whether a read may start. One connection leaves a quarter of the threads to the others.
    private func canStart(_ read: Read, beside running: [RunningRead]) -> Bool {
        read.client == nil || running.count { $0.client == read.client } < threads - threads / 4
    }

    // MARK: Waking threads

    /// Restores the first invariant, after a read has arrived or a reader has started one.
    private func wakeThreadIfNeeded(_ state: inout State) {
        // A reader that is starting calls this again.
        guard let threading, !state.isStopped, state.starting == 0, !state.waiting.isEmpty else { return }
        let readers = state.running.count
        let areAllSlow = state.running.allSatisfy { $0.start < state.completedTick }
        // One core is left for the event loop, which receives the reads and sends the answers.
        let needsReader = areAllSlow || (state.waiting.count > Self.backlog * readers && readers + 1 < threading.cores)
        guard needsReader || !state.hasWatchdog, readers < threads,
            state.waiting.canPop(where: { canStart($0, beside: state.running) })
        else { return }
        if needsReader {
            startReader(&state)
        } else if let queue = spareQueue(&state) {
            state.hasWatchdog = true
            queue.schedule(ClosureJob { self.watch(on: queue) })
        }
    }

    private func startReader(_ state: inout State) {
        guard let queue = spareQueue(&state) else { return }
        state.starting += 1
        // Within the lock, so that `stop` comes later. These queues never run a job on the calling thread.
        queue.schedule(ClosureJob { self.drain(on: queue) })
    }

    /// Returns an idle queue or a new one; nil if all threads are in use.
    private func spareQueue(_ state: inout State) -> (any SerialQueue)? {
        if let queue = state.idle.popLast() { return queue }
        guard state.queues.count < threads else { return nil }
        state.queues.append(makeQueue())
        return state.queues.last
    }

    // MARK: Readers

    /// Runs reads until none can start.
    private func drain(on queue: any SerialQueue) {
        var last: RunningRead?
        var deferred = 0
        while let (read, running, defersAnswer) = next(after: last, for: queue) {
            last = running
            read.work()
            if defersAnswer { deferred += 1 }
            if deferred == Self.batchSize {
                deferred = 0
                wakeUps?.release()
            }
        }
        if deferred > 0 { wakeUps?.release() }
    }

    /// Starts the next read, or makes the queue idle.
    private func next(
        after finished: RunningRead?, for queue: any SerialQueue
    ) -> (Read, RunningRead, defersAnswer: Bool)? {
        withState { state in
            if finished == nil { state.starting -= 1 }
            if let finished, let index = state.running.firstIndex(of: finished) { state.running.remove(at: index) }
            let read = state.waiting.popFirst { [running = state.running] in canStart($0, beside: running) }
            guard let read else {
                state.idle.append(queue)
                return nil
            }
            let running = RunningRead(client: read.client, start: state.tick)
            state.running.append(running)
            wakeThreadIfNeeded(&state)
            // Within the lock, so that the watchdog's last `release` comes later.
            let defersAnswer = state.hasWatchdog && !state.waiting.isEmpty
            if defersAnswer { wakeUps?.hold() }
            return (read, running, defersAnswer)
        }
    }

    // MARK: The watchdog

    private enum WatchdogStep { case wait, read, finish }

    /// Checks the queue once in each interval, until a read is overdue or none can start.
    private func watch(on queue: any SerialQueue) {
        var step = WatchdogStep.wait
        while step == .wait {
            withState { $0.tick += 1 }
            _ = queue.park(nanoseconds: Self.interval)
            step = withState { completeTick(&$0, on: queue) }
            wakeUps?.release()
        }
        if step == .read { drain(on: queue) }
    }

    private func completeTick(_ state: inout State, on queue: any SerialQueue) -> WatchdogStep {
        state.completedTick = state.tick
        if state.waiting.canPop(where: { $0.arrival < state.tick && canStart($0, beside: state.running) }) {
            state.hasWatchdog = false
            state.starting += 1
            return .read
        }
        if state.waiting.canPop(where: { canStart($0, beside: state.running) }) { return .wait }
        state.hasWatchdog = false
        state.idle.append(queue)
        return .finish
    }
}
