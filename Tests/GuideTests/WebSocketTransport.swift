import Glibc
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOWebSocket
import RaftCore
import RaftTransportUnix

/// Connects members by WebSocket, over the port of an HTTP server that has its own event loops.
struct WebSocketTransport: ChannelProvider {
    /// The value of the header `Authorization` in this node's requests.
    let credentials: String
    /// Returns whether a request has the credentials of a member.
    let isMember: @Sendable (HTTPRequestHead) -> Bool

    func listen(
        on address: String, eventLoop: any EventLoop,
        initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
    ) async throws -> any Channel {
        let upgrader = NIOWebSocketServerUpgrader(
            shouldUpgrade: { channel, request in
                channel.eventLoop.makeSucceededFuture(isMember(request) ? HTTPHeaders() : nil)
            },
            upgradePipelineHandler: { channel, _ in
                channel.pipeline.addHandler(WebSocketBytes()).flatMap {
                    bridge(channel, to: eventLoop, initializer: initializer)
                }
            })
        // This stands for the HTTP server of a service, which also has routes.
        return try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelInitializer { channel in
                let upgrade: NIOHTTPServerUpgradeSendableConfiguration = ([upgrader], { _ in })
                return channel.pipeline.configureHTTPServerPipeline(withServerUpgrade: upgrade).flatMap {
                    channel.pipeline.addHandler(NIOCloseOnErrorHandler())
                }
            }
            .bind(to: target(address)).get()
    }

    func connect(
        to address: String, eventLoop: any EventLoop,
        initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>,
        failed: @escaping @Sendable (any Error) -> Void
    ) {
        let bootstrap = ClientBootstrap(group: eventLoop).channelInitializer { channel in
            let deadline = eventLoop.scheduleTask(in: .seconds(10)) { channel.close(promise: nil) }
            // This channel is on the node's event loop, so it needs no bridge.
            let upgrader = NIOWebSocketClientUpgrader(upgradePipelineHandler: { channel, _ in
                deadline.cancel()
                return channel.pipeline.addHandler(WebSocketBytes()).flatMap { initializer(channel) }
            })
            let upgrade: NIOHTTPClientUpgradeSendableConfiguration = ([upgrader], { _ in })
            return channel.pipeline.addHTTPClientHandlers(withClientUpgrade: upgrade)
        }
        do {
            let connected: EventLoopFuture<any Channel> = try bootstrap.connect(to: target(address))
            connected.whenFailure(failed)
            connected.whenSuccess { channel in
                channel.closeFuture.whenComplete { _ in failed(TransportError("the WebSocket was closed")) }
                let headers: HTTPHeaders = ["Host": "raft", "Authorization": credentials, "Content-Length": "0"]
                let request = HTTPRequestHead(version: .http1_1, method: .GET, uri: "/raft", headers: headers)
                channel.write(HTTPClientRequestPart.head(request), promise: nil)
                channel.writeAndFlush(HTTPClientRequestPart.end(nil), promise: nil)
            }
        } catch {
            failed(error)
        }
    }

    private func target(_ text: String) throws -> SocketAddress {
        let address = try RaftAddress(text)
        guard let host = address.host, let port = address.port else {
            throw TransportError("address \(text) has no port: write tcp:IP-ADDRESS:PORT")
        }
        return try SocketAddress(ipAddress: host, port: port)
    }
}

/// Passes one end of a socket pair to the node, and copies bytes between the other end and `channel`.
private func bridge(
    _ channel: any Channel, to eventLoop: any EventLoop,
    initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
) -> EventLoopFuture<Void> {
    var pair: [CInt] = [-1, -1]
    guard socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &pair) == 0 else {
        return channel.close()
    }
    _ = ClientBootstrap(group: eventLoop).channelInitializer(initializer).withConnectedSocket(pair[0])
    return ClientBootstrap(group: channel.eventLoop)
        .channelInitializer { $0.pipeline.addHandler(CopyHandler(to: channel)) }
        .withConnectedSocket(pair[1])
        .flatMap { channel.pipeline.addHandler(CopyHandler(to: $0)) }
}

/// Copies bytes to another channel, and pauses that channel's reads while this one is not writable.
private final class CopyHandler: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer

    private let other: any Channel
    init(to other: any Channel) { self.other = other }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        other.writeAndFlush(unwrapInboundIn(data), promise: nil)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        _ = other.setOption(.autoRead, value: context.channel.isWritable)
    }

    func channelInactive(context: ChannelHandlerContext) { other.close(promise: nil) }
}

/// Carries a byte stream in binary frames. It neither masks frames nor answers pings, which a proxy may require.
private final class WebSocketBytes: ChannelDuplexHandler, Sendable {
    typealias InboundIn = WebSocketFrame
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = WebSocketFrame

    /// The largest frame that SwiftNIO's upgraders accept by default.
    private static let maximumFrameBytes = 1 << 14

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let frame = unwrapInboundIn(data)
        guard frame.opcode == .binary else { return context.close(promise: nil) }
        context.fireChannelRead(wrapInboundOut(frame.unmaskedData))
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        var bytes = unwrapOutboundIn(data)
        while let part = bytes.readSlice(length: Self.maximumFrameBytes) {
            context.write(wrapOutboundOut(WebSocketFrame(fin: true, opcode: .binary, data: part)), promise: nil)
        }
        context.write(wrapOutboundOut(WebSocketFrame(fin: true, opcode: .binary, data: bytes)), promise: promise)
    }
}
