#if TLS
import RaftCore
import RaftMembership
import RaftNetwork
import RaftTracing
import RaftTransportUnix
import TestHelpers
import Testing

@Suite("One certificate for all members", .timeLimit(.minutes(2)))
struct SharedCertificateTests {
    private typealias Node = MemberTests.Node

    private static let name = "raft.shop.svc"
    private let directory: TemporaryDirectory
    private let test: TestCertificates

    init() throws {
        directory = try TemporaryDirectory()
        test = try TestCertificates(in: directory.path, cluster: "demo", members: [3])
    }

    /// Issues a certificate with a new key and no subject, as cert-manager does, and publishes it in `folder` as the
    /// kubelet does: the files are links through `..data`, which is replaced in one step.
    @discardableResult
    private func mount(_ folder: String, names: String = "DNS:\(name)", members: String? = name) throws -> TLSFiles {
        try test.run(
            """
            mkdir -p \(folder) && cd \(folder) && new=$(mktemp -d ..XXXXXX) && cp ../authorities.pem $new/ca.crt &&
            echo 'subjectAltName=critical,\(names)' >$new/names &&
            openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj / -keyout $new/tls.key |
            openssl x509 -req -CA ../authorities.pem -CAkey ../authority.key -extfile $new/names -out $new/tls.crt &&
            ln -s $new ..next && mv -T ..next ..data && ln -sf ..data/tls.crt ..data/tls.key ..data/ca.crt .
            """)
        return TLSFiles(
            certificate: test.path("\(folder)/tls.crt"), key: test.path("\(folder)/tls.key"),
            authorities: test.path("\(folder)/ca.crt"), members: members)
    }

    private func start(_ id: NodeID, _ certificates: Certificates) async throws -> Node {
        var options = UnixTransportOptions()
        options.certificates = certificates
        let node = Node(id, options)
        try await node.start()
        return node
    }

    @Test(
        "Members with any id connect with the shared DNS name or URI, also to one with its own certificate (N3)",
        arguments: [("DNS", name), ("URI", "spiffe://example.org/raft")])
    func connects(kind: String, name: String) async throws {
        let files = try mount("secret", names: "DNS:other.svc,\(kind):\(name)", members: name)
        let own = TLSFiles(
            certificate: test.path("member-3.pem"), key: test.path("member-3.key"), authorities: files.authorities,
            members: name)
        let first = try await start(1, Certificates(files))
        for (id, files) in [(NodeID(1 << 40), files), (3, own)] {
            let other = try await start(id, Certificates(files))
            other.meet(1, at: first.address)
            first.meet(id, at: other.address)
            #expect(await eventually { other.isConnected })
            await other.stop()
        }
        await first.stop()
    }

    @Test(
        "No other name, no wildcard, and no client with the name is a member (N3)",
        arguments: [
            "DNS:*.shop.svc", "DNS:\(name).evil", "DNS:x.\(name)", "email:\(name)",
            "DNS:\(name),URI:raft://demo/clients/operate", "DNS:\(name),URI:raft://demo/clients/readonly",
            "DNS:\(name),URI:raft://demo/clients/read,URI:raft://demo/clients/write",
        ])
    func rejects(names: String) throws {
        let files = try mount("secret", names: names)
        #expect(throws: TransportError.self) { try Certificates(files).require(.member(1, cluster: "demo")) }
    }

    @Test("A certificate with another name is rejected on the port for members, and the log has both names (N3)")
    func stranger() async throws {
        let member = try await start(1, Certificates(mount("secret")))
        let stranger = try await start(2, Certificates(mount("other", names: "DNS:web.svc", members: "web.svc")))
        member.meet(2, at: stranger.address)
        #expect(
            await eventually {
                member.messages(of: .frameRejected).contains {
                    $0.contains("“web.svc”, which names no owner") && $0.contains(Self.name)
                }
            })
        #expect(!member.isConnected && !stranger.isConnected)
        await member.stop()
        await stranger.stop()
    }

    @Test("The error for a missing or invalid name says what to set", arguments: [nil, "*.shop.svc"])
    func withoutName(members: String?) throws {
        let files = try mount("secret", names: "DNS:*.shop.svc", members: members)
        let error = #expect(throws: TransportError.self) { _ = try Certificates(files) }
        #expect(try #require(error).message.contains(members == nil ? "set tls.members" : "without a wildcard"))
    }

    @Test("A renewal with a new key is loaded without a command, and the old key can then be revoked (N3)")
    func renewal() async throws {
        let files = try mount("secret")
        let certificates = try Certificates(files)
        let first = try await start(1, certificates)
        try test.run("cp secret/tls.crt old.pem")
        try mount("secret")
        certificates.look()

        var strict = files
        strict.revokedKeys = [try test.fingerprint("old")]
        let second = try await start(2, Certificates(strict))
        first.meet(2, at: second.address)
        second.meet(1, at: first.address)
        #expect(await eventually { first.isConnected && second.isConnected })
        await first.stop()
        await second.stop()
    }
}
#endif
