import RaftCore
import RaftMembership
import RaftMemory
import Testing

@testable import CoreTestHelpers

/// Tests the event streams of running nodes.
@Suite("Watching a node through the public API", .timeLimit(.minutes(2)))
struct LeadershipStreamTests {
    @Test("Every node reports the leader and each change, and the streams end with the node")
    func leadership() async throws {
        let cluster = MemoryCluster()
        let old = try await cluster.form()
        let id = await old.status().node
        let target: NodeID = id == 3 ? 1 : 3
        let follower = try #require(cluster.nodes[target])
        try await follower.wait(for: .leader(id))
        let states = follower.leadership
        try await old.transferLeadership(to: target)
        for await state in states where state.role == .leader {
            #expect(state.leader?.id == target)
            break
        }
        let open = old.leadership
        await cluster.stopAll()
        for await _ in open {}
        for await _ in old.leadership { Issue.record("the node has ended") }
    }
}
