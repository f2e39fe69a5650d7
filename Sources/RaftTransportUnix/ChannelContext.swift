public import NIOCore
import NIOPosix
public import RaftCore
import RaftNetwork
import RaftPlatform
import RaftTracing

/// The ways in which a ``ChannelProvider`` can get a connection onto the event loop of its node.
///
/// That event loop can shut down with the node. These functions are safe at any time: after the node has stopped, they
/// close the connection, and call nothing.
public struct ChannelContext: Sendable {
    /// A function that adds handlers to a channel which is not active yet. Called on the node's event loop.
    public typealias Initializer = @Sendable (any Channel) -> EventLoopFuture<Void>

    private let eventLoop: any EventLoop
    private let queue: EventLoopQueue
    private let sockets: SocketChannels

    /// - Parameter queue: A queue of `eventLoop` that stops with the transport.
    init(eventLoop: any EventLoop, queue: EventLoopQueue, tracer: RaftTracer) {
        var options = UnixTransportOptions()
        options.allowInsecureTCP = true
        self.eventLoop = eventLoop
        self.queue = queue
        sockets = SocketChannels(options: options, tracer: tracer, queue: queue)
    }

    /// Runs a task on the node's event loop, unless the node has stopped. Call it from any thread.
    public func execute(_ task: @escaping @Sendable () -> Void) { queue.execute(task) }

    /// Throws unless the process has the threads and file descriptors for this many more event loops.
    ///
    /// Call it right before you create an event loop group, because SwiftNIO traps at such a limit. It blocks briefly.
    /// - Throws: `TransportError` that names the limit.
    public func checkResources(forEventLoops count: Int) throws(TransportError) {
        do { try ResourceShortage.check(eventLoops: count) } catch { throw TransportError("\(error)") }
    }

    /// Connects a socket as the built-in transport does, but without TLS. Call it on the node's event loop.
    ///
    /// It resolves a host name on another thread, and calls `initializer` for each IP address that it tries. Its TCP
    /// timeouts detect a dead peer within seconds.
    public func connect(
        to address: RaftAddress, initializer: @escaping Initializer, failed: @escaping @Sendable (any Error) -> Void
    ) {
        sockets.connect(to: "\(address)", eventLoop: eventLoop, initializer: initializer, failed: failed)
    }

    /// Moves the TCP socket of an accepted channel to the node's event loop. Call it on the channel's event loop.
    ///
    /// So a server can authenticate peers on a thread of its own, where strangers delay no heartbeat (rule P6).
    /// `channel` is closed, and the bytes in its handlers are lost: move it while the peer waits for an answer.
    /// - Throws: `TransportError` if the channel has no socket, or the process no free descriptor.
    public func move(_ channel: any Channel, initializer: @escaping Initializer) throws(TransportError) {
        defer { channel.close(promise: nil) }
        let pipeline = channel.pipeline.syncOperations
        let duplicate = try? pipeline.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) { socket in
            fcntl(socket, F_DUPFD_CLOEXEC, 0)
        }
        guard let duplicate else { throw TransportError("the channel cannot be moved: it has no open socket") }
        guard duplicate >= 0 else { throw TransportError("the socket cannot be moved: \(SystemError.last())") }
        adopt(duplicate) { moved in TCPOptions.failover.apply(to: moved).flatMap { initializer(moved) } }
    }

    /// Serves a byte stream of another library as a channel, until either side closes or the task is cancelled.
    ///
    /// It has backpressure in both directions: it takes a buffer from `inbound` only when the node has capacity, and
    /// the node's channel is not writable while `write` is suspended. Both must end when their task is cancelled.
    /// - Throws: The error of `inbound`, or of the operating system. An error of `write` only closes the channel.
    public func bridge<Inbound: AsyncSequence & Sendable>(
        _ inbound: Inbound, write: @escaping @Sendable (ByteBuffer) async throws -> Void,
        initializer: @escaping Initializer
    ) async throws where Inbound.Element == ByteBuffer {
        let (nodeEnd, pipe) = try await Self.makeSocketPair()
        try await pipe.executeThenClose { fromNode, _ in
            adopt(nodeEnd, initializer: initializer)
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask {
                    for try await bytes in inbound {
                        // The pipe's own writer would run ahead until the event loop reports that it is full, and its
                        // last bytes would be dropped at the close.
                        guard (try? await pipe.channel.writeAndFlush(bytes).get()) != nil else { return }
                    }
                }
                group.addTask {
                    do { for try await bytes in fromNode { try await write(bytes) } } catch {}
                }
                group.addTask {
                    // The node's last bytes can say why it has closed. A peer that does not read them is given up.
                    try await pipe.channel.closeFuture.get()
                    try await Task.sleep(for: .seconds(5))
                }
                defer {
                    group.cancelAll()
                    pipe.channel.close(promise: nil)
                }
                try await group.next()
            }
        }
    }

    /// Returns two connected sockets. The second is on an event loop that outlives every node.
    private static func makeSocketPair() async throws -> (CInt, NIOAsyncChannel<ByteBuffer, ByteBuffer>) {
        var pair: [CInt] = [-1, -1]
        guard socketpair(AF_UNIX, Platform.streamSocket, 0, &pair) == 0 else {
            throw TransportError("the connection cannot be passed to the node: \(SystemError.last())")
        }
        for descriptor in pair { _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC) }
        do {
            let bootstrap = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            let channel: any Channel = try await bootstrap.withConnectedSocket(pair[1]).get()
            let pipe = try await channel.eventLoop.submit {
                try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
            }.get()
            return (pair[0], pipe)
        } catch {
            close(pair[0])
            throw error
        }
    }

    /// Makes a channel of a connected socket, or closes it.
    private func adopt(_ descriptor: CInt, initializer: @escaping Initializer) {
        let isRunning = queue.execute { [eventLoop] in
            // A bootstrap closes the socket if the initializer fails.
            _ = ClientBootstrap(group: eventLoop).channelInitializer(initializer).withConnectedSocket(descriptor)
        }
        if !isRunning { close(descriptor) }
    }
}
