import NIOCore
import NIOEmbedded
import NIOPosix
import RaftCore
import RaftNetwork
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@Suite("A listener limits, identifies and drains connections", .timeLimit(.minutes(1)))
struct ListenerTests {
    /// The connections that the listener has delivered.
    private final class Served: Sendable {
        let all = Mutex<[Listener.Connection]>([])
        var connections: [Listener.Connection] { all.withLock { $0 } }
    }

    /// Never lets a close pass, like TLS while it waits for a farewell.
    private final class Stubborn: ChannelOutboundHandler {
        typealias OutboundIn = ByteBuffer

        func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {}
    }

    private let sink = MemorySink()
    private let served = Served()

    private func makeListener(
        _ overflow: Listener.Overflow = .reject(advice: "wait"), limit: Int = 2, on eventLoops: any EventLoopGroup
    ) -> Listener {
        var options = Listener.Options(names: ("a guest", "guests"), overflow: overflow)
        options.sockets.maximumConnections = limit
        options.sockets.allowsLoopback = true
        options.sockets.tracer = RaftTracer(sink: sink, level: .info)
        return Listener(options, on: eventLoops)
    }

    private func connect(to listener: Listener, on loop: EmbeddedEventLoop, hasTLS: Bool = false) throws
        -> EmbeddedChannel
    {
        let channel = EmbeddedChannel(handler: Stubborn(), loop: loop)
        try listener.accept(channel, at: "here", hasTLS: hasTLS) { [served] connection in
            served.all.withLock { $0.append(connection) }
        }
        try channel.connect(to: SocketAddress(unixDomainSocketPath: "/here")).wait()
        return channel
    }

    @Test("A connection with TLS has a slot during its handshake, and is served when its certificate is verified (N3)")
    func handshake() throws {
        let loop = EmbeddedEventLoop()
        let listener = makeListener(limit: 1, on: loop)
        let channel = try connect(to: listener, on: loop, hasTLS: true)
        #expect(served.connections.isEmpty)
        #expect(throws: TransportError.self) { try connect(to: listener, on: loop) }
        #expect(
            sink.events(of: .clientRejected).map(\.message)
                == ["a guest was rejected: 1 clients are connected already: wait"])
        channel.pipeline.fireUserInboundEventTriggered(CertificateEvent.verified(.client(.read, cluster: "demo")))
        listener.setMaximumConnections(2)
        _ = try connect(to: listener, on: loop)
        #expect(served.connections.map(\.role) == [.read, .operate])
        listener.closeAll()
        loop.run()
    }

    @Test("A further connection evicts the oldest one that is not protected, and is rejected if all are")
    func eviction() throws {
        let loop = EmbeddedEventLoop()
        let listener = makeListener(.evictOldest, limit: 3, on: loop)
        var channels = [try connect(to: listener, on: loop)]
        served.connections[0].protectFromEviction()
        for _ in 1...4 { channels.append(try connect(to: listener, on: loop)) }
        #expect(channels.map(\.isActive) == [true, false, false, true, true])
        for connection in served.connections { connection.protectFromEviction() }
        #expect(throws: TransportError.self) { try connect(to: listener, on: loop) }
        listener.closeAll()
        loop.run()
    }

    @Test("Silent connections are evicted first, but a new one has time to speak", arguments: [2, 4])
    func silentFirst(speakers: Int) throws {
        let loop = EmbeddedEventLoop()
        let listener = makeListener(.evictOldest, limit: 4, on: loop)
        let spoken = try (0..<speakers).map { _ in try connect(to: listener, on: loop) }
        for channel in spoken { try channel.writeInbound(ByteBuffer(string: "G")) }
        let silent = try (0..<5).map { _ in try connect(to: listener, on: loop) }
        #expect(spoken.suffix(2).map(\.isActive) == [true, true])
        #expect(silent.map(\.isActive) == [false, false, false, true, true])
        listener.closeAll()
        loop.run()
    }

    @Test("A drain closes handshakes, rejects new connections, and waits for the others until they are closed")
    func drain() throws {
        let loop = EmbeddedEventLoop()
        let listener = makeListener(limit: 3, on: loop)
        let open = try connect(to: listener, on: loop)
        let unknown = try connect(to: listener, on: loop, hasTLS: true)
        var isDrained = false
        listener.drain(on: loop).assumeIsolated().whenSuccess { isDrained = true }
        loop.run()
        #expect(open.isActive && !unknown.isActive && !isDrained)
        #expect(throws: ChannelError.ioOnClosedChannel) { try connect(to: listener, on: loop) }
        listener.closeAll()
        loop.run()
        #expect(!open.isActive && isDrained)
    }

    @Test("Several event loops share the connections, the limit and the drain")
    func severalLoops() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 4)
        let listener = makeListener(limit: 4, on: group)
        let bound = try await listener.listen(on: [RaftAddress("tcp:127.0.0.1:0")]) { [served] connection in
            served.all.withLock { $0.append(connection) }
        }
        guard case .tcp(let host, let port) = bound[0].kind else { throw TransportError("not an address of TCP") }
        func connect() async throws -> any Channel {
            try await ClientBootstrap(group: .singletonMultiThreadedEventLoopGroup).connect(host: host, port: Int(port))
                .get()
        }
        var clients: [any Channel] = []
        for _ in 1...4 { clients.append(try await connect()) }
        try #require(await eventually { served.connections.count == 4 })
        #expect(Set(served.connections.map { ObjectIdentifier($0.channel.eventLoop) }).count == 4)
        try await connect().closeFuture.get()
        await listener.stopListening()
        let drained = listener.drain(on: group.next())
        listener.closeAll()
        try await drained.get()
        for client in clients { try await client.closeFuture.get() }
        #expect(served.connections.count == 4)
        try await group.shutdownGracefully()
    }
}
