import NIOCore
import RaftCore
import RaftMembership
import RaftNetwork
import RaftTracing
import TestHelpers
import Testing

@testable import RaftTransportUnix

@Suite("A host name with an address to which this host has no route", .timeLimit(.minutes(1)))
struct UnroutableAddressTests {
    /// TCP has no route to a multicast address on any host. It stands in for an address of IPv6 where that is disabled.
    private static let unroutable = "224.0.0.1"

    @Test(
        "A peer's log and a probe name the address that has refused, and an unroutable one only if there is no other",
        arguments: [
            ([unroutable, "127.0.0.1"], "Connection refused at "), ([unroutable], "Network is unreachable at "),
        ])
    func reason(hosts: [String], start: String) async throws {
        let directory = try TemporaryDirectory()
        let name = "tcp:peer:\(try await freePort())"
        let environment = EventLoopEnvironment()
        let resolver = HostResolver { _, port in hosts.compactMap { try? SocketAddress(ipAddress: $0, port: Int(port)) }
        }
        let channels = SocketChannels(
            options: .allowingTCP, tracer: .silent, queue: environment.serialQueue, resolver: resolver)
        let transport = ChannelTransport(
            context: TransportContext(node: 1, tracer: .silent, maximumMessageBytes: 1 << 20), provider: channels,
            listeningOn: [directory.socket()], options: ConnectionOptions(), environment: environment)
        let identity = NodeIdentity(clusterName: "demo", cluster: .sample, member: Member(id: 1, incarnation: 1))
        try await transport.start(identity: identity, receiver: Recorder())
        let host = try #require(hosts.last)
        // The addresses are tried in a random order.
        for _ in 1...20 {
            let dialled: String = await withCheckedContinuation { continuation in
                channels.connect(
                    to: name, eventLoop: transport.eventLoop, initializer: { $0.eventLoop.makeSucceededVoidFuture() },
                    failed: { continuation.resume(returning: "\($0)") })
            }
            #expect(dialled == start + host)
            let probed: String = await withCheckedContinuation { continuation in
                _ = transport.identifyNode(at: name, expecting: 2) { continuation.resume(returning: "\($0)") }
            }
            #expect(probed.contains("\(start)tcp:\(host):"))
        }
        await transport.shutdown()
        environment.driverQueue.stop()
    }
}
