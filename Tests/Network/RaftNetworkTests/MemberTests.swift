#if TLS
import NIOCore
import NIOPosix
import RaftMembership
import RaftNetwork
import RaftTesting
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@testable import RaftCore
@testable import RaftTransportUnix

@Suite("Members over TLS", .timeLimit(.minutes(5)))
struct MemberTests {
    /// The transport of a node, with its trace and with what it has received.
    final class Node: TransportReceiver {
        private struct State {
            var rounds: Set<UInt64> = []
            var isConnected = false
            var isDisconnected = false
        }

        let member: Member
        let transport: ChannelTransport
        private let environment = EventLoopEnvironment()
        private let sink = MemorySink(capacity: 4096)
        private let state = Mutex(State())

        init(_ id: NodeID, _ options: UnixTransportOptions, incarnation: Incarnation = 1) {
            member = Member(id: id, incarnation: incarnation)
            transport = ChannelTransport(
                context: TransportContext(
                    node: id, tracer: RaftTracer(sink: sink, level: .debug), maximumMessageBytes: 1 << 20),
                listeningOn: ["tcp:127.0.0.1:0"], options: options, environment: environment)
        }

        /// The rounds of all heartbeats that have arrived.
        var rounds: Set<UInt64> { state.withLock { $0.rounds } }
        /// Whether any node was connected.
        var isConnected: Bool { state.withLock { $0.isConnected } }
        var isDisconnected: Bool { state.withLock { $0.isDisconnected } }
        var address: String { transport.listeningAddresses.first.map { "\($0)" } ?? "" }

        func start(cluster name: String = "demo", id cluster: ClusterID = ClusterID(high: 1, low: 2)) async throws {
            do {
                try await transport.start(
                    identity: NodeIdentity(clusterName: name, cluster: cluster, member: member), receiver: self)
            } catch {
                await stop()
                throw error
            }
        }

        func meet(_ id: NodeID, at address: String) {
            transport.updatePeers([Peer(id: id, addresses: [address])])
        }

        func stop() async {
            await transport.shutdown()
            environment.driverQueue.stop()
        }

        func messages(of kind: EventKind) -> [String] { sink.events(of: kind).map(\.message) }

        func send(round: UInt64, to other: Node) async throws { try await send(round: round, to: other.member) }

        func send(round: UInt64, to other: Member) async throws {
            let heartbeat = Heartbeat(term: 3, attempt: 1, previous: .zero, leaderCommit: .zero, round: round)
            let envelope = Envelope(from: member, to: other, message: .heartbeat(heartbeat))
            try await environment.eventLoop.submit { [transport] in
                transport.send(envelope)
                transport.flush()
            }.get()
        }

        func received(_ envelopes: [Envelope]) {
            state.withLock { state in
                for envelope in envelopes {
                    if case .heartbeat(let heartbeat) = envelope.message { state.rounds.insert(heartbeat.round) }
                }
            }
        }

        func connected(_ member: Member, clientAddresses: [String]) { state.withLock { $0.isConnected = true } }
        func disconnected(_ id: NodeID) { state.withLock { $0.isDisconnected = true } }
        func receivedFromTheFuture(_ id: NodeID, in term: Term, _ reason: String) {}
    }

    private let directory: TemporaryDirectory
    private let test: TestCertificates

    init() throws {
        directory = try TemporaryDirectory()
        test = try TestCertificates(in: directory.path, cluster: "demo", members: [1, 2, 3, 4])
    }

    private func files(_ id: NodeID) -> TLSFiles {
        TLSFiles(
            certificate: test.path("member-\(id).pem"), key: test.path("member-\(id).key"),
            authorities: test.path("authorities.pem"))
    }

    private func start(_ id: NodeID, _ certificates: Certificates? = nil) async throws -> Node {
        var options = UnixTransportOptions()
        options.certificates = try certificates ?? Certificates(files(id))
        let node = Node(id, options)
        try await node.start()
        return node
    }

    @Test("It conforms (M9, M10, N1, N2, N4)", .slow)
    func conforms() async throws {
        let suite = TransportConformance { endpoint in
            let address = "tcp:127.0.0.1:\(endpoint.port)"
            var options = UnixTransportOptions()
            options.tls = files(endpoint.node)
            return TransportSite(.unix(listeningOn: [address], options: options), at: address)
        }
        // A node of another cluster does not start with these certificates.
        let names = suite.properties.map(\.name).filter { $0 != ConformanceProperty.clusterName.name }
        try await suite.check(only: names).requireConformance()
    }

    @Test("A node does not start with the certificate of another node or cluster (N3)")
    func ownCertificate() async throws {
        var options = UnixTransportOptions()
        options.certificates = try Certificates(files(2))
        for (id, cluster) in [(1, "demo"), (2, "other")] as [(NodeID, String)] {
            let node = Node(id, options)
            let error = await #expect(throws: TransportError.self) { try await node.start(cluster: cluster) }
            #expect(
                try #require(error).message.hasSuffix(
                    "belongs to raft://demo/members/2: use the certificate of raft://\(cluster)/members/\(id)"))
        }
    }

    @Test("A node that says that it is another one than its certificate is rejected (N1, N3)")
    func impostor() async throws {
        let one = try await start(1)
        let certificates = try Certificates(files(3))
        let identity = NodeIdentity(
            clusterName: "demo", cluster: ClusterID(high: 1, low: 2), member: Member(id: 2, incarnation: 1))
        let port = try #require(RaftAddress(one.address).port)
        let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try certificates.secureClient(channel) }
            }.connect(host: "127.0.0.1", port: port).get()
        try await channel.writeAndFlush(ByteBuffer(bytes: PeerFrames.hello(from: identity, to: 1)))
        try await channel.closeFuture.get()
        let reason = "it says that it is node 2, and has the certificate of node 3"
        #expect(one.messages(of: .peerRejected).contains { $0.contains(reason) })
        #expect(!one.isConnected)
        await one.stop()
    }

    @Test("The certificate of a client does not admit it to the members, whatever its role (N3)")
    func client() async throws {
        let one = try await start(1)
        let certificates = try Certificates(
            TLSFiles(
                certificate: test.path("client-operate.pem"), key: test.path("client-operate.key"),
                authorities: test.path("authorities.pem")))
        let port = try #require(RaftAddress(one.address).port)
        let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try certificates.secureClient(channel) }
            }.connect(host: "127.0.0.1", port: port).get()
        try await channel.closeFuture.get()
        let reason = "127.0.0.1 has the certificate of raft://demo/clients/operate: only members may connect here"
        #expect(one.messages(of: .handshakeFailed) == ["a connection was rejected: \(reason)"])
        await one.stop()
    }

    @Test("Many rejected connections cause only a few records, also if each has another reason")
    func records() {
        let sink = MemorySink(capacity: 4096)
        let trace = TransportTrace(tracer: RaftTracer(sink: sink, level: .debug))
        for number in 0..<100 { trace.rejectedConnection("reason \(number)", from: "10.0.0.1") }
        #expect((1...20).contains(sink.events(of: .handshakeFailed).count))
    }

    @Test("A node at the address of another one is named, and gets no messages")
    func wrongAddress() async throws {
        let one = try await start(1)
        let three = try await start(3)
        one.meet(2, at: three.address)
        let message = "expected node 2 at \(three.address), found node 3"
        #expect(await eventually { one.messages(of: .peerRejected).contains(message) })
        #expect(!one.isConnected && !three.isConnected)
        await one.stop()
        await three.stop()
    }

    @Test("An expired certificate is rejected in both directions, and both ends say so (N3)")
    func expired() async throws {
        try test.issue("member-2", uri: "raft://demo/members/2", until: "20200201")
        let one = try await start(1)
        let two = try await start(2)
        one.meet(2, at: two.address)
        two.meet(1, at: one.address)
        let own = "the certificate of raft://demo/members/2"
        for kind in [EventKind.frameRejected, .handshakeFailed] {
            #expect(
                await eventually {
                    one.messages(of: kind).contains {
                        $0.contains("127.0.0.1 has \(own), which expired on 2020-02-01")
                    }
                })
            #expect(await eventually { two.messages(of: kind).contains { $0.contains(own) } })
        }
        #expect(!one.isConnected && !two.isConnected)
        await one.stop()
        await two.stop()
    }

    @Test("Between a node with TLS and one in clear text, each says that the other one differs")
    func clearText() async throws {
        let one = try await start(1)
        var options = UnixTransportOptions()
        options.allowInsecureTCP = true
        let two = Node(2, options)
        try await two.start()
        one.meet(2, at: two.address)
        two.meet(1, at: one.address)
        #expect(
            await eventually { one.messages(of: .handshakeFailed).contains { $0.contains("does not use TLS") } })
        let reason = "it uses TLS, and this node does not"
        #expect(await eventually { two.messages(of: .frameRejected).contains { $0.contains(reason) } })
        await one.stop()
        await two.stop()
    }

    @Test("After new certificates, members connect again, and no message is lost")
    func renewal() async throws {
        let certificates = try Certificates(files(1), maximumAge: .seconds(6))
        let one = try await start(1, certificates)
        let two = try await start(2)
        one.meet(2, at: two.address)
        two.meet(1, at: one.address)
        // Each makes a connection.
        for node in [one, two] { #expect(await eventually { node.messages(of: .peerConnected).count == 2 }) }
        try test.issue("member-1", uri: "raft://demo/members/1")
        #expect(try certificates.reload())
        var rounds: UInt64 = 0
        while one.messages(of: .peerConnected).count < 4 || two.messages(of: .peerConnected).count < 4 {
            try Task.checkCancellation()
            rounds += 1
            try await one.send(round: rounds, to: two)
            try await two.send(round: rounds, to: one)
        }
        let sent = Set(1..<rounds + 1)
        for node in [one, two] {
            #expect(await eventually { node.rounds == sent })
            #expect(!node.isDisconnected)
            // The old connections are closed.
            #expect(await eventually { node.transport.statistics.connections == 2 })
        }
        await one.stop()
        await two.stop()
    }
}
#endif
