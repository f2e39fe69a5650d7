#if TLS
import Glibc
import Logging
import NIOCore
import NIOPosix
import NIOSSL
import RaftKeyValue
import TestHelpers
import Testing

@testable import RaftDaemon
@testable import RaftNetwork

@Suite("A gateway of a daemon with certificates", .timeLimit(.minutes(1)))
struct GatewayTLSTests {
    /// Sends a first line with the client's role and protocol, and echoes.
    private struct Echo: Gateway {
        let applicationProtocols = ["h2", "http/1.1"]

        func configure(_ channel: any Channel, for client: GatewayClient) throws {
            let banner = "\(client.role) \(client.applicationProtocol ?? "none")"
            try channel.pipeline.syncOperations.addHandler(EchoHandler(banner: banner))
        }

        func configureWhileClosed(_ channel: any Channel, for client: GatewayClient) throws {
            let banner = "closed \(client.applicationProtocol ?? "none")"
            try channel.pipeline.syncOperations.addHandler(EchoHandler(banner: banner))
        }
    }

    private let directory: TemporaryDirectory
    private let certificates: TestCertificates
    private let registry: ModuleRegistry
    private let port: Int
    private let sink = MemorySink()

    init() async throws {
        directory = try TemporaryDirectory()
        certificates = try TestCertificates(
            in: directory.path + "/tls", members: [1, 2], hosts: "1=127.0.0.1,raft.example.org,2=two.example.org")
        registry = try ModuleRegistry(modules: [
            .machine("keyvalue") { _ in KeyValueMachine() },
            .gateway("echo", machine: KeyValueMachine.self) { _, _ in Echo() },
        ])
        port = try await freePort()
    }

    private func configuration(_ settings: [String] = []) throws -> NodeSettings {
        try NodeSettings(
            yaml: """
                cluster: test
                node: { id: 1 }
                storage: { module: memory }
                members: ["1=unix:member.sock"]
                raft: { bootstrapDelay: 0s }
                clients: { drain: 1ms }
                gateways: { echo: { listen: ["tcp:127.0.0.1:\(port)"] } }
                tls: { certificate: tls/member-1.pem, key: tls/member-1.key, authorities: tls/authorities.pem }
                """, path: directory.path + "/node.yaml", settings: settings, registry: registry)
    }

    /// Runs a node with the gateway during `body`.
    private func run(_ settings: [String] = [], _ body: (DaemonNode) async throws -> Void) async throws {
        let node = try await DaemonNode.start(
            configuration: configuration(settings), registry: registry, tracer: RaftTracer(sink: sink, level: .info)
        )
        let group = ServiceGroup(configuration: .init(services: node.services, logger: .init(label: "test")))
        async let running: Void = group.run()
        try await body(node)
        await group.triggerGracefulShutdown()
        try await running
    }

    /// Connects as clients in other languages do, which check the host in the server's certificate.
    /// - Parameter host: The name of the server; nil for its IP address.
    private func connect(
        _ owner: String?, offering protocols: [String] = [], host: String? = nil
    ) async throws -> LineConnection {
        var tls = TLSConfiguration.makeClientConfiguration()
        tls.trustRoots = .file(certificates.path("authorities.pem"))
        tls.applicationProtocols = protocols
        if let owner {
            tls.certificateChain = try NIOSSLCertificate.fromPEMFile(certificates.path(owner + ".pem"))
                .map { .certificate($0) }
            tls.privateKey = .privateKey(
                try NIOSSLPrivateKey(file: certificates.path(owner + ".key"), format: .pem))
        }
        let context = try NIOSSLContext(configuration: tls)
        return try await LineConnection(to: SocketAddress(ipAddress: "127.0.0.1", port: port)) {
            try $0.pipeline.syncOperations.addHandler(NIOSSLClientHandler(context: context, serverHostname: host))
        }
    }

    private var rejections: String { sink.events(of: .clientRejected).map(\.message).joined(separator: "\n") }

    @Test("A request with an Origin is rejected, even with a client certificate (N3)")
    func origin() async throws {
        try await run { _ in
            let client = try await connect("client-read")
            try await client.channel.writeAndFlush(ByteBuffer(string: "GET / HTTP/1.1\nOrigin: null\n"))
            #expect(await client.next() == "read none")
            #expect(await client.next()?.hasPrefix("HTTP/1.1 403") == true)
        }
    }

    @Test("The page for operators is served under the names in the node's own certificate")
    func hostNames() throws {
        let files = try #require(try configuration().tls)
        let server = MetricsServer(
            eventLoop: MultiThreadedEventLoopGroup.singleton.next(), limits: MetricsLimits(),
            certificates: try Certificates(files), tracer: .silent)
        #expect(server.hosts.allows("raft.example.org:9464") && !server.hosts.allows("two.example.org"))
    }

    @Test("The gateway gets the role of each client, and the protocol that ALPN has chosen, before any byte (N3)")
    func roleAndProtocol() async throws {
        try await run { node in
            #expect(ModuleContext(configuration: node.configuration).scoped(to: .gateway, "echo").gatewayUsesTLS)
            for (owner, protocols, banner) in [
                ("client-read", ["http/1.1", "h2"], "read h2"), ("client-write", ["http/1.1"], "write http/1.1"),
                ("client-operate", ["spdy"], "operate none"), ("member-1", [], "operate none"),
            ] {
                let client = try await connect(owner, offering: protocols)
                client.send("hello")
                #expect(await client.next() == banner)
                #expect(await client.next() == "hello")
            }
        }
    }

    @Test("While the gateway is closed, TLS offers only HTTP/1.1")
    func closed() async throws {
        try await run { node in
            let server = try #require((node.services.last?.service as? GatewayService)?.service as? GatewayServer)
            for (isOpen, banner) in [(false, "closed http/1.1"), (true, "read h2")] {
                server.setOpen(isOpen)
                let client = try await connect("client-read", offering: ["h2", "http/1.1"])
                #expect(await client.next() == banner)
            }
        }
    }

    @Test("Clients without a certificate, or without TLS, never reach the gateway, also on loopback (N3)")
    func strangers() async throws {
        try await run { _ in
            #expect(try await connect(nil).next() == nil)
            let clear = try await LineConnection(to: SocketAddress(ipAddress: "127.0.0.1", port: port))
            clear.send("GET / HTTP/1.1")
            #expect(await clear.next() == nil)
        }
        #expect(sink.events(of: .clientRejected).count == 2, "\(rejections)")
    }

    @Test("With allowInsecureTCP, the gateway is in clear text although the node has certificates")
    func insecure() async throws {
        try await run(["gateways.echo.allowInsecureTCP=true"]) { node in
            #expect(!ModuleContext(configuration: node.configuration).scoped(to: .gateway, "echo").gatewayUsesTLS)
            let clear = try await LineConnection(to: SocketAddress(ipAddress: "127.0.0.1", port: port))
            #expect(await clear.next() == "operate none")
        }
    }

    @Test("A default role that is set applies in clear text too, and HTTP/1 learns why it is rejected (N3)")
    func defaultRoleInClearText() async throws {
        try await run(["gateways.echo.allowInsecureTCP=true", "gateways.echo.defaultRole=none"]) { _ in
            let clear = try await LineConnection(to: SocketAddress(ipAddress: "127.0.0.1", port: port))
            clear.send("GET / HTTP/1.1")
            var lines: [String] = []
            while let line = await clear.next() { lines.append(line) }
            #expect(lines.first == "HTTP/1.1 403 Forbidden\r")
            #expect(lines.last?.hasSuffix("change gateways.echo.defaultRole") == true)
        }
    }

    @Test("A member's certificate names its own hosts, and keeps them when it is renewed")
    func hosts() throws {
        func names(_ option: String) -> Bool {
            let files = "'\(certificates.path("authorities.pem"))' \(option) '\(certificates.path("member-1.pem"))'"
            return system("openssl verify -CAfile \(files) >/dev/null 2>&1") == 0
        }
        for isRenewed in [false, true] {
            if isRenewed { _ = try TestCertificates(in: directory.path + "/tls") }
            #expect(names("-verify_ip 127.0.0.1") && names("-verify_hostname raft.example.org"))
            #expect(!names("-verify_ip 127.0.0.2") && !names("-verify_hostname two.example.org"))
            try configuration().checkCertificates()
        }
    }

    @Test("After a renewal, old connections are asked to end, and new ones get the new certificate and ALPN")
    func renewal() async throws {
        try await run(["tls.maximumAge=8s"]) { node in
            let old = try await connect("client-write", offering: ["h2"])
            #expect(await old.next() == "write h2")
            _ = try TestCertificates(in: directory.path + "/tls", hosts: "new.example.org")
            #expect(node.reload { try configuration(["tls.maximumAge=8s"]) }.rejection == nil)
            let new = try await connect("client-write", offering: ["h2"], host: "new.example.org")
            #expect(await new.next() == "write h2")
            #expect(await old.next() == "goodbye")
            old.send("last")
            #expect(await old.next() == "last")
        }
    }

    @Test("A revoked key ends its open connections, and a node that is not a member loses its own (N3)")
    func revocation() async throws {
        try await run { node in
            let client = try await connect("client-write")
            let member = try await connect("member-2")
            #expect(await [client.next(), member.next()] == ["write none", "operate none"])
            let leaf = try NIOSSLCertificate.fromPEMFile(certificates.path("client-write.pem"))[0]
            let key = CertificateFields(leaf).fingerprint
            #expect(node.reload { try configuration(["tls.revokedKeys=\(key)"]) }.rejection == nil)
            #expect(await client.next() == nil)
            #expect(try await connect("client-write").next() == nil)

            let silent = try await connect("member-2")
            #expect(await silent.next() == "operate none")
            // Until now this node knew no members.
            try await node.raft.bootstrap([1: "unix:\(directory.path)/member.sock"])
            try await node.raft.wait(for: .role(.leader))
            member.send("hello")
            #expect(await member.next() == nil)
            #expect(await silent.next() == nil)
            #expect(try await connect("member-2").next() == nil)
            #expect(rejections.contains("node 2 is not a member of the cluster"))
        }
    }
}
#endif
