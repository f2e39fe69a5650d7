import NIOCore

#if TLS
import NIOSSL
import RaftFiles
#endif

/// The PEM files for TLS to the collector. They are read for each connection, so that they can be renewed.
struct ClientTLS: Sendable {
    /// The certificate authorities that are trusted; nil for those of the system.
    var authorities: GivenOption?
    /// The client certificate, with its chain. It is set if and only if `key` is.
    var certificate: GivenOption?
    var key: GivenOption?

    #if TLS
    static let isAvailable = true

    /// Reads the files, and returns the handler that encrypts a connection and verifies the endpoint's certificate.
    /// - Parameter system: The authorities of the system, which tests replace.
    /// - Returns: Nil for an endpoint in clear text.
    /// - Throws: `OptionProblem`.
    func makeHandler(for endpoint: Endpoint, system: NIOSSLTrustRoots = .default) throws -> (any ChannelHandler)? {
        guard endpoint.usesTLS else { return nil }
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.minimumTLSVersion = .tlsv12
        configuration.trustRoots = system
        if let authorities {
            configuration.trustRoots = .certificates(try Self.certificates(in: authorities))
        }
        if let certificate, let key {
            configuration.certificateChain = try Self.certificates(in: certificate).map { .certificate($0) }
            let privateKey = try key.readFile(expecting: "a readable PEM file with a key") {
                path throws(TextFileError) in
                try PEMFile(path: path, allowsPipe: false).privateKey { try NIOSSLPrivateKey(bytes: $0, format: .pem) }
            }
            configuration.privateKey = .privateKey(privateKey)
        }
        do {
            let context = try NIOSSLContext(configuration: configuration)
            return try NIOSSLClientHandler(context: context, serverHostname: endpoint.serverName)
        } catch {
            // If several options conflict, a variable is blamed, because that does not stop the node.
            if case NIOSSLError.failedToLoadPrivateKey = error, let certificate, let key {
                guard key.variable == nil, certificate.variable != nil else {
                    throw key.problem("is not the key of the client certificate: use a matching pair")
                }
                throw certificate.problem("is not the certificate of tracing.otlp.key: use a matching pair")
            }
            // NIOSSL has errors of its own for the certificate and the key.
            if authorities == nil, error is BoringSSLError {
                throw endpoint.given.problem(
                    "needs certificate authorities, and this host has none: install the package ca-certificates, or "
                        + "set tracing.otlp.authorities")
            }
            let variable = [certificate, authorities].compactMap { $0 }.first { $0.variable != nil }
            throw (variable ?? endpoint.given).problem("cannot be used with TLS: \(error)")
        }
    }

    private static func certificates(in file: GivenOption) throws(OptionProblem) -> [NIOSSLCertificate] {
        try file.readFile(expecting: "a readable PEM file with certificates") { path throws(TextFileError) in
            try PEMFile(path: path, allowsPipe: false).certificates(NIOSSLCertificate.fromPEMBytes)
        }
    }

    /// Returns the reason for an error of a connection.
    static func describe(_ error: any Error) -> String {
        guard case NIOSSLError.handshakeFailed(let cause) = error else { return "\(error)" }
        return "TLS has failed; check the collector's certificate, and tracing.otlp.authorities or else the package "
            + "ca-certificates: \(cause)"
    }
    #else
    static let isAvailable = false

    static func describe(_ error: any Error) -> String { "\(error)" }

    func makeHandler(for endpoint: Endpoint) throws -> (any ChannelHandler)? {
        precondition(!endpoint.usesTLS, "the options reject https without the trait TLS")
        return nil
    }
    #endif
}
