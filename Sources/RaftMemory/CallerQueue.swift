import RaftCore
import RaftPlatform
import Synchronization

/// Runs jobs on the thread that schedules them, which avoids waking another one.
///
/// A thread that schedules a job while none runs, runs it, and also the jobs that other threads add meanwhile. All
/// nodes of a `MemoryNetwork` share one queue, so that a command goes from the caller to the followers and back in one
/// thread. After some rounds the queue's own thread takes over, so that no caller is kept for ever. A task would not
/// do: it waits while the pool is busy, and heartbeats must not.
final class CallerQueue: TimedQueue {
    private let queue = JobQueue()
    private let alarms = AlarmThread(name: "raft-alarm")

    deinit { alarms.stop() }

    func schedule(_ job: any Job) { queue.schedule(job) }

    func schedule(_ job: any Job, at instant: Instant) {
        let id = UInt64(UInt(bitPattern: ObjectIdentifier(job)))
        if instant == .distantFuture {
            alarms.cancel(id)
            return
        }
        alarms.set(id, at: instant.rawValue) { [queue] in queue.schedule(job) }
    }
}

/// The jobs of a `CallerQueue`.
///
/// Alarms and the thread that takes over hold this object and not the queue, so that releasing the queue stops them. A
/// weak reference to the queue would make each retain of it slow.
private final class JobQueue: Sendable {
    private struct State {
        var jobs: [any Job] = []
        var isRunning = false
    }

    /// The number of rounds after which another thread takes over.
    private static let maximumRounds = 64

    private let relief = WorkerThread(name: "raft-driver")
    private let state = Mutex(State())
    /// The jobs of the present round. Empty between rounds. Safe because only `work` uses it, and `State.isRunning`
    /// admits one thread at a time to `work`, until that thread hands over to `relief`.
    @exclusivity(unchecked) nonisolated(unsafe) private var running: [any Job] = []

    func schedule(_ job: any Job) {
        if append(job) { work() }
    }

    /// Queues a job.
    /// - Returns: Whether no thread runs jobs, so that the caller must start `work`.
    private func append(_ job: any Job) -> Bool {
        state.withLock { state in
            state.jobs.append(job)
            defer { state.isRunning = true }
            return !state.isRunning
        }
    }

    /// Runs the queued jobs. Called by the thread that found the queue idle, or by the one that takes over.
    func work() {
        for _ in 0..<Self.maximumRounds {
            let isIdle = state.withLock { state in
                guard !state.jobs.isEmpty else {
                    state.isRunning = false
                    return true
                }
                swap(&running, &state.jobs)
                return false
            }
            if isIdle { return }
            for job in running { job.run() }
            // Cheaper than `removeAll(keepingCapacity:)` for one or two jobs.
            while !running.isEmpty { running.removeLast() }
        }
        relief.schedule { self.work() }
    }
}

/// A queue with a thread of its own, whose jobs may block.
struct ThreadQueue: SerialQueue {
    private let thread: WorkerThread

    init(name: String) { thread = WorkerThread(name: name) }

    func schedule(_ job: any Job) { thread.schedule { job.run() } }
    func stop() { thread.stop() }

    func pause(nanoseconds: UInt64) -> Bool {
        WorkerThread.sleep(nanoseconds: nanoseconds)
        return true
    }

    func park(nanoseconds: UInt64) -> Bool {
        thread.park(nanoseconds: nanoseconds)
        return true
    }

    func unpark() { thread.unpark() }
}
