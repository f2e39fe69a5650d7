import NIOCore
import NIOHTTP1
import NIOPosix
import NIOWebSocket
import RaftCore
import RaftTransportUnix

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The HTTP server of the transport's own port. It reads one request from each connection, and then either closes the
/// socket, or moves it to the event loop of a node. Used on the router's event loop.
final class UpgradeServer {
    /// The number of connections without a complete request. A further one evicts the oldest: a member sends its
    /// request at once, so silent strangers can take neither its slot nor the node's descriptors.
    static let maximumPending = 64
    static let timeout = TimeAmount.seconds(5)
    private static let maximumHeaderBytes = 16 << 10

    fileprivate let port: SocketAddress
    fileprivate let router: Router
    /// The connections without a complete request, the oldest first.
    private var pending: [any Channel] = []

    private init(port: SocketAddress, router: Router) {
        self.port = port
        self.router = router
    }

    static func listen(on port: SocketAddress, eventLoop: any EventLoop, router: Router) -> EventLoopFuture<any Channel>
    {
        let server = NIOLoopBoundBox.makeBoxSendingValue(
            UpgradeServer(port: port, router: router), eventLoop: eventLoop)
        return ServerBootstrap(group: eventLoop)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelOption(.backlog, value: 4096)
            .serverChannelInitializer { channel in
                eventLoop.makeCompletedFuture {
                    try closeOnExec(channel)
                    // Pauses while the process has no free descriptor.
                    try channel.pipeline.syncOperations.addHandler(AcceptBackoffHandler())
                }
            }
            .childChannelInitializer { channel in eventLoop.makeCompletedFuture { try server.value.accept(channel) } }
            .bind(to: port)
    }

    /// Keeps child processes from inheriting a socket. They would hold the port after the node has stopped.
    private static func closeOnExec(_ channel: any Channel) throws {
        _ = try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            fcntl($0, F_SETFD, FD_CLOEXEC)
        }
    }

    private func accept(_ channel: any Channel) throws {
        try Self.closeOnExec(channel)
        if pending.count >= Self.maximumPending {
            close(pending.removeFirst(), because: "it has sent no request, and newer connections need its slot")
        }
        pending.append(channel)
        let deadline = channel.eventLoop.assumeIsolated().scheduleTask(in: Self.timeout) { [self] in
            close(channel, because: "its request has timed out")
        }
        channel.closeFuture.assumeIsolated().whenComplete { [self] _ in
            deadline.cancel()
            pending.removeAll { $0 === channel }
        }
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderFieldSize = Self.maximumHeaderBytes
        limits.maxHeaderListSize = Self.maximumHeaderBytes
        let decoder = ByteToMessageHandler(HTTPRequestDecoder(limitConfiguration: limits))
        try channel.pipeline.syncOperations.addHandlers(decoder, UpgradeResponder(of: self))
    }

    fileprivate func close(_ channel: any Channel, because reason: String) {
        guard channel.isActive else { return channel.close(promise: nil) }
        router.rejections.record(reason, from: channel.remoteAddress?.ipAddress)
        channel.close(promise: nil)
    }
}

/// The handler that answers the first request of a connection.
private final class UpgradeResponder: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart

    /// The upgrader, of which only the validation of requests and the headers of responses are used.
    private static let upgrader = NIOWebSocketServerUpgrader(
        shouldUpgrade: { channel, _ in channel.eventLoop.makeSucceededFuture(HTTPHeaders()) },
        upgradePipelineHandler: { channel, _ in channel.eventLoop.makeSucceededVoidFuture() })

    private let server: UpgradeServer

    init(of server: UpgradeServer) { self.server = server }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let channel = context.channel
        guard channel.isActive, case .head(let request) = unwrapInboundIn(data) else { return }
        let target = HTTPSyntax.pathAndQuery(of: request.uri)
        let wantsWebSocket = request.headers[canonicalForm: "Upgrade"].contains { $0.lowercased() == "websocket" }
        // There is no probe of readiness, because a node becomes ready only after the proxy has let the members in.
        if target.prefix(while: { $0 != "?" }) == "/livez", !wantsWebSocket,
            HTTPSyntax.healthCheckMethods.contains(request.method.rawValue)
        {
            return finish(channel, with: .ok)
        }
        let admission: WebSocketTransport.Admission
        do {
            admission = try server.router.admit(
                to: Router.Key(port: server.port, path: target),
                authorization: request.headers.first(name: "Authorization"), from: channel.remoteAddress?.ipAddress)
        } catch {
            return finish(channel, with: error == .notAMember ? .unauthorized : .notFound)
        }
        Self.upgrader.buildUpgradeResponse(channel: channel, upgradeRequest: request, initialResponseHeaders: [:])
            .assumeIsolated().whenComplete { [self] result in
                guard request.method == .GET, wantsWebSocket, case .success(let headers) = result else {
                    server.router.rejections.record(
                        "it requests no WebSocket: the proxy must pass on the headers Upgrade and Connection",
                        from: admission.sender)
                    return finish(channel, with: .badRequest)
                }
                upgrade(channel, with: Self.response(.switchingProtocols, headers), admission: admission)
            }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard error is HTTPParserError else { return context.close(promise: nil) }
        server.close(context.channel, because: "it sends no valid HTTP request of at most 16 KiB; this port has no TLS")
    }

    /// Moves the socket, and then responds. A client sends no frame before the response, so none is lost on the way.
    private func upgrade(_ channel: any Channel, with response: ByteBuffer, admission: WebSocketTransport.Admission) {
        do {
            try admission.node.context.move(channel) { moved in
                moved.writeAndFlush(response, promise: nil)
                return moved.eventLoop.makeCompletedFuture {
                    try moved.pipeline.syncOperations.addHandlers(WebSocketFraming.serverHandlers())
                }.flatMap { admission.handOver(moved) }
            }
        } catch {
            server.router.rejections.record(error.message, from: admission.sender)
        }
    }

    /// Sends a response without a body, and closes the connection.
    private func finish(_ channel: any Channel, with status: HTTPResponseStatus) {
        var headers: HTTPHeaders = ["Connection": "close", "Content-Length": "0"]
        if status == .unauthorized { headers.add(name: "WWW-Authenticate", value: "Bearer") }
        channel.writeAndFlush(Self.response(status, headers), promise: nil)
        channel.close(promise: nil)
    }

    private static func response(_ status: HTTPResponseStatus, _ headers: HTTPHeaders) -> ByteBuffer {
        let lines = headers.map { "\($0.name): \($0.value)\r\n" }.joined()
        return ByteBuffer(string: "HTTP/1.1 \(status.code) \(status.reasonPhrase)\r\n\(lines)\r\n")
    }
}
