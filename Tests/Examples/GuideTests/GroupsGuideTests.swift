import RaftDaemon
import RaftService
import RaftTransportWebSocket
import TestHelpers
import Testing

@Suite("The guides to several groups in one process, and to WebSockets", .timeLimit(.minutes(3)))
struct GroupsGuideTests {
    typealias Visits = ShardGuideTests.Visits

    /// The part of a service that runs on each host.
    struct Host {
        let id: NodeID
        let folder: String
        /// The port for all groups, such as `ws://0.0.0.0:7101`.
        let port: String
        /// The addresses of all hosts, such as `wss://node-1.example:443`.
        let hosts: [NodeID: String]

        /// Starts this host's replica of each shard. Run the services in your `ServiceGroup`.
        func start(shards count: Int, over transport: WebSocketTransport) async throws -> (
            [Raft<Visits>], [any Service]
        ) {
            var replicas: [Raft<Visits>] = []
            var services: [any Service] = []
            for name in (0..<count).map({ "visits-\($0)-of-\(count)" }) {
                let raft = try await Raft.start(
                    Visits(), as: id, cluster: name, storage: .lmdb(at: "\(folder)/\(name)"),
                    transport: .webSocket(transport, listeningOn: ["\(port)/raft/\(name)"]))
                let members = hosts.mapValues { "\($0)/raft/\(name)" }
                replicas.append(raft)
                services.append(RaftService(raft, bootstrap: members, admin: "unix:\(folder)/\(name).sock"))
            }
            return (replicas, services)
        }
    }

    /// The code of the guide “WebSockets” for a node on the port of a server. It needs that, so it is only compiled.
    func startBehindServer(_ id: NodeID) async throws -> Raft<Visits> {
        let transport = try WebSocketTransport(WebSocketTransport.Options(secretsFile: "/etc/visits/secrets"))
        let raft = try await Raft.start(
            Visits(), as: id, cluster: "visits", storage: .lmdb(at: "/var/lib/visits"),
            transport: .webSocket(transport, listeningOn: ["/raft/visits"]))
        return raft
    }

    @Test("A node of withRaft takes the connections of its path while it runs", .slow)
    func embedded() async throws {
        let directory = try TemporaryDirectory()
        let secret = String(repeating: "s", count: 32)
        let transport = try WebSocketTransport(.init(secretsFile: try directory.write(secret, to: "secrets")))
        let shared = RaftModule.transport("shared", supportsDiscovery: false) { context in
            .webSocket(transport, listeningOn: context.listen)
        }
        let settings = RaftSettings(overrides: [
            "node.id": "1", "storage.module": "memory", "transport.module": "shared",
            "transport.listen": "/raft/visits",
        ])
        let isAdmitted = try await withRaft(Visits(), settings: settings, modules: [shared]) { _ in
            transport.authenticate(path: "/raft/visits", authorization: "Bearer \(secret)") != nil
        }
        #expect(isAdmitted)
        #expect(transport.authenticate(path: "/raft/visits", authorization: "Bearer \(secret)") == nil)
        withExtendedLifetime(directory) {}
    }

    @Test("Groups that share a port keep their own states, and one stops without the others", .slow)
    func sharedPort() async throws {
        let directory = try TemporaryDirectory()
        var options = WebSocketTransport.Options(
            secretsFile: try directory.write(String(repeating: "s", count: 32), to: "secrets"))
        options.allowInsecureTCP = true
        var hosts: [NodeID: String] = [:]
        for id in [1, 2, 3] as [NodeID] { hosts[id] = "ws://127.0.0.1:\(try await freePort())" }
        var replicas: [[Raft<Visits>]] = []
        var tasks: [[Task<Void, any Error>]] = []
        for (id, port) in hosts {
            let host = Host(id: id, folder: "\(directory.path)/\(id)", port: port, hosts: hosts)
            let (started, services) = try await host.start(shards: 3, over: WebSocketTransport(options))
            replicas.append(started)
            tasks.append(services.map { service in Task { try await service.run() } })
        }
        for raft in replicas.joined() { try await raft.wait(for: .leader) }
        for shard in 0..<3 {
            #expect(try await replicas[shard][shard].propose("ada") == 1)
            #expect(try await replicas[(shard + 1) % 3][shard].propose("ada") == 2)
        }

        for ofHost in tasks {
            ofHost[0].cancel()
            try await ofHost[0].value
        }
        #expect(try await replicas[0][1].propose("ada") == 3)
        for task in tasks.joined() {
            task.cancel()
            try await task.value
        }
        withExtendedLifetime(directory) {}
    }
}
