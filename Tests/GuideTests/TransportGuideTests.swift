import NIOCore
import NIOHTTP1
import NIOPosix
import RaftCore
import RaftTesting
import RaftTransportUnix
import TestHelpers
import Testing

/// The guide "Writing a transport".
@Suite("The transport over a service's HTTP port")
struct TransportGuideTests {
    private static func transport(credentials: String) -> WebSocketTransport {
        WebSocketTransport(credentials: credentials, isMember: { $0.headers["Authorization"] == ["member"] })
    }

    @Test("It passes the conformance suite", .slow)
    func conforms() async throws {
        try await TransportConformance { endpoint in
            let address = "tcp:127.0.0.1:\(endpoint.port)"
            let provider = TransportProvider.channels(Self.transport(credentials: "member"), listeningOn: [address])
            // The server may upgrade a connection after the node has stopped.
            return TransportSite(provider.running(on: MultiThreadedEventLoopGroup.singleton.next()), at: address)
        }.check().requireConformance()
    }

    @Test("Only a member's connection is upgraded", arguments: ["member", "stranger"])
    func authentication(credentials: String) async throws {
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let transport = Self.transport(credentials: credentials)
        let server = try await transport.listen(on: "tcp:127.0.0.1:0", eventLoop: eventLoop) { channel in
            channel.eventLoop.makeSucceededVoidFuture()
        }
        let port = try #require(server.localAddress?.port)
        let (outcomes, continuation) = AsyncStream.makeStream(of: Bool.self)
        transport.connect(
            to: "tcp:127.0.0.1:\(port)", eventLoop: eventLoop,
            initializer: { channel in
                continuation.yield(true)
                return channel.close()
            },
            failed: { _ in continuation.yield(false) })
        var iterator = outcomes.makeAsyncIterator()
        let isUpgraded = await iterator.next()
        let isMember = credentials == "member"
        #expect(isUpgraded == isMember)
        try await server.close().get()
    }
}
