import NIOCore
import RaftCore
import RaftMembership
import RaftNetwork
import RaftTracing
import TestHelpers
import Testing

@testable import RaftTransportUnix

@Suite("Finding the address of a peer")
struct AddressProbeTests {
    private func answer(
        _ transport: ChannelTransport, at address: String, expecting id: NodeID = 2
    ) async -> Result<NodeID, TransportError> {
        await withCheckedContinuation { continuation in
            let isAsked = transport.identifyNode(at: address, expecting: id) {
                continuation.resume(returning: $0.map(\.member.id))
            }
            #expect(isAsked)
        }
    }

    private func rejection(_ node: TestNode, at address: String) async -> String {
        switch await answer(node.transport, at: address) {
        case .success(let id): "node \(id)"
        case .failure(let error): error.message
        }
    }

    @Test("A probe names the node at an address, and changes no connection", arguments: ["unix", "tcp"])
    func identify(kind: String) async throws {
        let directory = try TemporaryDirectory()
        let one = try await TestNode.start(1, on: directory.socket("one"))
        let two = try await TestNode.start(2, on: kind == "tcp" ? "tcp:127.0.0.1:0" : directory.socket("two"))
        let address = try #require(two.transport.listeningAddresses.first).description
        one.meet([2: address])
        #expect(await one.isConnected(to: two))
        #expect(await answer(one.transport, at: address) == .success(2))
        #expect(await answer(one.transport, at: directory.socket("one")) == .success(1))
        if kind == "tcp" {
            let port = address.split(separator: ":").last ?? ""
            #expect(await answer(one.transport, at: "tcp:localhost:\(port)") == .success(2))
        }
        #expect(one.recorder.disconnected.isEmpty && two.recorder.disconnected.isEmpty)
        #expect(two.messages(of: .peerRejected).isEmpty)
        await one.stop()
        await two.stop()
    }

    @Test("The answer to a probe has what discovery needs, and the advertised address (N7)")
    func discovery() async throws {
        let directory = try TemporaryDirectory()
        let one = try await TestNode.start(1, on: directory.socket("one"))
        let two = try await TestNode.start(2, on: "tcp:127.0.0.1:0")
        let address = try #require(two.transport.listeningAddresses.first)
        #expect(await one.transport.resolve(address.replacing("127.0.0.1", with: "localhost")).contains(address))
        var found = try await one.transport.probe(address).get()
        #expect(found.member.id == 2 && found.address == address && !found.usesAutopilot)

        var reply = ProbeReply()
        reply.usesAutopilot = true
        reply.joinableCluster = ClusterID(high: 1, low: 2)
        reply.advertisedAddress = "tcp:two:7100"
        let learners = (3...1024).map { NodeID(UInt64($0)) }
        reply.summary = ClusterSummary(hasLeader: true, voters: [1, 2], learners: learners)
        two.transport.setProbeReply(reply)
        found = try await one.transport.probe(address).get()
        #expect(found.usesAutopilot && found.joinableCluster == reply.joinableCluster)
        #expect(found.address == "tcp:two:7100")
        #expect(found.summary == ClusterSummary(hasLeader: true, voters: [1, 2], learners: Array(learners.prefix(64))))

        reply.advertisedAddress = "tcp:two\u{1b}:7100"
        two.transport.setProbeReply(reply)
        await #expect(throws: TransportError.self) { try await one.transport.probe(address).get() }
        await one.stop()
        await two.stop()
    }

    @Test("A node is found by a host name that stands for several nodes, whatever the order of their addresses")
    func severalNodes() async throws {
        let directory = try TemporaryDirectory()
        let two = try await TestNode.start(2, on: "tcp:127.0.0.1:0")
        let address = try #require(two.transport.listeningAddresses.first)
        let port = try #require(RaftAddress(address).port)
        let three = try await TestNode.start(3, on: "tcp:127.0.0.2:\(port)")

        let environment = EventLoopEnvironment()
        let resolver = HostResolver { _, port in
            ["127.0.0.1", "127.0.0.2"].compactMap { try? SocketAddress(ipAddress: $0, port: Int(port)) }
        }
        let one = ChannelTransport(
            context: TransportContext(node: 1, tracer: .silent, maximumMessageBytes: 1 << 20),
            provider: SocketChannels(
                options: .allowingTCP, tracer: .silent, queue: environment.serialQueue, resolver: resolver),
            listeningOn: [directory.socket()], options: ConnectionOptions(), environment: environment)
        let identity = NodeIdentity(clusterName: "demo", cluster: .sample, member: Member(id: 1, incarnation: 1))
        try await one.start(identity: identity, receiver: Recorder())
        for id in [2, 3, 2, 3, 2, 3] as [NodeID] {
            #expect(await answer(one, at: "tcp:nodes:\(port)", expecting: id) == .success(id))
        }
        await one.shutdown()
        environment.driverQueue.stop()
        await two.stop()
        await three.stop()
    }

    @Test("The error of a probe says why the node at an address cannot be identified")
    func reasons() async throws {
        let directory = try TemporaryDirectory()
        var options = UnixTransportOptions()
        options.connections.handshakeTimeout = .seconds(10)
        let one = try await TestNode.start(1, on: directory.socket("one"), options: options)
        let other = try await TestNode.start(3, on: directory.socket("other"), name: "another")
        #expect(await rejection(one, at: directory.socket("nowhere")).contains("No such file"))
        #expect(await rejection(one, at: directory.socket("other")).contains("belongs to the cluster “demo”"))
        #expect(await rejection(one, at: "memory:two").contains("in-process"))
        await one.stop()
        #expect(await rejection(one, at: directory.socket("other")).contains("is not running"))
        await other.stop()
    }

    @Test("A peer that is not at its recorded address is found at another known address")
    func alternatives() async throws {
        let directory = try TemporaryDirectory()
        let one = try await TestNode.start(1, on: directory.socket("one"))
        let two = try await TestNode.start(2, on: directory.socket("new"))
        let recorded = directory.socket("old")
        // At first the other address belongs to the wrong node.
        one.transport.updatePeers([
            Peer(id: 2, addresses: [recorded], alternatives: [directory.socket("one"), directory.socket("new")])
        ])
        #expect(await one.isConnected(to: two))
        #expect(await eventually { one.recorder.dialled == [directory.socket("new")] })
        await one.stop()
        await two.stop()
    }

    @Test("A connection to the recorded address stays open when other addresses become known")
    func laterAlternatives() async throws {
        let directory = try TemporaryDirectory()
        let one = try await TestNode.start(1, on: directory.socket("one"))
        let two = try await TestNode.start(2, on: directory.socket("two"))
        one.meet([2: directory.socket("two")])
        #expect(await one.isConnected(to: two))
        let peer = Peer(id: 2, addresses: [directory.socket("two")], alternatives: [directory.socket("elsewhere")])
        try await one.onLoop { $0.updatePeers([peer]) }
        let heartbeat = Samples.heartbeat(from: one.member, to: two.member)
        try await one.send([heartbeat])
        #expect(await eventually { two.recorder.envelopes == [heartbeat] })
        #expect(one.messages(of: .peerConnected).count == 1)
        await one.stop()
        await two.stop()
    }

    @Test("A peer that connects, but does not answer at any of its addresses, is reported")
    func unreachable() async throws {
        let directory = try TemporaryDirectory()
        let one = try await TestNode.start(1, on: directory.socket("one"))
        let two = try await TestNode.start(2, on: directory.socket("two"))
        one.meet([2: directory.socket("old")])
        #expect(await eventually { !one.messages(of: .peerDisconnected).isEmpty })
        #expect(one.recorder.dialled.isEmpty, "a peer that is down does not show that its address is wrong")
        two.meet([1: directory.socket("one")])
        #expect(await eventually { one.recorder.dialled.contains(nil) })
        await one.stop()
        await two.stop()
    }
}
