#if TLS
import NIOSSL
import SwiftASN1

/// The authorities that a process trusts.
struct Authorities: Sendable {
    /// The path of their file.
    let file: String
    let certificates: [CertificateFields]

    /// The certificates for BoringSSL.
    ///
    /// By itself it trusts only paths that end at a self-signed certificate. So an intermediate authority whose
    /// issuer is not in the file is marked as trusted, as `openssl x509 -addtrust` does. BoringSSL does not check
    /// the validity period of such an authority: ``CertificatePath`` does.
    func trustRoots() throws -> NIOSSLTrustRoots {
        // A list of the purposes serverAuth and clientAuth.
        let purpose: [UInt8] = [0x06, 8, 0x2B, 6, 1, 5, 5, 7, 3]
        let mark: [UInt8] = [[0x30, 22, 0x30, 20], purpose, [1], purpose, [2]].flatMap { $0 }
        var roots: [NIOSSLCertificate] = []
        for each in certificates {
            guard each.isAuthority, issuer(of: each) == nil else {
                roots.append(each.certificate)
                continue
            }
            let text = PEMDocument(type: "TRUSTED CERTIFICATE", derBytes: each.bytes + mark).pemString
            roots += try NIOSSLCertificate.fromPEMBytes(Array(text.utf8))
        }
        return .certificates(roots)
    }

    /// Returns the authority that a certificate names as its issuer; of several, the one that expires first.
    func issuer(of certificate: CertificateFields) -> CertificateFields? {
        certificates.filter { certificate.names(issuer: $0) }.min { $0.notAfter < $1.notAfter }
    }

    /// Returns the certificates without those that a renewed one replaces, which has the same subject and key.
    /// BoringSSL would take any of them, also one that has expired.
    /// - Parameters:
    ///   - now: The time in seconds since 1970.
    ///   - keepingValid: Whether a replaced certificate stays for as long as it is valid.
    static func newest(of all: [CertificateFields], at now: Int64, keepingValid: Bool) -> [CertificateFields] {
        all.filter { old in
            !all.contains { new in
                guard new.subject == old.subject, new.key == old.key, new.isValid(at: now) else { return false }
                guard old.isValid(at: now) else { return true }
                return !keepingValid && new.issuer == old.issuer && new.notAfter > old.notAfter
            }
        }
    }
}
#endif
