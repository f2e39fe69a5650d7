import NIOCore

#if TLS
import NIOSSL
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
    /// - Returns: Nil for an endpoint in clear text.
    /// - Throws: `OptionProblem`.
    func makeHandler(for endpoint: Endpoint) throws -> (any ChannelHandler)? {
        guard endpoint.usesTLS else { return nil }
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.minimumTLSVersion = .tlsv12
        if let authorities {
            configuration.trustRoots = .certificates(try Self.certificates(in: authorities))
        }
        if let certificate, let key {
            configuration.certificateChain = try Self.certificates(in: certificate).map { .certificate($0) }
            guard key.namesRegularFile, let privateKey = try? NIOSSLPrivateKey(file: key.text, format: .pem) else {
                throw key.fileProblem(expected: "a readable PEM file with an unencrypted private key")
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
            let variable = [certificate, authorities].compactMap { $0 }.first { $0.variable != nil }
            throw (variable ?? endpoint.given).problem("cannot be used with TLS: \(error)")
        }
    }

    private static func certificates(in file: GivenOption) throws(OptionProblem) -> [NIOSSLCertificate] {
        guard file.namesRegularFile, let certificates = try? NIOSSLCertificate.fromPEMFile(file.text),
            !certificates.isEmpty
        else {
            throw file.fileProblem(expected: "a readable PEM file with certificates")
        }
        return certificates
    }
    #else
    static let isAvailable = false

    func makeHandler(for endpoint: Endpoint) throws -> (any ChannelHandler)? {
        precondition(!endpoint.usesTLS, "the options reject https without the trait TLS")
        return nil
    }
    #endif
}
