#if TLS
import Glibc
import NIOCore
import NIOEmbedded
import NIOPosix
import NIOSSL
import RaftCore
import RaftMembership
import RaftNetwork
import RaftTransportUnix
import Synchronization
import TestHelpers
import Testing

@Suite("The handshake of TLS", .timeLimit(.minutes(1)))
struct HandshakeTests {
    typealias Preparation = @Sendable (any Channel) throws -> Void

    private let directory: TemporaryDirectory
    private let test: TestCertificates
    private let server: Certificates

    init() throws {
        directory = try TemporaryDirectory()
        test = try TestCertificates(in: directory.path, cluster: "demo", members: [1, 2])
        server = try Certificates(Self.files(test, "member-1"))
    }

    private static func files(_ certificates: TestCertificates, _ name: String) -> TLSFiles {
        TLSFiles(
            certificate: certificates.path("\(name).pem"), key: certificates.path("\(name).key"),
            authorities: certificates.path("authorities.pem"))
    }

    /// The reports of one end of a connection, in their order.
    final class Log: Sendable {
        private let state = Mutex<[String]>([])
        var lines: [String] { state.withLock { $0 } }
        func add(_ line: String) { state.withLock { $0.append(line) } }
    }

    /// A client that says “hello” as soon as the server is verified, and closes after the answer “welcome”.
    final class Talker: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        private let log: Log
        private let isServer: Bool

        init(_ log: Log, isServer: Bool) {
            self.log = log
            self.isServer = isServer
        }

        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
            guard case .verified(let owner)? = event as? CertificateEvent else { return }
            log.add("\(owner)")
            if !isServer { context.writeAndFlush(NIOAny(ByteBuffer(string: "hello")), promise: nil) }
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            log.add(String(buffer: unwrapInboundIn(data)))
            guard isServer else { return context.close(promise: nil) }
            context.writeAndFlush(NIOAny(ByteBuffer(string: "welcome")), promise: nil)
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            if let error = error as? TransportError { log.add(error.message) }
            context.close(promise: nil)
        }
    }

    /// Connects to the server, and waits until both ends are closed.
    /// - Parameter prepare: Adds the client's handlers.
    /// - Returns: What both ends have reported.
    private func meet(
        timeout: Duration = .seconds(30), prepare: @escaping Preparation
    ) async throws -> (server: [String], client: [String]) {
        let atServer = Log()
        let atClient = Log()
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let ended = eventLoop.makePromise(of: Void.self)
        let listener = TLSListener(
            server, timeout: timeout,
            admit: { $0.role < .write ? "it needs the role write" : nil },
            rejected: { reason, _ in atServer.add(reason) })
        let socket = try await ServerBootstrap(group: eventLoop).childChannelInitializer { channel in
            channel.closeFuture.cascade(to: ended)
            return channel.eventLoop.makeCompletedFuture {
                try listener.secure(channel)
                try channel.pipeline.syncOperations.addHandler(Talker(atServer, isServer: true))
            }
        }.bind(host: "127.0.0.1", port: 0).get()
        let client = try await ClientBootstrap(group: eventLoop).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                try prepare(channel)
                try channel.pipeline.syncOperations.addHandler(Talker(atClient, isServer: false))
            }
        }.connect(to: try #require(socket.localAddress)).get()
        try await ended.futureResult.get()
        try await client.closeFuture.get()
        try await socket.close()
        return (atServer.lines, atClient.lines)
    }

    private func meet(_ certificates: Certificates) async throws -> (server: [String], client: [String]) {
        try await meet { try certificates.secureClient($0) }
    }

    @Test("Both ends learn who the other one is before the first byte", arguments: ["member-2", "client-write"])
    func verified(name: String) async throws {
        let client = try Certificates(Self.files(test, name))
        let logs = try await meet(client)
        #expect(logs.server == [client.identity?.description ?? "", "hello"])
        #expect(logs.client == ["raft://demo/members/1", "welcome"])
    }

    /// A client's certificate that is wrong, and a part of the server's line.
    struct Wrong: Sendable, CustomTestStringConvertible {
        var testDescription: String
        var make: @Sendable (TestCertificates) throws -> String
        var atServer: String
    }

    static let wrongCertificates: [Wrong] = [
        Wrong(
            testDescription: "expired",
            make: {
                try $0.issue("member-2", uri: "raft://demo/members/2", until: "20200201")
                return "member-2"
            },
            atServer:
                "127.0.0.1 has the certificate of raft://demo/members/2, which expired on 2020-02-01T00:00:00Z"),
        Wrong(
            testDescription: "not yet valid",
            make: {
                try $0.issue("member-2", uri: "raft://demo/members/2", from: "20980101")
                return "member-2"
            }, atServer: "which is not valid before 2098-01-01T00:00:00Z: wait, or check the clocks"),
        Wrong(
            testDescription: "for servers only",
            make: {
                try $0.issue("member-2", uri: "raft://demo/members/2", usage: "serverAuth")
                return "member-2"
            }, atServer: "which lacks the extended key usage clientAuth"),
        Wrong(
            testDescription: "without the role", make: { _ in "client-read" },
            atServer: "has the certificate of raft://demo/clients/read: it needs the role write"),
    ]

    @Test("A wrong certificate of a client is rejected, and both ends say why (N3)", arguments: wrongCertificates)
    func wrong(sample: Wrong) async throws {
        let logs = try await meet(try Certificates(Self.files(test, sample.make(test))))
        #expect(logs.server.count == 1 && logs.server[0].contains(sample.atServer), "\(logs.server)")
        #expect(logs.client.last?.contains("reject") == true, "\(logs.client)")
    }

    @Test("A certificate of another cluster is rejected, although the authority is the same (N3)")
    func otherCluster() async throws {
        try test.issue("member-2", uri: "raft://other/members/2")
        // The client is the first to learn it.
        let logs = try await meet(try Certificates(Self.files(test, "member-2")))
        #expect(logs.client.count == 1)
        #expect(
            logs.client[0].contains(
                "the certificate of raft://demo/members/1: use a certificate of this cluster, “other”"))
        #expect(!logs.server.contains("hello") && !logs.server.contains("raft://other/members/2"))
    }

    @Test("A certificate of an unknown authority is rejected at both ends (N3)")
    func foreign() async throws {
        let other = try TemporaryDirectory()
        var files = Self.files(try TestCertificates(in: other.path, cluster: "demo", members: [2]), "member-2")
        // The client rejects the server first.
        var logs = try await meet(try Certificates(files))
        #expect(logs.client.contains { $0.contains("members/1, which no authority in \(files.authorities) has") })
        #expect(logs.server.contains { $0.contains("rejects the certificate of raft://demo/members/1") })
        files.authorities = test.path("authorities.pem")
        logs = try await meet(try Certificates(files))
        #expect(logs.server.contains { $0.contains("members/2, which no authority in \(files.authorities) has") })
        #expect(logs.client.contains { $0.contains("reject") })
    }

    /// Connects with a program that checks no owner, and sends “attack” as soon as TLS has begun.
    /// - Parameter name: Its certificate, such as `member-2`. Nil for none.
    /// - Returns: What the server has reported.
    private func attack(with name: String?) async throws -> [String] {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.trustRoots = .file(test.path("authorities.pem"))
        configuration.certificateVerification = .noHostnameVerification
        if let name {
            let chain = try NIOSSLCertificate.fromPEMFile(test.path("\(name).pem"))
            configuration.certificateChain = chain.map { .certificate($0) }
            configuration.privateKey = .privateKey(
                try NIOSSLPrivateKey(file: test.path("\(name).key"), format: .pem))
        }
        let context = try NIOSSLContext(configuration: configuration)
        return try await meet { channel in
            try channel.pipeline.syncOperations.addHandler(
                NIOSSLClientHandler(context: context, serverHostname: nil))
            try channel.pipeline.syncOperations.addHandler(Sender([UInt8]("attack".utf8)))
        }.server
    }

    @Test("A client without a certificate is rejected (N3)")
    func missing() async throws {
        let lines = try await attack(with: nil)
        #expect(lines.count == 1 && lines[0].hasPrefix("127.0.0.1 has no certificate: give it one"), "\(lines)")
    }

    /// Issues a self-signed certificate with a large extension, and returns its name.
    private static func bloat(_ test: TestCertificates, by count: Int) throws -> String {
        let filler = "1.2.3 = ASN1:UTF8String:" + String(repeating: "a", count: count)
        try test.issue("member-2", uri: "raft://demo/members/2", signer: "member-2", extensions: filler)
        return "member-2"
    }

    static let forgeries: [Wrong] = [
        Wrong(
            testDescription: "of another cluster",
            make: {
                try $0.issue("member-2", uri: "raft://other/members/2")
                return "member-2"
            },
            atServer: "has the certificate of raft://other/members/2: use a certificate of this cluster, "
                + "“demo”"),
        Wrong(
            testDescription: "with two owners",
            make: {
                try $0.issue("member-2", uri: "raft://demo/members/2, URI:raft://demo/clients/operate")
                return "member-2"
            },
            atServer: "has the certificate “member-2”, which names several owners: issue it with one alternative name"),
        Wrong(
            testDescription: "with an owner in other characters",
            make: {
                try $0.issue("member-2", uri: "raft://d%65mo/members/2")
                return "member-2"
            }, atServer: "has the certificate “member-2”, which names no owner"),
        Wrong(
            testDescription: "oversized", make: { try bloat($0, by: 16 << 10) },
            atServer: "bytes, which is larger than 16 KiB: issue it with fewer names and extensions"),
        Wrong(
            testDescription: "larger than a handshake may be", make: { try bloat($0, by: 48 << 10) },
            atServer: "sent more than 48 KiB in the TLS handshake"),
        Wrong(
            testDescription: "signed by itself",
            make: {
                try $0.issue("member-2", uri: "raft://demo/members/2", signer: "member-2")
                return "member-2"
            }, atServer: "has the certificate of raft://demo/members/2, which no authority in"),
        Wrong(
            testDescription: "signed by another member",
            make: {
                try $0.issue("member-2", uri: "raft://demo/members/2", signer: "member-1")
                return "member-2"
            }, atServer: "has the certificate of raft://demo/members/2, which no authority in"),
    ]

    @Test("A forged certificate is rejected, and nothing of its connection is read (N3)", arguments: forgeries)
    func forged(sample: Wrong) async throws {
        let lines = try await attack(with: sample.make(test))
        #expect(lines.count == 1 && lines[0].contains(sample.atServer), "\(lines)")
    }

    @Test("A certificate of an intermediate authority counts, if that authority's certificate follows it")
    func intermediate() async throws {
        try test.issue("client-read", uri: "raft://demo/clients/read", isAuthority: true)
        try test.issue("member-2", uri: "raft://demo/members/2", signer: "client-read")
        let logs = try await meet(try Certificates(Self.files(test, "member-2")))
        #expect(logs.server == ["raft://demo/members/2", "hello"])
    }

    @Test("An older version of TLS is rejected")
    func oldVersion() async throws {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.maximumTLSVersion = .tlsv12
        configuration.certificateVerification = .noHostnameVerification
        let context = try NIOSSLContext(configuration: configuration)
        let logs = try await meet { channel in
            try channel.pipeline.syncOperations.addHandler(
                NIOSSLClientHandler(context: context, serverHostname: nil))
        }
        #expect(logs.server == ["127.0.0.1 does not speak TLS 1.3: update it"])
    }

    /// Sends some bytes as soon as it is connected.
    final class Sender: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        private let bytes: [UInt8]
        init(_ bytes: [UInt8]) { self.bytes = bytes }

        func channelActive(context: ChannelHandlerContext) {
            context.writeAndFlush(NIOAny(ByteBuffer(bytes: bytes)), promise: nil)
        }

        // Ignores the answer, if there is one.
        func channelRead(context: ChannelHandlerContext, data: NIOAny) {}
    }

    /// A handshake record that announces a message of 16 MiB.
    private static let endlessMessage: [UInt8] =
        [0x16, 3, 1, 0x40, 0, 1, 0xFF, 0xFF, 0xFF] + [UInt8](repeating: 0, count: 0x3FFC)

    static let hostileBytes: [[UInt8]] = [
        [UInt8]("GET / HTTP/1.1\r\n\r\n".utf8), [UInt8]("SRFT and more bytes".utf8),
        [UInt8](repeating: 0xFF, count: 70_000), endlessMessage,
        // A record of an unknown kind.
        [0x99, 3, 3, 0, 1, 0],
    ]

    @Test("Bytes that are not TLS end the connection with one line", arguments: hostileBytes.indices)
    func hostile(at position: Int) async throws {
        let logs = try await meet { try $0.pipeline.syncOperations.addHandler(Sender(Self.hostileBytes[position])) }
        #expect(logs.server.count == 1)
        let line = try #require(logs.server.first)
        #expect(
            line.hasPrefix("127.0.0.1 does not use TLS") || line.hasPrefix("127.0.0.1 violates the TLS protocol"))
        #expect(!line.contains("\n"))
    }

    @Test("A connection on which TLS does not begin is closed after some time")
    func halfOpen() async throws {
        // The beginning of a handshake record.
        let logs = try await meet(timeout: .milliseconds(50)) {
            try $0.pipeline.syncOperations.addHandler(Sender([0x16, 3, 1, 2, 0, 1]))
        }
        #expect(logs.server == ["127.0.0.1 has not completed the TLS handshake in time"])
    }

    @Test("If too many connections have not begun with TLS, the oldest is closed")
    func tooMany() async throws {
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let log = Log()
        let listener = TLSListener(
            server, maximumHandshakes: 3, timeout: .seconds(3600), admit: { _ in nil },
            rejected: { reason, _ in log.add(reason) })
        let socket = try await ServerBootstrap(group: eventLoop).childChannelInitializer { channel in
            channel.eventLoop.makeCompletedFuture { try listener.secure(channel) }
        }.bind(host: "127.0.0.1", port: 0).get()
        let address = try #require(socket.localAddress)
        var clients: [any Channel] = []
        for _ in 1...5 { clients.append(try await ClientBootstrap(group: eventLoop).connect(to: address).get()) }
        for client in clients[..<2] { try await client.closeFuture.get() }
        #expect(clients[2...].allSatisfy { $0.isActive })
        #expect(log.lines.count == 2 && log.lines.allSatisfy { $0.contains("too many other handshakes") })
        for client in clients[2...] { try await client.close() }
        try await socket.close()
    }

    @Test("Silent connections do not evict one whose handshake has begun")
    func silentFirst() throws {
        let loop = EmbeddedEventLoop()
        let listener = TLSListener(server, maximumHandshakes: 3, admit: { _ in nil }, rejected: { _, _ in })
        let channels = (0..<5).map { _ in EmbeddedChannel(loop: loop) }
        for channel in channels {
            try listener.secure(channel)
            try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
            if channel === channels[0] { try channel.writeInbound(ByteBuffer(bytes: [0x16, 3, 1])) }
        }
        #expect(channels.map(\.isActive) == [true, false, false, true, true])
        // The timeout of the handshake closes the others.
        loop.advanceTime(by: .seconds(60))
    }

    @Test("Connections without TLS leave most places of a listener to others")
    func places() async throws {
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let log = Log()
        var options = SocketListener.Options()
        options.certificates = server
        options.maximumConnections = 12
        let socket = try await SocketListener.listen(
            on: RaftAddress("tcp:127.0.0.1:0"), eventLoops: eventLoop, options: options,
            rejected: { reason, _ in log.add(reason) },
            initializer: { $0.eventLoop.makeSucceededVoidFuture() })
        let port = try #require(socket.address.port)
        var clients: [any Channel] = []
        for _ in 1...4 {
            clients.append(try await ClientBootstrap(group: eventLoop).connect(host: "127.0.0.1", port: port).get())
        }
        try await clients[0].closeFuture.get()
        #expect(log.lines.first?.contains("too many other handshakes") == true, "\(log.lines)")
        for client in clients[1...] { try? await client.close() }
        await socket.close()
    }

    /// Takes the events of a connection that stays open.
    final class Waiter: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        private let verified: EventLoopPromise<Void>
        private let replaced: EventLoopPromise<Void>?

        init(verified: EventLoopPromise<Void>, replaced: EventLoopPromise<Void>? = nil) {
            self.verified = verified
            self.replaced = replaced
        }

        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
            switch event as? CertificateEvent {
            case .verified?: verified.succeed()
            case .replaced?: replaced?.succeed()
            case nil: break
            }
        }
    }

    @Test("After the certificates were replaced, a connection is told so, and closed later")
    func replaced() async throws {
        let own = try Certificates(Self.files(test, "member-2"), maximumAge: .seconds(5))
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let listener = TLSListener(server, admit: { _ in nil }, rejected: { _, _ in })
        let socket = try await ServerBootstrap(group: eventLoop).childChannelInitializer { channel in
            channel.eventLoop.makeCompletedFuture { try listener.secure(channel) }
        }.bind(host: "127.0.0.1", port: 0).get()
        let verified = eventLoop.makePromise(of: Void.self)
        let replaced = eventLoop.makePromise(of: Void.self)
        let client = try await ClientBootstrap(group: eventLoop).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                try own.secureClient(channel)
                try channel.pipeline.syncOperations.addHandler(Waiter(verified: verified, replaced: replaced))
            }
        }.connect(to: try #require(socket.localAddress)).get()
        try await verified.futureResult.get()
        try test.issue("member-2", uri: "raft://demo/members/2")
        #expect(try own.reload())
        try await client.closeFuture.get()
        // This has no effect if the connection was told.
        replaced.fail(ChannelError.alreadyClosed)
        try await replaced.futureResult.get()
        try await socket.close()
    }

    /// A clock that a test can set.
    final class Clock: Sendable {
        /// Nil while it shows the system's time, which BoringSSL uses.
        private let seconds = Mutex<UInt64?>(nil)
        var nanoseconds: UInt64 { (seconds.withLock { $0 } ?? UInt64(time(nil) + 1)) * 1_000_000_000 }
        func set(_ time: UInt64) { seconds.withLock { $0 = time } }
    }

    @Test("An open connection ends when a certificate expires, and one line names that certificate (N3)")
    func expires() async throws {
        try test.issueAuthority("root")
        try test.run("cp root.pem authorities.pem")
        for expired in 1...2 {
            for id in 1...2 {
                try test.issue(
                    "member-\(id)", uri: "raft://demo/members/\(id)",
                    until: id == expired ? "20980101" : "20990101", signer: "root")
            }
            let clock = Clock()
            let files = Self.files(test, "member-1")
            let server = try Certificates(files, maximumAge: .milliseconds(40), clock: { clock.nanoseconds })
            let client = try Certificates(Self.files(test, "member-2"))
            let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
            let verified = eventLoop.makePromise(of: Void.self)
            let log = Log()
            let listener = TLSListener(server, admit: { _ in nil }, rejected: { reason, _ in log.add(reason) })
            let socket = try await ServerBootstrap(group: eventLoop).childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try listener.secure(channel)
                    try channel.pipeline.syncOperations.addHandler(Waiter(verified: verified))
                }
            }.bind(host: "127.0.0.1", port: 0).get()
            let channel = try await ClientBootstrap(group: eventLoop).channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try client.secureClient(channel) }
            }.connect(to: try #require(socket.localAddress)).get()
            try await verified.futureResult.get()
            #expect(log.lines.isEmpty)
            // One day in 2098.
            clock.set(4_045_000_000)
            try await channel.closeFuture.get()
            let own = "raft://demo/members/1, \(files.certificate)"
            let time = "2098-01-01T00:00:00Z"
            #expect(
                log.lines == [
                    expired == 1
                        ? "127.0.0.1 must not trust the certificate of \(own), any more: it expired on \(time), so "
                            + "replace it"
                        : "127.0.0.1 has the certificate of raft://demo/members/2, which expired on \(time): "
                            + "replace it there"
                ])
            try await socket.close()
        }
    }
}
#endif
