import RaftCore
import RaftMembership
import RaftMemory
import Testing

@testable import CoreTestHelpers

/// Tests the guarantees of reads (rules R1 to R7).
@Suite("Reads with a guarantee")
struct ReadGuaranteeTests {
    @Test("Every node offers every read guarantee (R7)")
    func everywhere() async throws {
        let cluster = MemoryCluster()
        let leader = try await cluster.form()
        for number in 1...20 { _ = try await leader.propose(number) }
        for id in cluster.ids {
            let node = try #require(cluster.nodes[id])
            // It is a member now, but may lack the last entries.
            try await node.wait(for: .applied(1))
            for guarantee in [.linearizable, .lease, .follower, .stale(atMost: .seconds(60))] as [ReadGuarantee] {
                #expect(try await node.read(guarantee) { $0.values.count } == 20)
            }
        }
        await cluster.stopAll()
    }

    @Test("A read whose closure cannot throw throws the node's RaftError")
    func typedError() async throws {
        let cluster = MemoryCluster()
        let leader = try await cluster.form()
        await cluster.stopAll()
        do throws(RaftError) {
            _ = try await leader.read(.linearizable) { $0.values }
            Issue.record("the read succeeded")
        } catch {
            #expect(error.code == .stopped)
        }
    }

    @Test("The leader of three nodes gets a lease, and promises are durable before they are given (R4, R6)")
    func lease() async throws {
        let cluster = MemoryCluster()
        let leader = try await cluster.form()
        _ = try await leader.propose(1)
        _ = try await leader.wait(for: RaftCondition("a state") { ($0.lease ?? .zero) > .zero }, atMost: .seconds(30))
        #expect(try await leader.read(.lease) { $0.values } == [1])
        for id in cluster.ids {
            let promised = try #require(try cluster.storages[id]?.recover().hardState?.largestPromise)
            #expect(promised == EngineOptions().promise)
        }
        await cluster.stopAll()
    }

    @Test("A node without a leader refuses reads with an age limit, and answers those without one (R7)")
    func alone() async throws {
        let cluster = MemoryCluster()
        let leader = try await cluster.form()
        _ = try await leader.propose(1)
        let id = try #require(cluster.ids.first { cluster.nodes[$0] !== leader })
        let node = try #require(cluster.nodes[id])
        _ = try await poll("it has the entry") {
            (try? await node.read(.stale) { $0.values.count }) == 1 ? true : nil
        }
        for other in cluster.ids where other != id { await cluster.stop(other) }
        try await node.wait(for: RaftCondition("a state") { $0.leader == nil }, atMost: .seconds(30))
        let error = await #expect(throws: RaftError.self) {
            try await node.read(.stale(atMost: .nanoseconds(1))) { $0.values.count }
        }
        #expect(error?.code == .tooStale && error?.outcome == .rejected)
        #expect(try await node.read(.stale) { $0.values } == [1])
        await cluster.stopAll()
    }
}
