import NIOCore
import NIOPosix
import RaftCore
import RaftMembership
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@testable import RaftTransportUnix

@Suite("Transports with a custom channel provider")
struct ChannelProviderTests {
    /// Opens `count` channels for each connection, with a handler that fails if there is an error. Accepted channels
    /// have the handler of `makeHandler`. Channels to other nodes become active after `isReady`.
    struct ChangedSockets: ChannelProvider {
        let sockets: SocketChannels
        var count = 1
        var error: TransportError?
        var makeHandler: (@Sendable () -> HoldingHandler)?
        var isReady: EventLoopFuture<Void>?

        func listen(
            on address: String, eventLoop: any EventLoop,
            initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
        ) async throws -> any Channel {
            try await sockets.listen(on: address, eventLoop: eventLoop) { [makeHandler] channel in
                channel.eventLoop.makeCompletedFuture {
                    if let makeHandler { try channel.pipeline.syncOperations.addHandler(makeHandler()) }
                }.flatMap { initializer(channel) }
            }
        }

        func connect(
            to address: String, eventLoop: any EventLoop,
            initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>,
            failed: @escaping @Sendable (any Error) -> Void
        ) {
            for _ in 0..<count {
                sockets.connect(
                    to: address, eventLoop: eventLoop,
                    initializer: { [error, isReady] channel in
                        channel.eventLoop.makeCompletedFuture {
                            if let error { try channel.pipeline.syncOperations.addHandler(FailingHandler(error)) }
                        }.flatMap { initializer(channel) }
                            .flatMap { isReady ?? channel.eventLoop.makeSucceededVoidFuture() }
                    }, failed: failed)
            }
        }
    }

    /// Lets its first attempt hang, as a proxy does that has not found the other node: before or after it accepts.
    final class HangingSockets: ChannelProvider {
        private let sockets: SocketChannels
        private let accepts: Bool
        private let isFirst = Mutex(true)

        init(_ sockets: SocketChannels, accepts: Bool) {
            self.sockets = sockets
            self.accepts = accepts
        }

        func listen(
            on address: String, eventLoop: any EventLoop,
            initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
        ) async throws -> any Channel {
            try await sockets.listen(on: address, eventLoop: eventLoop, initializer: initializer)
        }

        func connect(
            to address: String, eventLoop: any EventLoop,
            initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>,
            failed: @escaping @Sendable (any Error) -> Void
        ) {
            let hangs = isFirst.withLock { exchange(&$0, with: false) }
            guard !hangs || accepts else { return }
            sockets.connect(
                to: address, eventLoop: eventLoop,
                initializer: { channel in
                    channel.eventLoop.makeCompletedFuture {
                        if hangs { try channel.pipeline.syncOperations.addHandler(HoldingHandler()) }
                    }.flatMap { initializer(channel) }
                }, failed: failed)
        }
    }

    final class FailingHandler: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        private let error: TransportError
        init(_ error: TransportError) { self.error = error }

        func channelActive(context: ChannelHandlerContext) {
            context.fireChannelActive()
            context.fireErrorCaught(error)
        }
    }

    /// Holds back all that is written, as TLS does until its handshake is complete.
    final class HoldingHandler: ChannelOutboundHandler {
        typealias OutboundIn = ByteBuffer

        /// Whether an active channel stays open until the other end closes it. TLS waits for that for some seconds.
        private let holdsClose: Bool
        private var promises: [EventLoopPromise<Void>] = []

        init(holdsClose: Bool = false) { self.holdsClose = holdsClose }

        func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
            guard holdsClose, context.channel.isActive else { return context.close(mode: mode, promise: promise) }
            if let promise { promises.append(promise) }
        }

        func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
            if let promise { promises.append(promise) }
        }

        func handlerRemoved(context: ChannelHandlerContext) {
            for promise in promises { promise.fail(ChannelError.ioOnClosedChannel) }
        }
    }

    /// Runs `body` with a node that connects to node 2.
    private func withNodes(
        count: Int = 1, error: TransportError? = nil, makeHandler: (@Sendable () -> HoldingHandler)? = nil,
        isReady: EventLoopFuture<Void>? = nil, options: ConnectionOptions = ConnectionOptions(),
        makeProvider: ((SocketChannels) -> any ChannelProvider)? = nil,
        _ body: (ChannelTransport, Recorder, MemorySink, TestNode) async throws -> Void
    ) async throws {
        let directory = try TemporaryDirectory()
        let environment = EventLoopEnvironment()
        let sink = MemorySink(capacity: 1024)
        let tracer = RaftTracer(sink: sink, level: .debug)
        let sockets = SocketChannels(options: UnixTransportOptions(), tracer: tracer, queue: environment.serialQueue)
        let one = ChannelTransport(
            context: TransportContext(node: 1, tracer: tracer, maximumMessageBytes: 1 << 20),
            provider: makeProvider?(sockets)
                ?? ChangedSockets(
                    sockets: sockets, count: count, error: error, makeHandler: makeHandler, isReady: isReady),
            listeningOn: [directory.socket("one")], options: options, environment: environment)
        let recorder = Recorder()
        let member = Member(id: 1, incarnation: 1)
        try await one.start(
            identity: NodeIdentity(clusterName: "demo", cluster: .sample, member: member), receiver: recorder)
        let two = try await TestNode.start(2, on: directory.socket("two"))
        one.updatePeers([Peer(id: 2, addresses: [directory.socket("two")])])
        try await body(one, recorder, sink, two)
        await one.shutdown()
        await two.stop()
        environment.driverQueue.stop()
    }

    @Test("Of several channels for one connection, the first is used and the others are closed")
    func severalChannels() async throws {
        try await withNodes(count: 3) { one, recorder, _, two in
            #expect(await eventually { recorder.present == [2] })
            #expect(await eventually { one.statistics.connections == 1 && two.transport.statistics.connections == 1 })
            #expect(recorder.present == [2] && recorder.disconnected.isEmpty)
        }
    }

    @Test("A late connection is closed if its peer was removed meanwhile, and added at another address (N6)")
    func lateConnection() async throws {
        let directory = try TemporaryDirectory()
        let address = directory.socket("moved")
        let moved = try await TestNode.start(2, incarnation: 2, on: address)
        let gate = MultiThreadedEventLoopGroup.singleton.next().makePromise(of: Void.self)
        try await withNodes(isReady: gate.futureResult) { one, recorder, _, _ in
            #expect(await eventually { one.statistics.connections == 1 })
            one.updatePeers([])
            one.updatePeers([Peer(id: 2, addresses: [address])])
            #expect(await eventually { one.statistics.connections == 2 })
            gate.succeed()
            #expect(await eventually { !recorder.reached.isEmpty })
            #expect(recorder.dialled == [address])
            #expect(Array(recorder.reached.keys) == [moved.member])
        }
        await moved.stop()
    }

    @Test("An attempt that hangs is replaced when the peer connects (P5)", arguments: [false, true])
    func hangingAttempt(isAccepted: Bool) async throws {
        var options = ConnectionOptions()
        options.handshakeTimeout = .seconds(3600)
        let makeProvider = { HangingSockets($0, accepts: isAccepted) }
        try await withNodes(options: options, makeProvider: makeProvider) { one, recorder, _, two in
            two.meet([1: try #require(one.listeningAddresses.first).description])
            #expect(await eventually { recorder.reached[two.member] != nil })
            #expect(recorder.dialled.count == 1)
        }
    }

    @Test("An error of a provider's handler, such as TLS, closes the connection and is reported")
    func handlerError() async throws {
        try await withNodes(error: TransportError("the certificate has expired")) { _, recorder, sink, _ in
            #expect(
                await eventually {
                    sink.events(of: .frameRejected).contains {
                        $0.message.hasSuffix("closed: the certificate has expired")
                    }
                })
            #expect(recorder.connected.isEmpty)
        }
    }

    @Test("A client that never completes the TLS handshake is disconnected")
    func unfinishedHandshake() async throws {
        var options = ConnectionOptions()
        options.handshakeTimeout = .milliseconds(50)
        try await withNodes(makeHandler: { HoldingHandler() }, options: options) { one, _, _, _ in
            let nonMember = try RawPeer(to: try #require(one.listeningAddresses.first))
            #expect(nonMember.sawEnd())
        }
    }

    @Test("A connection counts for the limit until its channel is closed")
    func slowClose() async throws {
        var options = ConnectionOptions()
        options.maximumConnections = 1
        try await withNodes(makeHandler: { HoldingHandler(holdsClose: true) }, options: options) { one, _, sink, _ in
            let address = try #require(one.listeningAddresses.first)
            let first = try RawPeer(to: address)
            first.write(Array(repeating: 0xFF, count: 16))
            #expect(await eventually { !sink.events(of: .frameRejected).isEmpty })
            let second = try RawPeer(to: address)
            #expect(
                await eventually {
                    sink.events(of: .handshakeFailed).contains { $0.message.contains("allowed connections are in use") }
                })
            first.hangUp()
            second.hangUp()
        }
    }

    @Test("A node runs on the event loop of its transport")
    func givenEventLoop() async throws {
        let directory = try TemporaryDirectory()
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let provider = TransportProvider.unix(listeningOn: directory.socket()).running(on: eventLoop)
        let (transport, environment) = try provider.make(
            TransportContext(node: 1, tracer: .silent, maximumMessageBytes: 1 << 20))
        #expect((environment as? EventLoopEnvironment)?.eventLoop === eventLoop)
        // The event loop may end after the node. A look-up that takes longer must not give it work then.
        let answers = try #require(transport as? ChannelTransport).answers
        let wasOpen = answers.execute {}
        await transport.shutdown()
        let isOpen = answers.execute {}
        #expect(wasOpen && !isOpen)
    }
}
