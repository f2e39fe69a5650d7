import Glibc
import Logging
import NIOCore
import RaftTesting
import Synchronization
import TestHelpers
import Testing

@testable import RaftDaemon

@Suite("The daemon listens for gateways", .timeLimit(.minutes(1)))
struct GatewayServerTests {
    private struct Failure: Error, CustomStringConvertible { let description = "the test says no" }

    /// Sends a first line with the client's role, and echoes.
    private struct Echo: Gateway, ProblemReporter {
        var problems: [RaftProblem] = []
        var applicationProtocols: [String] = []
        var onConnection: @Sendable (any Channel) throws -> Void = { _ in }
        var work: @Sendable () async throws -> Void = {}

        func configure(_ channel: any Channel, for client: GatewayClient) throws {
            try onConnection(channel)
            try channel.pipeline.syncOperations.addHandler(EchoHandler(banner: "\(client.role)"))
        }

        func run() async throws { try await work() }
    }

    private let directory: TemporaryDirectory
    private let sink = MemorySink()
    private var path: String { directory.path + "/echo.sock" }

    init() throws { directory = try TemporaryDirectory() }

    private func configuration(
        _ gateway: Echo, _ settings: [String]
    ) throws -> (settings: NodeSettings, registry: ModuleRegistry) {
        let registry = try ModuleRegistry(modules: [
            .machine("register") { _ in Register() }, .gateway("echo", machine: Register.self) { _, _ in gateway },
        ])
        let configuration = try load(
            """
            node: { id: 1 }
            storage: { module: memory }
            members: ["1=unix:\(directory.path)/1.sock"]
            raft: { bootstrapDelay: 0s }
            clients: { drain: 60s }
            gateways: { echo: { listen: ["unix:\(path)"], threads: 4 } }
            """, settings: settings, registry: registry)
        return (configuration, registry)
    }

    private func start(
        _ gateway: Echo = Echo(), _ settings: [String] = [], sockets: [ServiceEnvironment.Socket] = []
    ) async throws -> DaemonNode {
        let loaded = try configuration(gateway, settings)
        let node = try await DaemonNode.start(
            configuration: loaded.settings, registry: loaded.registry, tracer: RaftTracer(sink: sink, level: .info),
            service: ServiceEnvironment(sockets: sockets))
        try await node.raft.bootstrap([1: "unix:\(directory.path)/1.sock"])
        try await node.raft.wait(for: .role(.leader))
        return node
    }

    /// Runs the node and its gateway during `body`, and until a graceful shutdown has ended them.
    private func run(_ node: DaemonNode, _ body: (ServiceGroup) async throws -> Void) async throws {
        let group = ServiceGroup(configuration: .init(services: node.services, logger: .init(label: "test")))
        async let running: Void = group.run()
        try await body(group)
        await group.triggerGracefulShutdown()
        try await running
    }

    private func connect() async throws -> LineConnection {
        try await LineConnection(to: SocketAddress(unixDomainSocketPath: path))
    }

    private func write(_ value: Int, on node: DaemonNode) async throws {
        #expect(try await node.raft.machine(Register.self).propose(value) == value)
    }

    @Test("Clients on Unix sockets and with allowInsecureTCP have the role operate, and an active channel (N3)")
    func clearText() async throws {
        let port = try await freePort()
        let listen = "gateways.echo.listen=unix:\(path),tcp:127.0.0.1:\(port)"
        try await run(start(Echo(), [listen, "gateways.echo.allowInsecureTCP=true"])) { _ in
            for address in [
                try SocketAddress(unixDomainSocketPath: path), try .init(ipAddress: "127.0.0.1", port: port),
            ] {
                let client = try await LineConnection(to: address)
                client.send("hello")
                #expect(await client.next() == "operate")
                #expect(await client.next() == "hello")
            }
        }
    }

    @Test("Roles that a reload brings for a Unix socket do not open the port that still listens (N3)")
    func rolesOfOtherSocket() async throws {
        let port = try await freePort()
        let closed = ["gateways.echo.listen=tcp:127.0.0.1:\(port)", "gateways.echo.defaultRole=none"]
        let node = try await start(Echo(), closed)
        try await run(node) { _ in
            let outcome = node.reload { try configuration(Echo(), ["gateways.echo.defaultRole=write"]).settings }
            #expect(outcome.deferred == ["gateways.echo.listen", "gateways.echo.defaultRole"])
            let client = try await LineConnection(to: SocketAddress(ipAddress: "127.0.0.1", port: port))
            client.send("GET / HTTP/1.1")
            #expect(await client.next() == "HTTP/1.1 403 Forbidden\r")
        }
    }

    @Test("Clients wait until the gateway runs, and a gateway that blocks its thread does not delay the node")
    func ownThread() async throws {
        let gate = Gate()
        gate.isOpen = false
        let node = try await start(Echo(onConnection: { _ in gate.pass() }))
        let early = try await connect()
        for value in 1...20 { try await write(value, on: node) }
        #expect(!gate.isHolding)
        try await run(node) { _ in
            try await until { gate.isHolding }
            try await write(21, on: node)
            gate.isOpen = true
            #expect(await early.next() == "operate")
            try await early.channel.close()
        }
    }

    @Test("The threads of a gateway get equal numbers of connections")
    func threads() async throws {
        let counts = Mutex<[ObjectIdentifier: Int]>([:])
        let gateway = Echo(onConnection: { channel in
            counts.withLock { $0[ObjectIdentifier(channel.eventLoop), default: 0] += 1 }
        })
        try await run(start(gateway, ["gateways.echo.threads=3"])) { _ in
            for _ in 0..<6 {
                let client = try await connect()
                #expect(await client.next() == "operate")
                try await client.channel.close()
            }
        }
        #expect(counts.withLock { Array($0.values) } == [2, 2, 2])
    }

    @Test("Connections above the limit are closed and logged, and a client that leaves frees its place")
    func limit() async throws {
        try await run(start(Echo(), ["gateways.echo.maximumConnections=1"])) { _ in
            let first = try await connect()
            #expect(await first.next() == "operate")
            #expect(try await connect().next() == nil)
            let message = sink.events(of: .clientRejected).first?.message ?? ""
            #expect(message.hasSuffix("1 clients are connected already: raise gateways.echo.maximumConnections"))
            try await first.channel.close()
            #expect(try await eventually { try await connect().next() == "operate" })
        }
    }

    @Test("The node reports a gateway's own problems, and that it is at its limit of connections")
    func problems() async throws {
        let gateway = Echo(problems: [RaftProblem("it is hoarse", advice: "wait", severity: .notice)])
        try await run(start(gateway, ["gateways.echo.maximumConnections=1"])) { _ in
            try await until { sink.events(of: .problemNotice).first?.message == "gateway echo: it is hoarse; wait" }
            let client = try await connect()
            let expected = "gateway echo: 1 of 1 connections are in use, so new clients are rejected"
            try await until { sink.events(of: .problemWarning).contains { $0.message.hasPrefix(expected) } }
            try await client.channel.close()
        }
    }

    @Test("A client that the gateway refuses is closed and logged")
    func refusal() async throws {
        try await run(start(Echo(onConnection: { _ in throw Failure() }))) { _ in
            let client = try await connect()
            #expect(await client.next() == nil)
        }
        #expect(
            sink.events(of: .clientRejected).map(\.message) == ["a client of gateway echo was rejected: \(Failure())"])
    }

    @Test("At a shutdown no client can connect, open connections are told, and they can use the node until they end")
    func drain() async throws {
        let never = AsyncStream.makeStream(of: Void.self)
        let steps = AsyncStream.makeStream(of: String.self)
        let node = try await start(
            Echo(work: {
                try await withTaskCancellationHandler {
                    try await gracefulShutdown()
                    steps.continuation.yield("told")
                    for await _ in never.stream {}
                } onCancel: {
                    steps.continuation.yield("cancelled")
                }
            }))
        var reached = steps.stream.makeAsyncIterator()
        try await run(node) { group in
            let client = try await connect()
            #expect(await client.next() == "operate")
            await group.triggerGracefulShutdown()
            #expect(await client.next() == "goodbye")
            #expect(await reached.next() == "told")
            await #expect(throws: (any Error).self) { _ = try await connect() }
            try await write(1, on: node)
            client.send("last")
            #expect(await client.next() == "last")
            steps.continuation.yield("closing")
            try await client.channel.close()
        }
        #expect(await [reached.next(), reached.next()] == ["closing", "cancelled"])
    }

    @Test("A connection that takes longer than clients.drain is closed")
    func slowDrain() async throws {
        var client: LineConnection?
        try await run(start(Echo(), ["clients.drain=1ms"])) { _ in
            client = try await connect()
            #expect(await client?.next() == "operate")
        }
        while await client?.next() != nil {}
    }

    @Test("If the background work of a gateway fails, the daemon stops, and one line says why")
    func failure() async throws {
        let node = try await start(Echo(work: { throw Failure() }))
        let group = ServiceGroup(configuration: .init(services: node.services, logger: .init(label: "test")))
        let error = await #expect(throws: DaemonError.self) { try await group.run() }
        #expect(error?.description == "gateway echo failed, and the daemon stops: the test says no")
    }

    @Test("A node does not start if its gateway cannot listen, and one that never ran closes the sockets")
    func listening() async throws {
        let node = try await start(Echo())
        #expect(access(path, F_OK) == 0)
        await node.shutdown()
        #expect(access(path, F_OK) != 0)
        await #expect(throws: TransportError.self) {
            try await start(Echo(), ["gateways.echo.listen=unix:\(path),unix:/nowhere/echo.sock"])
        }
        #expect(access(path, F_OK) != 0)
        // swift-nio-ssl would trap at the first client.
        await #expect(throws: TransportError.self) {
            try await start(Echo(applicationProtocols: [String(repeating: "x", count: 256)]))
        }
    }

    @Test("A gateway takes the socket that a service manager passes under its name")
    func inherited() async throws {
        let socket = try listeningSocket(at: path)
        defer { close(socket) }
        let error = await #expect(throws: SettingsError.self) {
            try await start(sockets: [.init(descriptor: socket, name: "echo")])
        }
        #expect(error?.description.hasSuffix("or FileDescriptorName=gateway-echo") == true)
        let early = try await connect()
        try await run(start(sockets: [.init(descriptor: dup(socket), name: "gateway-echo")])) { _ in
            #expect(await early.next() == "operate")
            try await early.channel.close()
        }
    }

    /// Answers each read as if it were a request in HTTP, and looks at no header.
    private final class Careless: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            context.writeAndFlush(NIOAny(ByteBuffer(string: "HTTP/1.1 204 No Content\r\n\r\n")), promise: nil)
        }
    }

    @Test("The daemon refuses the first request of a web page, and the suite finds a gateway that serves a later one")
    func webPages() async throws {
        let gateway = Echo(onConnection: { try $0.pipeline.syncOperations.addHandler(Careless()) })
        var suite = GatewayConformance(
            Register(), command: { _ in 1 },
            gateway: { endpoint, _, _ in try GatewayServer(gateway, listeningOn: "tcp:127.0.0.1:\(endpoint.port)") },
            client: { endpoint, _ in
                let client = try await LineConnection(to: .init(ipAddress: "127.0.0.1", port: Int(endpoint.port)))
                _ = await client.next()
                return .notDone
            })
        suite.timeout = .seconds(300)
        let failure = try #require(await suite.check(only: ["web-pages"]).failures.first)
        #expect(failure.message.contains("status 204") && "\(failure)".contains("without an Origin"))
    }

    @Test("The conformance suite finds a gateway that takes commands while it is closed")
    func ignoredClosing() async throws {
        /// Proposes a command for each connection, and then closes it.
        struct AlwaysOpen: Gateway {
            let cluster: TestCluster<Register>

            func configure(_ channel: any Channel, for client: GatewayClient) {
                channel.eventLoop.makeFutureWithTask { try await cluster.propose(1) }
                    .whenComplete { _ in channel.close(promise: nil) }
            }

            func configureWhileClosed(_ channel: any Channel, for client: GatewayClient) {
                configure(channel, for: client)
            }
        }
        let suite = GatewayConformance(
            Register(), command: { _ in 1 },
            gateway: { endpoint, cluster in
                try GatewayServer(AlwaysOpen(cluster: cluster), listeningOn: "tcp:127.0.0.1:\(endpoint.port)")
            },
            client: { endpoint, _ in
                let client = try await LineConnection(to: .init(ipAddress: "127.0.0.1", port: Int(endpoint.port)))
                _ = await client.next()
                return .done(nil)
            })
        #expect(await suite.check(only: ["serves", "closed"]).failures.map(\.property) == [.closedGateway])
    }

    @Test("The conformance suite finds a gateway that does not end an idle connection")
    func idleConnection() async throws {
        var suite = GatewayConformance(
            Register(), command: { _ in 1 },
            gateway: { endpoint, _ in
                let address = try RaftAddress("tcp:127.0.0.1:\(endpoint.port)")
                var options = GatewayServer.Options(name: "idle", addresses: [address])
                // On another thread, the idle connection could be admitted after the next one, and miss the shutdown.
                options.threads = 1
                return GatewayServer(Echo(), options)
            },
            client: { endpoint, _ in
                let client = try await LineConnection(to: .init(ipAddress: "127.0.0.1", port: Int(endpoint.port)))
                _ = await client.next()
                return .notDone
            })
        suite.timeout = .seconds(1)
        #expect(await suite.check(only: ["shutdown"]).failures.map(\.property) == [.gatewayShutdown])
    }
}
