#if TLS
import NIOCore
import NIOEmbedded
import NIOPosix
import RaftCore
import RaftMembership
import RaftNetwork
import RaftTracing
import TestHelpers
import Testing

@Suite("The path from a certificate to a trusted authority", .timeLimit(.minutes(5)))
struct CertificatePathTests {
    typealias Step = @Sendable (TestCertificates) throws -> Void

    private static let owner = CertifiedIdentity.member(1, cluster: "demo")
    private static let uri = "raft://demo/members/1"
    /// The start of the year 2090 in seconds since 1970.
    private static let year2090: UInt64 = 3_786_912_000

    private let directory: TemporaryDirectory
    private let test: TestCertificates
    private let sink = MemorySink(capacity: 64)
    private let clock = HandshakeTests.Clock()

    /// Makes members 1 and 2 from the authority `root`, which is the only trusted one.
    init() throws {
        directory = try TemporaryDirectory()
        test = TestCertificates(emptyIn: directory.path)
        for name in ["member-1", "member-2"] { try test.makeKey(name) }
        try test.issueAuthority("root")
        try issue(1, 2, by: "root")
        try trust("root")
    }

    private func issue(_ ids: Int..., by signer: String) throws {
        for id in ids { try test.issue("member-\(id)", uri: "raft://demo/members/\(id)", signer: signer) }
    }

    private func trust(_ names: String...) throws {
        try test.run("cat \(names.map { "\($0).pem" }.joined(separator: " ")) >authorities.pem")
    }

    private func files(_ id: Int = 1) -> TLSFiles {
        TLSFiles(
            certificate: test.path("member-\(id).pem"), key: test.path("member-\(id).key"),
            authorities: test.path("authorities.pem"))
    }

    /// Loads the certificates of member 1, with the test's clock and trace.
    private func start(maximumAge: Duration = .seconds(3600)) throws -> Certificates {
        let certificates = try Certificates(
            files(), maximumAge: maximumAge, tracer: RaftTracer(sink: sink, level: .info),
            clock: { [clock] in clock.nanoseconds })
        try certificates.require(Self.owner)
        return certificates
    }

    private var warnings: [String] { sink.events(of: .certificateExpiring).map(\.message) }

    /// Connects member 2 to a server.
    /// - Parameter whileOpen: Makes the server end the connection. If it is nil, the client ends it.
    /// - Returns: The reasons why the server has rejected or ended the connection.
    private func connect(to server: Certificates, whileOpen: (() -> Void)? = nil) async throws -> [String] {
        let client = try Certificates(files(2))
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let verified = eventLoop.makePromise(of: Void.self)
        let log = HandshakeTests.Log()
        let listener = TLSListener(server, admit: { _ in nil }, rejected: { reason, _ in log.add(reason) })
        let socket = try await ServerBootstrap(group: eventLoop).childChannelInitializer { channel in
            channel.closeFuture.whenComplete { _ in verified.fail(ChannelError.eof) }
            return channel.eventLoop.makeCompletedFuture {
                try listener.secure(channel)
                try channel.pipeline.syncOperations.addHandler(HandshakeTests.Waiter(verified: verified))
            }
        }.bind(host: "127.0.0.1", port: 0).get()
        let channel = try await ClientBootstrap(group: eventLoop).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture { try client.secureClient(channel) }
        }.connect(to: try #require(socket.localAddress)).get()
        do {
            try await verified.futureResult.get()
            if let whileOpen { whileOpen() } else { channel.close(promise: nil) }
        } catch {
            #expect(whileOpen == nil && !log.lines.isEmpty, "\(log.lines)")
            channel.close(promise: nil)
        }
        try await channel.closeFuture.get()
        try await socket.close()
        return log.lines
    }

    private func expectRefusal(by server: Certificates, _ words: String, whileOpen: (() -> Void)? = nil)
        async throws
    {
        let lines = try await connect(to: server, whileOpen: whileOpen)
        #expect(lines.count == 1 && lines[0].contains(words), "\(lines)")
    }

    // MARK: Files that work

    @Test(
        "Members and authorities may have each usual type of key",
        arguments: [
            "EC -pkeyopt ec_paramgen_curve:P-384", "EC -pkeyopt ec_paramgen_curve:P-521", "ed25519", "RSA",
            "RSA -pkeyopt rsa_keygen_bits:1024",
        ])
    func keys(type: String) async throws {
        for name in ["root", "member-1", "member-2"] { try test.makeKey(name, type: type) }
        try test.issueAuthority("root")
        try issue(1, 2, by: "root")
        try trust("root")
        try Certificates.check(files(), of: Self.owner, withKey: false)
        let server = try start()
        #expect(try await connect(to: server) == [])
        server.revoke([try #require(KeyFingerprint(try test.fingerprint("member-2")))])
        try await expectRefusal(by: server, "has the revoked key")
    }

    @Test(
        "A certificate works that BoringSSL verifies, even if swift-certificates would reject it",
        arguments: [
            ("-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest", ""),
            // The default CA:false is spelled out, and the key usage has bits of padding that are not marked as such.
            ("", "basicConstraints = DER:30:03:01:01:00\nkeyUsage = DER:03:02:00:80"),
            ("", (1...40).map { "1.2.3.\($0) = ASN1:NULL" }.joined(separator: "\n")),
        ])
    func unusual(signing: String, extensions: String) async throws {
        try test.makeKey("root", type: "RSA")
        try test.issueAuthority("root")
        try trust("root")
        for id in 1...2 {
            try test.run(
                """
                printf 'subjectAltName = URI:raft://demo/members/\(id)\\n\(extensions)\\n' >extensions &&
                openssl x509 -req -in member-\(id).csr -CA root.pem -CAkey root.key -set_serial \(id) -sha256 \
                \(signing) -extfile extensions -out member-\(id).pem
                """)
        }
        try Certificates.check(files(), of: Self.owner)
        #expect(try await connect(to: start()) == [])
    }

    @Test(
        "An intermediate authority may be in either file, and be the only trusted one",
        arguments: [("root", true), ("middle", true), ("middle", false), ("both", true), ("both", false)])
    func intermediate(trusted: String, isInChain: Bool) async throws {
        try test.issueAuthority("middle", signer: "root")
        try issue(1, 2, by: "middle")
        try test.run("cat root.pem middle.pem >both.pem")
        if !isInChain { try test.run("cp member-1.new member-1.pem && cp member-2.new member-2.pem") }
        try trust(trusted)
        try Certificates.check(files(), of: Self.owner)
        #expect(try await connect(to: start()) == [])
    }

    @Test("Trust in an intermediate authority is not trust in its issuer, or in one that only has its name (N3)")
    func onlyIntermediate() async throws {
        try test.issueAuthority("middle", signer: "root")
        try issue(1, by: "middle")
        try trust("middle")
        let server = try start()
        try await expectRefusal(by: server, "which no authority in")
        try test.makeKey("middle")
        try test.issueAuthority("middle", signer: "root")
        try test.issue(
            "member-2", uri: "raft://demo/members/2", signer: "middle", extensions: "authorityKeyIdentifier = none")
        try await expectRefusal(by: server, "the authority “middle” there has another key")
    }

    // MARK: Files that cannot work

    struct Fault: Sendable, CustomTestStringConvertible {
        let testDescription: String
        let make: Step

        /// - Parameter words: A part of the message.
        init(_ words: String, _ make: @escaping Step) {
            testDescription = words
            self.make = make
        }

        /// A certificate from `root` with other extensions.
        static func leaf(_ words: String, usage: String = "serverAuth, clientAuth", _ extensions: String = "")
            -> Fault
        {
            Fault(words) {
                try $0.issue("member-1", uri: uri, usage: usage, signer: "root", extensions: extensions)
            }
        }

        /// A certificate from `root` for another type of key.
        static func key(_ words: String, _ type: String) -> Fault {
            Fault(words) {
                try $0.makeKey("member-1", type: type)
                try $0.issue("member-1", uri: uri, signer: "root")
            }
        }

        /// A certificate from an intermediate authority, and then a shell command.
        static func middle(_ words: String, _ extensions: String = "", then script: String = ":") -> Fault {
            Fault(words) {
                try $0.issueAuthority("middle", signer: "root", extensions: extensions)
                try $0.issue("member-1", uri: uri, signer: "middle")
                try $0.run(script)
            }
        }
    }

    static let faults: [Fault] = [
        .leaf("lacks the extended key usage serverAuth", usage: "clientAuth"),
        .leaf("lacks the extended key usage clientAuth", usage: "serverAuth"),
        .leaf("lacks the key usage digitalSignature", "keyUsage = keyAgreement"),
        .leaf("has an unknown critical extension", "1.2.3.4 = critical, ASN1:NULL"),
        .key("has a type of key that TLS cannot use", "ed448"),
        .key("has a type of key that TLS cannot use: issue", "EC -pkeyopt ec_paramgen_curve:secp256k1"),
        .key("has a key that is too short", "RSA -pkeyopt rsa_keygen_bits:512"),
        .middle("add its issuer “middle” to that file, or append it", then: "cp member-1.new member-1.pem"),
        .middle("does not begin with the leaf", then: "cat middle.pem member-1.new >member-1.pem"),
        .middle("authority “middle”, which may not sign certificates", "basicConstraints = CA:false"),
        .middle("authority “middle”, which lacks the extended key usage", "extendedKeyUsage = serverAuth"),
        .middle("has the constraint requireExplicitPolicy", "policyConstraints = requireExplicitPolicy:0"),
        // A length in more bytes than it needs, which BoringSSL reads and DER forbids.
        .leaf("has the constraint requireExplicitPolicy: issue", "policyConstraints = DER:30:81:03:80:01:00"),
        .middle("breaks the name constraints", "nameConstraints = permitted;URI:example.com"),
        Fault("allows too few intermediate authorities") {
            try $0.issueAuthority("upper", signer: "root", extensions: "basicConstraints = CA:true, pathlen:0")
            try $0.issueAuthority("lower", signer: "upper")
            try $0.issue("member-1", uri: uri, signer: "lower")
            try $0.run("cat upper.pem >>member-1.pem")
        },
        Fault("the authority “root” there has another key") {
            try $0.makeKey("root")
            try $0.issueAuthority("root")
            try $0.run("cp root.pem authorities.pem")
        },
        Fault("names another serial number of the authority “root”") {
            try $0.issue("member-1", uri: uri, signer: "root", extensions: "authorityKeyIdentifier = issuer:always")
            try $0.issueAuthority("root")
            try $0.run("cp root.pem authorities.pem")
        },
        Fault("authorities.pem, which has a type of key that TLS cannot use") {
            try $0.makeKey("root", type: "ed448")
            try $0.issueAuthority("root")
            try $0.issue("member-1", uri: uri, signer: "root")
            try $0.run("cp root.pem authorities.pem")
        },
        Fault("member-1.key cannot be used: the private key in line 1 has a password") {
            try $0.run("openssl pkey -in member-1.key -aes256 -passout pass:word -out new && mv new member-1.key")
        },
    ]

    @Test(
        "Check, start and reload reject files that cannot complete a handshake, and name the cause",
        arguments: faults)
    func rejected(fault: Fault) throws {
        let running = try start()
        try fault.make(test)
        var errors = [
            #expect(throws: TransportError.self) { try Certificates.check(files(), of: Self.owner) },
            #expect(throws: TransportError.self) { _ = try start() },
            #expect(throws: TransportError.self) { _ = try running.reload() },
        ]
        if !fault.testDescription.contains("password") {
            let error = #expect(throws: TransportError.self) {
                try Certificates.check(files(), of: Self.owner, withKey: false)
            }
            errors.append(error)
        }
        for error in errors { #expect(error?.message.contains(fault.testDescription) == true, "\(error as Any)") }
    }

    @Test("A required policy in the certificate of the other end is rejected, and does not end the process")
    func policy() async throws {
        let server = try start()
        try test.issue(
            "member-2", uri: "raft://demo/members/2", signer: "root",
            extensions: "policyConstraints = requireExplicitPolicy:0")
        try await expectRefusal(by: server, "has the constraint requireExplicitPolicy")
    }

    // MARK: Expiry

    @Test("A connection closes at the expiry of the other end's certificate, and not at the next periodic check (N3)")
    func promptExpiry() throws {
        try test.issue("member-2", uri: "raft://demo/members/2", until: "20900101", signer: "root")
        clock.set(Self.year2090)
        let loop = EmbeddedEventLoop()
        let (server, client) = (EmbeddedChannel(loop: loop), EmbeddedChannel(loop: loop))
        try TLSListener(try start(), admit: { _ in nil }, rejected: { _, _ in }).secure(server)
        try Certificates(files(2)).secureClient(client)
        for channel in [server, client] { channel.connect(to: try .init(unixDomainSocketPath: "x"), promise: nil) }
        for _ in 0..<10 {
            while let bytes = try client.readOutbound(as: ByteBuffer.self) { try server.writeInbound(bytes) }
            while let bytes = try server.readOutbound(as: ByteBuffer.self) { try client.writeInbound(bytes) }
            loop.advanceTime(by: .seconds(1))
        }
        #expect(server.isActive)
        clock.set(Self.year2090 + 1)
        loop.advanceTime(by: .seconds(1))
        #expect(!server.isActive)
        client.close(promise: nil)
        loop.advanceTime(by: .minutes(2))
    }

    @Test(
        "Warning, metric and open connections follow the authority that expires first (N3)",
        arguments: [
            ("root", "root"), ("middle", "root"), ("middle", "middle"), ("root", "both"), ("middle", "both"),
        ])
    func expiry(expiring: String, trusted: String) async throws {
        try test.issueAuthority("root", until: expiring == "root" ? "20900101" : "20990101")
        try test.issueAuthority("middle", signer: "root", until: expiring == "middle" ? "20900101" : "20990101")
        try issue(1, 2, by: "middle")
        try test.run("cat root.pem middle.pem >both.pem")
        try trust(trusted)
        let server = try start(maximumAge: .milliseconds(40))
        clock.set(Self.year2090 - 2 * 86_400)
        server.look()
        #expect(server.timeToExpiry == .seconds(2 * 86_400))
        #expect(warnings.count == 1 && warnings[0].contains("authority “\(expiring)”"), "\(warnings)")
        try await expectRefusal(by: server, "which expired on 2090-01-01T00:00:00Z: renew that authority") {
            clock.set(Self.year2090 + 1)
        }
    }

    @Test("An expired authority is named in the rejection, wherever it is (N3)", arguments: ["root", "middle"])
    func expiredAtPeer(trusted: String) async throws {
        try test.issueAuthority("middle", signer: "root", until: "20210101")
        try test.issueAuthority("other")
        try issue(1, by: "other")
        try issue(2, by: "middle")
        try trust("other", trusted)
        try await expectRefusal(by: start(), "which expired on 2021-01-01T00:00:00Z: renew that authority")
    }

    @Test("An authority counts for the expiry only if this process or another one needs it")
    func unused() async throws {
        try test.issueAuthority("former", until: "20210101")
        try test.issueAuthority("other", until: "20900101")
        try issue(2, by: "other")
        try test.run("cat former.pem >>member-1.pem")
        try trust("former", "other", "root")
        try Certificates.check(files(), of: Self.owner)
        clock.set(Self.year2090 - 86_400)
        let server = try start()
        #expect(server.timeToExpiry > .seconds(365 * 86_400) && warnings.isEmpty)
        #expect(try await connect(to: server) == [])
        server.look()
        #expect(server.timeToExpiry == .seconds(86_400))
        #expect(warnings.count == 1 && warnings[0].contains("authority “other”"), "\(warnings)")
    }

    @Test(
        "A renewed authority counts, also beside its old certificate", arguments: ["20210101", "20900101"],
        [true, false])
    func renewed(oldUntil: String, isOldFirst: Bool) async throws {
        try test.issueAuthority("root", until: oldUntil)
        try issue(1, 2, by: "root")
        try trust("root")
        let server = try start()
        try test.run("cp root.pem old.pem")
        try test.issueAuthority("root")
        try trust(isOldFirst ? "old" : "root", isOldFirst ? "root" : "old")
        #expect(try server.reload())
        #expect(try await connect(to: server) == [])
        clock.set(Self.year2090)
        #expect(server.timeToExpiry > .seconds(365 * 86_400))
    }

    @Test("A renewed authority that is not valid yet takes over when it is")
    func renewedEarly() throws {
        try test.issueAuthority("root", until: "20900101")
        try test.run("cp root.pem old.pem")
        try test.issueAuthority("root", from: "20890101")
        try trust("root", "old")
        let server = try start()
        clock.set(Self.year2090 - 86_400)
        #expect(server.timeToExpiry == .seconds(86_400))
        server.look()
        #expect(server.timeToExpiry > .seconds(365 * 86_400) && warnings.isEmpty)
    }

    @Test("A node that starts with a certificate that is not valid yet says so")
    func early() throws {
        try test.issue("member-1", uri: Self.uri, from: "20980101", signer: "root")
        try start().look()
        #expect(warnings.count == 1 && warnings[0].contains("is not valid before 2098-01-01"), "\(warnings)")
    }

    // MARK: Revoked keys

    @Test(
        "A revoked key ends open connections at once, and is rejected also in a renewed certificate (N3)",
        arguments: ["member-2", "middle"])
    func revoked(name: String) async throws {
        try test.issueAuthority("middle", signer: "root")
        try issue(2, by: "middle")
        let server = try start()
        let key = try #require(KeyFingerprint(try test.fingerprint(name).uppercased()))
        try await expectRefusal(by: server, "has the revoked key \(key)") { server.revoke([key]) }
        try issue(2, by: "middle")
        try await expectRefusal(by: server, "has the revoked key \(key)")
        try test.makeKey("member-2")
        try issue(2, by: "root")
        #expect(try await connect(to: server) == [])
    }

    @Test("A node whose own key is revoked does not start, and says so at a reload")
    func ownRevoked() throws {
        var files = self.files()
        files.revokedKeys = [try test.fingerprint("member-1")]
        let running = try start()
        running.revoke(Set(files.revokedKeys.compactMap { KeyFingerprint($0) }))
        let errors = [
            #expect(throws: TransportError.self) { try Certificates.check(files, of: Self.owner) },
            #expect(throws: TransportError.self) { try Certificates(files).require(Self.owner) },
            #expect(throws: TransportError.self) { _ = try running.reload() },
        ]
        #expect(errors.allSatisfy { $0?.message.contains("has the revoked key") == true }, "\(errors)")
    }
}
#endif
