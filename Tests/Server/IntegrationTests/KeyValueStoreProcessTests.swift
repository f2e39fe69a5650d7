import RaftClient
import RaftKeyValue
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("The key-value store of a client", .timeLimit(.minutes(2)))
    struct KeyValueStoreProcessTests {
        @Test("Clients take turns at a lock while the leader is killed, and a watch sees each turn", .slow)
        func lockAcrossFailover() async throws {
            let cluster = try await ProcessCluster.started()
            var options = RaftClientOptions()
            options.timeout = .seconds(60)
            let clients = try (0..<3).map { _ in try cluster.client(options: options) }
            try await withThrowingDiscardingTaskGroup { group in
                for store in clients.map({ KeyValueStore($0) }) {
                    group.addTask {
                        for _ in 0..<4 {
                            try await store.withLock("job", timeToLive: .seconds(120)) { _ in
                                let count = try await store.get("count", as: Int.self) ?? 0
                                if count == 5 { cluster.kill(try await cluster.leader()) }
                                try await store.put("count", json: count + 1)
                            }
                        }
                    }
                }
                var counts: [Int] = []
                for try await event in KeyValueStore(clients[0]).watch("count", from: 1).prefix(12) {
                    counts.append(try event.item.decode(Int.self))
                }
                #expect(counts == Array(1...12))
            }
            for client in clients { await client.close() }
        }
    }
}
