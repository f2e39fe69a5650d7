public import NIOCore

/// An executor that runs tasks on an event loop. Pass it to `Task(executorPreference:)` for the requests of a gateway.
///
/// A request then switches threads twice, to the node and back, and never waits for a thread of Swift's pool.
@_documentation(visibility: internal)
public final class EventLoopTaskExecutor: TaskExecutor {
    private let loop: any EventLoop

    /// Creates an executor for `loop`. Its tasks must not block.
    public init(_ loop: any EventLoop) { self.loop = loop }

    public func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        loop.execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
