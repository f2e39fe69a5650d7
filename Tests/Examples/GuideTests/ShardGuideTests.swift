import RaftMemory
import RaftService
import RaftTesting
import TestHelpers
import Testing

@Suite("The guide to more than one cluster", .timeLimit(.minutes(1)))
struct ShardGuideTests {
    struct Visits: StateMachine, Codable {
        private(set) var counts: [String: Int] = [:]

        mutating func apply(_ user: String, at entry: EntryPosition) -> Int {
            counts[user, default: 0] += 1
            return counts[user, default: 0]
        }
    }

    struct Shards<Machine: StateMachineCodec> {
        /// The clusters, at least one. Every program must have the same ones, in the same order.
        let clusters: [any Replicated<Machine>]

        /// Returns the cluster that owns a key, by its FNV-1a hash.
        subscript(key: String) -> any Replicated<Machine> {
            let hash = key.utf8.reduce(0xcbf2_9ce4_8422_2325 as UInt64) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
            return clusters[Int((hash ^ (hash >> 32)) % UInt64(clusters.count))]
        }
    }

    /// Makes a client for each shard, from the addresses of its members.
    func connect(to shards: [[String]]) throws -> [RaftClient] {
        try shards.enumerated().map { number, addresses in
            var options = RaftClientOptions()
            options.clusterName = "visits-\(number)-of-\(shards.count)"
            options.machine = Visits.name
            options.timeout = .seconds(30)
            return RaftClient(endpoints: try addresses.map { try RaftAddress($0) }, options: options)
        }
    }

    @Test("Keys are spread evenly, and in the same way in every process")
    func spread() async throws {
        let clusters = (0..<4).map { _ in TestCluster(Visits()) }
        let shards = Shards<Visits>(clusters: clusters.map { $0 })
        for user in (0..<400).map({ "user\($0)" }) { _ = try await shards[user].propose(user) }
        #expect(clusters.map(\.machine.counts.count) == [100, 100, 100, 100])
    }

    @Test("Clients reach their shard, and refuse a list that is too short or in the wrong order")
    func names() async throws {
        let directory = try TemporaryDirectory()
        let addresses = [[directory.socket("0")], [directory.socket("1")]]
        var services: [Task<Void, any Error>] = []
        for number in addresses.indices {
            let raft = try await Raft.start(
                Visits(), as: 1, cluster: "visits-\(number)-of-2", storage: .memory,
                transport: .memory("1", on: MemoryNetwork()), tracer: .silent)
            let service = RaftService(raft, bootstrap: [1: "memory:1"], admin: addresses[number][0])
            services.append(Task { try await service.run() })
            try await raft.wait(for: .role(.leader))
        }
        let clients = try connect(to: addresses)
        let visits = Shards<Visits>(clusters: clients.map { $0.machine(Visits.self) })
        let count = try await visits["ada"].propose("ada")
        #expect(count == 1)

        let mistaken = try connect(to: addresses.reversed()) + connect(to: [addresses[0]])
        for client in mistaken {
            let error = await #expect(throws: RaftError.self) { try await client.machine(Visits.self).propose("ada") }
            #expect(error?.code == .wrongCluster)
        }
        for client in clients + mistaken { await client.close() }
        for service in services {
            service.cancel()
            try await service.value
        }
        withExtendedLifetime(directory) {}
    }
}
