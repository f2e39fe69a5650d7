#if TLS
import NIOSSL
import RaftTracing
import SwiftASN1
import X509

/// The fields of a certificate, which need not be trusted.
///
/// They serve to find the path, to revoke keys, and to explain a rejection. BoringSSL verifies each path, so an
/// extension that swift-certificates cannot decode counts as absent.
struct CertificateFields: Equatable, Sendable {
    /// The signed part of a certificate (RFC 5280, section 4.1).
    ///
    /// `X509.Certificate` would reject certificates that TLS can use, such as those signed with RSA-PSS, and those
    /// whose defect we must name. It also does not keep the bytes of the key, which the fingerprint needs.
    private struct Body: Sendable {
        let serial: ArraySlice<UInt8>?
        let issuer: ArraySlice<UInt8>
        let subject: ArraySlice<UInt8>
        let key: ArraySlice<UInt8>
        /// The algorithm of the key, and its curve if it has one.
        let keyType: [ASN1ObjectIdentifier]
        let extensions: [Certificate.Extension]
        /// The key identifier and the serial number of the issuer, if the certificate names them.
        let issuerKeyID: ArraySlice<UInt8>?
        let issuerSerial: ArraySlice<UInt8>?

        init?(_ bytes: [UInt8]) {
            guard let signed = try? DER.parse(bytes).children.first else { return nil }
            // The version is optional.
            let fields = signed.children.filter { !$0.hasTag(0) }
            guard fields.count >= 6, let algorithm = fields[5].children.first else { return nil }
            serial = fields[0].bytes
            issuer = fields[2].encodedBytes
            subject = fields[4].encodedBytes
            key = fields[5].encodedBytes
            keyType = algorithm.children.compactMap { try? ASN1ObjectIdentifier(derEncoded: $0) }
            let list = fields.first { $0.hasTag(3) }?.children.first?.children ?? []
            extensions = list.compactMap { Self.decodeExtension($0.children) }
            guard extensions.count == list.count else { return nil }
            // `AuthorityKeyIdentifier` rejects a negative serial number. It also decodes and sorts the issuer's names,
            // of which a stranger can send thousands.
            let issuerID = extensions.first { $0.oid == .X509ExtensionID.authorityKeyIdentifier }
            let parts = issuerID.flatMap { try? DER.parse($0.value) }?.children ?? []
            issuerKeyID = parts.first { $0.hasTag(0) }?.bytes
            issuerSerial = parts.first { $0.hasTag(2) }?.bytes
        }

        /// Decodes an extension, also one that spells out `critical: false`, as some authorities do against DER.
        private static func decodeExtension(_ parts: [ASN1Node]) -> Certificate.Extension? {
            guard let first = parts.first, first.identifier == .objectIdentifier,
                let last = parts.last, let value = try? ASN1OctetString(derEncoded: last)
            else { return nil }
            // swift-asn1 cannot hold a number as large as a UUID. No known extension has one.
            let oid = (try? ASN1ObjectIdentifier(derEncoded: first)) ?? .anyUUID
            let isCritical = parts.count > 2 && (try? Bool(derEncoded: parts[1])) != false
            return Certificate.Extension(oid: oid, critical: isCritical, value: value.bytes)
        }
    }

    /// The identifiers of all extensions that BoringSSL knows.
    private static let knownExtensions: [ASN1ObjectIdentifier] = [
        .X509ExtensionID.subjectKeyIdentifier, .X509ExtensionID.authorityKeyIdentifier, .X509ExtensionID.keyUsage,
        .X509ExtensionID.extendedKeyUsage, .X509ExtensionID.subjectAlternativeName, .X509ExtensionID.basicConstraints,
        .X509ExtensionID.nameConstraints, .policies, .policyMappings, .policyConstraints, .inhibitAnyPolicy,
    ]

    /// The keys with which BoringSSL can sign and verify: RSA, Ed25519, P-256, P-384 and P-521.
    private static let usableKeyTypes: [[ASN1ObjectIdentifier]] = [
        [.AlgorithmIdentifier.rsaEncryption], [.ed25519Key],
        [.AlgorithmIdentifier.idEcPublicKey, .NamedCurves.secp256r1],
        [.AlgorithmIdentifier.idEcPublicKey, .NamedCurves.secp384r1],
        [.AlgorithmIdentifier.idEcPublicKey, .NamedCurves.secp521r1],
    ]

    /// The size of the largest certificate that is parsed. A stranger can send one with thousands of extensions.
    private static let maximumBytes = 16 << 10

    let certificate: NIOSSLCertificate
    /// The certificate in the format DER.
    let bytes: [UInt8]
    /// The URIs and the DNS names among the subject's alternative names.
    private let uris: [String]
    let hostNames: [String]
    /// The owners that the alternative names of the subject name.
    private let owners: [CertifiedIdentity]
    /// Seconds since 1970.
    let notBefore: Int64
    let notAfter: Int64
    /// Nil if the certificate is too large, or BoringSSL has accepted bytes that are not valid DER. It is rejected.
    private let body: Body?

    init(_ certificate: NIOSSLCertificate) {
        self.certificate = certificate
        bytes = (try? certificate.toDERBytes()) ?? []
        let isParsed = bytes.count <= Self.maximumBytes
        let names = isParsed ? Array(certificate._subjectAlternativeNames()) : []
        uris = names.filter { $0.nameType == .uri }.map { String(decoding: $0.contents, as: UTF8.self) }
        hostNames = names.filter { $0.nameType == .dnsName }.map { String(decoding: $0.contents, as: UTF8.self) }
        owners = uris.compactMap { CertifiedIdentity(uri: $0) }
        notBefore = Int64(certificate.notValidBefore)
        notAfter = Int64(certificate.notValidAfter)
        body = isParsed ? Body(bytes) : nil
    }

    static func == (lhs: Self, rhs: Self) -> Bool { lhs.bytes == rhs.bytes }

    /// The names of the issuer and the subject, and the public key with its type, as the certificate encodes them.
    var issuer: ArraySlice<UInt8>? { body?.issuer }
    var subject: ArraySlice<UInt8>? { body?.subject }
    var key: ArraySlice<UInt8>? { body?.key }

    /// The owner; nil unless the certificate names exactly one.
    var identity: CertifiedIdentity? { owners.count == 1 ? owners[0] : nil }

    /// Returns the owner, if members share certificates with the name `members`.
    ///
    /// A `raft://` URI takes precedence, so that a host name in a client's certificate never makes it a member's.
    func identity(members: String?) -> CertifiedIdentity? {
        guard let members else { return identity }
        // Also a URI with a misspelt role, which names no owner.
        if uris.contains(where: { $0.utf8.starts(with: "raft://".utf8) }) { return identity }
        let isShared = (hostNames + uris).contains { $0.utf8.elementsEqual(members.utf8) }
        return isShared ? .anyMember(name: members) : nil
    }

    /// Returns why ``identity(members:)`` is nil, as the end of a sentence after “which”.
    func lackOfIdentity(members: String?) -> String {
        if let excess { return excess }
        let advice =
            "issue it with one alternative name such as URI:raft://CLUSTER/members/1 or "
            + "URI:raft://CLUSTER/clients/write"
        guard owners.isEmpty else { return "names several owners: \(advice)" }
        let shared =
            members.map { "with the members' name \($0)" }
            ?? "set tls.members (raftctl: --tls-members) to its name if all members share it"
        return "names no owner: \(advice), or \(shared)"
    }

    /// The common name of the subject; of several the last one, as in etcd. Nil if it is empty or not in UTF-8.
    var commonName: String? {
        // The bytes of a name in UTF-16 could spell another name.
        let types: [ASN1Identifier] = [.utf8String, .printableString, .ia5String, .teletexString]
        guard let value = Self.commonName(among: Self.attributes(of: subject)), types.contains(value.identifier),
            let bytes = value.bytes, !bytes.isEmpty
        else { return nil }
        return String(validating: bytes, as: UTF8.self)
    }

    var fingerprint: KeyFingerprint { KeyFingerprint(ofKey: key ?? []) }

    private func find<Value>(_ oid: ASN1ObjectIdentifier, _ decode: (Certificate.Extension) throws -> Value) -> Value? {
        body?.extensions.first { $0.oid == oid }.flatMap { try? decode($0) }
    }

    private var constraints: BasicConstraints? { find(.X509ExtensionID.basicConstraints) { try BasicConstraints($0) } }
    private var usage: KeyUsage? { find(.X509ExtensionID.keyUsage) { try KeyUsage($0) } }
    private var purposes: ExtendedKeyUsage? { find(.X509ExtensionID.extendedKeyUsage) { try ExtendedKeyUsage($0) } }
    private var keyID: SubjectKeyIdentifier? {
        find(.X509ExtensionID.subjectKeyIdentifier) { try SubjectKeyIdentifier($0) }
    }

    /// - Parameter now: The time in seconds since 1970.
    func isValid(at now: Int64) -> Bool { notBefore <= now && now <= notAfter }

    // MARK: Issuers

    /// Whether the certificate may sign others.
    var isAuthority: Bool {
        guard case .isCertificateAuthority? = constraints else { return false }
        return usage?.keyCertSign ?? true
    }

    /// Whether the certificate limits the number of authorities below it.
    var limitsPathLength: Bool {
        if case .isCertificateAuthority(maxPathLength: .some)? = constraints { true } else { false }
    }

    /// Whether the certificate names one certificate of its issuer, so that a renewed one does not count.
    var namesSerialOfIssuer: Bool { body?.issuerSerial != nil }

    /// Returns whether this certificate names `other` as its issuer. Does not check the signature.
    func names(issuer other: CertificateFields) -> Bool {
        let serial = body?.issuerSerial
        return namesKey(of: other) && (serial == nil || serial == other.body?.serial)
    }

    /// Returns whether the subject and the key of `other` are those of the issuer, as far as this one says.
    func namesKey(of other: CertificateFields) -> Bool {
        guard let issuer, issuer == other.subject else { return false }
        guard let named = body?.issuerKeyID, let id = other.keyID else { return true }
        return named == id.keyIdentifier
    }

    /// Returns whether `other` has signed this certificate. False also for a signature that swift-certificates cannot
    /// check, such as RSA-PSS.
    func isSigned(by other: CertificateFields) -> Bool {
        guard namesKey(of: other), let signed = try? Certificate(derEncoded: bytes),
            let signer = try? Certificate(derEncoded: other.bytes)
        else { return false }
        return signer.publicKey.isValidSignature(signed.signature, for: signed)
    }

    var isSelfSigned: Bool { names(issuer: self) }

    // MARK: Uses

    /// Whether BoringSSL can sign and verify with the key.
    var hasUsableKey: Bool { Self.usableKeyTypes.contains(body?.keyType ?? []) }

    /// Whether the certificate is rejected even if BoringSSL has verified it.
    ///
    /// If a required policy is missing, BoringSSL reports no certificate, and swift-nio-ssl traps. A certificate that
    /// cannot be read could require one, and its key could be revoked.
    var isForbidden: Bool { body == nil || requiresPolicy }

    /// The defect of a certificate that is too large to be parsed; nil for any other.
    private var excess: String? {
        guard bytes.count > Self.maximumBytes else { return nil }
        return "is larger than \(Self.maximumBytes >> 10) KiB: issue it with fewer names and extensions"
    }

    /// Whether the certificate has the policy constraint `requireExplicitPolicy`, or constraints that cannot be read.
    private var requiresPolicy: Bool {
        (body?.extensions ?? []).contains { each in
            guard each.oid == .policyConstraints else { return false }
            return (try? DER.parse(each.value))?.children.contains { $0.hasTag(0) } ?? true
        }
    }

    /// Returns why the certificate cannot be used by a server or a client, whatever its issuer is, or nil.
    /// - Parameter isLeaf: Whether it belongs to the process itself, and not to an authority above it.
    /// - Returns: The end of a sentence after “which”.
    func defect(forServer: Bool, isLeaf: Bool) -> String? {
        guard let body else { return excess ?? "is not encoded in valid DER: issue it again" }
        guard hasUsableKey else {
            return "has a type of key that TLS cannot use: issue it for a key of the type P-256, P-384, P-521, "
                + "Ed25519 or RSA"
        }
        if body.extensions.contains(where: { $0.critical && !Self.knownExtensions.contains($0.oid) }) {
            return "has an unknown critical extension: issue a certificate without it"
        }
        if requiresPolicy { return "has the constraint requireExplicitPolicy: issue a certificate without it" }
        if !isLeaf, !isAuthority { return "may not sign certificates: issue it with CA:true and keyCertSign" }
        if isLeaf, usage?.digitalSignature == false {
            return "lacks the key usage digitalSignature: issue a certificate that has it"
        }
        if purposes?.contains(forServer ? .serverAuth : .clientAuth) == false {
            return
                "lacks the extended key usage \(forServer ? "serverAuth" : "clientAuth"): issue a certificate that "
                + "has it"
        }
        return nil
    }

    // MARK: Texts

    /// Returns the common name in the name of a subject or an issuer, in quotes.
    static func quoted(_ name: ArraySlice<UInt8>?) -> String {
        let attributes = attributes(of: name)
        let text = (commonName(among: attributes) ?? attributes.last?.last)?.bytes ?? []
        return "“\(String(decoding: text.prefix(64), as: UTF8.self))”"
    }

    /// Returns the type and the value of each part of a name.
    private static func attributes(of name: ArraySlice<UInt8>?) -> [[ASN1Node]] {
        // `DistinguishedName` has no text for a T61String, or for a PrintableString with a character such as “_”.
        (try? DER.parse(name ?? []))?.children.flatMap(\.children).map(\.children) ?? []
    }

    private static func commonName(among attributes: [[ASN1Node]]) -> ASN1Node? {
        attributes.last { parts in
            parts.first.flatMap { try? ASN1ObjectIdentifier(derEncoded: $0) } == .RDNAttributeType.commonName
        }?.last
    }

    static func date(_ seconds: Int64) -> String {
        // Later times do not fit into nanoseconds.
        let bounded = UInt64(clamping: min(seconds, 9_000_000_000))
        return String("\(Timestamp(nanoseconds: bounded * 1_000_000_000))".prefix(19)) + "Z"
    }
}

extension CertificateFields: CustomStringConvertible {
    var description: String {
        if let identity { return "the certificate of \(identity)" }
        guard excess == nil else { return "a certificate of \(bytes.count) bytes" }
        // cert-manager leaves the subject empty by default.
        guard Self.attributes(of: subject).isEmpty, let host = hostNames.first else {
            return "the certificate \(Self.quoted(subject))"
        }
        return "the certificate “\(String(decoding: host.utf8.prefix(253), as: UTF8.self))”"
    }
}

extension ASN1Node {
    fileprivate var children: [ASN1Node] {
        if case .constructed(let nodes) = content { Array(nodes) } else { [] }
    }

    /// The content of a value that has no children.
    fileprivate var bytes: ArraySlice<UInt8>? {
        if case .primitive(let bytes) = content { bytes } else { nil }
    }

    /// Returns whether this is the optional field that RFC 5280 writes as `[number]`.
    fileprivate func hasTag(_ number: UInt) -> Bool {
        identifier == ASN1Identifier(tagWithNumber: number, tagClass: .contextSpecific)
    }
}

extension ASN1ObjectIdentifier {
    fileprivate static let policies: Self = [2, 5, 29, 32]
    fileprivate static let policyMappings: Self = [2, 5, 29, 33]
    fileprivate static let policyConstraints: Self = [2, 5, 29, 36]
    fileprivate static let inhibitAnyPolicy: Self = [2, 5, 29, 54]
    fileprivate static let anyUUID: Self = [2, 25]
    fileprivate static let ed25519Key: Self = [1, 3, 101, 112]
}
#endif
