/// The time at which a certificate that is in use expires.
struct Expiry: Hashable, Sendable {
    /// Seconds since 1970.
    let time: Int64
    /// The authority whose certificate it is, such as `the authority “ca” in ca.pem`; nil for the process's own.
    let authority: String?
    /// The time at which it became valid.
    var start: Int64 = 0

    /// The time from which its renewal is overdue: the last 14 days, but at most the last tenth of its lifetime. Tools
    /// that renew short-lived certificates do so before that.
    var overdueFrom: Int64 { time - min(14 * 86_400, (time - start) / 10) }
}

#if TLS
/// A certificate and the authorities above it, up to the trusted one. It is valid only while all of them are.
///
/// Each rejection is the end of a sentence about a process or a file, such as “has the certificate of …, which expired
/// on …: replace it there”.
struct CertificatePath: Sendable {
    let leaf: CertificateFields
    /// The issuer of `leaf` first.
    private(set) var issuers: [CertificateFields]
    private let authorities: Authorities

    /// - Parameter verified: The certificates that BoringSSL has verified, the highest first. They lack a trusted
    ///   intermediate authority at the end of the path. A resumed connection has none.
    init(_ leaf: CertificateFields, verified: [CertificateFields], _ authorities: Authorities) {
        self.leaf = leaf
        self.authorities = authorities
        issuers = verified.reversed().filter { $0 != leaf }
        while !top.isSelfSigned, let next = authorities.issuer(of: top), !issuers.contains(next) {
            issuers.append(next)
        }
    }

    private var top: CertificateFields { issuers.last ?? leaf }

    /// A rejection if the authority is not known at which the verified path ends, and so not its validity period.
    /// BoringSSL also finds an authority whose name is spelled or encoded in another way.
    var gap: String? {
        guard !authorities.certificates.contains(top) else { return nil }
        return rejection(
            of: top, "encodes the name of its issuer differently from \(authorities.file): issue it again")
    }

    /// Whether a path that was found by names alone is the true one. Two authorities can have the same name.
    var isProven: Bool { gap == nil && issuers.first.map { leaf.isSigned(by: $0) } != false }

    /// Returns the path from the same certificate to one of other authorities; nil unless signatures prove it.
    func path(to others: Authorities) -> CertificatePath? {
        var proven: [CertificateFields] = []
        for certificate in [leaf] + issuers {
            guard proven.first?.isSigned(by: certificate) != false else { return nil }
            proven.insert(certificate, at: 0)
            if let signer = others.certificates.first(where: { $0.isAuthority && certificate.isSigned(by: $0) }) {
                return CertificatePath(leaf, verified: [signer] + proven, others)
            }
        }
        return nil
    }

    /// A rejection if an intermediate authority cannot be used by clients, or nil. A trial without the private key ends
    /// before that is verified.
    var defectForClients: String? {
        for issuer in issuers where !authorities.certificates.contains(issuer) {
            if let defect = issuer.defect(forServer: false, isLeaf: false) { return rejection(of: issuer, defect) }
        }
        return nil
    }

    /// The time at which the first certificate of the path expires, in seconds since 1970.
    var notAfter: Int64 { issuers.reduce(leaf.notAfter) { min($0, $1.notAfter) } }

    /// When each certificate of the path expires.
    var expiries: [Expiry] {
        [Expiry(time: leaf.notAfter, authority: nil, start: leaf.notBefore)]
            + issuers.map { Expiry(time: $0.notAfter, authority: name($0), start: $0.notBefore) }
    }

    /// When the authorities of the path expire that are in the file.
    var expiriesInFile: [Expiry] {
        issuers.filter { authorities.certificates.contains($0) }
            .map { Expiry(time: $0.notAfter, authority: name($0), start: $0.notBefore) }
    }

    /// Returns why the path is not valid at the time `now`, in seconds since 1970, or nil.
    func invalidity(at now: Int64) -> String? {
        ([leaf] + issuers).lazy.compactMap { invalidity(of: $0, at: now) }.first
    }

    /// Returns why one certificate of the path is not valid at the time `now`, or nil.
    func invalidity(of certificate: CertificateFields, at now: Int64) -> String? {
        if now > certificate.notAfter {
            let advice = certificate == leaf ? ": replace it there" : ": renew that authority"
            return rejection(
                of: certificate, "expired on \(CertificateFields.date(certificate.notAfter))\(advice)")
        }
        guard now < certificate.notBefore else { return nil }
        return rejection(
            of: certificate,
            "is not valid before \(CertificateFields.date(certificate.notBefore)): wait, or check the clocks")
    }

    /// Returns a rejection if a key of the path is among `revoked`, or nil.
    func revocation(by revoked: Set<KeyFingerprint>) -> String? {
        guard !revoked.isEmpty, let stolen = ([leaf] + issuers).first(where: { revoked.contains($0.fingerprint) })
        else { return nil }
        return rejection(
            of: stolen, "has the revoked key \(stolen.fingerprint): replace the key and the certificate")
    }

    /// Returns a rejection if the path does not lead to one of the authorities that are trusted now, or nil.
    func distrust(by current: Authorities) -> String? {
        let keys = ([leaf] + issuers).map(\.key)
        if current.certificates.contains(where: { keys.contains($0.key) }) { return nil }
        // The file may have the issuer of an intermediate authority in its place.
        if !top.isSelfSigned, current.issuer(of: top) != nil { return nil }
        return "has \(leaf), whose authority was removed from \(current.file)"
    }

    /// Returns the reason to reject one certificate of the path.
    /// - Parameter defect: The end of a sentence after “which”.
    func rejection(of certificate: CertificateFields, _ defect: String) -> String {
        certificate == leaf
            ? "has \(leaf), which \(defect)" : "has \(leaf) from \(name(certificate)), which \(defect)"
    }

    private func name(_ authority: CertificateFields) -> String {
        let name = CertificateFields.quoted(authority.subject)
        if authorities.certificates.contains(authority) { return "the authority \(name) in \(authorities.file)" }
        return authority.isSelfSigned ? "the authority \(name)" : "the intermediate authority \(name)"
    }
}
#endif
