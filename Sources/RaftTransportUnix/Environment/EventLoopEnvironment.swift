package import NIOCore
import NIOPosix
package import RaftCore
import RaftPlatform

/// Runs a node on one event loop: sockets and driver share its thread, so that messages need no change of thread.
package final class EventLoopEnvironment: RuntimeEnvironment {
    /// The event loop of the driver and of the transport's connections. A server for clients that uses it too avoids a
    /// thread switch for each request.
    package let eventLoop: any EventLoop
    package var driverQueue: any TimedQueue { serialQueue }
    package var callerPool: (any CallerPool)? { CooperativePool(hasLargeStacks: WorkerThread.hasDefaultStack) }
    let serialQueue: EventLoopQueue

    /// Starts a thread, which stops when `driverQueue` is stopped or released.
    package convenience init() {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        self.init(eventLoop: group.next(), owning: group)
    }

    /// Uses an event loop of NIO (`MultiThreadedEventLoopGroup`). Its owner shuts it down after the node.
    package convenience init(eventLoop: any EventLoop) {
        self.init(eventLoop: eventLoop, owning: nil)
    }

    private init(eventLoop: any EventLoop, owning group: MultiThreadedEventLoopGroup?) {
        self.eventLoop = eventLoop
        serialQueue = EventLoopQueue(eventLoop: eventLoop, owning: group)
    }

    /// Returns the environment that `context` asks for, or a new one.
    static func make(for context: TransportContext) throws(TransportError) -> EventLoopEnvironment {
        if let environment = context.environment as? EventLoopEnvironment { return environment }
        do { try ResourceShortage.check(eventLoops: 1) } catch { throw TransportError("\(error)") }
        return EventLoopEnvironment()
    }

    package func now() -> Instant { Instant(nanoseconds: MonotonicClock.nanoseconds()) }

    package var readClock: @Sendable () -> UInt64 { MonotonicClock.nanoseconds }

    package var readTick: (@Sendable () -> UInt64)? { MonotonicClock.tick }

    package func random() -> UInt64 { RandomSource.next() }

    package func makeQueue(for purpose: QueuePurpose) -> any SerialQueue {
        switch purpose {
        case .storage: WorkerQueue(WorkerThread(name: "raft-storage"))
        case .mark: WorkerQueue(WorkerThread(name: "raft-mark"))
        case .machine: WorkerQueue(WorkerThread(name: "raft-machine"))
        case .read: WorkerQueue(WorkerThread(name: "raft-read"))
        case .snapshot: WorkerQueue(WorkerThread(name: "raft-snapshot"))
        }
    }

    package func makeThreading() -> ReaderThreading? {
        let lock = Monitor(())
        return ReaderThreading(cores: System.coreCount) { body in lock.withLock { _ in body() } }
    }
}
