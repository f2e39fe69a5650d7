package import NIOCore
package import RaftCore

extension Listener {
    /// A connection of a listener, and the client at its other end.
    package struct Connection: Sendable {
        package let channel: any Channel
        /// The address to which the client has connected.
        package let address: String
        let listener: Listener
        /// The owner of the client's certificate. Nil without a certificate whose URI counts.
        package internal(set) var owner: CertifiedIdentity?
        /// The common name in the client's verified certificate, if any.
        package internal(set) var commonName: String?
        /// The role of the client. Nil if the protocol must decide on ``tlsClient``.
        package internal(set) var role: ClientRole?
        /// The client, if TLS has left its admission to the protocol.
        package internal(set) var tlsClient: TLSClient?
        /// The protocol that ALPN has chosen, if any.
        package internal(set) var applicationProtocol: String?

        /// Keeps a further connection from taking the slot of this one. See ``Listener/Overflow/evictOldest``.
        package func protectFromEviction() { listener.protectFromEviction(channel) }

        /// Logs why the client is rejected. The connection stays open, so that the protocol can tell the client.
        package func logRejection(_ reason: String) {
            let sender = channel.remoteAddress?.ipAddress
            listener.logRejection(sender.map { "\(reason) (from \($0))" } ?? reason, from: sender, at: address)
        }

        /// Logs why the client is rejected, from a phrase about it such as “has no certificate”.
        package func logRejection(becauseClient phrase: String) {
            let sender = channel.remoteAddress?.ipAddress
            listener.logRejection("\(sender ?? "it") \(phrase)", from: sender, at: address)
        }

        /// Closes the socket at once. It waits neither for a handler nor for the farewell of TLS, by which a client
        /// could keep the descriptor for seconds.
        package func close() { channel.closeSocket() }
    }
}

/// The user event with the common name of a client's verified certificate. Comes before the client is announced.
struct CommonName: Sendable {
    let name: String
}

/// The handler that waits until the client of a new connection is known, and then makes way for the protocol.
final class ClientIdentifier: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private var connection: Listener.Connection
    private let hasTLS: Bool
    private let serve: Listener.Serve

    init(_ connection: Listener.Connection, hasTLS: Bool, serve: @escaping Listener.Serve) {
        self.connection = connection
        self.hasTLS = hasTLS
        self.serve = serve
    }

    func channelActive(context: ChannelHandlerContext) {
        if !hasTLS { passToOwner(context, as: connection.listener.options.roleWithoutTLS) }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .verified(let owner)? = event as? CertificateEvent {
            connection.owner = owner
            passToOwner(context, as: owner.role)
        } else if let client = event as? TLSClient {
            connection.tlsClient = client
            if case .certified(_, let owner, _) = client { connection.owner = owner }
            passToOwner(context, as: nil)
        } else if let negotiated = event as? NegotiatedProtocol {
            connection.applicationProtocol = negotiated.name
        } else if let common = event as? CommonName {
            connection.commonName = common.name
        } else if event is ChannelShouldQuiesceEvent {
            connection.close()
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { connection.close() }

    private func passToOwner(_ context: ChannelHandlerContext, as role: ClientRole?) {
        connection.role = role
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        do {
            try serve(connection)
        } catch {
            connection.logRejection("\(error)")
            connection.close()
        }
    }
}

/// A handler that does nothing. As the first of a pipeline, it has only the socket in front of it.
private final class SocketEnd: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
}

extension Channel {
    /// Closes the socket, and passes by all handlers on the way there.
    func closeSocket() {
        guard eventLoop.inEventLoop else { return eventLoop.execute { self.closeSocket() } }
        let end = SocketEnd()
        // These fail only for a channel that is closed.
        try? pipeline.syncOperations.addHandler(end, position: .first)
        try? pipeline.syncOperations.context(handler: end).close(promise: nil)
    }
}
