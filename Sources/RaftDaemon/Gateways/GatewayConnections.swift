import NIOCore
import RaftCore
import RaftNetwork
import RaftTracing
import RaftTransportUnix

/// All connections of one gateway. Used on its event loop.
final class GatewayConnections {
    let gateway: any Gateway
    let options: GatewayServer.Options
    private var connections: [ObjectIdentifier: GatewayConnection] = [:]
    private var isDraining = false
    private var refusals = RefusalLimit()

    init(of gateway: any Gateway, _ options: GatewayServer.Options) {
        self.gateway = gateway
        self.options = options
    }

    /// Handles a connection that was accepted at `address`.
    /// - Throws: An error if there is no place for it.
    func accept(_ channel: any Channel, at address: RaftAddress) throws {
        guard !isDraining else { throw ChannelError.ioOnClosedChannel }
        guard connections.count < options.maximumConnections else {
            let reason =
                "\(connections.count) clients are connected already: raise gateways.\(options.name).maximumConnections"
            refused(reason, at: address)
            throw TransportError(reason)
        }
        let connection = GatewayConnection(channel, at: address, in: self)
        try connection.addHandlers()
        let id = ObjectIdentifier(connection)
        connections[id] = connection
        channel.closeFuture.assumeIsolated().whenComplete { [self] _ in connections[id] = nil }
    }

    func refused(_ reason: String, at address: RaftAddress) {
        guard let untold = refusals.next() else { return }
        options.tracer.event(
            .clientRefused, "a client of gateway \(options.name) was refused: \(reason)",
            fields: [.address("\(address)"), .reason(reason)] + (untold > 0 ? [.count(untold)] : []))
    }

    /// Asks all connections to end, and refuses new ones.
    /// - Returns: A future that succeeds when all have ended.
    func drain(on eventLoop: any EventLoop) -> EventLoopFuture<Void> {
        isDraining = true
        let open = Array(connections.values)
        for connection in open { connection.quiesce() }
        return .andAllComplete(open.map(\.channel.closeFuture), on: eventLoop)
    }

    /// Closes all connections at once, and refuses new ones.
    func closeAll() {
        isDraining = true
        for connection in connections.values { connection.closeSocket() }
    }
}

/// The handler in front of those of a gateway. It passes the connection to the gateway when the client is known.
private final class GatewayConnection: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    private enum Phase { case handshake, open, quiescing, ended }

    /// The first handler of the pipeline. A close from there waits neither for the gateway nor for the farewell of TLS.
    private final class SocketEnd: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
    }

    let channel: any Channel
    private let address: RaftAddress
    private let hub: GatewayConnections
    private let socketEnd = SocketEnd()
    private var context: ChannelHandlerContext?
    private var phase = Phase.handshake
    private var applicationProtocol: String?
    /// The owner of the client's certificate, if that is a member. It counts only until its removal (rule N3).
    private var member: CertifiedIdentity?

    init(_ channel: any Channel, at address: RaftAddress, in hub: GatewayConnections) {
        self.channel = channel
        self.address = address
        self.hub = hub
    }

    func addHandlers() throws {
        try channel.pipeline.syncOperations.addHandler(socketEnd, position: .first)
        try channel.pipeline.syncOperations.addHandler(self)
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    // MARK: The start

    /// Does not pass the event on, so that the gateway finds the same with and without TLS: an active channel.
    func channelActive(context: ChannelHandlerContext) {
        if case .tcp = address.kind, hub.options.certificates != nil { return }
        open(as: hub.options.role)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let negotiated = event as? NegotiatedProtocol {
            applicationProtocol = negotiated.name
            return
        }
        switch event as? CertificateEvent {
        case .verified(let owner)?:
            if owner.member != nil { member = owner }
            open(as: owner.role)
        case .replaced?: quiesce()
        case nil: context.fireUserInboundEventTriggered(event)
        }
    }

    private func open(as role: ClientRole) {
        guard phase == .handshake else { return }
        phase = .open
        do {
            try hub.gateway.configure(channel, for: GatewayClient(role: role, applicationProtocol: applicationProtocol))
        } catch {
            refuse("\(error)".onOneLine)
        }
    }

    // MARK: Bytes

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        checkMember()
        if phase == .open || phase == .quiescing { context.fireChannelRead(data) }
    }

    func flush(context: ChannelHandlerContext) {
        // A client that follows a stream may never send again.
        checkMember()
        context.flush()
    }

    private func checkMember() {
        guard let member, phase != .ended, let objection = hub.options.objection(member) else { return }
        refuse("the certificate of \(member) is not accepted: \(objection)")
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if phase == .handshake { closeSocket() } else { context.fireErrorCaught(error) }
    }

    // MARK: The end

    /// Asks the gateway, once, to finish the requests under way and to close the channel.
    func quiesce() {
        switch phase {
        case .handshake: closeSocket()
        case .open:
            phase = .quiescing
            context?.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
        case .quiescing, .ended: break
        }
    }

    private func refuse(_ reason: String) {
        hub.refused(reason, at: address)
        closeSocket()
    }

    func closeSocket() {
        phase = .ended
        // The handler is gone only if the channel is closed.
        try? channel.pipeline.syncOperations.context(handler: socketEnd).close(promise: nil)
    }
}
