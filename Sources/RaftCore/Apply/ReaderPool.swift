import DequeModule
import Synchronization

/// The threads on which a state on disk is read, so that slow queries delay neither commands nor tasks (rule C13).
///
/// A thread is created when all others are busy. Any thread may use this object.
package final class ReaderPool: Sendable {
    private struct State {
        var queues: [any SerialQueue] = []
        var idle: [any SerialQueue] = []
        var waiting: Deque<@Sendable () -> Void> = []
        var isStopped = false
    }

    /// The maximum number of threads. `StoredStateMachine` promises it.
    static let threads = 16

    private let makeQueue: @Sendable () -> any SerialQueue
    /// The maximum number of reads that wait for a thread.
    private let limit: Int
    private let state = Mutex(State())

    convenience init(in environment: any RuntimeEnvironment, limit: Int) {
        self.init(limit: limit) { environment.makeQueue(for: .read) }
    }

    package init(limit: Int, makeQueue: @escaping @Sendable () -> any SerialQueue) {
        self.makeQueue = makeQueue
        self.limit = limit
    }

    /// Runs `work` soon, or returns false if too much work waits.
    package func run(_ work: @escaping @Sendable () -> Void) -> Bool {
        state.withLock { state in
            guard !state.isStopped, state.waiting.count < limit else { return false }
            state.waiting.append(work)
            if state.idle.isEmpty, state.queues.count < Self.threads {
                state.queues.append(makeQueue())
                state.idle = state.queues.suffix(1)
            }
            // Within the lock, so that `stop` comes later. These queues never run a job on the calling thread.
            if let queue = state.idle.popLast() { queue.schedule(ClosureJob { self.drain(on: queue) }) }
            return true
        }
    }

    private func drain(on queue: any SerialQueue) {
        while let work = next(for: queue) { work() }
    }

    private func next(for queue: any SerialQueue) -> (@Sendable () -> Void)? {
        state.withLock { state in
            if state.waiting.isEmpty { state.idle.append(queue) }
            return state.waiting.popFirst()
        }
    }

    /// Ends the threads after the work that waits.
    package func stop() {
        let queues = state.withLock { state in
            state.isStopped = true
            return state.queues
        }
        for queue in queues { queue.stop() }
    }
}
