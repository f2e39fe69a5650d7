import NIOCore

/// The handler for a client that is not served. It answers HTTP/1 with an error, and closes any other connection
/// without a byte: a client of gRPC takes the first frame of HTTP/2 as the sign that it can send calls.
final class RejectionHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let reply: String
    /// The last bytes of the first line so far, where HTTP has its version. Nil after that line.
    private var tail: [UInt8]? = []

    /// A handler for the client of a closed gateway.
    static var unavailable: RejectionHandler { RejectionHandler(status: "503 Service Unavailable") }

    init(status: String, body: String = "") {
        let type = body.isEmpty ? "" : "content-type: text/plain; charset=utf-8\r\n"
        reply = "HTTP/1.1 \(status)\r\n\(type)content-length: \(body.utf8.count)\r\nconnection: close\r\n\r\n\(body)"
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard let earlier = tail.take() else { return }
        let bytes = Self.unwrapInboundIn(data).readableBytesView
        let line = bytes.prefix { $0 != UInt8(ascii: "\r") && $0 != UInt8(ascii: "\n") }
        let version = (earlier + Array(line)).suffix(" HTTP/1.1".utf8.count)
        guard line.count < bytes.count else { return tail = Array(version) }
        guard version.starts(with: " HTTP/1.".utf8) else { return context.close(promise: nil) }
        // The client closes. If its request is still arriving, a close here could destroy the reply.
        context.writeAndFlush(NIOAny(ByteBuffer(string: reply)), promise: nil)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ChannelShouldQuiesceEvent { context.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
