#if TLS
import Logging
import NIOCore
import NIOSSL
import RaftKeyValue
import TestHelpers
import Testing

@testable import RaftDaemon
@testable import RaftNetwork
@testable import RaftService

@Suite("A gateway with certificates of its own", .timeLimit(.minutes(2)))
struct GatewayCertificateTests {
    /// Sends a first line with the client's role and name, or with the reason for its rejection, and echoes.
    private struct Echo: Gateway {
        func configure(_ channel: any Channel, for client: GatewayClient) throws {
            let banner = "\(client.role) \(client.commonName ?? "-")"
            try channel.pipeline.syncOperations.addHandler(EchoHandler(banner: banner))
        }

        func configureForRejection(_ channel: any Channel, reason: String, meter: GatewayMeter) throws {
            try channel.pipeline.syncOperations.addHandler(EchoHandler(banner: reason))
        }
    }

    private static let nodeFiles = [
        "tls.certificate=member-1.pem", "tls.key=member-1.key", "tls.authorities=authorities.pem",
    ]

    private let directory: TemporaryDirectory
    private let files: TestCertificates
    private let registry: ModuleRegistry
    private let port: Int
    private let sink = MemorySink()

    init() async throws {
        directory = try TemporaryDirectory()
        files = TestCertificates(emptyIn: directory.path)
        registry = try ModuleRegistry(modules: [
            .machine("keyvalue") { _ in KeyValueMachine() },
            .gateway("echo", machine: KeyValueMachine.self) { _, _ in Echo() },
        ])
        port = try await freePort()
        // The gateway does not trust the authority of its own certificate.
        for name in ["ca", "public"] { try files.issueAuthority(name) }
        try issueServer()
        for name in ["api", "other"] { try issue(name) }
    }

    /// Makes a key, and a certificate without a URI.
    private func issue(
        _ name: String, subject: String? = nil, signer: String = "ca", days: Int = 90,
        key: String = "ec -pkeyopt ec_paramgen_curve:P-256", extensions: String = "extendedKeyUsage=clientAuth"
    ) throws {
        try files.run(
            """
            echo '\(extensions)' >extensions &&
            openssl req -new -newkey \(key) -nodes -utf8 -subj '\(subject ?? "/CN=\(name)")' -keyout \(name).key |
            openssl x509 -req -CA \(signer).pem -CAkey \(signer).key -days \(days) -extfile extensions -out \(name).pem
            """)
    }

    private func issueServer(days: Int = 90, usage: String = "serverAuth") throws {
        try issue(
            "server", signer: "public", days: days, key: "rsa:2048",
            extensions: "extendedKeyUsage=\(usage)\nsubjectAltName=IP:127.0.0.1")
    }

    private func configuration(_ settings: [String] = []) throws -> NodeSettings {
        let authorities = settings.contains("gateways.echo.tls.clientCertificates=none") ? "" : ", authorities: ca.pem"
        return try NodeSettings(
            yaml: """
                cluster: test
                node: { id: 1 }
                storage: { module: memory }
                members: ["1=unix:member.sock"]
                raft: { bootstrapDelay: 0s }
                clients: { drain: 1ms }
                gateways:
                  echo:
                    listen: ["tcp:127.0.0.1:\(port)"]
                    tls: { certificate: server.pem, key: server.key\(authorities) }
                    roles: { api: write, "system:K.a=b": operate, banned: none }
                """, path: directory.path + "/node.yaml", settings: settings, registry: registry)
    }

    private func run(_ settings: [String] = [], _ body: (DaemonNode) async throws -> Void) async throws {
        let tracer = RaftTracer(sink: sink, level: .info)
        let node = try await DaemonNode.start(
            configuration: configuration(settings), registry: registry, tracer: tracer)
        let group = ServiceGroup(configuration: .init(services: node.services, logger: .init(label: "test")))
        async let running: Void = group.run()
        try await body(node)
        await group.triggerGracefulShutdown()
        try await running
    }

    private func connect(
        _ name: String?, version: TLSVersion = .tlsv13, ciphers: String = defaultCipherSuites
    ) async throws -> LineConnection {
        var tls = TLSConfiguration.makeClientConfiguration()
        tls.trustRoots = .file(files.path("public.pem"))
        tls.minimumTLSVersion = version
        tls.maximumTLSVersion = version
        tls.cipherSuites = ciphers
        if let name {
            tls.certificateChain = try NIOSSLCertificate.fromPEMFile(files.path(name + ".pem")).map { .certificate($0) }
            tls.privateKey = .privateKey(try NIOSSLPrivateKey(file: files.path(name + ".key"), format: .pem))
        }
        let context = try NIOSSLContext(configuration: tls)
        return try await LineConnection(to: SocketAddress(ipAddress: "127.0.0.1", port: port)) {
            try $0.pipeline.syncOperations.addHandler(NIOSSLClientHandler(context: context, serverHostname: nil))
        }
    }

    private func banner(_ name: String?) async throws -> String { try await connect(name).next() ?? "closed" }

    private func logs(_ text: String, as kind: EventKind = .clientRejected) async -> Bool {
        await eventually { sink.events(of: kind).contains { $0.message.contains(text) } }
    }

    @Test("RSA certificates without a URI work with TLS 1.2 and 1.3, but not with older versions or weak ciphers")
    func versions() async throws {
        try issue("api", subject: "/O=system:masters/CN=api", key: "rsa:2048")
        try configuration().checkCertificates()
        try await run { node throws in
            #expect(ModuleContext(configuration: node.configuration).scoped(to: .gateway, "echo").gatewayUsesTLS)
            #expect(try await banner("api") == "write api")
            #expect(try await connect("api", version: .tlsv12).next() == "write api")
            #expect(try await connect("api", version: .tlsv11).next() == nil)
            #expect(await logs("does not speak TLS 1.2 or 1.3"))
            #expect(try await connect("api", version: .tlsv12, ciphers: "RSA:SHA1").next() == nil)
            #expect(await logs("offers no cipher suite"))
        }
    }

    @Test("Only the exact common name gives its role, and all other clients have the default (N3)")
    func names() async throws {
        try await run(["gateways.echo.defaultRole=read"]) { _ in
            for (subject, start) in [
                ("/CN=system:K.a=b", "operate"), ("/CN=system:\u{212A}.a=b", "read"), ("/CN=API", "read API"),
                ("/O=api", "read -"), ("/CN=api/CN=last", "read last"),
                ("/CN=banned", "this client has the certificate “banned”, which has no role: change its entry"),
            ] {
                try issue("client", subject: subject)
                #expect(try await banner("client").hasPrefix(start), "\(subject)")
            }
        }
    }

    @Test("A client without a role learns the setting that would admit it, and its connection ends (N3)")
    func withoutRole() async throws {
        try await run(["gateways.echo.tls.clientCertificates=optional"]) { _ in
            #expect(try await banner(nil).hasSuffix("no certificate, and so no role: set gateways.echo.defaultRole"))
            let client = try await connect("other")
            #expect(await client.next()?.contains("add this name to gateways.echo.roles") == true)
            #expect(await client.next() == nil)
            #expect(await logs("127.0.0.1 has the certificate “other”, which has no role"))
        }
    }

    @Test(
        "Certificates are required, optional or not asked for; one that is not verified never counts (N3)",
        arguments: [
            ("required", ["closed", "write api", "closed"]), ("optional", ["read -", "write api", "closed"]),
            ("none", ["read -", "read -", "read -"]),
        ])
    func demand(demand: String, banners: [String]) async throws {
        try issue("forged", subject: "/CN=api", signer: "public")
        try await run(["gateways.echo.tls.clientCertificates=\(demand)", "gateways.echo.defaultRole=read"]) { _ in
            let found = try await [banner(nil), banner("api"), banner("forged")]
            #expect(found == banners)
            if demand != "none" { #expect(await logs("has the certificate “api”, which no authority in")) }
        }
    }

    @Test("A web page without a certificate is rejected, also with TLS (N3)")
    func webPage() async throws {
        try await run(["gateways.echo.tls.clientCertificates=none", "gateways.echo.defaultRole=write"]) { _ in
            let browser = try await connect(nil)
            #expect(await browser.next() == "write -")
            browser.send("POST / HTTP/1.1\nOrigin: null")
            #expect(await browser.next()?.hasPrefix("HTTP/1.1 403") == true)
        }
    }

    @Test("The members' shared name counts only from an authority of the node, not from one of the gateway (N3)")
    func sharedName() async throws {
        let name = "subjectAltName=DNS:raft.shop.svc"
        try files.issueAuthority("authorities")
        try issue("member-1", signer: "authorities", extensions: name)
        try issue("forged", extensions: name)
        try files.run("cat authorities.pem >>ca.pem")
        let settings = Self.nodeFiles + ["tls.members=raft.shop.svc"]
        try configuration(settings).checkCertificates()
        try await run(settings) { _ throws in
            #expect(try await banner("member-1") == "operate member-1")
            #expect(try await banner("forged").contains("has no role"))
        }
    }

    @Test("A URI counts only while the node trusts the authority that has signed it (N3)")
    func uris() async throws {
        let member = "subjectAltName=URI:raft://test/members/1"
        for name in ["own", "old"] { try files.issueAuthority(name) }
        try files.issueAuthority("middle", signer: "old")
        try issue("member-1", signer: "own", extensions: member)
        try issue("below", signer: "middle", extensions: "subjectAltName=URI:raft://test/clients/read")
        try issue("api", signer: "own", extensions: "subjectAltName=URI:raft://test/clients/operate")
        try issue("foreign", signer: "own", extensions: "subjectAltName=URI:raft://other/clients/read")
        try issue("forged", extensions: member + "\nauthorityKeyIdentifier=none")
        // The node also trusts another authority with the name of the gateway's.
        try issue("namesake", subject: "/CN=ca", signer: "public", extensions: "basicConstraints=CA:true")
        try files.run("cat own.pem old.pem namesake.pem >authorities.pem")
        try files.run("cat own.pem old.pem >>ca.pem && cat middle.pem >>below.pem")
        let settings = Self.nodeFiles + ["tls.maximumAge=1s"]
        try await run(settings) { node in
            #expect(try await banner("member-1") == "operate member-1")
            #expect(try await banner("api") == "write api")
            #expect(try await banner("forged").hasSuffix("counts only from an authority in tls.authorities"))
            #expect(try await banner("foreign").hasSuffix("use a certificate of this cluster, “test”"))
            let below = try await connect("below")
            #expect(await below.next() == "read below")
            try files.run("cp own.pem authorities.pem")
            node.reload { try configuration(settings) }
            #expect(await below.next() == nil)
            #expect(try await banner("below").contains("has no role"))
        }
    }

    @Test("A reload ends the connections whose role it changes or whose key it revokes, and no others (N3)")
    func reload() async throws {
        try await run(["gateways.echo.defaultRole=read"]) { node in
            let api = try await connect("api")
            let other = try await connect("other")
            #expect(await [api.next(), other.next()] == ["write api", "read other"])
            var settings = ["gateways.echo.roles=api=read,other=read"]
            let outcome = node.reload { try configuration(settings) }
            #expect(outcome.adopted == ["gateways.echo.roles", "gateways.echo.defaultRole"])
            #expect(await api.next() == nil)
            #expect(try await banner("api") == "read api")
            other.send("still here")
            #expect(await other.next() == "still here")

            settings.append("tls.revokedKeys=\(try files.fingerprint("other"))")
            node.reload { try configuration(settings) }
            #expect(await other.next() == nil)
            #expect(try await banner("other").contains("“other”, which has the revoked key"))
        }
    }

    @Test("A reload that removes an authority closes the connections of its clients, and no others (N3)")
    func removedAuthority() async throws {
        try files.issueAuthority("old")
        try issue("other", signer: "old")
        try files.run("cp ca.pem new.pem && cat old.pem >>ca.pem")
        let settings = ["gateways.echo.defaultRole=read"]
        try await run(settings) { node in
            let api = try await connect("api")
            let other = try await connect("other")
            #expect(await [api.next(), other.next()] == ["write api", "read other"])
            try files.run("cp new.pem ca.pem")
            node.reload { try configuration(settings) }
            #expect(await other.next() == nil)
            api.send("still here")
            #expect(await api.next() == "still here")
        }
    }

    @Test("A client of a revoked authority cannot resume as that of another one with the same name (N3)")
    func resumption() async throws {
        try issue("api", extensions: "authorityKeyIdentifier=none")
        let revoked = "tls.revokedKeys=\(try files.fingerprint("ca"))"
        try files.run("openssl req -x509 -key other.key -subj /CN=ca -days 90 >>ca.pem")
        try await run([revoked]) { _ in
            let connect =
                "timeout 60 openssl s_client -connect 127.0.0.1:\(port) -tls1_2 -ign_eof -cert api.pem -key api.key"
            #expect(try await banner("api").contains("revoked key"))
            try files.run(
                """
                \(connect) -sess_out session </dev/null; \(connect) -sess_in session </dev/null >output
                grep -q ^Reused output && grep -q 'revoked key' output
                """)
        }
    }

    @Test("The node warns before the gateway's certificate expires, and a reload takes only a usable new one")
    func renewal() async throws {
        try issueServer(days: 3)
        let settings = [
            "gateways.echo.tls.clientCertificates=none", "gateways.echo.defaultRole=read", "tls.maximumAge=8s",
        ]
        try await run(settings) { node in
            #expect(await logs("server.pem expires in", as: .certificateExpiring))
            let metrics = PrometheusText.render(await node.metrics.report())
            #expect(metrics.contains("\nraft_certificate_expiry_seconds 259"))

            try issueServer(usage: "clientAuth")
            let error = #expect(throws: SettingsError.self) { try configuration().checkCertificates() }
            #expect(error?.key == "gateways.echo.tls.certificate")
            #expect(throws: SettingsError.self) {
                try configuration().loadGatewayCertificates(node: nil, tracer: .silent)
            }
            node.reload { try configuration(settings) }
            #expect(await logs("lacks the extended key usage serverAuth", as: .certificatesRejected))
            let old = try await connect(nil)
            #expect(await old.next() == "read -")

            // From now on, clients trust only the new certificate.
            try files.makeKey("public")
            try files.issueAuthority("public")
            try issueServer()
            node.reload { try configuration(settings) }
            #expect(try await banner(nil) == "read -")
            #expect(await old.next() == "goodbye")
        }
    }

    @Test("Own files allow other hosts, and contradict clear text")
    func settings() throws {
        _ = try configuration(["gateways.echo.listen=tcp:10.0.0.1:2379"])
        let error = #expect(throws: SettingsError.self) {
            try configuration(["gateways.echo.allowInsecureTCP=true"])
        }
        #expect(error?.key == "gateways.echo.allowInsecureTCP")
        let open = try configuration([
            "gateways.echo.tls.clientCertificates=optional", "gateways.echo.defaultRole=write",
        ])
        #expect(open.hints.contains { $0.message.hasSuffix("without a certificate has the role write") })
        let copy = try NodeSettings(yaml: open.report, path: "/copy.yaml", registry: registry)
        #expect(copy.listeningGateways.map(\.roles) == open.listeningGateways.map(\.roles))
    }
}
#endif
