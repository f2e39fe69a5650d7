import NIOCore
import NIOPosix
import RaftPlatform
import RaftTransportUnix
import Synchronization

/// The threads of a node, besides those of its storage and its state machine.
final class NodeThreads: Sendable {
    /// The event loop of the driver, the transport and the clients. They share it, so that a request does not change
    /// threads.
    let environment: EventLoopEnvironment
    /// The groups with the other event loops; nil after `end`.
    private let groups = Mutex<[MultiThreadedEventLoopGroup]?>([])

    init() throws(ResourceShortage) {
        try ResourceShortage.check(eventLoops: 1)
        environment = EventLoopEnvironment()
    }

    var hasEnded: Bool { groups.withLock { $0 == nil } }

    /// Returns an event loop with its own thread, for work that would delay the driver.
    func makeEventLoop() throws(ResourceShortage) -> any EventLoop {
        try ResourceShortage.check(eventLoops: 1)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        groups.withLock { $0?.append(group) }
        return group.next()
    }

    /// Stops the threads. Their work must have completed. Further calls have no effect.
    func end() async {
        let groups = groups.withLock { groups in
            defer { groups = nil }
            return groups
        }
        guard let groups else { return }
        // This fails only for a group that was shut down before.
        for group in groups { try? await group.shutdownGracefully() }
        environment.driverQueue.stop()
    }
}
