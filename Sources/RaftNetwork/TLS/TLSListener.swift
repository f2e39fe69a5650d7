package import NIOCore
import Synchronization

/// Adds TLS to the connections that a listener accepts, and bounds the number of those on which it has not begun.
package struct TLSListener: Sendable {
    private let certificates: Certificates
    /// The time for the handshake of a connection.
    let timeout: Duration
    /// The protocols that the listener offers with ALPN, the preferred one first.
    let applicationProtocols: ApplicationProtocols?
    let clientCertificates: ClientCertificates
    /// Whether the protocol decides on each client that completes the handshake. See ``TLSClient``.
    let defersAdmission: Bool
    /// Returns why the owner of a certificate may not connect, or nil.
    let admit: @Sendable (CertifiedIdentity) -> String?
    /// Receives the reason why a connection was rejected, and the IP address of its other end.
    let rejected: @Sendable (_ reason: String, _ sender: String?) -> Void
    /// The connections on which TLS has not begun.
    let handshakes: HandshakeQueue

    /// - Parameters:
    ///   - maximumHandshakes: The number of connections on which TLS may not have begun yet. Above it, the oldest one
    ///     is closed, silent ones first.
    ///   - timeout: The time for the handshake of a connection.
    ///   - applicationProtocols: The names for ALPN, each of 1 to 255 bytes.
    ///   - admit: Returns why the owner of a certificate may not connect, such as “it needs the role write”, or nil.
    ///     The certificate is valid, and of the same cluster.
    ///   - rejected: Takes one line that names the other end, its certificate, and what would be right.
    package init(
        _ certificates: Certificates, maximumHandshakes: Int = 256,
        timeout: Duration = .seconds(5), applicationProtocols: ApplicationProtocols? = nil,
        clientCertificates: ClientCertificates = .required, defersAdmission: Bool = false,
        admit: @escaping @Sendable (CertifiedIdentity) -> String?,
        rejected: @escaping @Sendable (_ reason: String, _ sender: String?) -> Void
    ) {
        self.certificates = certificates
        self.timeout = timeout
        self.applicationProtocols = applicationProtocols
        self.clientCertificates = clientCertificates
        self.defersAdmission = defersAdmission
        self.admit = admit
        self.rejected = rejected
        handshakes = HandshakeQueue(limit: maximumHandshakes)
    }

    /// Adds TLS to an accepted channel. Call it on the event loop, before the protocol's handlers are added.
    package func secure(_ channel: any Channel) throws {
        // In front of a throttle, because a connection whose bytes wait there is not silent.
        let firstBytes = FirstBytesHandler { handshakes.recordFirstBytes(of: $0) }
        try channel.pipeline.syncOperations.addHandler(firstBytes, position: .first)
        try certificates.addHandlers(to: channel, listener: self)
    }
}

/// The protocols that a listener offers with ALPN. Any thread may change them, for later connections.
package final class ApplicationProtocols: Sendable {
    private let current: Mutex<[String]>

    package init(_ names: [String]) { current = Mutex(names) }

    package var names: [String] {
        get { current.withLock { $0 } }
        set { current.withLock { $0 = newValue } }
    }
}

/// The user event that tells a gate to close its connection, unless the handshake is complete.
struct HandshakeAborted: Sendable {
    /// A phrase about the other end.
    let reason: String
}

/// The accepted connections on which TLS has not begun, the oldest first.
///
/// Each can use about 150 KB. Above the limit, the oldest one is closed, silent ones first: processes with a
/// certificate need only some milliseconds, so that others cannot keep them out.
final class HandshakeQueue: Sendable {
    private let limit: Int
    private let entries = Mutex<[(gate: ObjectIdentifier, channel: any Channel, isSilent: Bool)]>([])

    init(limit: Int) { self.limit = limit }

    func append(_ channel: any Channel, of gate: AnyObject) {
        let id = ObjectIdentifier(gate)
        let oldest = entries.withLock { entries -> (any Channel)? in
            let index = entries.count >= limit ? entries.indexToEvict(isSilent: { $0.isSilent }) : nil
            entries.append((id, channel, true))
            guard let index else { return nil }
            return entries.remove(at: index).channel
        }
        // Its gate may be on another event loop.
        oldest?.pipeline.fireUserInboundEventTriggered(
            HandshakeAborted(reason: "was too slow with the TLS handshake, and too many other handshakes were waiting"))
    }

    func recordFirstBytes(of channel: any Channel) {
        entries.withLock { entries in
            if let index = entries.lastIndex(where: { $0.channel === channel }) { entries[index].isSilent = false }
        }
    }

    func remove(_ gate: AnyObject) {
        let id = ObjectIdentifier(gate)
        entries.withLock { $0.removeAll { $0.gate == id } }
    }
}

/// Whether a listener asks its clients for certificates. Each one that it gets must be valid.
package enum ClientCertificates: String, CaseIterable, Sendable {
    case required, optional, none
}

/// A client that has completed the handshake, and that the protocol must admit or reject.
///
/// This user event comes in place of ``CertificateEvent/verified(_:)`` for a client without a certificate, and for
/// each client of a listener that defers admission.
package enum TLSClient: Sendable {
    /// The client has no certificate.
    case anonymous
    /// The certificate is valid. `ignoredOwner` is a URI in it for which no authority of the cluster has signed.
    case certified(commonName: String?, owner: CertifiedIdentity?, ignoredOwner: CertifiedIdentity?)
    /// The certificate does not count. The protocol must send only the reason, and close the connection.
    case rejected(reason: String)
}
