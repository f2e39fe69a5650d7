import NIOCore
import RaftCore

#if TLS
import NIOEmbedded
import NIOSSL
import RaftFiles
import Synchronization

/// The certificates of one set of files, ready for connections.
struct LoadedCertificates: Sendable {
    let contents: FileContents
    let identity: CertifiedIdentity?
    let hostNames: [String]
    /// One line that says why two ends with these files would reject each other at any time; nil if they would not.
    let defect: String?
    let authorities: Authorities
    private let file: String
    private let path: CertificatePath
    /// The certificates of all authorities in the files, and the time at which those in use were chosen.
    private let choice: (candidates: [CertificateFields], time: Int64)
    private let client: NIOSSLContext
    private let server: ServerContexts

    /// - Parameter now: The time in seconds since 1970.
    /// - Throws: One line that names the file and says what to do.
    init(_ files: TLSFiles, _ contents: FileContents, for use: Certificates.Use, at now: Int64) throws(TransportError) {
        let chain = try Self.certificates(in: contents.certificate, "certificate")
        var trusted = try Self.certificates(in: contents.authorities, "CA file")
        let members = files.members
        if let members, let problem = CertifiedIdentity.problem(withSharedName: members) {
            throw TransportError("“\(members)” \(problem)")
        }
        guard let leaf = chain.first, use.isGateway || leaf.identity(members: members) != nil else {
            throw TransportError(
                chain.contains { $0.identity(members: members) != nil }
                    ? "\(files.certificate) does not begin with the leaf certificate: put CA certificates after it"
                    : "certificate \(files.certificate) \(chain.first?.lackOfIdentity(members: members) ?? "is empty")")
        }
        let identity = use.isGateway ? nil : leaf.identity(members: members)
        var intermediates = Array(chain.dropFirst())
        choice = (intermediates + trusted, now)
        // If certificates name the serial number of their issuer, BoringSSL needs its old certificate too.
        let keepsValid = chain.contains { $0.namesSerialOfIssuer }
        intermediates = Authorities.newest(of: intermediates, at: now, keepingValid: keepsValid)
        trusted = Authorities.newest(of: trusted, at: now, keepingValid: keepsValid)
        let authorities = Authorities(file: files.authorities, certificates: trusted)
        let ofServer = Verification(authorities, ofServer: true, isTrial: true)
        let ofClient = Verification(authorities, ofServer: false, isTrial: true)
        let unfit = leaf.defect(forServer: use.isGateway, isLeaf: true)
            .map { "\(files.certificate) \(ofServer.path(of: leaf).rejection(of: leaf, $0))" }
        let client: NIOSSLContext
        let server: ServerContexts
        do throws(TransportError) {
            let key = try Self.key(in: contents.key)
            (client, server) = try Self.contexts(
                chain: [leaf] + intermediates, key: key, authorities: authorities, files: files, use: use)
        } catch {
            // BoringSSL does not even load some unfit certificates, or their keys, and does not say why.
            throw unfit.map { TransportError($0) } ?? error
        }
        let failure = Self.handshake(client: (client, ofServer), server: (server.plain, ofClient))
            .flatMap { contents.key != nil || !ofServer.hasVerified ? TLSFailure($0) : nil }
            .map { "certificate \(files.certificate) \($0.inTrial)" }
        // A gateway or a client need not trust its own authority.
        if use.isGateway {
            defect = unfit ?? failure
        } else if identity?.isMember != true || unfit != nil {
            defect = unfit
        } else if let rejection = ofServer.lastingRejection(of: leaf, at: now)
            ?? ofClient.lastingRejection(of: leaf, at: now) ?? ofServer.path(of: leaf).defectForClients
        {
            defect = "\(files.certificate) \(rejection)"
        } else {
            defect = failure ?? ofServer.path(of: leaf).gap.map { "\(files.certificate) \($0)" }
        }
        self.contents = contents
        self.identity = identity
        hostNames = leaf.hostNames
        self.authorities = authorities
        self.client = client
        self.server = server
        file = files.certificate
        path = ofServer.path(of: leaf)
    }

    /// When each certificate expires, from this process's own up to the trusted authority.
    var expiries: [Expiry] { path.expiries }

    /// Returns one line that says which certificate is not valid at the time `now`, or nil.
    func invalidity(at now: Int64) -> String? { path.invalidity(at: now).map { "\(file) \($0)" } }

    /// Returns one line that says which key is revoked, or nil.
    func revocation(by revoked: Set<KeyFingerprint>) -> String? {
        path.revocation(by: revoked).map { "\(file) \($0)" }
    }

    /// Returns whether an authority has become valid or invalid, so that another one of the files may be better.
    func isOutdated(at now: Int64) -> Bool {
        choice.candidates.contains { $0.isValid(at: now) != $0.isValid(at: choice.time) }
    }

    /// Returns the handlers that encrypt a connection.
    /// - Parameter listener: The listener that has accepted the connection. Nil if this process has made it.
    func handlers(
        for certificates: Certificates, replacements: Int, listener: TLSListener?
    ) throws -> [any ChannelHandler] {
        let verification = Verification(authorities, ofServer: listener == nil)
        let tls = try verification.makeHandler(
            listener.map { try server.context(for: $0) } ?? client)
        let expiry = expiries.min { $0.time < $1.time } ?? Expiry(time: 0, authority: nil)
        let gate = TLSGate(
            tls, certificates, verification: verification, expiry: expiry, replacements: replacements,
            listener: listener)
        guard listener != nil else { return [tls, WriteSplitter(), gate] }
        return [HandshakeSizeLimit(before: gate), tls, WriteSplitter(), gate]
    }

    // MARK: Loading

    private static func certificates(in file: PEMFile, _ kind: String) throws(TransportError) -> [CertificateFields] {
        do {
            return try file.certificates(NIOSSLCertificate.fromPEMBytes).map { CertificateFields($0) }
        } catch {
            throw TransportError(error, of: kind)
        }
    }

    private static func key(in file: PEMFile?) throws(TransportError) -> NIOSSLPrivateKey {
        guard let file else { return NIOSSLPrivateKey(customPrivateKey: AbsentKey()) }
        do {
            return try file.privateKey { try NIOSSLPrivateKey(bytes: $0, format: .pem) }
        } catch {
            throw TransportError(error, of: "private key")
        }
    }

    /// The algorithms of all usable keys. By default, BoringSSL signs with P-521 and Ed25519, but rejects them.
    fileprivate static let signatures: [SignatureAlgorithm] = [
        .ecdsaSecp256R1Sha256, .ecdsaSecp384R1Sha384, .ecdsaSecp521R1Sha512, .ed25519, .rsaPssRsaeSha256,
        .rsaPssRsaeSha384, .rsaPssRsaeSha512, .rsaPkcs1Sha256, .rsaPkcs1Sha384, .rsaPkcs1Sha512,
    ]

    private static func contexts(
        chain: [CertificateFields], key: NIOSSLPrivateKey, authorities: Authorities, files: TLSFiles,
        use: Certificates.Use
    ) throws(TransportError) -> (client: NIOSSLContext, server: ServerContexts) {
        do {
            var server = TLSConfiguration.makeServerConfigurationWithMTLS(
                certificateChain: chain.map { .certificate($0.certificate) }, privateKey: .privateKey(key),
                trustRoots: try authorities.trustRoots())
            server.minimumTLSVersion = use.isGateway ? .tlsv12 : .tlsv13
            // For TLS 1.2: only those with forward secrecy and authenticated encryption, as in TLS 1.3.
            server.cipherSuites = "ECDH+AESGCM:ECDH+CHACHA20"
            server.verifySignatureAlgorithms = signatures
            var client = TLSConfiguration.makeClientConfiguration()
            client.minimumTLSVersion = .tlsv13
            client.verifySignatureAlgorithms = signatures
            client.certificateChain = server.certificateChain
            client.privateKey = server.privateKey
            client.trustRoots = server.trustRoots
            // The certificate names a member of a cluster, whatever host it runs on.
            client.certificateVerification = .noHostnameVerification
            return (try NIOSSLContext(configuration: client), try ServerContexts(server))
        } catch NIOSSLError.failedToLoadPrivateKey {
            throw TransportError(
                "\(files.key) is not the private key of certificate \(files.certificate): replace both files")
        } catch {
            throw TransportError("certificate \(files.certificate) cannot be used: \(error)")
        }
    }

    /// Makes a handshake in memory, and returns its error, or nil.
    private static func handshake(
        client: (NIOSSLContext, Verification), server: (NIOSSLContext, Verification)
    ) -> (any Error)? {
        let loop = EmbeddedEventLoop()
        var ends: [EmbeddedChannel] = []
        defer {
            for end in ends { end.close(promise: nil) }
            // Limits the wait for the peer's TLS close notification.
            loop.advanceTime(by: .hours(1))
        }
        do {
            for (context, verification) in [client, server] {
                ends.append(EmbeddedChannel(handler: try verification.makeHandler(context), loop: loop))
            }
            for end in ends { end.connect(to: try SocketAddress(ipAddress: "127.0.0.1", port: 1), promise: nil) }
            // Each end sends at most three times.
            for step in 0..<6 {
                loop.run()
                while let bytes = try ends[step % 2].readOutbound(as: ByteBuffer.self) {
                    try ends[1 - step % 2].writeInbound(bytes)
                }
            }
            return nil
        } catch {
            return error
        }
    }
}

/// The contexts of a server. They differ in the protocols that they offer with ALPN, and in whether they demand a
/// certificate.
private final class ServerContexts: Sendable {
    private struct Variant: Hashable {
        let protocols: [String]
        let clientCertificates: ClientCertificates
    }

    /// The context that offers no protocol, and demands a certificate.
    let plain: NIOSSLContext
    private let configuration: TLSConfiguration
    /// The other contexts: at most one for each gateway, and one for metrics.
    private let others = Mutex<[Variant: NIOSSLContext]>([:])

    init(_ configuration: TLSConfiguration) throws {
        self.configuration = configuration
        plain = try NIOSSLContext(configuration: configuration)
    }

    /// Returns the context for a listener. Reads no files, so it may be called on an event loop.
    func context(for listener: TLSListener) throws -> NIOSSLContext {
        let protocols = listener.applicationProtocols?.names ?? []
        let variant = Variant(protocols: protocols, clientCertificates: listener.clientCertificates)
        guard !variant.protocols.isEmpty || variant.clientCertificates != .required else { return plain }
        return try others.withLock { others in
            if let context = others[variant] { return context }
            var configuration = configuration
            configuration.applicationProtocols = variant.protocols
            switch variant.clientCertificates {
            case .required: break
            case .optional: configuration.certificateVerification = .optionalVerification
            case .none: configuration.certificateVerification = .none
            }
            let context = try NIOSSLContext(configuration: configuration)
            others[variant] = context
            return context
        }
    }
}

/// A private key whose file is not there. The other end verifies the certificate before it rejects the signature.
private struct AbsentKey: NIOSSLCustomPrivateKey, Hashable {
    var signatureAlgorithms: [SignatureAlgorithm] { LoadedCertificates.signatures }

    func sign(channel: any Channel, algorithm: SignatureAlgorithm, data: ByteBuffer) -> EventLoopFuture<ByteBuffer> {
        channel.eventLoop.makeSucceededFuture(ByteBuffer(bytes: [0]))
    }

    func decrypt(channel: any Channel, data: ByteBuffer) -> EventLoopFuture<ByteBuffer> {
        channel.eventLoop.makeFailedFuture(ChannelError.operationUnsupported)
    }
}
#else
/// Certificates in a build without the trait `TLS`: there are none.
struct LoadedCertificates: Sendable {
    let contents: FileContents
    let identity: CertifiedIdentity?
    let hostNames: [String]
    let defect: String?
    let expiries: [Expiry]
    private let never: Never

    init(_ files: TLSFiles, _ contents: FileContents, for use: Certificates.Use, at now: Int64) throws(TransportError) {
        throw TransportError(
            "certificate \(files.certificate) cannot be used, as this program was built without TLS: build it with "
                + "--traits default,TLS, or install the package, which has TLS")
    }

    func invalidity(at now: Int64) -> String? { switch never {} }
    func revocation(by revoked: Set<KeyFingerprint>) -> String? { switch never {} }
    func isOutdated(at now: Int64) -> Bool { switch never {} }

    func handlers(
        for certificates: Certificates, replacements: Int, listener: TLSListener?
    ) throws -> [any ChannelHandler] {
        switch never {}
    }
}
#endif
