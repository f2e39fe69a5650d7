package import NIOCore

/// Adds TLS to the connections that a listener accepts, and bounds the number of those on which it has not begun.
package struct TLSListener: Sendable {
    private let certificates: Certificates
    /// The time for the handshake of a connection.
    let timeout: Duration
    /// The protocols that the listener offers with ALPN, the preferred one first.
    let applicationProtocols: [String]
    /// Whether a process without a certificate may connect. Its channel gets no `CertificateEvent.verified`.
    let allowsAnonymous: Bool
    /// Returns why the owner of a certificate may not connect, or nil.
    let admit: @Sendable (CertifiedIdentity) -> String?
    /// Takes the reason why a connection was refused.
    let refused: @Sendable (String) -> Void
    private let waiting: NIOLoopBoundBox<HandshakeQueue>

    /// - Parameters:
    ///   - eventLoop: The event loop of all accepted channels.
    ///   - maximumHandshakes: The number of connections on which TLS may not have begun yet. Above it, the oldest one
    ///     is closed.
    ///   - timeout: The time for the handshake of a connection.
    ///   - applicationProtocols: The names for ALPN, each of 1 to 255 bytes.
    ///   - allowsAnonymous: Whether a process without a certificate may connect.
    ///   - admit: Returns why the owner of a certificate may not connect, such as “it needs the role write”, or nil.
    ///     The certificate is valid, and of the same cluster.
    ///   - refused: Takes one line that names the other end, its certificate, and what would be right.
    package init(
        _ certificates: Certificates, eventLoop: any EventLoop, maximumHandshakes: Int = 256,
        timeout: Duration = .seconds(5), applicationProtocols: [String] = [], allowsAnonymous: Bool = false,
        admit: @escaping @Sendable (CertifiedIdentity) -> String?, refused: @escaping @Sendable (String) -> Void
    ) {
        self.certificates = certificates
        self.timeout = timeout
        self.applicationProtocols = applicationProtocols
        self.allowsAnonymous = allowsAnonymous
        self.admit = admit
        self.refused = refused
        waiting = .makeBoxSendingValue(HandshakeQueue(limit: maximumHandshakes), eventLoop: eventLoop)
    }

    /// Adds TLS to an accepted channel. Call it on the event loop, before other handlers are added.
    package func secure(_ channel: any Channel) throws {
        try certificates.addHandlers(to: channel, listener: self)
    }

    /// The connections on which TLS has not begun. Used on the event loop.
    var handshakes: HandshakeQueue { waiting.value }
}

/// The accepted connections on which TLS has not begun, the oldest first.
///
/// Each can use about 150 KB. Above the limit, the oldest one is closed: processes with a certificate need only some
/// milliseconds, so that others cannot keep them out.
final class HandshakeQueue {
    private let limit: Int
    private var entries: [(id: ObjectIdentifier, close: () -> Void)] = []

    init(limit: Int) { self.limit = limit }

    func append(_ connection: AnyObject, close: @escaping () -> Void) {
        entries.append((ObjectIdentifier(connection), close))
        if entries.count > limit { entries.removeFirst().close() }
    }

    func remove(_ connection: AnyObject) {
        let id = ObjectIdentifier(connection)
        entries.removeAll { $0.id == id }
    }
}
