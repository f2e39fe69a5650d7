import NIOCore
import NIOPosix
import RaftCore
import RaftMembership
import RaftTracing
import TestHelpers
import Testing

@testable import RaftTransportUnix

@Suite("Channels that a provider hands over when they are active")
struct ChannelHandoverTests {
    typealias Initializer = @Sendable (any Channel) -> EventLoopFuture<Void>

    /// The time at which a provider calls the initializer.
    enum Moment: CaseIterable, Sendable {
        /// The channel is active, but `channelActive` has not reached the end of its pipeline.
        case beforeEvent
        case afterEvent
        case fromAnotherThread
    }

    /// Hands its channel over, and ignores the result. The channel reads nothing until then.
    final class HandoverHandler: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer

        private let moment: Moment
        private let initializer: Initializer

        init(_ moment: Moment, initializer: @escaping Initializer) {
            self.moment = moment
            self.initializer = initializer
        }

        func channelActive(context: ChannelHandlerContext) {
            let channel = context.channel
            switch moment {
            case .beforeEvent:
                handOver(channel)
                context.fireChannelActive()
            case .afterEvent:
                context.fireChannelActive()
                handOver(channel)
            case .fromAnotherThread:
                context.fireChannelActive()
                Task { self.handOver(channel) }
            }
        }

        private func handOver(_ channel: any Channel) {
            initializer(channel).whenSuccess { _ in _ = channel.setOption(.autoRead, value: true) }
        }
    }

    /// Unix domain sockets on `channelLoop`, whatever the node's event loop is.
    struct ActiveChannels: ChannelProvider {
        let moment: Moment
        let channelLoop: any EventLoop

        func listen(
            on address: String, eventLoop: any EventLoop,
            initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
        ) async throws -> any Channel {
            let handler = HandoverHandler(moment, initializer: initializer)
            return try await ServerBootstrap(group: channelLoop)
                .childChannelOption(.autoRead, value: false)
                .childChannelInitializer { $0.pipeline.addHandler(handler) }
                .bind(unixDomainSocketPath: path(address)).get()
        }

        func connect(
            to address: String, eventLoop: any EventLoop,
            initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>,
            failed: @escaping @Sendable (any Error) -> Void
        ) {
            let handler = HandoverHandler(moment, initializer: initializer)
            ClientBootstrap(group: channelLoop)
                .channelOption(.autoRead, value: false)
                .channelInitializer { $0.pipeline.addHandler(handler) }
                .connect(unixDomainSocketPath: path(address)).whenFailure(failed)
        }

        private func path(_ address: String) -> String { String(address.dropFirst("unix:".count)) }
    }

    /// Node 1, which has that provider, and node 2, which has the built-in transport. Neither has peers yet.
    private struct Nodes: Sendable {
        let directory: TemporaryDirectory
        let one: ChannelTransport
        let recorder: Recorder
        let sink: MemorySink
        let two: TestNode
    }

    private func withNodes(
        _ moment: Moment, onForeignLoop: Bool = false, _ body: (Nodes) async throws -> Void
    ) async throws {
        let directory = try TemporaryDirectory()
        let channelLoop = MultiThreadedEventLoopGroup.singleton.next()
        let environment = onForeignLoop ? EventLoopEnvironment() : EventLoopEnvironment(eventLoop: channelLoop)
        let sink = MemorySink(capacity: 1024)
        let tracer = RaftTracer(sink: sink, level: .debug)
        let one = ChannelTransport(
            context: TransportContext(node: 1, tracer: tracer, maximumMessageBytes: 1 << 20),
            provider: ActiveChannels(moment: moment, channelLoop: channelLoop),
            listeningOn: [directory.socket("one")], options: ConnectionOptions(), environment: environment)
        let recorder = Recorder()
        let member = Member(id: 1, incarnation: 1)
        try await one.start(
            identity: NodeIdentity(clusterName: "demo", cluster: .sample, member: member), receiver: recorder)
        let two = try await TestNode.start(2, on: directory.socket("two"))
        try await body(Nodes(directory: directory, one: one, recorder: recorder, sink: sink, two: two))
        await two.stop()
        await one.shutdown()
        environment.driverQueue.stop()
    }

    @Test("A node connects to a peer over an active channel", arguments: Moment.allCases)
    func outgoing(moment: Moment) async throws {
        try await withNodes(moment) { nodes in
            nodes.one.updatePeers([Peer(id: 2, addresses: [nodes.directory.socket("two")])])
            #expect(await eventually { nodes.recorder.present == [2] })
        }
    }

    @Test("A node accepts a peer over an active channel", arguments: Moment.allCases)
    func incoming(moment: Moment) async throws {
        try await withNodes(moment) { nodes in
            nodes.two.meet([1: nodes.directory.socket("one")])
            #expect(await eventually { nodes.two.recorder.present == [1] })
        }
    }

    @Test("A node probes an address over an active channel", arguments: Moment.allCases)
    func probe(moment: Moment) async throws {
        try await withNodes(moment) { nodes in
            let found = try await nodes.one.probe(nodes.directory.socket("two")).get()
            #expect(found.member == nodes.two.member)
        }
    }

    @Test("An outgoing channel on another event loop fails the attempt, with the reason")
    func foreignOutgoing() async throws {
        try await withNodes(.afterEvent, onForeignLoop: true) { nodes in
            nodes.one.updatePeers([Peer(id: 2, addresses: [nodes.directory.socket("two")])])
            let isReported = await eventually {
                nodes.sink.events(of: .peerDisconnected).contains { $0.message.contains("the node's event loop") }
            }
            #expect(isReported)
        }
    }

    @Test("An incoming channel on another event loop is closed, and the reason is logged")
    func foreignIncoming() async throws {
        try await withNodes(.afterEvent, onForeignLoop: true) { nodes in
            let peer = try RawPeer(to: nodes.directory.socket("one"))
            #expect(peer.sawEnd())
            let messages = nodes.sink.events(of: .handshakeFailed).map(\.message)
            #expect(messages.contains { $0.contains("the node's event loop") })
        }
    }
}
