import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

/// Tests that clients do not notice when nodes are restarted one after the other.
extension RealProcesses {
    @Suite("Rolling restarts of real processes")
    struct RollingRestartTests {
        @Test("Every call succeeds under load, and a leader transfers leadership before it stops (T1, W1)", .slow)
        func rollingRestart() async throws {
            // The timeout is so long that a busy host does not cause further elections, after which calls would fail.
            let cluster = try await ProcessCluster.started(["raft.election": "1s..2s"])
            let told = try await Writers.run((0..<8).map { _ in try cluster.client(timeout: .seconds(5)) }) { writers in
                // This also restarts the current leader.
                for id in isProving ? cluster.ids + cluster.ids : cluster.ids {
                    try await writers.goOn()
                    try await cluster.stop(id)
                    try cluster.start(id)
                    try await waitUntil("node \(id) has every entry of the leader") {
                        let leader = try await cluster.leader()
                        let peers = try await cluster.status(of: leader)?.peers ?? []
                        return leader == id
                            || peers.contains { $0.id.rawValue == UInt64(id) && $0.state == "replicate" }
                    }
                }
            }
            try #require(told.failed.isEmpty)
            #expect(try await Set(cluster.client().list("w").keys) == Set(told.acknowledged.keys))
            #expect(cluster.ids.contains { cluster.log(of: $0).contains("leadership was transferred to node") })
        }
    }
}
