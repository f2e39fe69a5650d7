import NIOCore
import NIOPosix
import RaftCore
import RaftMembership
import RaftNetwork
import RaftTracing
import TestHelpers
import Testing

@testable import ClientTestHelpers
@testable import RaftClient

@Suite("A client does not depend on one address", .timeLimit(.minutes(1)))
struct ClientRoutingTests {
    /// Options with which a connection that hangs takes longer than the whole call.
    private static var options: RaftClientOptions {
        var options = RaftClientOptions()
        options.timeout = .seconds(20)
        options.connection.connectTimeout = .seconds(50)
        return options
    }

    /// Starts a follower that names these addresses of the leader, and answers relayed requests with `[2]`.
    private func follower(naming addresses: RaftAddress...) async throws -> FakeNode {
        let hint = LeaderHint(id: 2, clientAddresses: addresses.map { "\($0)" })
        return try await FakeNode.start(relayed: .ok([2])) { _, _ in .error(.notLeader, leader: hint) }
    }

    @Test("A client stays with the cluster that answered its first handshake, also while that is down")
    func firstCluster() async throws {
        let own = try await FakeNode.start(cluster: "orders") { _, before in before == 1 ? .goodbye : .ok([1]) }
        let other = try await FakeNode.start(cluster: "staging") { _, _ in .ok([2]) }
        let client = RaftClient(endpoints: [own.address, other.address], options: Self.options)
        for _ in 1...2 { #expect(try await client.query([1]) == [1]) }
        #expect(other.requests.isEmpty)
        await client.close()
    }

    @Test("A client with the name of a cluster skips other clusters, and fails if it finds only those")
    func namedCluster() async throws {
        let own = try await FakeNode.start(cluster: "orders") { _, _ in .ok([1]) }
        let other = try await FakeNode.start(cluster: "staging") { _, _ in .ok([2]) }
        var options = Self.options
        options.clusterName = "orders"
        let client = RaftClient(endpoints: [other.address, own.address], options: options)
        #expect(try await client.propose([1]) == [1])
        let misled = RaftClient(endpoints: [other.address], options: options)
        let error = await #expect(throws: RaftError.self) { try await misled.propose([1]) }
        #expect(error?.code == .wrongCluster && error?.outcome == .rejected && other.requests.isEmpty)
        await client.close()
        await misled.close()
    }

    enum Obstacle: CaseIterable, Sendable { case noAddress, closed, hanging, otherCluster, sameNode }

    @Test("If the leader cannot be reached, a member relays the calls (W11)", arguments: Obstacle.allCases)
    func relayed(obstacle: Obstacle) async throws {
        let own = try FakeNode.freeAddress()
        let named = try FakeNode.freeAddress()
        var other: FakeNode?
        if obstacle == .hanging { other = try await FakeNode.hanging(at: named) }
        if obstacle == .otherCluster { other = try await FakeNode.start(at: named, cluster: "other") { _, _ in .ok() } }
        let addresses = obstacle == .noAddress ? [] : ["\(obstacle == .sameNode ? own : named)"]
        let member = try await FakeNode.start(at: own, relayed: .ok([2])) { _, _ in
            .error(.notLeader, leader: LeaderHint(id: 2, clientAddresses: addresses))
        }
        let client = RaftClient(endpoints: [member.address], options: Self.options)
        #expect(try await client.propose([1]) == [2])
        #expect(try await client.query([1]) == [2])
        #expect(other?.requests.isEmpty ?? true)
        await client.close()
        await other?.stop()
    }

    @Test("The leader's second address, or its place among the endpoints, is better than a relay (W11)")
    func direct() async throws {
        let leader = try await FakeNode.start { _, _ in .ok([1]) }
        let closed = try FakeNode.freeAddress()
        let both = try await follower(naming: closed, leader.address)
        let wrong = try await follower(naming: closed)
        for endpoints in [[both.address], [wrong.address, leader.address]] {
            let client = RaftClient(endpoints: endpoints, options: Self.options)
            #expect(try await client.propose([1]) == [1])
            await client.close()
        }
    }

    @Test("A client returns to the leader when it can reach it again (W11)")
    func returns() async throws {
        let address = try FakeNode.freeAddress()
        let member = try await follower(naming: address)
        let client = RaftClient(endpoints: [member.address], options: Self.options)
        #expect(try await client.propose([1]) == [2])
        let leader = try await FakeNode.start(at: address) { _, _ in .ok([1]) }
        #expect(try await eventually { try await client.propose([1]) == [1] })
        #expect(try await client.propose([1]) == [1])
        await client.close()
        await leader.stop()
    }

    @Test("An endpoint that hangs does not use up the time of a call")
    func hangingEndpoint() async throws {
        let hanging = try await FakeNode.hanging()
        let node = try await FakeNode.start { _, _ in .ok([1]) }
        let client = RaftClient(endpoints: [hanging.address, node.address], options: Self.options)
        #expect(try await client.propose([1]) == [1])
        await client.close()
        await hanging.stop()
    }

    @Test("Each address of a host name is tried", arguments: [true, false])
    func hostName(firstHangs: Bool) async throws {
        let port = try await freePort()
        let address = try RaftAddress("tcp:127.0.0.1:\(port)")
        let first =
            firstHangs
            ? try await FakeNode.hanging(at: address)
            : try await FakeNode.start(at: address) { _, _ in .error(.removed) }
        let second = try await FakeNode.start(at: address.with(host: "127.0.0.2")) { _, _ in .ok([1]) }
        let found = try ["127.0.0.1", "127.0.0.2"].map { try SocketAddress(ipAddress: $0, port: port) }
        let client = RaftClient(
            endpoints: [address.with(host: "localhost")], options: Self.options, tracer: .silent,
            eventLoop: MultiThreadedEventLoopGroup.singleton.next(), resolver: HostResolver { _, _ in found })
        #expect(try await client.propose([1]) == [1])
        await client.close()
        for node in [first, second] { await node.stop() }
    }

    @Test("An unroutable address does not hide that another one has refused", .slow, arguments: [true, false])
    func unroutable(isFirst: Bool) async throws {
        let port = try await freePort()
        // TCP has no route to a multicast address, as it has none to one of IPv6 where that is disabled.
        let endpoints = try ["224.0.0.1", "127.0.0.1"].map { try RaftAddress("tcp:\($0):\(port)") }
        var options = Self.options
        options.timeout = .seconds(2)
        let client = RaftClient(endpoints: isFirst ? endpoints : endpoints.reversed(), options: options)
        let error = await #expect(throws: RaftError.self) { try await client.query([1]) }
        #expect(error?.message.contains("127.0.0.1:\(port) cannot be reached: Connection refused") == true)
        await client.close()
    }

    @Test(
        "A client connects again if its connection through a load balancer leads to a useless node", .slow,
        arguments: [true, false])
    func balancer(hangs: Bool) async throws {
        let address = try FakeNode.freeAddress()
        let useless = try await FakeNode.start(at: address) { request, _ in
            if case .propose = request.kind { .ok() } else { hangs ? .silence : .error(.notLeader) }
        }
        let client = RaftClient(endpoints: [address], options: Self.options)
        _ = try await client.propose([1])
        // The connection stays, and new ones lead to the other node.
        await useless.stop()
        let sound = try await FakeNode.start(at: address) { _, _ in .ok([5]) }
        #expect(try await client.query([1]) == [5])
        await client.close()
        await sound.stop()
    }
}
