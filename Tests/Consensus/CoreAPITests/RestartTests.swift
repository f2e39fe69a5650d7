import RaftCore
import RaftMembership
import RaftMemory
import Testing

@testable import CoreTestHelpers

/// Tests programs that make the same calls at each start: `start`, `bootstrap` with the first members, `waitForLeader`.
@Suite("Restarting a program", .timeLimit(.minutes(2)))
struct RestartTests {
    @Test("A restarted member may call bootstrap as before, even if the members have changed (M9)")
    func changedMembers() async throws {
        let cluster = MemoryCluster()
        let node = try await cluster.start(1)
        let identity = try await node.bootstrap([1: "memory:1"])
        try await node.wait(for: .role(.leader))
        #expect(try await node.propose(5) == 1)
        try await cluster.start(2)
        _ = try await cluster.change([.add(2, addresses: ["memory:2"])])
        await cluster.stopAll()

        try await cluster.start(2)
        let again = try await cluster.start(1)
        #expect(try await again.bootstrap([1: "memory:1"]) == identity)
        try await again.waitForLeader()
        #expect(try await cluster.propose(6) == 2)
        await cluster.stopAll()
    }

    @Test("A removed node that is restarted reports its removal, and waits for a leader end at once (M6)")
    func removed() async throws {
        let cluster = MemoryCluster()
        try await cluster.form([1, 2])
        try await cluster.start(3)
        try await cluster.start(4)
        _ = try await cluster.change([
            .add(3, addresses: ["memory:3"], as: .learner), .add(4, addresses: ["memory:4"]),
        ])
        try await #require(cluster.nodes[3]).wait(for: .role(.learner))
        // The nodes do not run when they are removed, so they learn of it only after their restart.
        await cluster.stop(3)
        await cluster.stop(4)
        _ = try await cluster.change([.remove(3), .remove(4)])

        for id: NodeID in [3, 4] {
            let node = try await cluster.start(id)
            try await node.bootstrap([1: "memory:1", 2: "memory:2", id: "memory:\(id)"])
            try await node.wait(for: .role(.removed), atMost: .seconds(60))
            for condition in [RaftCondition.leader, .leader(1)] {
                let error = await #expect(throws: RaftError.self) { try await node.wait(for: condition) }
                #expect(error?.code == .removed)
            }
            let error = await #expect(throws: RaftError.self) { try await node.waitForLeader() }
            #expect(
                error?.message.contains("this node was removed from the cluster") == true, "\(error?.message ?? "")")
        }
        await cluster.stopAll()
    }

    @Test("A wait for a leader ends when the node is removed (M6)")
    func removedMeanwhile() async throws {
        let cluster = MemoryCluster()
        try await cluster.form([1, 2])
        let node = try #require(cluster.nodes[2])
        try await node.wait(for: .voters([1, 2]))
        let waiting = Task { try await node.wait(for: .leader(77)) }
        _ = try await cluster.change([.remove(2)])
        let error = await #expect(throws: RaftError.self) { try await waiting.value }
        #expect(error?.code == .removed)
        await cluster.stopAll()
    }
}
