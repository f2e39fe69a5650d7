#if TLS
import NIOSSL
import TestHelpers
import Testing

@testable import RaftNetwork

@Suite("Reading certificates that a stranger sends")
struct CertificateFieldsTests {
    private let bytes: [UInt8]

    init() throws {
        let directory = try TemporaryDirectory()
        let test = TestCertificates(emptyIn: directory.path)
        try test.issueAuthority("root")
        try test.issueAuthority(
            "middle", signer: "root",
            extensions: """
                keyUsage = critical, digitalSignature, keyCertSign
                basicConstraints = CA:true, pathlen:1
                authorityKeyIdentifier = keyid:always, issuer:always
                policyConstraints = inhibitPolicyMapping:0
                """)
        bytes = try withExtendedLifetime(directory) {
            try NIOSSLCertificate.fromPEMFile(test.path("middle.pem"))[0].toDERBytes()
        }
    }

    private func fields(_ bytes: [UInt8]) -> CertificateFields? {
        (try? NIOSSLCertificate(bytes: bytes, format: .der)).map { CertificateFields($0) }
    }

    /// Returns the fields of an authority that has these lines among its extensions.
    private func authority(with extensions: String) throws -> CertificateFields {
        let directory = try TemporaryDirectory()
        let test = TestCertificates(emptyIn: directory.path)
        try test.issueAuthority("root", extensions: extensions)
        return try withExtendedLifetime(directory) {
            CertificateFields(try NIOSSLCertificate.fromPEMFile(test.path("root.pem"))[0])
        }
    }

    @Test("No changed byte ends the process, and a certificate that cannot be read is forbidden (N3)")
    func changedBytes() throws {
        let intact = try #require(fields(bytes))
        #expect(intact.isAuthority && intact.limitsPathLength && intact.namesSerialOfIssuer && !intact.isForbidden)
        #expect(CertificateFields.quoted(intact.subject) == "“middle”")
        var unreadable = 0
        for position in bytes.indices {
            for value in [0, 1, 0x30, 0x80, 0xFF, bytes[position] &+ 1, bytes[position] &- 1] {
                var changed = bytes
                changed[position] = value
                guard let certificate = fields(changed) else { continue }
                let defect = certificate.defect(forServer: true, isLeaf: false)
                _ = (certificate.isSelfSigned, certificate.names(issuer: intact), certificate.limitsPathLength)
                _ = [certificate.subject, certificate.issuer].map(CertificateFields.quoted)
                guard certificate.key == nil else { continue }
                unreadable += 1
                #expect(certificate.isForbidden && defect == "is not encoded in valid DER: issue it again")
            }
        }
        #expect(unreadable > 0)
    }

    @Test("An extension whose identifier is a UUID is unknown, and no mistake of encoding", arguments: [false, true])
    func largeIdentifier(isCritical: Bool) throws {
        let certificate = try authority(
            with: "2.25.329800735698586629295641978511506172918 = \(isCritical ? "critical, " : "")DER:05:00")
        #expect(!certificate.isForbidden)
        let defect = certificate.defect(forServer: true, isLeaf: false)
        #expect(defect == (isCritical ? "has an unknown critical extension: issue a certificate without it" : nil))
    }

    @Test("An oversized certificate is forbidden, and is not parsed (P6)")
    func oversized() throws {
        let certificate = try authority(with: "1.2.3 = ASN1:UTF8String:" + String(repeating: "a", count: 16 << 10))
        #expect(certificate.isForbidden)
        #expect(certificate.subject == nil)
    }

    @Test("A handshake parses a certificate once, and a trusted one not at all (P6)", arguments: [false, true])
    func parsedOnce(isTrusted: Bool) throws {
        let certificate = try #require(fields(bytes))
        let authorities = Authorities(file: "ca.pem", certificates: isTrusted ? [certificate] : [])
        let verification = Verification(authorities, ofServer: false)
        for _ in 1...2 { #expect(verification.fields(of: try .init(bytes: bytes, format: .der)) == certificate) }
        #expect(verification.parsed.count == (isTrusted ? 0 : 1))
    }

    @Test("A certificate can name a negative serial number of its issuer")
    func negativeSerial() throws {
        // The issuer is the DNS name “a”, and its serial number is -1.
        let certificate = try authority(with: "authorityKeyIdentifier = DER:30:08:a1:03:82:01:61:82:01:ff")
        #expect(certificate.namesSerialOfIssuer && !certificate.isSelfSigned)
    }

    @Test("A name is shown whatever its type of string is", arguments: [0x0C, 0x13, 0x14] as [UInt8])
    func typeOfString(tag: UInt8) {
        let name: [UInt8] = [0x30, 14, 0x31, 12, 0x30, 10, 6, 3, 0x55, 4, 3, tag, 3] + Array("a_b".utf8)
        #expect(CertificateFields.quoted(name[...]) == "“a_b”")
    }
}
#endif
