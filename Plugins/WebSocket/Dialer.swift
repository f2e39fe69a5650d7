import NIOCore
import NIOHTTP1
import NIOWebSocket
import RaftCore
import RaftTransportUnix

/// Opens WebSockets to other members, on the event loop of a node.
struct Dialer: Sendable {
    private let allowInsecureTCP: Bool
    private let tls: ClientTLS
    private let secrets: SecretsFile

    init(_ options: WebSocketTransport.Options, secrets: SecretsFile) throws(WebSocketTransport.OptionError) {
        allowInsecureTCP = options.allowInsecureTCP
        tls = try ClientTLS(authorities: options.authorities)
        self.secrets = secrets
    }

    /// Parses the address of a member, and throws if this process may not or cannot connect there.
    func target(_ text: String) throws(TransportError) -> WebSocketAddress {
        let address = try WebSocketAddress(text)
        guard !address.isWildcard else {
            throw TransportError(
                "\(text) is a wildcard address, and no program can connect to it: use the host's own address or name")
        }
        guard address.usesTLS || allowInsecureTCP else {
            throw TransportError(
                "address \(text) is in clear text, so others could read the secret and take part in the cluster: use "
                    + "wss://, or set allowInsecureTCP of the transport websocket if you trust the network")
        }
        if address.usesTLS { try tls.checkAvailable(for: address) }
        return address
    }

    func connect(
        to text: String, context: ChannelContext, initializer: @escaping ChannelContext.Initializer,
        failed: @escaping @Sendable (any Error) -> Void
    ) {
        let address: WebSocketAddress
        do { address = try target(text) } catch { return failed(error) }
        let secret = secrets.first
        let upgrader = NIOWebSocketClientUpgrader(
            maxFrameSize: WebSocketFraming.maximumFrameBytes, automaticErrorHandling: false
        ) { channel, _ in
            let handover = channel.eventLoop.makeCompletedFuture {
                try secret.closeWhenRevoked(channel, of: context)
                try channel.pipeline.syncOperations.addHandler(WebSocketFraming(as: .client))
            }.flatMap { initializer(channel) }
            handover.whenFailure { error in
                failed(error)
                channel.close(promise: nil)
            }
            return handover
        }
        let prepare: ChannelContext.Initializer = { [tls] channel in
            channel.eventLoop.makeCompletedFuture {
                if address.usesTLS { try tls.secure(channel, to: address) }
                let request = NIOLoopBound(
                    UpgradeRequest(to: address, with: secret, failed: failed), eventLoop: channel.eventLoop)
                let pipeline = channel.pipeline.syncOperations
                let upgrade: NIOHTTPClientUpgradeConfiguration = ([upgrader], { request.value.finish(in: $0.pipeline) })
                try pipeline.addHTTPClientHandlers(leftOverBytesStrategy: .forwardBytes, withClientUpgrade: upgrade)
                try pipeline.addHandler(request.value)
            }
        }
        context.connect(to: address.socket, initializer: prepare, failed: failed)
    }
}

/// The handler that requests the upgrade, and reports every outcome other than a WebSocket.
private final class UpgradeRequest: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundOut = HTTPClientRequestPart

    private static let timeout = TimeAmount.seconds(5)

    private let head: HTTPRequestHead
    private let failed: (any Error) -> Void
    /// The end of the wait for the response. Nil before the channel is active, and after the outcome is known.
    private var deadline: Scheduled<Void>?

    init(to address: WebSocketAddress, with secret: Secret, failed: @escaping (any Error) -> Void) {
        let headers: HTTPHeaders = ["Host": address.authority, "Authorization": secret.authorization]
        head = HTTPRequestHead(version: .http1_1, method: .GET, uri: address.path, headers: headers)
        self.failed = failed
    }

    func channelActive(context: ChannelHandlerContext) {
        deadline = context.eventLoop.assumeIsolated().scheduleTask(in: Self.timeout) { [self] in
            fail("the request for a WebSocket has timed out", context)
        }
        // TLS holds the request back until it has verified the server, so no other server gets the secret.
        context.write(wrapOutboundOut(.head(head)), promise: nil)
        context.writeAndFlush(wrapOutboundOut(.end(nil)), promise: nil)
    }

    /// Leaves the pipeline, because the server has accepted the upgrade.
    func finish(in pipeline: ChannelPipeline) {
        deadline.take()?.cancel()
        pipeline.syncOperations.removeHandler(self, promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard case .head(let response) = unwrapInboundIn(data) else { return }
        // Only the code is reported: a server could repeat the request's headers in its text.
        let advice =
            switch response.status.code {
            case 401, 403: "it rejects this node, and its log says why; compare the secrets"
            case 404: "no node listens on that path"
            case 502...504: "the proxy cannot reach the node"
            default: "the proxy must pass on the headers Upgrade, Connection and Authorization"
            }
        fail("the server answers with HTTP status \(response.status.code): \(advice)", context)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { fail(ClientTLS.describe(error), context) }

    func channelInactive(context: ChannelHandlerContext) {
        fail("the server has closed the connection before the upgrade", context)
    }

    private func fail(_ reason: String, _ context: ChannelHandlerContext) {
        guard let deadline = deadline.take() else { return }
        deadline.cancel()
        failed(TransportError(reason))
        context.close(promise: nil)
    }
}
