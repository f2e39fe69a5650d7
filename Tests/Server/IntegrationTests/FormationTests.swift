import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("Forming a cluster of real processes")
    struct FormationTests {
        @Test(
            "Two of three nodes that come back empty do not form a second cluster, and say why (M9)", .slow,
            arguments: isProving ? [[1, 2], [2, 3], [1, 3]] : [[1, 3]])
        func twoOfThreeEmpty(empty: [Int]) async throws {
            let cluster = try await ProcessCluster.started()
            let client = try cluster.client()
            _ = try await client.put("a", "1")
            let intact = try #require(cluster.ids.first { !empty.contains($0) })
            // Two nodes are enough to form the cluster. The third one learns of it soon after.
            let identity = try await poll("node \(intact) belongs to a cluster") {
                try await cluster.status(of: intact)?.cluster
            }

            for id in empty {
                cluster.kill(id)
                // An empty volume has no mark. With its mark, the node would not start (M10).
                try cluster.moveData("\(id)", to: "lost-\(id)")
            }
            for id in empty { try cluster.start(id) }
            for id in empty {
                try await waitUntil("node \(id) says why it forms no cluster") {
                    cluster.log(of: id).contains("raft.formation.rejected")
                }
                #expect(cluster.log(of: id).contains("node \(intact)") && cluster.log(of: id).contains("\(identity)"))
                let status = try await cluster.wait(for: id)
                #expect(status.cluster == nil && status.role != .leader)
            }
            // The node that still has its data cannot serve alone, and reports that.
            #expect(try await cluster.status(of: intact)?.cluster == identity)
            let patient = try cluster.client(timeout: .milliseconds(300))
            await #expect(throws: (any Error).self) { try await patient.get("a") }
        }
    }
}
