/// Work that runs repeatedly, such as the driver, a storage writer or an applier.
package protocol Job: AnyObject, Sendable {
    /// Does the work that waits. Never called by two threads at once.
    func run()
}

/// Runs jobs one at a time, in order: on an event loop, on a thread, on the calling thread, or in the simulator.
package protocol SerialQueue: Sendable {
    /// Runs `job` once, soon, after the jobs that were scheduled before. Never blocks. May be called from any thread,
    /// and from a job.
    func schedule(_ job: any Job)

    /// Blocks the calling job of this queue for some time, if the queue has a thread of its own.
    /// - Returns: Whether it has waited. Default: false, at once.
    func pause(nanoseconds: UInt64) -> Bool

    /// Blocks the calling job of this queue until ``unpark()`` or the timeout, if the queue has a thread of its own.
    /// - Returns: Whether it has waited. Default: false, at once.
    func park(nanoseconds: UInt64) -> Bool

    /// Interrupts the current ``park(nanoseconds:)``, or else the next one. Any thread may call this.
    func unpark()

    /// Stops the queue and its thread, after the jobs that were scheduled before. Never blocks, so that a disk that
    /// hangs does not hold up a shutdown (rule D5). Default: does nothing.
    func stop()
}

extension SerialQueue {
    package func stop() {}
    package func pause(nanoseconds: UInt64) -> Bool { false }
    package func park(nanoseconds: UInt64) -> Bool { false }
    package func unpark() {}
}

/// A queue that can also run a job at a given time.
package protocol TimedQueue: SerialQueue {
    /// Runs `job` once, at `instant` or soon after. Replaces an earlier time for the same job that has not come yet;
    /// `distantFuture` cancels it.
    func schedule(_ job: any Job, at instant: Instant)
}

/// The threads on which the tasks of callers run.
package protocol CallerPool: Sendable {
    /// Whether their stacks are as large as that of a state machine's own thread, so that commands may run on them.
    var hasLargeStacks: Bool { get }
    /// Whether the task that asks runs on one of these threads. Only ask in a function without isolation.
    var runsCurrentTask: Bool { get }
    /// Runs `job` once, behind the tasks that were resumed before. Never blocks. May be called from any thread.
    func schedule(_ job: any Job)
    /// Runs `work` on this thread, where it sees neither the cancellation nor the local values of the current task.
    func runOutsideTask(_ work: @escaping @Sendable () -> Void)
}

/// The threads of Swift concurrency.
package struct CooperativePool: CallerPool {
    package let hasLargeStacks: Bool

    package init(hasLargeStacks: Bool) { self.hasLargeStacks = hasLargeStacks }

    /// A task that prefers an executor runs there, and that may be an event loop.
    package var runsCurrentTask: Bool { withUnsafeCurrentTask { $0?.unownedTaskExecutor == nil } }

    package func schedule(_ job: any Job) { Task.detached { job.run() } }

    package func runOutsideTask(_ work: @escaping @Sendable () -> Void) {
        #if os(Linux)
        Task.immediateDetached { work() }
        #else
        Task.detached { work() }
        #endif
    }
}

/// The purpose of a queue.
package enum QueuePurpose: Hashable, Sendable {
    /// Durable writes, which may block as long as a disk does.
    case storage
    /// Updates of the mark, and checks that the data still exists. Commits do not wait for them.
    case mark
    /// A slow state machine.
    case machine
    /// Reads of an on-disk state. There are several such queues.
    case read
    /// Writing, reading and restoring snapshots, and digests of the state, which may take minutes.
    case snapshot
}

/// The clock, random numbers and queues that a node uses.
///
/// Implementations run on an event loop (`RaftTransportUnix`), on the calling thread (`RaftMemory`) and in the
/// simulator.
package protocol RuntimeEnvironment: Sendable {
    /// Returns the current time. May be called from any thread.
    func now() -> Instant
    /// A function that returns `now()` in nanoseconds. It is called for each batch, so it should be faster than a
    /// call through this protocol.
    var readClock: @Sendable () -> UInt64 { get }
    /// A cheaper function, whose value changes every few milliseconds. It is called after each command. Default: nil.
    var readTick: (@Sendable () -> UInt64)? { get }
    /// Returns a random number. In a simulation it is reproducible.
    func random() -> UInt64
    /// The queue on which the driver runs.
    var driverQueue: any TimedQueue { get }
    /// The threads of the callers; nil if the node may not use them. Default: nil.
    var callerPool: (any CallerPool)? { get }
    /// Makes a queue whose jobs may block without holding up the driver.
    func makeQueue(for purpose: QueuePurpose) -> any SerialQueue
    /// Makes the lock for a pool of readers, if the queues for reads are threads. Default: nil.
    func makeThreading() -> ReaderThreading?
}

extension RuntimeEnvironment {
    package var readClock: @Sendable () -> UInt64 { { now().rawValue } }
    package var readTick: (@Sendable () -> UInt64)? { nil }
    package var callerPool: (any CallerPool)? { nil }
    package func makeThreading() -> ReaderThreading? { nil }
}

/// The facilities of an environment whose queues are threads, and so can park.
package struct ReaderThreading: Sendable {
    /// The number of cores that the process may use.
    let cores: Int
    /// Calls its argument under the C library's mutex.
    ///
    /// On Linux, `Mutex` spins and then hands the lock to a sleeping thread, which makes readers form a convoy.
    let withLock: @Sendable (() -> Void) -> Void

    package init(cores: Int, withLock: @escaping @Sendable (() -> Void) -> Void) {
        self.cores = cores
        self.withLock = withLock
    }
}
