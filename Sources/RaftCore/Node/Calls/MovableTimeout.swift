import Synchronization

/// A timeout whose deadline other threads may move. It either expires or is cancelled, once. Thread-safe.
final class MovableTimeout: Job {
    /// The nanoseconds within which an earlier deadline is noticed.
    private static var interval: UInt64 { 1_000_000_000 }

    private let environment: any RuntimeEnvironment
    private let deadline: @Sendable () -> Instant
    private let expire: @Sendable () -> Void
    private let isOver = Atomic(false)

    /// Starts the timeout. Its closures run on the driver's queue, and must not block.
    init(
        in environment: any RuntimeEnvironment, deadline: @escaping @Sendable () -> Instant,
        expire: @escaping @Sendable () -> Void
    ) {
        self.environment = environment
        self.deadline = deadline
        self.expire = expire
        environment.driverQueue.schedule(self, at: environment.now() + Self.interval)
    }

    /// Cancels the timeout, and returns false if it is over already.
    func cancel() -> Bool {
        guard !isOver.exchange(true, ordering: .relaxed) else { return false }
        environment.driverQueue.schedule(self, at: .distantFuture)
        return true
    }

    func run() {
        guard !isOver.load(ordering: .relaxed) else { return }
        let now = environment.now()
        let deadline = deadline()
        if now < deadline {
            environment.driverQueue.schedule(self, at: min(deadline, now + Self.interval))
        } else if cancel() {
            expire()
        }
    }
}
