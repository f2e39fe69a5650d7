import NIOCore
import NIOPosix
import RaftCore
import Testing

@testable import RaftTransportUnix

@Suite("Another protocol at either end of a connection between members is named")
struct ForeignProtocolTests {
    /// Answers everything like an HTTP server.
    private final class BadRequest: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            context.writeAndFlush(NIOAny(ByteBuffer(string: "HTTP/1.1 400 Bad Request\r\n\r\n")), promise: nil)
        }
    }

    @Test(
        "The first bytes of HTTP and TLS are not reported as a large frame",
        arguments: [
            ("GET /health HTTP/1.1", "it sends HTTP"), ("POST /v3/kv/put", "it sends HTTP"),
            ("PRI * HTTP/2.0", "it sends HTTP"), ("HTTP/1.1 400", "it is an HTTP port"),
            ("\0\0\u{6}\u{4}\0", "it is an HTTP port"), ("\u{16}\u{3}\u{1}\u{2}", "it uses TLS"),
            ("junk", "a frame has"),
        ])
    func frames(bytes: String, reason: String) {
        var decoder = FrameDecoder(maximumLength: FrameLayout.maximumHandshakeLength)
        decoder.append(ByteBuffer(string: bytes))
        let error = #expect(throws: FrameError.self) { try decoder.next { $1.count } }
        #expect(error?.description.hasPrefix(reason) == true)
    }

    @Test("A probe says that an address is an HTTP port")
    func probe() async throws {
        let server = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { $0.pipeline.addHandler(BadRequest()) }.bind(host: "127.0.0.1", port: 0).get()
        let port = try #require(server.localAddress?.port)
        let node = try await TestNode.start(1, on: "tcp:127.0.0.1:0")
        let error = await #expect(throws: TransportError.self) {
            try await node.transport.probe("tcp:127.0.0.1:\(port)").get()
        }
        #expect(error?.message.contains("it is an HTTP port") == true)
        await node.stop()
        try await server.close()
    }
}
