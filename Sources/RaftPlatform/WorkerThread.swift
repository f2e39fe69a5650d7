/// A thread that runs jobs one after the other, in the order in which they were scheduled.
///
/// Use it for work that blocks, such as a disk commit or a call of a C library. Such work must not run on an event loop
/// or on the threads of Swift concurrency. The queue is not bounded, so the caller must limit the number of jobs.
///
/// All methods can be called from any thread, also from a job. Releasing the last reference has the effect of
/// ``stop()``.
package final class WorkerThread: Sendable {
    private enum Phase {
        case working
        /// The thread waits for a signal. A new job sends one only then, because a wake-up costs more than most jobs.
        case idle
        /// The thread runs the jobs that wait, and takes no new ones.
        case stopping
        case finished
    }

    private struct Queue {
        var jobs: [@Sendable () -> Void] = []
        var phase = Phase.working
        var thread: UInt?
        var isUnparked = false
    }

    private let queue: Monitor<Queue>

    /// Whether its stack has the size that all threads get by default, such as those of Swift concurrency.
    package static var hasDefaultStack: Bool { Platform.startsThreadsWithDefaultStack }

    /// Starts the thread. `ps -L` and debuggers show the first 15 bytes of its name.
    package init(name: String) {
        let queue = Monitor(Queue())
        self.queue = queue
        // The thread does not refer to this object, so that releasing the object stops the thread.
        Threads.start(name: name) { Self.run(queue) }
    }

    deinit {
        stop()
    }

    /// Adds a job to the queue. Never blocks.
    ///
    /// - Returns: False if the worker was stopped. The job then never runs.
    @discardableResult
    package func schedule(_ job: @escaping @Sendable () -> Void) -> Bool {
        let (isAccepted, mustWake) = queue.withLock { queue -> (Bool, Bool) in
            guard queue.phase == .working || queue.phase == .idle else { return (false, false) }
            queue.jobs.append(job)
            defer { queue.phase = .working }
            return (true, queue.phase == .idle)
        }
        if mustWake { queue.signal() }
        return isAccepted
    }

    /// Stops the thread after the jobs that are already in the queue. Later jobs are rejected.
    ///
    /// Does not wait for the jobs, because a job that waits for a broken disk must not block a shutdown (D5).
    package func stop() {
        queue.withLock { queue in
            if queue.phase != .finished { queue.phase = .stopping }
        }
        queue.signal()
    }

    /// Stops the worker like ``stop()`` and waits until all jobs in the queue have run. Does not wait if called from a
    /// job.
    package func stopAndJoin() {
        stop()
        let caller = Platform.threadID
        queue.wait { queue -> WaitStep<Void> in
            if queue.phase == .finished { return .done(()) }
            if queue.thread == caller { return .done(()) }
            return .wait
        }
    }

    /// Blocks the calling job for this time. A signal may end the wait earlier.
    package static func sleep(nanoseconds: UInt64) {
        var time = timespec(tv_sec: Int(nanoseconds / 1_000_000_000), tv_nsec: Int(nanoseconds % 1_000_000_000))
        nanosleep(&time, nil)
    }

    /// Blocks the calling job until ``unpark()`` or the timeout. It may return earlier.
    package func park(nanoseconds: UInt64) {
        var hasWaited = false
        queue.wait { queue -> WaitStep<Void> in
            if queue.isUnparked || hasWaited {
                queue.isUnparked = false
                return .done(())
            }
            hasWaited = true
            return .waitAtMost(nanoseconds)
        }
    }

    /// Interrupts the current ``park(nanoseconds:)``, or else the next one.
    package func unpark() {
        queue.withLock { $0.isUnparked = true }
        queue.signal()
    }

    private static func run(_ queue: Monitor<Queue>) {
        let thread = Platform.threadID
        queue.withLock { $0.thread = thread }
        var batch: [@Sendable () -> Void] = []
        while true {
            // Swapping the two arrays avoids allocations, and the lock is taken only once per batch.
            let hasJobs = queue.wait { queue -> WaitStep<Bool> in
                if !queue.jobs.isEmpty {
                    swap(&queue.jobs, &batch)
                    return .done(true)
                }
                if queue.phase == .stopping { return .done(false) }
                queue.phase = .idle
                return .wait
            }
            guard hasJobs else { break }
            for job in batch { job() }
            // Memory that was needed for an unusually large batch is released.
            batch.removeAll(keepingCapacity: batch.count <= 1024)
        }
        queue.withLock { $0.phase = .finished }
        queue.signal()
    }
}

/// An executor that runs tasks on one thread, which stops with it.
package final class ThreadExecutor: TaskExecutor {
    private let thread: WorkerThread

    package init(name: String) { thread = WorkerThread(name: name) }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        thread.schedule { [self] in job.runSynchronously(on: asUnownedTaskExecutor()) }
    }
}
