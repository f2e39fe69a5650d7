import Synchronization

/// Threads for reads, so that slow queries delay neither commands nor tasks (rule C13). Clients take turns.
///
/// A thread is created when all others are busy. Any thread may use this object.
package final class ReaderPool: Sendable {
    /// The connection that a read comes from; nil for this process.
    package typealias Client = ObjectIdentifier?

    private struct Read {
        let client: Client
        let work: @Sendable () -> Void
    }

    private struct State {
        var queues: [any SerialQueue] = []
        var idle: [any SerialQueue] = []
        var waiting = FairQueue<Client, Read>()
        /// The client of each read that runs.
        var running: [Client] = []
        var isStopped = false
    }

    /// The maximum number of threads for a state on disk. `StoredStateMachine` promises it.
    package static let threads = 16

    private let makeQueue: @Sendable () -> any SerialQueue
    private let threads: Int
    /// The maximum number of reads that wait for a thread.
    private let limit: Int
    private let state = Mutex(State())

    package convenience init(in environment: any RuntimeEnvironment, threads: Int = ReaderPool.threads, limit: Int) {
        self.init(threads: threads, limit: limit) { environment.makeQueue(for: .read) }
    }

    package init(threads: Int = ReaderPool.threads, limit: Int, makeQueue: @escaping @Sendable () -> any SerialQueue) {
        self.makeQueue = makeQueue
        self.threads = threads
        self.limit = limit
    }

    /// Runs `work` soon, or returns false if too much work waits.
    package func run(for client: Client = nil, _ work: @escaping @Sendable () -> Void) -> Bool {
        state.withLock { state in
            guard !state.isStopped, state.waiting.count < limit else { return false }
            state.waiting.append(Read(client: client, work: work), for: client)
            if state.idle.isEmpty, state.queues.count < threads {
                state.queues.append(makeQueue())
                state.idle = state.queues.suffix(1)
            }
            // Within the lock, so that `stop` comes later. These queues never run a job on the calling thread.
            if let queue = state.idle.popLast() { queue.schedule(ClosureJob { self.drain(on: queue) }) }
            return true
        }
    }

    private func drain(on queue: any SerialQueue) {
        var last: Read?
        while let read = next(after: last, for: queue) {
            last = read
            read.work()
        }
    }

    private func next(after finished: Read?, for queue: any SerialQueue) -> Read? {
        state.withLock { state in
            if let finished, let place = state.running.firstIndex(of: finished.client) {
                state.running.remove(at: place)
            }
            // One connection leaves a quarter of the threads to the others.
            let running = state.running
            let read = state.waiting.popFirst { read in
                read.client == nil || running.count { $0 == read.client } < threads - threads / 4
            }
            if let read { state.running.append(read.client) } else { state.idle.append(queue) }
            return read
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
