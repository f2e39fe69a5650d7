import NIOCore
import NIOPosix
import RaftCore
import RaftKeyValue
import RaftMembership
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@testable import RaftClient
@testable import RaftDaemon
@testable import RaftService

@Suite("Every member serves every request", .timeLimit(.minutes(2)))
struct RelayTests {
    /// Two nodes. Node 1 leads, and has no address for clients. Node 2 is a learner.
    private struct Cluster {
        let directory: TemporaryDirectory
        var nodes: [DaemonNode] = []
        /// The address for clients of node 2.
        let entrance: RaftAddress
        let certificates: TestCertificates?
        let sinks = [MemorySink(), MemorySink()]

        /// - Parameter gateway: The gateway `echo`, and the nodes that run it.
        init(usesTLS: Bool = false, gateway: (module: RaftModule, nodes: [Int])? = nil) async throws {
            let registry = try gateway.map { try builtins($0.module) } ?? builtins()
            directory = try TemporaryDirectory()
            let path = directory.path
            certificates = usesTLS ? try TestCertificates(in: path + "/tls", members: [1, 2]) : nil
            var addresses: [String] = []
            for name in ["1", "2", "clients"] {
                addresses.append(usesTLS ? "tcp:127.0.0.1:\(try await freePort())" : "unix:\(path)/\(name).sock")
            }
            entrance = try RaftAddress(addresses[2])
            for id in 1...2 {
                var settings = [
                    "cluster=test", "node.id=\(id)", "storage.module=memory", "transport.listen=\(addresses[id - 1])",
                    "members=1=\(addresses[0]),2=\(addresses[1])", "raft.election=500ms..1s",
                    "raft.bootstrapDelay=0s",
                ]
                if id == 2 { settings.append("clients.listen=\(entrance)") }
                if gateway?.nodes.contains(id) == true {
                    settings.append("gateways.echo.listen=unix:\(path)/echo-\(id).sock")
                }
                if let certificates {
                    settings += [
                        "tls.certificate=" + certificates.path("member-\(id).pem"),
                        "tls.key=" + certificates.path("member-\(id).key"),
                        "tls.authorities=" + certificates.path("authorities.pem"),
                    ]
                }
                nodes.append(
                    try await DaemonNode.start(
                        configuration: try load(nil, settings: settings, registry: registry), registry: registry,
                        tracer: RaftTracer(sink: sinks[id - 1], level: .notice)))
            }
            try await nodes[0].raft.bootstrap([1: addresses[0]])
            try await nodes[0].raft.wait(for: .role(.leader))
            _ = try await nodes[0].raft.change([.add(2, addresses: [addresses[1]], as: .learner)])
            try await nodes[1].raft.waitForLeader()
            guard gateway != nil else { return }
            // Requests are rejected until node 2 has connected to node 1. Unlike a gateway's relay, a client retries.
            let client = client()
            _ = try await client.propose(try RelayTests.put(0))
            await client.close()
        }

        /// Returns a client that knows only node 2.
        func client(role: String = "operate") -> RaftClient {
            var options = RaftClientOptions()
            options.timeout = .seconds(30)
            options.connection.connectTimeout = .seconds(20)
            options.tls = certificates.map {
                TLSFiles(
                    certificate: $0.path("client-\(role).pem"), key: $0.path("client-\(role).key"),
                    authorities: $0.path("authorities.pem"))
            }
            return RaftClient(endpoints: [entrance], options: options)
        }

        func shutdown() async {
            for node in nodes { await node.shutdown() }
        }
    }

    private static func put(_ key: UInt8) throws -> [UInt8] {
        try KeyValueMachine.encoded(.put(key: [key], value: [2]))
    }

    @Test("A client that reaches only a learner writes, reads, takes a backup and changes members (W11)")
    func everything() async throws {
        let cluster = try await Cluster()
        let client = cluster.client()
        _ = try await client.propose(try Self.put(1))
        _ = try await client.machine(KeyValueMachine.self).query(.get(key: [1]))
        for stale in [false, true] {
            let path = cluster.directory.path + "/backup-\(stale)"
            let header = try await client.backup(to: try BackupFileWriter(to: path), stale: stale, taken: 5).header
            #expect(header.node == (stale ? 2 : 1))
            try BackupFileReader(path).verify()
        }
        #expect(try await client.transferLeadership(to: 1) == 1)
        #expect(try await !client.metricsText().contains("\nraft_client_requests_relayed_total 0\n"))
        #expect(try await client.change([.remove(2)]).membership.members.count == 1)
        await client.close()
        await cluster.shutdown()
    }

    @Test("A relayed command of a session is applied once, however often the client sends it (W4, W11)")
    func session() async throws {
        let cluster = try await Cluster()
        let client = cluster.client()
        let call = SessionCall(session: try await client.openSession().id, serial: 1, lowestUnanswered: 1)
        let first = try await client.propose(try Self.put(1), as: call)
        let second = try await client.propose(try Self.put(1), as: call)
        #expect(first.index != nil && first.index == second.index && first.output == second.output)
        await client.close()
        await cluster.shutdown()
    }

    @Test("The leader serves no requests that a removed member relays (N3, W11)")
    func removed() async throws {
        let cluster = try await Cluster()
        let client = cluster.client()
        _ = try await client.propose(try Self.put(1))
        _ = try await cluster.nodes[0].raft.change([.remove(2)])
        let last = await cluster.nodes[0].raft.status().lastIndex
        // The node itself would not relay any more, so the test uses its connection.
        let server = cluster.nodes[1].service.clients
        let command = try Self.put(2)
        let answer = server.eventLoop.makePromise(of: ClientResponse.Kind?.self)
        server.eventLoop.execute {
            guard let relay = server.hub.value.relay else { return answer.succeed(nil) }
            relay.send(.propose(command), to: LeaderHint(id: 1)) { answer.succeed($0) }
        }
        let response = try #require(try await answer.futureResult.get())
        #expect(ClientResponse(response).bytes == nil)
        #expect(await cluster.nodes[0].raft.status().lastIndex == last)
        await client.close()
        await cluster.shutdown()
    }

    /// A gateway that echoes a relayed request with its role. It holds an empty one until its task is cancelled.
    private final class Echo: RelayingGateway {
        let relays = Mutex<[NodeID: GatewayRelay]>([:])
        let held = AsyncStream<Void>.makeStream()

        var module: RaftModule {
            .gateway("echo", machine: KeyValueMachine.self) { context, _ in
                self.relays.withLock { $0[context.node] = context.gatewayRelay }
                return self
            }
        }

        func configure(_ channel: any Channel, for client: GatewayClient) {}

        func serveRelayed(_ request: [UInt8], role: ClientRole) async -> [UInt8] {
            if request.isEmpty {
                held.continuation.yield()
                let never = AsyncStream<Void>.makeStream()
                for await _ in never.stream {}
                never.continuation.finish()
                held.continuation.finish()
            }
            return request + "\(role)".utf8
        }

        /// Sends a request from node 2 to node 1.
        func send(_ request: [UInt8], role: ClientRole = .write) async throws -> [UInt8] {
            try await #require(relays.withLock { $0[2] }).send(request, role: role, to: 1)
        }
    }

    @Test("A gateway reaches the leader's gateway with its client's role, and a client cannot (N3, W11)")
    func gateway() async throws {
        let echo = Echo()
        let cluster = try await Cluster(gateway: (echo.module, [1, 2]))
        for role in ClientRole.allCases { #expect(try await echo.send([7], role: role) == [7] + "\(role)".utf8) }
        let oversized = await #expect(throws: RaftError.self) {
            try await echo.send(.init(repeating: 0, count: 5 << 20))
        }
        #expect(oversized?.code == .tooLarge && oversized?.outcome == .rejected)
        let client = cluster.client()
        let forged = ClientRequest(.gateway(GatewayRequest(gateway: "echo", role: .operate, body: [7])))
        let error = await #expect(throws: RaftError.self) { try await client.perform(forged) { $0.bytes } }
        #expect(error?.message.contains("only members") == true)
        await client.close()
        await cluster.shutdown()
        #expect(await #expect(throws: RaftError.self) { try await echo.send([7]) }?.outcome == .rejected)
    }

    @Test("A request for a gateway that the leader does not run is rejected (W11)")
    func missingGateway() async throws {
        let echo = Echo()
        let cluster = try await Cluster(gateway: (echo.module, [2]))
        let error = await #expect(throws: RaftError.self) { try await echo.send([7]) }
        #expect(error?.code == .notSupported && error?.outcome == .rejected)
        await cluster.shutdown()
    }

    @Test("If the connection is lost, a gateway's request has an unknown outcome, and its task is cancelled (W1, W11)")
    func lostGatewayRequest() async throws {
        let echo = Echo()
        let cluster = try await Cluster(gateway: (echo.module, [1, 2]))
        let request = Task { try await echo.send([]) }
        for await _ in echo.held.stream {
            // A request that waits does not delay others.
            #expect(try await echo.send([7]).first == 7)
            await cluster.nodes[1].shutdown()
        }
        #expect(await #expect(throws: RaftError.self) { try await request.value }?.outcome == .unknown)
        await cluster.shutdown()
    }

    @Test("Cancellation follows a gateway's request to the leader, whose reply still arrives (W11)")
    func cancelledGatewayRequest() async throws {
        let echo = Echo()
        let cluster = try await Cluster(gateway: (echo.module, [1, 2]))
        let request = Task { try await echo.send([]) }
        for await _ in echo.held.stream { request.cancel() }
        #expect(try await request.value == Array("write".utf8))
        let early = Task {
            withUnsafeCurrentTask { $0?.cancel() }
            return try await echo.send([7])
        }
        #expect(await #expect(throws: RaftError.self) { try await early.value }?.outcome == .rejected)
        await cluster.shutdown()
    }

    #if TLS
    @Test("With TLS, a member relays only what the role of the client allows (N3, W11)")
    func roles() async throws {
        let cluster = try await Cluster(usesTLS: true)
        let reader = cluster.client(role: "read")
        let writer = cluster.client(role: "write")
        let command = try Self.put(1)
        _ = try await writer.propose(command)
        _ = try await reader.machine(KeyValueMachine.self).query(.get(key: [1]))
        let write = await #expect(throws: RaftError.self) { try await reader.propose(command) }
        #expect(write?.message.contains("needs the role write") == true)
        let change = await #expect(throws: RaftError.self) { try await writer.change([.remove(2)]) }
        #expect(change?.message.contains("needs the role operate") == true)
        for client in [reader, writer] { await client.close() }
        await cluster.shutdown()
    }

    @Test("The first member logs a relayed change with its client, and the leader with that member (W11)")
    func audit() async throws {
        let cluster = try await Cluster(usesTLS: true)
        let admin = cluster.client()
        let change = KeyValueCommand.access(.addUser("alice", passwordHash: Array("hunter2".utf8)))
        _ = try await admin.propose(try change.encoded())
        _ = try await admin.call(BeginBackup(isStale: false))
        await admin.close()
        await cluster.shutdown()
        func records(of node: Int) -> [String] {
            cluster.sinks[node - 1].events(of: .operationCompleted).map(\.message).filter { $0.contains(" done: ") }
        }
        func expected(_ caller: String) -> [String] {
            ["add user alice", #"backup {"isStale":false}"#].map { "operation done: 127.0.0.1 (\(caller)): \($0)" }
        }
        #expect(records(of: 2) == expected("raft://test/clients/operate, CN client that may operate"))
        #expect(records(of: 1) == expected("raft://test/members/2"))
    }

    @Test("The first member refuses a command that needs a higher role, in a session and without one (N3, W11)")
    func commandRoles() async throws {
        let cluster = try await Cluster(usesTLS: true)
        let commands: [KeyValueCommand] = [
            .setLimits(KeyValueLimits(sizeBytes: 0)), .tick,
            .publish(GatewayAddresses(node: 1, addresses: ["https://other.example:2379"])),
        ]
        let writer = cluster.client(role: "write")
        let session = writer.makeSession()
        let admin = cluster.client()
        for command in try commands.map({ try $0.encoded() }) {
            let plain = await #expect(throws: RaftError.self) { try await writer.propose(command) }
            let inSession = await #expect(throws: RaftError.self) { try await session.propose(command) }
            for error in [plain, inSession] {
                #expect(error?.outcome == .rejected && error?.message.contains("needs the role operate") == true)
            }
            _ = try await admin.propose(command)
        }
        _ = try await session.propose(try KeyValueCommand.delete(key: [1]).encoded())
        for client in [writer, admin] { await client.close() }
        await cluster.shutdown()
    }
    #endif
}
