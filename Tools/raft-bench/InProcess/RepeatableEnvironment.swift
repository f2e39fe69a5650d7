import RaftCore

/// An environment with a stopped clock, in which a count of instructions can be repeated.
final class RepeatableEnvironment: RuntimeEnvironment {
    /// The driver's queue, whose timers follow the stopped clock.
    private final class DriverQueue: TimedQueue {
        let inner: any TimedQueue
        let clock: StoppedClock

        init(inner: any TimedQueue, clock: StoppedClock) {
            self.inner = inner
            self.clock = clock
        }

        func schedule(_ job: any Job) { inner.schedule(job) }
        func schedule(_ job: any Job, at instant: Instant) { clock.schedule(job, on: inner, at: instant) }
        func stop() { inner.stop() }
    }

    /// The callers' pool, whose jobs run on the driver's thread.
    private struct OneThreadPool: CallerPool {
        let inner: any CallerPool
        let queue: any SerialQueue

        var hasLargeStacks: Bool { inner.hasLargeStacks }
        var runsCurrentTask: Bool { inner.runsCurrentTask }
        func schedule(_ job: any Job) { queue.schedule(job) }
        func runOutsideTask(_ work: @escaping @Sendable () -> Void) { inner.runOutsideTask(work) }
    }

    let driverQueue: any TimedQueue
    private let inner: any RuntimeEnvironment
    private let clock: StoppedClock
    private let hasOneThread: Bool

    private init(inner: any RuntimeEnvironment, clock: StoppedClock, hasOneThread: Bool) {
        driverQueue = DriverQueue(inner: inner.driverQueue, clock: clock)
        self.inner = inner
        self.clock = clock
        self.hasOneThread = hasOneThread
    }

    /// Returns a provider of the same transport with this environment.
    /// - Parameter hasOneThread: Whether the jobs of storage and of the state machine run on the driver's thread. The
    ///   driver hands work to them as it does to threads, but the order is the same in each run.
    static func wrap(_ provider: TransportProvider, clock: StoppedClock, hasOneThread: Bool) -> TransportProvider {
        TransportProvider { context in
            let (transport, environment) = try provider.make(context)
            return (transport, RepeatableEnvironment(inner: environment, clock: clock, hasOneThread: hasOneThread))
        }
    }

    func now() -> Instant { Instant(nanoseconds: clock.nanoseconds) }
    var readClock: @Sendable () -> UInt64 { { [clock] in clock.nanoseconds } }
    var readTick: (@Sendable () -> UInt64)? { inner.readTick }
    var callerPool: (any CallerPool)? {
        inner.callerPool.map { hasOneThread ? OneThreadPool(inner: $0, queue: inner.driverQueue) : $0 }
    }
    func random() -> UInt64 { inner.random() }
    func makeThreading() -> ReaderThreading? { hasOneThread ? nil : inner.makeThreading() }
    func makeQueue(for purpose: QueuePurpose) -> any SerialQueue {
        hasOneThread && (purpose == .storage || purpose == .machine) ? inner.driverQueue : inner.makeQueue(for: purpose)
    }
}
