#if TLS
import NIOSSL

/// A record of how BoringSSL verifies the certificate of the other end in one handshake.
///
/// Only the deprecated callback of swift-nio-ssl shows which path was verified, and which certificate was rejected. The
/// newer callbacks replace the verification instead. This one never accepts what BoringSSL has rejected, except in a
/// trial, which has no other end.
final class Verification {
    /// A certificate that was rejected, and those that had been accepted by then.
    struct Rejection {
        let certificate: CertificateFields
        let accepted: [CertificateFields]
    }

    private let authorities: Authorities
    /// Whether the other end is the server.
    let isOfServer: Bool
    /// Whether the handshake continues after a rejection, to find all causes.
    private let isTrial: Bool
    /// The certificates that were accepted, the highest first.
    private var accepted: [CertificateFields] = []
    private var rejections: [Rejection] = []
    /// The certificates that this handshake has had to parse.
    private(set) var parsed: [CertificateFields] = []

    init(_ authorities: Authorities, ofServer: Bool, isTrial: Bool = false) {
        self.authorities = authorities
        isOfServer = ofServer
        self.isTrial = isTrial
    }

    /// Returns the handler for this end of the connection.
    func makeHandler(_ context: NIOSSLContext) throws -> NIOSSLHandler {
        try (self as any ObservedHandshake).handler(context)
    }

    /// Returns the fields of a certificate. Parses it only if it is neither a trusted one nor was seen before.
    func fields(of certificate: NIOSSLCertificate) -> CertificateFields {
        let bytes = try? certificate.toDERBytes()
        if let known = (parsed + authorities.certificates).first(where: { $0.bytes == bytes }) { return known }
        let fields = CertificateFields(certificate)
        parsed.append(fields)
        return fields
    }

    fileprivate func record(_ result: NIOSSLVerificationResult, _ checked: NIOSSLCertificate)
        -> NIOSSLVerificationResult
    {
        let certificate = fields(of: checked)
        guard result == .certificateVerified, !certificate.isForbidden else {
            rejections.append(Rejection(certificate: certificate, accepted: accepted))
            return isTrial && !certificate.isForbidden ? .certificateVerified : .failed
        }
        accepted.append(certificate)
        return .certificateVerified
    }

    /// Returns the path from `leaf` to a trusted authority, as far as it is known.
    func path(of leaf: CertificateFields) -> CertificatePath {
        CertificatePath(leaf, verified: accepted, authorities)
    }

    /// Whether certificates were verified. In a resumed connection they are not.
    var hasVerified: Bool { !accepted.isEmpty }

    /// Returns why the certificate `leaf` was rejected, as the end of a sentence about the other end.
    func rejection(of leaf: CertificateFields, at now: Int64) -> String {
        let path = path(of: leaf)
        guard let rejection = rejections.first else {
            return path.rejection(of: leaf, "has an extension that is not valid: issue it again")
        }
        return path.invalidity(of: rejection.certificate, at: now) ?? cause(of: rejection, in: path)
    }

    /// Returns why a trial has rejected the certificate `leaf`, apart from validity periods, or nil.
    func lastingRejection(of leaf: CertificateFields, at now: Int64) -> String? {
        // The validity period is the last thing that BoringSSL checks before it accepts a certificate.
        let lasting = rejections.indices.first { position in
            let certificate = rejections[position].certificate
            let last = rejections.lastIndex { $0.certificate == certificate && !$0.accepted.contains(certificate) }
            return certificate.isValid(at: now) || certificate.isForbidden || position != last
        }
        return lasting.map { cause(of: rejections[$0], in: path(of: leaf)) }
    }

    /// Finds the cause of a rejection, which the callback does not tell.
    private func cause(of rejection: Rejection, in path: CertificatePath) -> String {
        let rejected = rejection.certificate
        func which(_ defect: String) -> String { path.rejection(of: rejected, defect) }
        if let defect = rejected.defect(forServer: isOfServer, isLeaf: rejected == path.leaf) { return which(defect) }
        if rejection.accepted.contains(rejected) {
            return which("breaks the name constraints or the policies of its authority: use another authority")
        }
        // A root that the other end has sent along is not what is wrong.
        func describeLeaf(_ defect: String) -> String {
            path.rejection(of: rejected.isSelfSigned ? path.leaf : rejected, defect)
        }
        let unknown = "no authority in \(authorities.file) has issued"
        let name = CertificateFields.quoted(rejected.issuer)
        let namesakes = (rejection.accepted + authorities.certificates).filter { $0.subject == rejected.issuer }
        guard !namesakes.isEmpty else {
            return describeLeaf(
                "\(unknown): add its issuer \(name) to that file, or append it to the certificate if it is an "
                    + "intermediate authority")
        }
        let otherSerial = describeLeaf("names another serial number of the authority \(name): issue it again")
        if rejected != path.leaf, rejected.isSelfSigned, namesakes.contains(where: { $0.key == rejected.key }) {
            return otherSerial
        }
        let named = authorities.certificates.filter { rejected.names(issuer: $0) }
        if Set(named.map(\.key)).count > 1, named.contains(where: { rejected.isSigned(by: $0) }) {
            return which(
                "does not say which authority \(name) in \(authorities.file) has issued it: issue it again with an "
                    + "authority key identifier")
        }
        if let issuer = namesakes.first(where: { rejected.names(issuer: $0) }) {
            if !issuer.hasUsableKey || !issuer.isAuthority,
                let defect = issuer.defect(forServer: isOfServer, isLeaf: false)
            {
                return path.rejection(of: issuer, defect)
            }
            if rejected != path.leaf, rejected.limitsPathLength, rejection.accepted.isEmpty {
                return which("allows too few intermediate authorities: issue it with a greater pathlen")
            }
        } else if namesakes.contains(where: { rejected.namesKey(of: $0) }) {
            return otherSerial
        }
        return describeLeaf(
            "\(unknown): the authority \(name) there has another key, so add the one that has signed it")
    }
}

/// A call through this protocol causes no warning about the deprecated initializers.
private protocol ObservedHandshake {
    func handler(_ context: NIOSSLContext) throws -> NIOSSLHandler
}

extension Verification: ObservedHandshake {
    @available(*, deprecated)
    fileprivate func handler(_ context: NIOSSLContext) throws -> NIOSSLHandler {
        let callback: NIOSSLVerificationCallback = { [self] in record($0, $1) }
        guard isOfServer else { return try NIOSSLServerHandler(context: context, verificationCallback: callback) }
        return try NIOSSLClientHandler(context: context, serverHostname: nil, verificationCallback: callback)
    }
}
#endif
