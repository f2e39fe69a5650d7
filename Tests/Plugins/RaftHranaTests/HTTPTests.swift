#if SQLite
import Foundation
import Logging
import NIOCore
import NIOEmbedded
import NIOPosix
import RaftMembership
import RaftMemory
import RaftNetwork
import RaftSQLite
import RaftTesting
import RaftTracing
import ServiceLifecycle
import TestHelpers
import Testing

@testable import RaftCore
@testable import RaftDaemon
@testable import RaftHrana

@Suite("Hrana over HTTP", .timeLimit(.minutes(2)))
struct HTTPTests {
    /// Gathers all that a server sends until it closes the connection.
    private final class Collector: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        private let result: EventLoopPromise<String>
        private var text = ""

        init(_ result: EventLoopPromise<String>) { self.result = result }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            text += String(buffer: Self.unwrapInboundIn(data))
        }

        func handlerRemoved(context: ChannelHandlerContext) { result.succeed(text) }
    }

    private struct Client {
        let channel: any Channel
        let received: EventLoopFuture<String>

        init(of socket: String, sending text: String) async throws {
            try await self.init(at: SocketAddress(unixDomainSocketPath: socket), sending: text)
        }

        init(at address: SocketAddress, sending text: String) async throws {
            let loop = MultiThreadedEventLoopGroup.singleton.next()
            let result = loop.makePromise(of: String.self)
            received = result.futureResult
            channel = try await ClientBootstrap(group: loop).channelInitializer { channel in
                loop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(Collector(result)) }
            }.connect(to: address).get()
            channel.writeAndFlush(ByteBuffer(string: text), promise: nil)
        }

        /// Returns the status of each response, once the server has closed the connection.
        func statuses() async throws -> [Int] {
            try await received.get().components(separatedBy: "HTTP/1.1 ").compactMap { Int($0.prefix(3)) }
        }
    }

    private static let last = "connection: close\r\n"

    private func get(_ path: String, _ headers: String = "") -> String { "GET \(path) HTTP/1.1\r\n\(headers)\r\n" }

    private func post(_ body: String, _ headers: String = "", to target: String = "/v3/pipeline HTTP/1.1") -> String {
        "POST \(target)\r\n\(headers)content-length: \(body.utf8.count)\r\n\r\n\(body)"
    }

    /// Runs `body` with the path of a socket on which the leader's gateway listens.
    private func serve(limits: Limits = Limits(), isLeader: Bool = true, _ body: (Cluster, String) async throws -> Void)
        async throws
    {
        try await Cluster.run(limits: limits) { cluster in
            let socket = cluster.directory.path + "/hrana.sock"
            let server = try GatewayServer(isLeader ? cluster.leader : cluster.follower, listeningOn: "unix:" + socket)
            try await server.listen()
            let running = Task { try await server.run() }
            do { try await body(cluster, socket) } catch { Issue.record(error) }
            running.cancel()
            try await running.value
        }
    }

    @Test("The gateway passes the conformance suite")
    func conformance() async throws {
        let directory = try TemporaryDirectory()
        let traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
        let relay = GatewayRelay { _, _, _ throws(RaftError) in throw RaftError(.notLeader, "no relay") }
        var suite = GatewayConformance(
            SQLiteMachine(at: "\(directory.path)/\(UUID())"),
            command: { SQLBatch([SQLStatement("CREATE TABLE t\($0.next()) (a)")]) },
            gateway: { endpoint, cluster, role in
                let gateway = try HranaGateway(cluster, relay: relay)
                return try GatewayServer(gateway, listeningOn: "tcp:127.0.0.1:\(endpoint.port)", role: role)
            },
            client: { endpoint, command in
                let body = pipeline(command.statements.map { execute($0.sql) })
                let client = try await Client(
                    at: SocketAddress(ipAddress: "127.0.0.1", port: Int(endpoint.port)),
                    sending: post(body, Self.last + "traceparent: \(traceparent)\r\n"))
                let text = try await client.received.get()
                guard !text.isEmpty else { throw ChannelError.eof }
                return text.contains(#""type":"ok""#) ? .done(nil) : text.contains("UNKNOWN") ? .unknown : .notDone
            })
        suite.commands = 10
        suite.traceparent = traceparent
        try await suite.check().requireConformance()
    }

    @Test("Only the leader passes /health/leader", arguments: [true, false])
    func leaderProbe(isLeader: Bool) async throws {
        try await serve(isLeader: isLeader) { _, socket in
            let requests = get("/health") + get("/health/leader", "connection: close\r\n")
            let statuses = try await Client(of: socket, sending: requests).statuses()
            #expect(statuses == [200, isLeader ? 200 : 503])
            let defaultCheckOfHAProxy = try await Client(of: socket, sending: "OPTIONS /health/leader HTTP/1.0\r\n\r\n")
            #expect(try await defaultCheckOfHAProxy.statuses() == [isLeader ? 200 : 503])
        }
    }

    @Test(
        "A health check passes with each method, form of target and version",
        arguments: ["GET", "HEAD", "OPTIONS"])
    func healthCheck(method: String) async throws {
        try await serve(isLeader: false) { _, socket in
            for version in ["HTTP/1.0", "HTTP/1.1"] {
                for (target, status) in [("/health", 200), ("http://a:1/health", 200), ("http://a/health/leader", 503)]
                {
                    let client = try await Client(
                        of: socket, sending: "\(method) \(target) \(version)\r\n\(Self.last)\r\n")
                    #expect(try await client.statuses() == [status], "\(target) \(version)")
                }
            }
        }
    }

    @Test("Pipelined requests are answered in order, each with its status, and leave no memory behind")
    func statuses() async throws {
        var limits = Limits()
        limits.requestBytes = 3000
        limits.exemptBytes = 1000
        limits.bufferedBytes = 1000
        try await serve(limits: limits) { cluster, socket in
            let cases = [
                (get("/v2"), 200), (post(pipeline([insert])), 200), (get("/v3?x"), 200), (get("/health"), 200),
                (get("/v3-protobuf"), 404), (get("/v2/pipeline"), 405), (post("{"), 400),
                (post(pipeline([insert]), "Origin: https://example.com\r\n"), 403),
                (post(String(repeating: " ", count: 2500)), 503),
                (post(pipeline([]), "authorization: Bearer \r\n"), 200),
                (post(pipeline([insert]), "authorization: Basic YTpi\r\n"), 401),
                (post(pipeline([insert]), "authorization: Bearer x\r\n"), 401),
                (get("/", "connection: upgrade\r\nupgrade: websocket\r\n"), 404),
            ]
            let client = try await Client(of: socket, sending: cases.map(\.0).joined())
            #expect(try await client.statuses() == cases.map(\.1))
            #expect(await cluster.count() == "1")
            #expect(await eventually { cluster.leader.buffers.used == 0 })
        }
    }

    @Test("A repeated COMMIT for which there is no memory has an unknown outcome (W1)", arguments: [false, true])
    func overloadedCommit(isBatonLast: Bool) async throws {
        var limits = Limits()
        limits.exemptBytes = 1000
        limits.bufferedBytes = 1000
        try await serve(limits: limits) { cluster, socket in
            let baton = try #require(await cluster.leader.post([execute("BEGIN"), insert]).baton)
            #expect(await cluster.leader.post([execute("COMMIT")], baton: baton).codes == [nil])
            for (baton, code) in [("\"\(baton)\"", "OUTCOME_UNKNOWN"), ("null", "OVERLOADED")] {
                let padding = String(repeating: " ", count: 100_000)
                let fields = [#""baton" : \#(baton)"#, #""requests":[\#(padding)\#(execute("COMMIT"))]"#]
                let body = "{" + (isBatonLast ? fields.reversed() : fields).joined(separator: ",") + "}"
                let response = try await Client(of: socket, sending: post(body, Self.last)).received.get()
                #expect(response.hasPrefix("HTTP/1.1 503"))
                #expect(response.contains(code))
            }
            #expect(await cluster.count() == "1")
        }
    }

    @Test("The baton of a transaction is found wherever a discarded body is split")
    func batonSearch() {
        var baton = Baton(key: .max)
        for isInTransaction in [false, true] {
            baton.state.hasLostTransaction = isInTransaction
            let body = Array(pipeline([execute("COMMIT")], baton: baton.text).utf8)
            for cut in body.indices {
                var search = BatonSearch()
                search.search(body[..<cut])
                search.search(body[cut...])
                #expect(search.hasFoundTransaction == isInTransaction)
            }
        }
    }

    @Test(
        "Without a leader, a request times out, and says whether it may have committed (W1, W13)",
        arguments: [("SELECT * FROM t", "SQLITE_BUSY"), ("INSERT INTO t (b) VALUES (1)", "OUTCOME_UNKNOWN")])
    func clusterTimeout(sql: String, code: String) async throws {
        var limits = Limits()
        limits.clusterTimeout = .milliseconds(10)
        let directory = try TemporaryDirectory()
        // This cluster never forms, and the node lets calls wait for that for an hour.
        var options = RaftOptions()
        options.bootstrapDelay = .seconds(3600)
        let node = try await Raft.start(
            SQLiteMachine(at: directory.path + "/state"), as: 1, storage: .memory,
            transport: .memory("1", on: MemoryNetwork()), options: options, tracer: .silent)
        node.expectFormation()
        let gateway = try HranaGateway(node, relay: Cluster.noRelay, limits: limits)
        let socket = directory.path + "/hrana.sock"
        let server = try GatewayServer(gateway, listeningOn: "unix:" + socket)
        try await server.listen()
        let running = Task { try await server.run() }
        let requests = post(pipeline([execute(sql)])) + get("/v2", Self.last)
        let client = try await Client(of: socket, sending: requests)
        #expect(try await client.statuses() == [200, 200])
        #expect(try await client.received.get().contains(code))
        #expect(await eventually { node.formation.calls == 0 }, "the request was not cancelled")
        running.cancel()
        try await running.value
        await node.shutdown()
    }

    @Test("A request that waits for the write lock outlasts the timeout for the cluster")
    func waitingForLock() async throws {
        var limits = Limits()
        limits.clusterTimeout = .milliseconds(1)
        try await serve(limits: limits) { cluster, socket in
            let lock = try await cluster.nodes[0].acquireWriteLock()
            let client = try await Client(of: socket, sending: post(pipeline([insert]), Self.last))
            #expect(await eventually { await cluster.nodes[0].status().writeLock?.waitingCommands == 1 })
            let seen = try #require(await cluster.nodes[0].status().writeLock).heldFor
            #expect(
                await eventually {
                    await cluster.nodes[0].status().writeLock?.heldFor ?? .zero > seen + .milliseconds(20)
                })
            lock.release()
            #expect(try await !client.received.get().contains("error"))
        }
    }

    @Test("A client that has gone while it waits for the write lock writes nothing")
    func disconnect() async throws {
        var limits = Limits()
        limits.exemptBytes = 0
        try await serve(limits: limits) { cluster, socket in
            let holder = await cluster.leader.post([execute("BEGIN IMMEDIATE")]).baton
            let body = pipeline([execute("BEGIN IMMEDIATE"), insert, execute("COMMIT")])
            let client = try await Client(of: socket, sending: post(body))
            #expect(await eventually { cluster.leader.buffers.used > 0 })
            try await client.channel.close()
            #expect(await eventually { cluster.leader.buffers.used == 0 })
            _ = await cluster.leader.post([closeStream], baton: holder)
            #expect(await cluster.count() == "0")
        }
    }

    @Test("A connection is closed for silence, a flood or bad HTTP, and after its request when it is drained")
    func closing() async throws {
        var limits = Limits()
        limits.requestBytes = 10
        try await Cluster.run(limits: limits) { cluster throws in
            /// Sends texts, calls `between` after each, and returns the responses and whether the channel is open.
            func run(_ texts: String..., between: (EmbeddedChannel) -> Void = { _ in }) throws -> (String, Bool) {
                let channel = EmbeddedChannel()
                channel.connect(to: try SocketAddress(unixDomainSocketPath: "x"), promise: nil)
                try cluster.leader.configure(channel, for: GatewayClient(role: .write))
                for text in texts {
                    channel.pipeline.fireChannelRead(ByteBuffer(string: text))
                    between(channel)
                }
                var statuses: [Substring] = []
                while let bytes = try channel.readOutbound(as: ByteBuffer.self) {
                    statuses.append(String(buffer: bytes).split(separator: " ")[1])
                }
                defer { _ = try? channel.finish() }
                return (statuses.joined(separator: " "), channel.isActive)
            }
            func wait(_ time: TimeAmount) -> (EmbeddedChannel) -> Void {
                { $0.embeddedEventLoop.advanceTime(by: time) }
            }
            let drain = { (channel: EmbeddedChannel) in
                channel.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
            }
            let head = "POST /v2/pipeline HTTP/1.1\r\nexpect: 100-continue\r\ncontent-length: 11\r\n\r\n"
            #expect(try run(head, "{\"baton\":1}") == ("100 413", true))
            #expect(try run("", between: wait(.seconds(75))) == ("", false))
            #expect(try run(head, "{", between: wait(.seconds(40))) == ("100", false))
            #expect(try run(get("/v2"), between: wait(.minutes(9))) == ("200", true))
            #expect(try run(get("/v2"), between: wait(.minutes(11))) == ("200", false))
            #expect(try run("\u{16}\u{3}\u{1}") == ("400", false))
            #expect(try run(get("/v2", "x: \(String(repeating: "x", count: 20_000))\r\n")) == ("400", false))
            #expect(try run(get("/v2"), between: drain) == ("200", false))
            #expect(try run(head, "{\"baton\":1}", between: drain) == ("100 413", false))

            // A body beyond the limit gets one response at once, and the rest is discarded until the deadline.
            func chunked(_ path: String, _ headers: String = "") -> String {
                "POST \(path) HTTP/1.1\r\n\(headers)transfer-encoding: chunked\r\n\r\n"
            }
            let chunk = "6\r\n      \r\n"
            let end = "0\r\n\r\n"
            let open = chunked("/v2/pipeline") + chunk
            #expect(try run(open) == ("", true))
            #expect(try run(open, chunk) == ("413", true))
            #expect(try run(open, chunk, chunk, end, get("/v2")) == ("413 200", true))
            #expect(try run(open, chunk, "x\r\n") == ("413", false))
            #expect(try run(open + chunk, chunk, between: wait(.seconds(40))) == ("413", false))
            #expect(try run(chunked("/v2/pipeline", Self.last), chunk, chunk, chunk) == ("413", true))
            #expect(try run(chunked("/v2/pipeline", Self.last), chunk, chunk, end) == ("413", false))
            #expect(try run(chunked("/other"), chunk, chunk) == ("404", true))
        }
    }

    @Test("A client without a role loses its connection soon, however it spreads its request")
    func authenticationTimeout() async throws {
        try await Cluster.run { cluster throws in
            for text in ["", "POST /v2/pipeline HTTP/1.1\r\ncontent-length: 9\r\n\r\n"] {
                let channel = EmbeddedChannel()
                channel.connect(to: try SocketAddress(unixDomainSocketPath: "x"), promise: nil)
                try cluster.leader.configureWithoutRole(
                    channel, meter: GatewayClient(role: .read).meter, audit: AuditLog())
                channel.embeddedEventLoop.advanceTime(by: .seconds(4))
                channel.pipeline.fireChannelRead(ByteBuffer(string: text))
                #expect(channel.isActive)
                channel.embeddedEventLoop.advanceTime(by: .seconds(1))
                #expect(!channel.isActive)
                _ = try? channel.finish()
            }
        }
    }

    @Test("A client that sends too many requests before their turn is disconnected")
    func flood() async throws {
        var limits = Limits()
        limits.pipelinedRequests = 2
        try await serve(limits: limits) { cluster, socket in
            _ = await cluster.leader.post([execute("BEGIN IMMEDIATE")])
            let waiting = post(pipeline([execute("BEGIN IMMEDIATE")]))
            let client = try await Client(of: socket, sending: waiting + String(repeating: get("/v2"), count: 3))
            #expect(try await client.statuses() == [])
        }
    }

    // MARK: Tokens

    @Test("The client's own member logs an unknown token and a denied statement, without either text (N3, W11)")
    func audit() async throws {
        try await Cluster.run { cluster in
            let path = cluster.directory.path
            try Data("read \(Self.abc)".utf8).write(to: URL(filePath: path + "/tokens"))
            let relay = GatewayRelay { bytes, role, _ in await cluster.leader.serveRelayed(bytes, role: role) }
            let gateway = try HranaGateway(cluster.nodes[1], relay: relay, tokensPath: path + "/tokens")
            // Only the leader runs a transaction. The error before the denial must not hide it.
            let body = pipeline(["BEGIN", "wrong", "INSERT INTO t (b) VALUES ('hunter2')"].map { execute($0) })
            let events = try await auditEvents(of: gateway, in: path, posting: body, tokens: ["hunter2", "abc"])
            #expect(events.map(\.kind) == [.loginFailed, .callDenied])
            let fields = events.last?.fields.prefix(3).map(\.value.description)
            #expect(fields == ["uid \(geteuid())", "pid \(getpid())", "token ba7816bf"])
            #expect(!"\(events)".contains("hunter2"))
        }
    }

    @Test(
        "The client's own member logs each request with PRAGMA limit_factor, and its outcome (N3, W11)",
        arguments: [
            ([execute("PRAGMA limit_factor = 2")], false, ["done"]),
            ([execute("PRAGMA limit_factor = 101")], false, ["rejected"]),
            // Only the leader runs a transaction, or stores SQL.
            (["BEGIN", "PRAGMA limit_factor = 2", "PRAGMA limit_factor = 0"].map { execute($0) }, false, ["done"]),
            ([store("PRAGMA limit_factor = 2", as: 1), #"{"type":"sequence","sql_id":1}"#], false, ["done"]),
            ([store("PRAGMA limit_factor = 2", as: 1), #"{"type":"sequence","sql_id":1}"#], true, ["unknown"]),
            ([execute("BEGIN"), execute("PRAGMA limit_factor = 2")], true, ["unknown"]),
            ([execute("BEGIN"), insert], false, []), ([execute("BEGIN"), insert], true, []),
        ] as [([String], Bool, [String])])
    func auditedPragma(operations: [String], isResponseLost: Bool, outcomes: [String]) async throws {
        try await Cluster.run { cluster in
            let path = cluster.directory.path
            try Data("operate \(Self.abc)".utf8).write(to: URL(filePath: path + "/tokens"))
            let relay = GatewayRelay { bytes, role, _ throws(RaftError) in
                let reply = await cluster.leader.serveRelayed(bytes, role: role)
                if isResponseLost { throw RaftError(.cancelled, "the client has gone", outcome: .unknown) }
                return reply
            }
            let gateway = try HranaGateway(cluster.nodes[1], relay: relay, tokensPath: path + "/tokens")
            let body = pipeline(operations + [closeStream])
            let events = try await auditEvents(of: gateway, in: path, posting: body, tokens: ["abc"])
            #expect(events.allSatisfy { $0.kind == .operationCompleted })
            let client = ["uid \(geteuid())", "pid \(getpid())", "token ba7816bf"]
            #expect(events.map { $0.fields.prefix(4).map(\.value.description) } == outcomes.map { client + [$0] })
        }
    }

    /// Posts a body once with each token, and returns the records of the gateway's server.
    private func auditEvents(of gateway: HranaGateway, in directory: String, posting body: String, tokens: [String])
        async throws -> [TraceEvent]
    {
        let sink = MemorySink()
        let socket = directory + "/audit.sock"
        var options = GatewayServer.Options(name: "hrana", addresses: [try RaftAddress("unix:\(socket)")])
        options.listener.sockets.tracer = RaftTracer(sink: sink, level: .notice)
        let server = GatewayServer(gateway, options)
        try await server.listen()
        let running = Task { try await server.run() }
        for token in tokens {
            let request = post(body, Self.last + "authorization: Bearer \(token)\r\n")
            _ = try await Client(of: socket, sending: request).statuses()
        }
        running.cancel()
        try await running.value
        return sink.events
    }

    /// The SHA-256 hashes of `abc` and `def`.
    private static let abc = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
    private static let def = "cb8379ac2098aa165029e3938a51da0bcecfc008fd6795f401178647f96c5b34"

    @Test(
        "A mistake in the file of tokens is reported with its line, which is not quoted",
        arguments: [
            ("secret", "the line must begin"), ("write secret", "the role must be followed"),
            ("write", "the role must be followed"), ("write \(abc)00", "the role must be followed"),
            ("write \(def)", "the hash is given twice"),
        ])
    func wrongTokens(line: String, problem: String) {
        let error = #expect(throws: Tokens.Problem.self) { try Tokens("read \(Self.def)\r\n\n\(line)", path: "f") }
        #expect(error?.description.hasPrefix("f:3: \(problem)") == true)
        #expect(error?.description.contains("secret") == false)
    }

    @Test(
        "A large cursor comes in chunks, or for HTTP/1.0 until the connection closes", .slow, arguments: ["1.1", "1.0"])
    func largeCursor(version: String) async throws {
        try await serve { cluster, socket in
            let request = post("{\(batch([step(numbers(17))]))}", to: "/v3/cursor HTTP/\(version)")
            let next = version == "1.1" ? get("/v3", Self.last) : ""
            let text = try await Client(of: socket, sending: request + next).received.get()
            // JSON has no carriage returns, so they separate the lines of HTTP.
            let lines = text.components(separatedBy: "\r\n")
            let start = try #require(lines.firstIndex(of: "")) + 1
            var entries = lines[start...].joined()
            if version == "1.1" {
                let end = try #require(lines.firstIndex(of: "0"))
                let chunks = stride(from: start, to: end, by: 2).map { (size: lines[$0], text: lines[$0 + 1]) }
                #expect(lines[..<start].contains("transfer-encoding: chunked"))
                #expect(chunks.allSatisfy { Int($0.size, radix: 16) == $0.text.utf8.count })
                #expect(lines[end...].starts(with: ["0", "", "HTTP/1.1 200 OK"]))
                entries = chunks.map(\.text).joined()
            }
            #expect(outline(ofEntries: entries) == ["baton"] + outline(ofStepWithRows: 17))
            #expect(await eventually { await cluster.cursors == 0 && cluster.leader.buffers.used == 0 })
        }
    }

    /// The end of a client that does not read its cursor.
    enum Ending: CaseIterable { case timeout, disconnect, revocation }

    @Test("A reader that stalls holds one part, until it is cut off or leaves (N3)", .slow, arguments: Ending.allCases)
    func stalledReader(ending: Ending) async throws {
        try await Cluster.run { cluster in
            let file = URL(filePath: cluster.directory.path + "/tokens")
            try Data("read \(Self.abc)".utf8).write(to: file)
            var limits = Limits()
            limits.transferTimeout = ending == .timeout ? .seconds(3) : .hours(1)
            let gateway = try HranaGateway(
                cluster.nodes[0], relay: Cluster.noRelay, tokensPath: file.path, limits: limits)
            let socket = cluster.directory.path + "/hrana.sock"
            let server = try GatewayServer(gateway, listeningOn: "unix:" + socket)
            try await server.listen()
            let running = Task { try await server.run() }

            let client = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .channelOption(.autoRead, value: false).connect(unixDomainSocketPath: socket).get()
            let body = "{\(batch([step(numbers(100))]))}"
            try await client.writeAndFlush(
                ByteBuffer(string: post(body, "authorization: Bearer abc\r\n", to: "/v3/cursor HTTP/1.1")))
            // The response counts with its first part, and that part once more while it is written.
            #expect(await eventually { gateway.buffers.used > 3 << 19 })
            #expect(gateway.buffers.used < 3 << 20)
            if ending == .disconnect { try await client.close() }
            if ending == .revocation {
                try Data().write(to: file)
                try server.reloadCredentials()
            }
            #expect(await eventually { await cluster.cursors == 0 && gateway.buffers.used == 0 })
            client.close(promise: nil)
            running.cancel()
            try await running.value
        }
    }

    /// The state of a request when its token is revoked.
    enum Progress: CaseIterable { case running, queued, arriving }

    @Test(
        "A request whose token loses its role writes nothing further, and other requests continue (N3)",
        arguments: Progress.allCases, ["", "read \(abc)"])
    func revokedToken(progress: Progress, replacement: String) async throws {
        try await Cluster.run { cluster in
            let file = URL(filePath: cluster.directory.path + "/tokens")
            try Data("write \(Self.abc)\nwrite \(Self.def)".utf8).write(to: file)
            var limits = Limits()
            limits.exemptBytes = 0
            let gateway = try HranaGateway(
                cluster.nodes[0], relay: Cluster.noRelay, tokensPath: file.path, limits: limits)
            let socket = cluster.directory.path + "/hrana.sock"
            let server = try GatewayServer(gateway, listeningOn: "unix:" + socket)
            try await server.listen()
            let running = Task { try await server.run() }
            #expect(await eventually { gateway.router.isLeading })

            // Each request waits for the write lock.
            let holder = await gateway.post([execute("BEGIN IMMEDIATE")]).baton
            let body = pipeline([execute("BEGIN IMMEDIATE"), insert, execute("COMMIT")])
            let revoked = post(body, Self.last + "authorization: Bearer abc\r\n")
            let (text, bytes) =
                switch progress {
                case .running: (revoked, body.utf8.count)
                case .queued: (post(body, "authorization: Bearer def\r\n") + revoked, 2 * body.utf8.count)
                case .arriving: (String(revoked.dropLast()), body.utf8.count - 1)
                }
            let client = try await Client(of: socket, sending: text)
            let other = try await Client(of: socket, sending: post(body, Self.last + "authorization: Bearer def\r\n"))
            #expect(await eventually { gateway.buffers.used >= bytes + body.utf8.count })

            try Data("\(replacement)\nwrite \(Self.def)".utf8).write(to: file)
            try server.reloadCredentials()
            #expect(try await client.statuses() == [])
            _ = await gateway.post([closeStream], baton: holder)
            #expect(try await other.statuses() == [200])
            #expect(await cluster.count() == "1")
            running.cancel()
            try await running.value
        }
    }

    @Test("A token gives its role to a client that has none, and a reload revokes it even in a broken file (N8)")
    func tokens() async throws {
        let directory = try TemporaryDirectory()
        let socket = directory.path + "/hrana.sock"
        let machine = RaftModule.machine("sql") { _ in SQLiteMachine(at: directory.path + "/state") }
        let registry = try ModuleRegistry(modules: [machine, .hrana])
        func writeTokens(_ text: String) throws {
            try Data(text.utf8).write(to: URL(filePath: directory.path + "/tokens"))
        }
        func load(_ settings: [String] = ["gateways.hrana.defaultRole=none"]) throws -> NodeSettings {
            try NodeSettings(
                yaml: """
                    cluster: test
                    node: { id: 1 }
                    machine: { module: sql }
                    storage: { module: memory }
                    members: ["1=unix:member.sock"]
                    raft: { bootstrapDelay: 0s }
                    gateways: { hrana: { listen: ["unix:hrana.sock"], tokens: tokens } }
                    """, path: directory.path + "/node.yaml", settings: settings, registry: registry)
        }
        /// Returns the status of a write, and the code of its error.
        func write(token: String?) async throws -> String {
            let headers = Self.last + (token.map { "Authorization: bearer \($0)\r\n" } ?? "")
            let request = post(pipeline([execute("CREATE TABLE IF NOT EXISTS t (a)")]), headers)
            let text = try await Client(of: socket, sending: request).received.get()
            return "\(text.dropFirst(9).prefix(3))" + (text.contains("SQLITE_AUTH") ? " SQLITE_AUTH" : "")
        }

        #expect(#expect(throws: (any Error).self) { try load() }.map { "\($0)".contains("cannot be read") } == true)
        try writeTokens("# for tests\nwrite \(Self.abc)  -\nread \(Self.def)\n")
        #expect(#expect(throws: (any Error).self) { try load([]) }.map { "\($0)".contains("defaultRole") } == true)
        let node = try await DaemonNode.start(configuration: try load(), registry: registry, tracer: .silent)
        let group = ServiceGroup(configuration: .init(services: node.services, logger: .init(label: "test")))
        async let running: Void = group.run()
        try await node.raft.bootstrap([1: "unix:\(directory.path)/member.sock"])

        #expect(try await write(token: "abc") == "200")
        #expect(try await write(token: "def") == "200 SQLITE_AUTH")
        for token in [nil, "", Self.abc] { #expect(try await write(token: token) == "401") }
        #expect(await eventually { node.service.readiness.isPassing })
        // A probe needs no token, but cannot keep the connection.
        #expect(try await Client(of: socket, sending: get("/health") + get("/health")).statuses() == [200])

        try writeTokens("write ghi\nwrite \(Self.def)")
        node.reload { try load() }
        #expect(try await [write(token: "abc"), write(token: "def")] == ["401", "200"])
        #expect(node.gateways.problems.map { $0.message.contains("only the tokens of correct lines") } == [true])
        try FileManager.default.removeItem(atPath: directory.path + "/tokens")
        node.reload { try load() }
        #expect(try await write(token: "def") == "401")
        #expect(node.gateways.problems.map { $0.message.contains("no token is valid") } == [true])
        try writeTokens("write \(Self.def)")
        node.reload { try load() }
        #expect(try await [write(token: "abc"), write(token: "def")] == ["401", "200"])
        #expect(node.gateways.problems.isEmpty)
        await group.triggerGracefulShutdown()
        try await running
    }
}
#endif
