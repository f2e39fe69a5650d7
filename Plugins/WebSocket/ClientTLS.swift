import NIOCore

#if TLS
import NIOSSL
import RaftCore

/// TLS to the proxy or the server in front of a member. It verifies the server's chain and name.
struct ClientTLS: Sendable {
    static let isAvailable = true

    private let context: NIOSSLContext

    /// - Parameter authorities: The path of a PEM file; nil for the authorities of the system.
    init(authorities: String?) throws(WebSocketTransport.OptionError) {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.minimumTLSVersion = .tlsv12
        configuration.applicationProtocols = ["http/1.1"]
        // A node that stops waits until its connections are closed.
        configuration.shutdownTimeout = .seconds(1)
        if let authorities {
            guard let certificates = try? NIOSSLCertificate.fromPEMFile(authorities), !certificates.isEmpty else {
                throw .init(
                    option: "authorities", message: "\(authorities) is not a readable PEM file with certificates",
                    isUnreadable: true)
            }
            configuration.trustRoots = .certificates(certificates)
        }
        do {
            context = try NIOSSLContext(configuration: configuration)
        } catch {
            throw .init(option: "authorities", message: "cannot be used with TLS: \(error)")
        }
    }

    func secure(_ channel: any Channel, to address: WebSocketAddress) throws {
        // Without a name, the certificate must have the IP address.
        let name = address.ipAddress == nil ? address.socket.host : nil
        try channel.pipeline.syncOperations.addHandler(NIOSSLClientHandler(context: context, serverHostname: name))
    }

    /// Returns whether the error only says that the other end has closed TCP before TLS.
    static func isUncleanShutdown(_ error: any Error) -> Bool { error as? NIOSSLError == .uncleanShutdown }

    /// Returns the reason for an error during the handshakes.
    static func describe(_ error: any Error) -> String {
        if let error = error as? NIOSSLExtraError, error == .failedToValidateHostname {
            return "the server's certificate is for another name"
        }
        guard case NIOSSLError.handshakeFailed(let cause) = error else { return "\(error)" }
        return "TLS has failed; check the server's certificate and the setting authorities: \(cause)"
    }
}
#else
/// The placeholder for TLS in a build without that trait.
struct ClientTLS: Sendable {
    static let isAvailable = false

    init(authorities: String?) throws(WebSocketTransport.OptionError) {}

    func secure(_ channel: any Channel, to address: WebSocketAddress) throws {
        preconditionFailure("the dialer rejects wss:// without the trait TLS")
    }

    static func isUncleanShutdown(_ error: any Error) -> Bool { false }

    static func describe(_ error: any Error) -> String { "\(error)" }
}
#endif
