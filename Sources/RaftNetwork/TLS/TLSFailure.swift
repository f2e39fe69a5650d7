#if TLS
import RaftCore

/// An error of BoringSSL, in words.
struct TLSFailure {
    private let codes: String

    init(_ error: any Error) { codes = "\(error)" }

    private func isCode(_ names: String...) -> Bool { names.contains { codes.contains($0) } }

    /// The name of the first error, such as `BAD_SIGNATURE`.
    private var code: String? {
        codes.split(separator: " ").first { $0.contains("OPENSSL_internal:") }?.split(separator: ":").last
            .map { String($0) }
    }

    /// Whether this end has rejected the certificate of the other one. ``Verification`` knows why.
    var isRejection: Bool { isCode("CERTIFICATE_VERIFY_FAILED") }

    /// The reason why a handshake with the same files at both ends fails, as the end of a sentence about the
    /// certificate.
    var inTrial: String {
        if isRejection { return "has an extension that is not valid: issue it again" }
        if isCode("NO_COMMON_SIGNATURE_ALGORITHMS") {
            return "has a key that is too short for TLS 1.3: issue it for an RSA key of 2048 bits or more"
        }
        return "fails a test TLS handshake (\(code ?? codes)): issue it again"
    }

    /// Returns the reason as the end of a sentence about the other process, such as “has no certificate”.
    func reason(at certificates: Certificates) -> String {
        let files = certificates.files
        let own = "the certificate of \(certificates.ownerName), \(files.certificate)"
        if isCode("EOF during handshake") { return "closed the connection during the TLS handshake" }
        if isCode("PEER_DID_NOT_RETURN_A_CERTIFICATE") {
            return "has no certificate: give it one that a certificate authority in \(files.authorities) has issued"
        }
        if isCode("ALERT_CERTIFICATE_EXPIRED") {
            return "rejects \(own): it or its authority has expired or is not valid yet, so replace that one or "
                + "check the clocks"
        }
        if isCode("ALERT_UNKNOWN_CA") {
            return
                "rejects \(own): it does not trust the certificate authority, so add that to its CA file, or "
                + "replace the certificate"
        }
        if isCode("ALERT_UNSUPPORTED_CERTIFICATE") {
            return
                "rejects \(own): issue it with the extended key usage clientAuth, and for members also serverAuth"
        }
        if isCode("NO_COMMON_SIGNATURE_ALGORITHMS") {
            return "does not accept the type of key in \(own): update that program, or use a key of the type P-256"
        }
        if isCode("UNSUPPORTED_PROTOCOL", "ALERT_PROTOCOL_VERSION") {
            return "does not speak TLS \(certificates.use.isGateway ? "1.2 or 1.3" : "1.3"): update it"
        }
        if isCode("NO_SHARED_CIPHER") { return "offers no cipher suite with ECDHE and AES-GCM or ChaCha20: enable one" }
        if isCode("ALERT_BAD_CERTIFICATE") {
            return "rejects \(own): it must trust the authority, and connect to a host that the certificate names"
        }
        if isCode("WRONG_VERSION_NUMBER", "HTTP_REQUEST") {
            return "does not use TLS: configure certificates there too"
        }
        return isCode("_ALERT_")
            ? "closed the TLS connection with \(code ?? "an alert"): its log may say why"
            : "violates the TLS protocol: \(code ?? codes)"
    }
}
#endif
