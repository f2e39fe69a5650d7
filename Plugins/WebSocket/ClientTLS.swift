import NIOCore
import RaftCore

#if TLS
import NIOSSL
import RaftFiles

/// TLS to the proxy or the server in front of a member. It verifies the server's chain and name.
struct ClientTLS: Sendable {
    /// Nil if the system's authorities cannot be loaded. A node whose addresses are all `ws://` needs none.
    private let context: NIOSSLContext?

    /// - Parameters:
    ///   - authorities: The path of a PEM file; nil for the authorities of the system.
    ///   - system: The authorities of the system, which tests replace.
    init(authorities: String?, system: NIOSSLTrustRoots = .default) throws(WebSocketTransport.OptionError) {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.minimumTLSVersion = .tlsv12
        configuration.applicationProtocols = ["http/1.1"]
        // A node that stops waits until its connections are closed.
        configuration.shutdownTimeout = .seconds(1)
        guard let authorities else {
            configuration.trustRoots = system
            context = try? NIOSSLContext(configuration: configuration)
            return
        }
        do {
            let certificates = try PEMFile(path: authorities).certificates(NIOSSLCertificate.fromPEMBytes)
            configuration.trustRoots = .certificates(certificates)
        } catch {
            throw .init(
                option: "authorities",
                message: "\(authorities) is not a readable PEM file with certificates: \(error.message)",
                isUnreadable: true)
        }
        do {
            context = try NIOSSLContext(configuration: configuration)
        } catch {
            throw .init(option: "authorities", message: "cannot be used with TLS: \(error)")
        }
    }

    /// Throws if this process cannot make connections with TLS, which the address needs.
    func checkAvailable(for address: WebSocketAddress) throws(TransportError) {
        guard context == nil else { return }
        throw TransportError(
            "address \(address.text) needs certificate authorities, and this host has none: install the package "
                + "ca-certificates, or set authorities of the transport websocket")
    }

    func secure(_ channel: any Channel, to address: WebSocketAddress) throws {
        guard let context else { preconditionFailure("the dialer rejects wss:// without authorities") }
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
        return "TLS has failed; check the server's certificate, and the setting authorities or else the package "
            + "ca-certificates: \(cause)"
    }
}
#else
/// The placeholder for TLS in a build without that trait.
struct ClientTLS: Sendable {
    init(authorities: String?) throws(WebSocketTransport.OptionError) {}

    func checkAvailable(for address: WebSocketAddress) throws(TransportError) {
        throw TransportError("address \(address.text) needs TLS, which this program lacks: build it with the trait TLS")
    }

    func secure(_ channel: any Channel, to address: WebSocketAddress) throws {
        preconditionFailure("the dialer rejects wss:// without the trait TLS")
    }

    static func isUncleanShutdown(_ error: any Error) -> Bool { false }

    static func describe(_ error: any Error) -> String { "\(error)" }
}
#endif
