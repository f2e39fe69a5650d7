import NIOCore
import NIOPosix
import RaftCore
import RaftPlatform
import RaftTesting
import RaftTracing
import TestHelpers
import Testing

@testable import RaftTransportUnix
@testable import RaftTransportWebSocket

@Suite("The port of the transport websocket", .timeLimit(.minutes(3)))
struct WebSocketServerTests {
    @Test("The transport passes the conformance suite", .slow)
    func conforms() async throws {
        let directory = try TemporaryDirectory()
        var options = WebSocketTransport.Options(secretsFile: try directory.write(oldSecret, to: "secrets"))
        options.allowInsecureTCP = true
        try await TransportConformance { [options] endpoint in
            let transport = try WebSocketTransport(options, tracer: .silent)
            let provider = TransportProvider.webSocket(transport, listeningOn: ["ws://127.0.0.1:\(endpoint.port)/raft"])
            return TransportSite(provider, at: "ws://localhost:\(endpoint.port)/raft")
        }.check().requireConformance()
        withExtendedLifetime(directory) {}
    }

    @Test("A child process would inherit neither the port nor an end of a connection", .slow)
    func closeOnExec() async throws {
        let hosts = [try await TestHost(), try await TestHost()]
        let nodes = [try await hosts[0].start(1), try await hosts[1].start(2)]
        try await nodes[0].bootstrap([1: hosts[0].address(), 2: hosts[1].address()])
        for node in nodes { try await node.wait(for: .leader) }
        let port = hosts[1].port
        // A socket is marked just after it has opened, so a new connection may be seen too early.
        let areMarked = await eventually {
            let sockets = OpenSocket.all
            let listening = sockets.filter { $0.localPort == port && $0.peerPort == nil }
            let accepted = sockets.filter { $0.localPort == port && $0.peerPort != nil }
            let dialed = sockets.filter { $0.peerPort == port }
            return [listening, accepted, dialed].allSatisfy { !$0.isEmpty && $0.allSatisfy(\.closesOnExec) }
        }
        #expect(areMarked)
        for node in nodes { await node.shutdown() }
    }

    @Test("Both secrets of the file are accepted, with the response of RFC 6455", arguments: [oldSecret, newSecret])
    func upgrade(secret: String) async throws {
        let host = try await TestHost(secrets: [oldSecret, newSecret])
        try await host.withNode { _ in
            let client = try await host.request(authorization: "bearer \(secret)")
            #expect(client.status == 101)
            #expect(client.text.contains("Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n"))
        }
    }

    @Test(
        "A request without the secret is rejected on every path, and logged without its text (N3)",
        arguments: [
            nil, "Bearer \(newSecret)", "Bearer \(oldSecret)o", "Bearer \(oldSecret.dropLast())", "Bearer ",
            "Basic \(oldSecret)", oldSecret,
        ], ["/raft", "/\(oldSecret)"])
    func stranger(authorization: String?, path: String) async throws {
        let host = try await TestHost()
        try await host.withNode { _ in
            let client = try await host.request(path, authorization: authorization)
            #expect(client.status == 401)
            try await client.waitUntilClosed()
            #expect(await host.logs("a connection from 127.0.0.1 was rejected"))
            #expect(!host.log.contains("oooooooo"))
            #expect(!host.log.contains("nnnnnnnn"))
        }
    }

    @Test(
        "A health check needs no secret, and is not logged",
        arguments: [
            "GET /livez HTTP/1.1", "HEAD /livez?a HTTP/1.1", "OPTIONS /livez HTTP/1.0", "GET http://a/livez HTTP/1.1",
        ])
    func healthCheck(line: String) async throws {
        let host = try await TestHost()
        try await host.withNode { _ in
            let client = try await RawClient(to: host.port)
            client.send(Array("\(line)\r\n\r\n".utf8))
            try await client.waitUntilClosed()
            #expect(client.status == 200)
            #expect(!host.log.contains("rejected"))
        }
    }

    @Test("A request for a WebSocket may have an absolute target, and is no health check")
    func targets() async throws {
        let host = try await TestHost()
        try await host.withNode { _ async throws in
            #expect(try await host.request("http://node/raft").status == 101)
            #expect(try await host.request("/livez", authorization: nil).status == 401)
        }
    }

    @Test("A member learns that its path is unknown, or that a proxy has dropped the upgrade")
    func mistakes() async throws {
        let host = try await TestHost()
        try await host.withNode { _ async throws in
            #expect(try await host.request("/other").status == 404)
            #expect(await host.logs("no node listens on the path /other"))
            #expect(try await host.request(upgrades: false).status == 400)
            #expect(await host.logs("the proxy must pass on the headers"))
        }
    }

    @Test(
        "Bytes that are no request, or too long a request, close the connection",
        arguments: [false, true])
    func invalidRequest(isLong: Bool) async throws {
        let host = try await TestHost()
        try await host.withNode { _ in
            let client = try await RawClient(to: host.port)
            let long = "GET / HTTP/1.1\r\nA: " + String(repeating: "a", count: 17_000) + "\r\n\r\n"
            client.send(isLong ? Array(long.utf8) : [0x16, 3, 1])
            try await client.waitUntilClosed()
            #expect(await host.logs("no valid HTTP request"))
        }
    }

    @Test(
        "A malformed frame closes the connection, and is logged",
        arguments: [
            ([0x82, 0x00], "it is not masked"),
            ([0x81, 0x80, 0, 0, 0, 0], "it is not binary"),
            ([0xC2, 0x80, 0, 0, 0, 0], "it uses an extension"),
            ([0x80, 0x80, 0, 0, 0, 0], "it continues no message"),
            ([0x02, 0x80, 0, 0, 0, 0, 0x82, 0x80, 0, 0, 0, 0], "it interrupts a message"),
            ([0x09, 0x80, 0, 0, 0, 0], "it is an invalid control frame"),
            ([0x82, 0xFF, 0, 0, 0, 1, 0, 0, 0, 0], "it is larger than 1 MiB"),
        ] as [([UInt8], String)])
    func malformedFrame(bytes: [UInt8], reason: String) async throws {
        let host = try await TestHost()
        try await host.withNode { _ in
            let client = try await host.request()
            client.send(bytes)
            try await client.waitUntilClosed()
            #expect(await host.logs("a WebSocket frame is malformed: \(reason)"))
        }
    }

    @Test("A ping gets a pong with its payload")
    func ping() async throws {
        let host = try await TestHost()
        try await host.withNode { _ in
            let client = try await host.request()
            client.send([0x89, 0x81, 1, 0, 0, 0, 6])
            #expect(await eventually { client.bytes.contains([0x8A, 1, 7]) })
        }
    }

    @Test("Silent strangers evict each other, and keep no member out (P6)")
    func silentStrangers() async throws {
        let host = try await TestHost()
        try await host.withNode { _ in
            var strangers: [RawClient] = []
            for _ in 0...UpgradeServer.maximumPending { strangers.append(try await RawClient(to: host.port)) }
            try await strangers[0].waitUntilClosed()
            #expect(await host.logs("newer connections need its slot"))
            #expect(try await host.request().status == 101)
        }
    }

    @Test("The log of rejections has a quota")
    func quota() async throws {
        let host = try await TestHost()
        for _ in 0..<100 { #expect(host.transport.authenticate(path: "/raft", authorization: "Bearer x") == nil) }
        #expect(host.log.split(separator: "\n").count { $0.contains("its secret is wrong") } == 3)
    }

    @Test("A port stays open until its last node stops, and a path has one node")
    func sharedPort() async throws {
        let host = try await TestHost()
        try await host.withNode(on: host.address("/a")) { _ async throws in
            try await host.withNode(on: host.address("/b")) { _ async throws in
                #expect(try await host.request("/b").status == 101)
                await #expect(throws: TransportError.self) { try await host.start(on: host.address("/b")) }
            }
            #expect(try await host.request("/b").status == 404)
            #expect(try await host.request("/a").status == 101)
        }
        await #expect(throws: (any Error).self) { try await RawClient(to: host.port) }
    }

    @Test("Without descriptors for its thread, the transport names the limit, and can listen later")
    func noDescriptors() async {
        // The limit holds for a whole process.
        await #expect(processExitsWith: .success) { try await WebSocketServerTests.listenWithoutDescriptors() }
    }

    private static func listenWithoutDescriptors() async throws {
        let host = try await TestHost()
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let context = ChannelContext(
            eventLoop: eventLoop, queue: EventLoopQueue(eventLoop: eventLoop, owning: nil), tracer: .silent)
        let route = Route(context: context) { $0.close() }
        let key = Router.Key(port: nil, path: "/raft")
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        var former = rlimit()
        getrlimit(resource, &former)
        setrlimit(resource, [rlimit(rlim_cur: 0, rlim_max: former.rlim_max)])
        var failure = ""
        do { try await host.transport.router.add(route, at: key) } catch { failure = "\(error)" }
        setrlimit(resource, &former)
        try #require(failure.contains("ulimit -n"))
        try await host.transport.router.add(route, at: key)
    }
}
