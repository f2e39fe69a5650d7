import NIOCore
import NIOHTTP1
import NIOPosix
import Synchronization

@testable import RaftTracingOTLP

/// An HTTP server on loopback that records requests, and answers them from a script, and after its end with 200.
final class ScriptedCollector: Sendable {
    enum Reply: Sendable {
        case status(Int, headers: HTTPHeaders = [:], body: [UInt8] = [])
        /// Never answers.
        case hang
        case disconnect
        /// Sends bytes that are not HTTP.
        case garbage
    }

    struct Request: Sendable {
        var head: HTTPRequestHead
        var body: [UInt8] = []
        /// The client's end of the connection.
        var peer: SocketAddress?

        /// The names of the spans in the body.
        var spans: [String] {
            let scopeSpans = ProtobufMessage(body[...])?.messages(1).first?.messages(2).first
            return scopeSpans?.messages(2).map { $0.string(5) } ?? []
        }
    }

    private final class Record: Sendable {
        let script = Mutex<[Reply]>([])
        let requests = Mutex<[Request]>([])
    }

    private let record = Record()
    private let listener: any Channel

    /// - Parameter prepare: Adds handlers in front of those for HTTP.
    init(_ script: [Reply] = [], prepare: @escaping @Sendable (any Channel) throws -> Void = { _ in }) async throws {
        record.script.withLock { $0 = script }
        listener = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { [record] channel in
                channel.eventLoop.makeCompletedFuture {
                    try prepare(channel)
                    try channel.pipeline.syncOperations.addHandlers(
                        ByteToMessageHandler(HTTPRequestDecoder()), Handler(record))
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
    }

    deinit { listener.close(promise: nil) }

    var port: Int { listener.localAddress?.port ?? 0 }
    var requests: [Request] { record.requests.withLock { $0 } }
    /// The names of the spans of each request.
    var batches: [[String]] { requests.map(\.spans) }

    private final class Handler: ChannelInboundHandler {
        typealias InboundIn = HTTPServerRequestPart

        private let record: Record
        private var request: Request?

        init(_ record: Record) { self.record = record }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            switch Self.unwrapInboundIn(data) {
            case .head(let head): request = Request(head: head, peer: context.remoteAddress)
            case .body(let bytes): request?.body += bytes.readableBytesView
            case .end:
                guard let request else { return }
                record.requests.withLock { $0.append(request) }
                send(record.script.withLock { $0.isEmpty ? .status(200) : $0.removeFirst() }, to: context.channel)
            }
        }

        private func send(_ reply: Reply, to channel: any Channel) {
            switch reply {
            case .status(let code, let headers, let body):
                let lines = headers.map { "\($0.name): \($0.value)\r\n" }.joined()
                let text = "HTTP/1.1 \(code) X\r\n\(lines)Content-Length: \(body.count)\r\n\r\n"
                channel.writeAndFlush(ByteBuffer(bytes: Array(text.utf8) + body), promise: nil)
            case .hang: break
            case .disconnect: channel.close(promise: nil)
            case .garbage: channel.writeAndFlush(ByteBuffer(bytes: [0, 0, 6, 4, 0, 0, 0, 0, 0]), promise: nil)
            }
        }
    }
}
