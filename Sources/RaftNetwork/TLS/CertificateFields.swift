#if TLS
import NIOSSL
import RaftTracing

/// The fields of a certificate, which need not be trusted.
struct CertificateFields: Equatable, Sendable {
    /// The last number in the identifier of an extension, 2.5.29.x. These are all that BoringSSL knows.
    private enum Extension: UInt8 {
        case subjectKeyID = 14
        case keyUsage = 15
        case alternativeNames = 17
        case basicConstraints = 19
        case nameConstraints = 30
        case policies = 32
        case policyMappings = 33
        case authorityKeyID = 35
        case policyConstraints = 36
        case extendedKeyUsage = 37
        case inhibitAnyPolicy = 54
    }

    let certificate: NIOSSLCertificate
    /// The certificate in the format DER.
    let bytes: [UInt8]
    /// Nil unless exactly one alternative name of the subject names an owner.
    let identity: CertifiedIdentity?
    /// Seconds since 1970.
    let notBefore: Int64
    let notAfter: Int64
    let issuer: DER?
    let subject: DER?
    /// The public key with its type.
    let key: DER?
    private let serial: DER?
    private var extensions: [Extension: DER] = [:]
    private var hasUnknownCriticalExtension = false

    init(_ certificate: NIOSSLCertificate) {
        self.certificate = certificate
        bytes = (try? certificate.toDERBytes()) ?? []
        let owners = certificate._subjectAlternativeNames().filter { $0.nameType == .uri }
            .compactMap { CertifiedIdentity(uri: String(decoding: $0.contents, as: UTF8.self)) }
        identity = owners.count == 1 ? owners[0] : nil
        notBefore = Int64(certificate.notValidBefore)
        notAfter = Int64(certificate.notValidAfter)
        // RFC 5280, section 4.1. The version is optional.
        let body: DER? = DER(bytes[...])?.children.first
        let fields: [DER] = (body?.children ?? []).filter { $0.tag != 0xA0 }
        serial = fields.first
        issuer = fields.dropFirst(2).first
        subject = fields.dropFirst(4).first
        key = fields.dropFirst(5).first
        for each in body?[tag: 0xA3]?.children.first?.children ?? [] {
            let id = Array(each[tag: 0x06]?.content ?? [])
            if id.count == 3, id.starts(with: [0x55, 0x1D]), let known = Extension(rawValue: id[2]) {
                extensions[known] = each[tag: 0x04]?.children.first
            } else if let critical = each[tag: 0x01]?.content.first, critical != 0 {
                hasUnknownCriticalExtension = true
            }
        }
    }

    static func == (lhs: Self, rhs: Self) -> Bool { lhs.bytes == rhs.bytes }

    var fingerprint: KeyFingerprint { KeyFingerprint(ofKey: key?.bytes ?? []) }

    /// - Parameter now: The time in seconds since 1970.
    func isValid(at now: Int64) -> Bool { notBefore <= now && now <= notAfter }

    // MARK: Issuers

    /// Whether the certificate may sign others.
    var isAuthority: Bool {
        (extensions[.basicConstraints]?[tag: 0x01]?.content.first ?? 0) != 0 && allows(keyUsage: 0x04)
    }

    /// Whether the certificate limits the number of authorities below it.
    var limitsPathLength: Bool { extensions[.basicConstraints]?[tag: 0x02] != nil }

    /// Whether the certificate has the policy constraint `requireExplicitPolicy`.
    var requiresPolicy: Bool { extensions[.policyConstraints]?[tag: 0x80] != nil }

    /// Whether the certificate names one certificate of its issuer, so that a renewed one does not count.
    var namesSerialOfIssuer: Bool { extensions[.authorityKeyID]?[tag: 0x82] != nil }

    /// Returns whether this certificate names `other` as its issuer. Does not check the signature.
    func names(issuer other: CertificateFields) -> Bool {
        let serial = extensions[.authorityKeyID]?[tag: 0x82]
        return namesKey(of: other) && (serial == nil || serial?.content == other.serial?.content)
    }

    /// Returns whether the subject and the key of `other` are those of the issuer, as far as this one says.
    func namesKey(of other: CertificateFields) -> Bool {
        guard issuer == other.subject else { return false }
        guard let named = extensions[.authorityKeyID]?[tag: 0x80], let id = other.extensions[.subjectKeyID]
        else { return true }
        return named.content == id.content
    }

    var isSelfSigned: Bool { names(issuer: self) }

    // MARK: Uses

    /// Whether BoringSSL can sign and verify with the key: RSA, Ed25519, P-256, P-384 or P-521.
    var hasUsableKey: Bool {
        let type = key?.children.first?.children.filter { $0.tag == 0x06 }.map { Array($0.content) } ?? []
        let curve: [UInt8] = [0x2A, 0x86, 0x48, 0xCE, 0x3D, 2, 1]
        let usable: [[[UInt8]]] = [
            [[0x2A, 0x86, 0x48, 0x86, 0xF7, 0x0D, 1, 1, 1]], [[0x2B, 0x65, 0x70]],
            [curve, [0x2A, 0x86, 0x48, 0xCE, 0x3D, 3, 1, 7]], [curve, [0x2B, 0x81, 4, 0, 34]],
            [curve, [0x2B, 0x81, 4, 0, 35]],
        ]
        return usable.contains(type)
    }

    /// Returns why the certificate cannot be used by a server or a client, whatever its issuer is, or nil.
    /// - Parameter isLeaf: Whether it belongs to the process itself, and not to an authority above it.
    /// - Returns: The end of a sentence after “which”.
    func defect(forServer: Bool, isLeaf: Bool) -> String? {
        guard hasUsableKey else {
            return "has a type of key that TLS cannot use: issue it for a key of the type P-256, P-384, P-521, "
                + "Ed25519 or RSA"
        }
        if hasUnknownCriticalExtension {
            return "has an unknown critical extension: issue a certificate without it"
        }
        if requiresPolicy { return "has the constraint requireExplicitPolicy: issue a certificate without it" }
        if !isLeaf, !isAuthority { return "may not sign certificates: issue it with CA:true and keyCertSign" }
        if isLeaf, !allows(keyUsage: 0x80) {
            return "lacks the key usage digitalSignature: issue a certificate that has it"
        }
        let purpose: ArraySlice<UInt8> = [0x2B, 6, 1, 5, 5, 7, 3, forServer ? 1 : 2]
        if let purposes = extensions[.extendedKeyUsage],
            !purposes.children.contains(where: { $0.content == purpose })
        {
            return
                "lacks the extended key usage \(forServer ? "serverAuth" : "clientAuth"): issue a certificate that "
                + "has it"
        }
        return nil
    }

    private func allows(keyUsage bit: UInt8) -> Bool {
        guard let usage = extensions[.keyUsage] else { return true }
        return (usage.content.dropFirst().first ?? 0) & bit != 0
    }

    // MARK: Texts

    /// Returns the common name in the name of a subject or an issuer, in quotes, and safe for one line of a log.
    static func quoted(_ name: DER?) -> String {
        let attributes = name?.children.flatMap(\.children).map(\.children) ?? []
        let common = attributes.last { $0.first?.content == [0x55, 4, 3] } ?? attributes.last
        return "“\(EscapedText.line(String(decoding: common?.last?.content.prefix(64) ?? [], as: UTF8.self)))”"
    }

    static func date(_ seconds: Int64) -> String {
        // Later times do not fit into nanoseconds.
        let bounded = UInt64(clamping: min(seconds, 9_000_000_000))
        return String("\(Timestamp(nanoseconds: bounded * 1_000_000_000))".prefix(19)) + "Z"
    }
}

extension CertificateFields: CustomStringConvertible {
    var description: String { identity.map { "the certificate of \($0)" } ?? "a certificate that names no owner" }
}
#endif
