#if TLS && Etcd
import Logging
import NIOCore
import NIOPosix
import NIOSSL
import NIOTLS
import RaftCore
import RaftKeyValue
import RaftMembership
import ServiceLifecycle
import TestHelpers
import Testing

@testable import RaftDaemon
@testable import RaftEtcd

@Suite("The gateway etcd with certificates", .timeLimit(.minutes(1)))
struct EtcdTLSTests {
    /// Sends bytes when TLS has chosen a protocol, and gathers what comes until it contains a text.
    private final class Exchange: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        private let request: String
        private let end: String
        private let result: EventLoopPromise<String>
        private var text = ""

        init(_ request: String, until end: String, result: EventLoopPromise<String>) {
            self.request = request
            self.end = end
            self.result = result
        }

        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
            guard case .handshakeCompleted(let name)? = event as? TLSUserEvent else { return }
            text = "\(name ?? "none") "
            context.writeAndFlush(NIOAny(ByteBuffer(string: request)), promise: nil)
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            text += String(buffer: Self.unwrapInboundIn(data))
            if text.contains(end) { context.close(promise: nil) }
        }

        func channelInactive(context: ChannelHandlerContext) { result.succeed(text) }
    }

    @Test(
        "ALPN chooses the version of HTTP, the certificate gives the role, and MemberList has https (N3)",
        arguments: [false, true])
    func tls(hasCertificateUsers: Bool) async throws {
        let directory = try TemporaryDirectory()
        let certificates = try TestCertificates(in: directory.path + "/tls", members: [1], hosts: "1=127.0.0.1")
        let registry = try ModuleRegistry(modules: [.machine("keyvalue") { _ in KeyValueMachine() }, .etcd])
        let port = try await freePort()
        let configuration = try NodeSettings(
            yaml: """
                cluster: test
                node: { id: 1 }
                storage: { module: memory }
                members: ["1=unix:member.sock"]
                raft: { bootstrapDelay: 0s }
                gateways: { etcd: { listen: ["tcp:127.0.0.1:\(port)"], threads: 4, roles: { client-named: write } } }
                tls: { certificate: tls/member-1.pem, key: tls/member-1.key, authorities: tls/authorities.pem }
                """, path: directory.path + "/node.yaml",
            settings: hasCertificateUsers ? ["gateways.etcd.certificateUsers=true"] : [], registry: registry)
        let node = try await DaemonNode.start(configuration: configuration, registry: registry, tracer: .silent)
        let group = ServiceGroup(configuration: .init(services: node.services, logger: .init(label: "test")))
        async let running: Void = group.run()
        try await node.raft.bootstrap([1: "unix:\(directory.path)/member.sock"])

        func send(
            _ request: String, as role: String, offering names: [String] = ["http/1.1"], until end: String = "}"
        ) async throws -> String {
            var tls = TLSConfiguration.makeClientConfiguration()
            tls.trustRoots = .file(certificates.path("authorities.pem"))
            tls.applicationProtocols = names
            tls.certificateChain = try NIOSSLCertificate.fromPEMFile(certificates.path("client-\(role).pem")).map {
                .certificate($0)
            }
            tls.privateKey = .privateKey(
                try NIOSSLPrivateKey(file: certificates.path("client-\(role).key"), format: .pem))
            let context = try NIOSSLContext(configuration: tls)
            let loop = MultiThreadedEventLoopGroup.singleton.next()
            let result = loop.makePromise(of: String.self)
            ClientBootstrap(group: loop).channelInitializer { channel in
                loop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandlers(
                        NIOSSLClientHandler(context: context, serverHostname: nil),
                        Exchange(request, until: end, result: result))
                }
            }.connect(host: "127.0.0.1", port: port).cascadeFailure(to: result)
            return try await result.futureResult.get()
        }

        let put = "POST /v3/kv/put HTTP/1.1\r\nContent-Length: 14\r\n\r\n{\"key\":\"YQ==\"}"
        #expect(try await send(put, as: "write").hasPrefix("http/1.1 HTTP/1.1 200"))
        #expect(try await send(put, as: "read").hasPrefix("http/1.1 HTTP/1.1 403"))
        for name in ["client-named", "client-unknown"] {
            try certificates.makeKey(name)
            try certificates.issue(name, uri: "urn:other")
        }
        #expect(try await send(put, as: "named").hasPrefix("http/1.1 HTTP/1.1 200"))
        for request in [put, put.replacing("put", with: "range"), "GET /version HTTP/1.1\r\n\r\n"] {
            let refusal = try await send(request, as: "unknown")
            #expect(refusal.contains("\"code\":7") && refusal.contains("add this name to gateways.etcd.roles"))
        }
        let members = try await send("POST /v3/cluster/member/list HTTP/1.1\r\n\r\n", as: "read", until: "]}")
        #expect(members.contains("https://127.0.0.1:\(port)"))
        // The preface, empty settings, and a ping, whose bytes come back.
        let hello = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\u{4}\0\0\0\0\0\0\0\u{8}\u{6}\0\0\0\0\0pingping"
        let reply = try await send(hello, as: "read", offering: ["http/1.1", "h2"], until: "pingping")
        #expect(reply.hasPrefix("h2 ") && reply.contains("pingping"))

        // With the setting, the common name is the user, unless the request has a token.
        let users = ["root", "client-named"].flatMap { name -> [AccessChange] in
            [.addUser(name, passwordHash: []), .grantRole("root", user: name)]
        }
        for change in users + [.enable] { _ = try await node.raft.propose(KeyValueCommand.access(change).encoded()) }
        #expect(try await send(put, as: "named").contains(hasCertificateUsers ? "1.1 200" : "user name is empty"))
        #expect(try await send(put, as: "write").contains(hasCertificateUsers ? "1.1 403" : "user name is empty"))
        let withToken = put.replacing("Content-Length", with: "Authorization: forged\r\nContent-Length")
        #expect(try await send(withToken, as: "named").hasPrefix("http/1.1 HTTP/1.1 401"))
        await group.triggerGracefulShutdown()
        try await running
    }
}
#endif
