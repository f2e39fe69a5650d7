#if TLS
import Glibc
import RaftClient
import RaftCore
import RaftKeyValue
import RaftMembership
import RaftNetwork
import RaftTracing
import RaftTransportUnix
import TestHelpers
import Testing

@testable import RaftDaemon
@testable import RaftService

extension RaftModule {
    fileprivate static let keyValue = machine("keyvalue") { _ in KeyValueMachine() }
}

@Suite("A daemon with certificates", .timeLimit(.minutes(1)))
struct DaemonTLSTests {
    /// The files of a cluster of one node, which serves clients and metrics over TCP.
    private struct Files: Sendable {
        let directory: TemporaryDirectory
        let certificates: TestCertificates
        let clients: Int
        let metrics: Int

        init() async throws {
            directory = try TemporaryDirectory()
            certificates = try TestCertificates(in: directory.path + "/tls", members: [1, 2])
            clients = try await freePort()
            metrics = try await freePort()
        }

        func configuration(_ settings: [String] = []) throws -> NodeSettings {
            try NodeSettings(
                yaml: """
                    cluster: test
                    node: { id: 1 }
                    storage: { module: memory }
                    members: ["1=unix:member.sock"]
                    raft: { bootstrapDelay: 0s }
                    clients: { listen: ["tcp:127.0.0.1:\(clients)"] }
                    metrics: { listen: ["tcp:127.0.0.1:\(metrics)"] }
                    tls: { certificate: tls/member-1.pem, key: tls/member-1.key, authorities: tls/authorities.pem }
                    """, path: directory.path + "/node.yaml", settings: settings,
                registry: try ModuleRegistry(modules: [.keyValue]))
        }

        func startNode(_ settings: [String] = [], tracer: RaftTracer = .silent) async throws -> DaemonNode {
            let node = try await start(try configuration(settings), tracer: tracer)
            try await form(node)
            return node
        }

        func start(_ configuration: NodeSettings, tracer: RaftTracer = .silent) async throws -> DaemonNode {
            try await DaemonNode.start(
                configuration: configuration, registry: try ModuleRegistry(modules: [.keyValue]), tracer: tracer)
        }

        /// Forms a cluster of this node alone.
        func form(_ node: DaemonNode) async throws {
            try await node.raft.bootstrap([1: "unix:\(directory.path)/member.sock"])
            try await node.raft.wait(for: .role(.leader))
        }

        /// Returns whether the owner of a certificate can read the metrics over HTTPS.
        func canReadMetrics(_ owner: String?) -> Bool { answer(to: "/metrics", of: owner, has: "^raft_term ") }

        /// Returns whether the answer to a request over HTTPS has a line that matches a pattern.
        func answer(to path: String, of owner: String?, has pattern: String) -> Bool {
            let options = owner.map {
                "-cert '\(certificates.path($0 + ".pem"))' -key '\(certificates.path($0 + ".key"))'"
            }
            let command =
                "printf 'GET \(path) HTTP/1.1\\r\\n\\r\\n' | openssl s_client -quiet -connect "
                + "127.0.0.1:\(metrics) \(options ?? "") 2>/dev/null | grep -q '\(pattern)'"
            return system(command) == 0
        }

        func tls(_ owner: String) -> TLSFiles {
            TLSFiles(
                certificate: certificates.path(owner + ".pem"), key: certificates.path(owner + ".key"),
                authorities: certificates.path("authorities.pem"))
        }

        /// Returns a client with a certificate such as `client-read`, or without one.
        func client(
            _ owner: String?, of certificates: TestCertificates? = nil, retries: Bool = true
        ) throws -> RaftClient {
            let certificates = certificates ?? self.certificates
            var options = RaftClientOptions()
            options.timeout = .seconds(20)
            options.connection.connectTimeout = .seconds(20)
            options.retries = retries
            options.tls = owner.map {
                TLSFiles(
                    certificate: certificates.path($0 + ".pem"), key: certificates.path($0 + ".key"),
                    authorities: certificates.path("authorities.pem"))
            }
            return RaftClient(endpoints: [try RaftAddress("tcp:127.0.0.1:\(clients)")], options: options)
        }
    }

    private static let command: [UInt8] = {
        // The command is small, so it can be encoded.
        (try? KeyValueMachine.encoded(.put(key: [1], value: [2]))) ?? []
    }()

    @Test(
        "A client may do what the role in its certificate allows",
        arguments: [("client-read", false), ("client-write", true), ("member-1", true)])
    func roles(owner: String, mayWrite: Bool) async throws {
        let files = try await Files()
        let node = try await files.startNode()
        let client = try files.client(owner)
        #expect(try await client.status().clusterName == "test")
        if mayWrite {
            _ = try await client.propose(Self.command)
        } else {
            let error = await #expect(throws: RaftError.self) { try await client.propose(Self.command) }
            #expect(error?.message.contains("needs the role write") == true, "\(error as Any)")
        }
        #expect(try await client.metricsText().contains("\nraft_certificate_expiry_seconds "))
        await client.close()
        await node.shutdown()
    }

    @Test("If only one end has certificates, or an unknown authority signed them, the client's error says so")
    func rejected() async throws {
        let files = try await Files()
        func message(_ owner: String?, of certificates: TestCertificates? = nil) async throws -> String {
            // The error of a single attempt does not depend on the time.
            let client = try files.client(owner, of: certificates, retries: false)
            let error = await #expect(throws: RaftError.self) { try await client.status() }
            await client.close()
            return error?.message ?? ""
        }
        let secure = try await files.startNode()
        #expect(try await message(nil).contains("expects TLS: give this client a certificate"))
        let others = try TestCertificates(in: files.directory.path + "/others")
        #expect(try await message("client-read", of: others).contains("no authority in"))
        await secure.shutdown()
        let clear = try await files.startNode(["clients.allowInsecureTCP=true"])
        #expect(try await message("client-read").contains("does not use TLS"))
        await clear.shutdown()
    }

    @Test("After new certificates, clients connect again, and no call fails")
    func renewal() async throws {
        let files = try await Files()
        let node = try await files.startNode(["tls.maximumAge=10s"])
        let client = try files.client("client-write")
        _ = try await client.propose(Self.command)
        _ = try TestCertificates(in: files.directory.path + "/tls")
        let configuration = try files.configuration(["tls.maximumAge=10s"])
        #expect(node.reload { configuration }.rejection == nil)
        while try await client.metricsText().contains("\nraft_client_connections_accepted_total 1\n") {
            _ = try await client.propose(Self.command)
        }
        await client.close()
        await node.shutdown()
    }

    @Test("If new files cannot be used, a reload says why, and the node goes on with the old certificates")
    func rejectedRenewal() async throws {
        let files = try await Files()
        let sink = MemorySink()
        let node = try await files.startNode(tracer: RaftTracer(sink: sink, level: .info))
        let client = try files.client("client-read")
        _ = try TestCertificates(in: files.directory.path + "/tls", cluster: "other")
        let configuration = try files.configuration()
        node.reload { configuration }
        let message = try #require(sink.events(of: .certificatesRejected).first).message
        #expect(message.contains("belongs to raft://other/members/1: use the certificate of raft://test/members/1"))
        #expect(try await client.status().clusterName == "test")
        #expect(await eventually { Self.warns(node, of: "the old certificates stay in use") })
        await client.close()
        await node.shutdown()
    }

    private static func warns(_ node: DaemonNode, of text: String) -> Bool {
        node.service.supervisor.health.problems.contains { $0.message.hasPrefix(text) }
    }

    @Test("A revocation that is rejected with other settings is a warning in the status, until it applies (N8)", .slow)
    func rejectedRevocation() async throws {
        let files = try await Files()
        let node = try await files.startNode()
        let setting = "tls.revokedKeys=\(try files.certificates.fingerprint("client-write"))"
        node.reload { try files.configuration([setting, "raft.heartbeat=often"]) }
        #expect(await eventually { Self.warns(node, of: "the old settings stay in use") })
        node.reload { try files.configuration([setting]) }
        #expect(await eventually { !Self.warns(node, of: "the old settings stay in use") })
        #expect(!files.canReadMetrics("client-write"))
        await node.shutdown()
    }

    @Test("Over HTTPS, probes need no certificate, and everything else needs one of the cluster (N3)")
    func metrics() async throws {
        let files = try await Files()
        let node = try await files.startNode()
        #expect(files.canReadMetrics("client-read"))
        #expect(files.answer(to: "/", of: "client-read", has: "</html>"))
        #expect(files.answer(to: "/livez", of: nil, has: "^HTTP/1.1 200 "))
        #expect(await eventually { files.answer(to: "/readyz", of: nil, has: "^node 1 leads") })
        #expect(await eventually { files.answer(to: "/cluster.json", of: "client-read", has: "headline") })
        for path in ["/", "/cluster.json", "/metrics"] {
            #expect(files.answer(to: path, of: nil, has: "^HTTP/1.1 403 "))
        }
        // A certificate that is presented is still verified.
        _ = try TestCertificates(in: files.certificates.path("foreign"))
        try files.certificates.makeKey("stranger")
        try files.certificates.issue("stranger", uri: "raft://other/clients/read")
        for owner in ["foreign/client-read", "stranger"] {
            #expect(!files.answer(to: "/metrics", of: owner, has: "^HTTP"))
        }
        await node.shutdown()
    }

    @Test("A member's certificate counts for clients and metrics only while the node is a member (N3)")
    func member() async throws {
        let files = try await Files()
        let one = try await files.start(try files.configuration())
        let client = try files.client("member-2")
        func rejection() async -> String {
            let error = await #expect(throws: RaftError.self) { try await client.status() }
            return error?.message ?? ""
        }
        let reason =
            "the certificate of raft://test/members/2 is not accepted: node 2 is not a member of the cluster"
        // This node knows no members yet.
        #expect(try await client.status().cluster == nil)
        try await files.form(one)
        #expect(await rejection().contains(reason))

        let socket = "unix:\(files.directory.path)/second.sock"
        let two = try await files.start(
            try NodeSettings(
                yaml: """
                    cluster: test
                    node: { id: 2 }
                    storage: { module: memory }
                    transport: { listen: ["\(socket)"] }
                    members: []
                    """, path: files.directory.path + "/second.yaml",
                registry: try ModuleRegistry(modules: [.keyValue])))
        try await one.raft.change([.add(2, addresses: [socket], as: .learner)])
        #expect(try await client.status().cluster != nil)
        #expect(files.canReadMetrics("member-2"))

        try await one.raft.change([.remove(2)])
        #expect(await rejection().contains(reason))
        #expect(!files.canReadMetrics("member-2"))
        await client.close()
        for node in [one, two] { await node.shutdown() }
    }

    @Test("A node follows a leader whose id it knows only as removed (V12, N3)")
    func addedAgain() async throws {
        let files = try await Files()
        let address = "tcp:127.0.0.1:\(try await freePort())"
        let one = try await files.startNode(["transport.listen=unix:member.sock,\(address)"])
        let socket = "unix:\(files.directory.path)/second.sock"
        let two = try await files.start(
            try NodeSettings(
                yaml: """
                    cluster: test
                    node: { id: 2 }
                    storage: { module: memory }
                    transport: { listen: ["\(socket)"] }
                    members: []
                    """, path: files.directory.path + "/second.yaml",
                registry: try ModuleRegistry(modules: [.keyValue])))
        try await one.raft.change([.add(2, addresses: [socket], as: .learner)])
        try await one.raft.change([.remove(2)])
        let status = await one.raft.status()
        let removed = await two.raft.status().member
        await two.shutdown()

        // Node 1 has missed that node 2 was added again and elected in term 3.
        var options = UnixTransportOptions()
        options.certificates = try Certificates(files.tls("member-2"))
        let leader = MemberTests.Node(2, options, incarnation: removed.incarnation)
        try await leader.start(cluster: "test", id: try #require(status.cluster))
        leader.meet(1, at: address)
        #expect(status.term < 3)
        let follows = try await eventually {
            try await leader.send(round: 1, to: status.member)
            return await one.raft.status().term >= 3
        }
        #expect(follows)
        await leader.stop()
        await one.shutdown()
    }

    @Test("A reload with a revoked key shuts out a client that is connected, until the key leaves the list (N3)")
    func revoked() async throws {
        let files = try await Files()
        let node = try await files.startNode()
        let thief = try files.client("client-write", retries: false)
        let reader = try files.client("client-read")
        _ = try await thief.propose(Self.command)
        #expect(files.canReadMetrics("client-write"))
        let setting = "tls.revokedKeys=\(try files.certificates.fingerprint("client-write"))"
        #expect(node.reload { try files.configuration([setting]) }.adopted == ["tls.revokedKeys"])
        // The first call may use the old connection.
        for _ in 1...2 { await #expect(throws: RaftError.self) { try await thief.status() } }
        #expect(!files.canReadMetrics("client-write"))
        #expect(try await reader.status().clusterName == "test")
        node.reload { try files.configuration() }
        #expect(files.canReadMetrics("client-write"))
        for client in [thief, reader] { await client.close() }
        await node.shutdown()

        let restarted = try await files.startNode([setting])
        #expect(!files.canReadMetrics("client-write") && files.canReadMetrics("client-read"))
        await restarted.shutdown()
    }

    @Test("The revoked key of an intermediate authority also ends a connection that was resumed (N3)")
    func resumed() async throws {
        let files = try await Files()
        for name in ["middle", "thief"] { try files.certificates.makeKey(name) }
        try files.certificates.issue("middle", uri: "urn:authority", isAuthority: true)
        try files.certificates.issue("thief", uri: "raft://test/clients/read", signer: "middle")
        let sink = MemorySink()
        let node = try await files.startNode(tracer: RaftTracer(sink: sink, level: .info))
        let connect =
            "cd '\(files.certificates.path("."))' && openssl s_client -connect 127.0.0.1:\(files.metrics) "
            + "-ign_eof -cert thief.pem -key thief.key -cert_chain middle.pem"
        #expect(
            system("printf 'GET /metrics HTTP/1.1\\r\\n\\r\\n' | (\(connect) -sess_out session) >/dev/null 2>&1")
                >= 0)
        let output = try #require(popen("\(connect) -sess_in session </dev/null 2>/dev/null", "r"))
        defer { pclose(output) }
        var line = [CChar](repeating: 0, count: 256)
        var isResumed = false
        while !isResumed, fgets(&line, 256, output) != nil { isResumed = strncmp(line, "Reused", 6) == 0 }
        #expect(isResumed)
        let setting = "tls.revokedKeys=\(try files.certificates.fingerprint("middle"))"
        node.reload { try files.configuration([setting]) }
        #expect(
            await eventually { sink.events(of: .clientRejected).contains { $0.message.contains("revoked key") } })
        await node.shutdown()
    }

    @Test("With an expired authority, check fails, and a node starts, so that it can load the renewed one")
    func expiredAuthority() async throws {
        let files = try await Files()
        try files.certificates.issueAuthority("root", until: "20210101")
        try files.certificates.issue("member-1", uri: "raft://test/members/1", signer: "root")
        let configuration = try files.configuration(["tls.authorities=tls/root.pem"])
        let error = #expect(throws: SettingsError.self) { try configuration.checkCertificates() }
        #expect(error?.description.contains("root.pem, which expired on 2021-01-01") == true, "\(error as Any)")
        #expect(try configuration.loadCertificates() != nil)
    }

    @Test(
        "Certificates that the node cannot use are an error that names the setting and the file",
        arguments: [
            (["tls.key=tls/none.key"], "none.key cannot be read"),
            (["tls.certificate=tls/authorities.pem"], "authorities.pem"),
            (["node.id=2", "members=2=unix:member.sock"], "use the certificate of raft://test/members/2"),
        ])
    func unusable(settings: [String], words: String) async throws {
        let files = try await Files()
        let configuration = try files.configuration(settings)
        let error = #expect(throws: SettingsError.self) { try configuration.loadCertificates() }
        #expect(error?.description.contains(": tls.certificate: ") == true, "\(error as Any)")
        #expect(error?.description.contains(words) == true, "\(error as Any)")
    }

    @Test("With certificates, TCP needs no permission, and a note reports each exception in clear text")
    func permission() async throws {
        let files = try await Files()
        let settings = ["transport.listen=tcp:0.0.0.0:7101", "metrics.listen=tcp:0.0.0.0:9464"]
        func notes(_ more: String...) throws -> [String?] {
            try files.configuration(settings + more).hints.filter { $0.message.contains("clear text") }.map(\.key)
        }
        #expect(try notes() == [])
        #expect(try notes("clients.allowInsecureTCP=true") == ["clients.allowInsecureTCP"])
    }
}
#endif
