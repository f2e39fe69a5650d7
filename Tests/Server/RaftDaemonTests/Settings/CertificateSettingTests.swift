import RaftDaemon
import Testing

@Suite("The settings for certificates")
struct CertificateSettingTests {
    private static let base = "node: { id: 1, data: /d }\nmembers: ['1=unix:/a']\n"

    @Test(
        "If one of the three files is not given, the error names it",
        arguments: [
            ("certificate: /c, key: /k", "tls.certificate: is given, but tls.authorities is not"),
            ("certificate: /c, authorities: /a", "tls.certificate: is given, but tls.key is not"),
            ("key: /k", "tls.key: is given, but tls.certificate is not"),
            ("members: raft.svc", "tls.members: is given, but tls.certificate is not"),
        ])
    func incomplete(files: String, words: String) throws {
        let line = try problem(Self.base + "tls: { \(files) }")
        #expect(line.hasPrefix("node.yaml:3:") && line.contains(words), "\(line)")
        #expect(line.hasSuffix("set tls.certificate, tls.key, tls.authorities, or none of them"), "\(line)")
    }

    @Test("A refused TCP address has certificates as the first way out")
    func clearText() throws {
        let line = try problem(Self.base + "clients: { listen: ['tcp:10.0.0.1:1'] }")
        #expect(line.contains("give the node certificates with tls.certificate"), "\(line)")
    }

    @Test(
        "A serial number or the fingerprint of a certificate is not taken for a revoked key",
        arguments: ["5F3A9C", [String](repeating: "AB", count: 32).joined(separator: ":")])
    func revokedKeys(text: String) throws {
        let line = try problem(Self.base + "tls: { revokedKeys: ['\(text)'] }")
        #expect(line.contains("is not the fingerprint of a key") && line.contains("-pubkey"), "\(line)")
    }

    @Test("The members' shared name has no wildcard (N3)")
    func wildcard() throws {
        let line = try problem(Self.base + "tls: { certificate: /c, key: /k, authorities: /a, members: '*.svc' }")
        #expect(line.contains("tls.members: “*.svc” is not a name for a shared certificate"), "\(line)")
    }

    #if !TLS
    @Test("A program without TLS refuses certificates, and says which one has TLS")
    func withoutTLS() throws {
        let line = try problem(Self.base + "tls: { certificate: /c, key: /k, authorities: /a }")
        #expect(line.hasPrefix("node.yaml:3:21: tls.certificate: cannot be used"), "\(line)")
        #expect(line.contains("built without TLS") && line.contains("--traits default,TLS"), "\(line)")
    }
    #endif
}
