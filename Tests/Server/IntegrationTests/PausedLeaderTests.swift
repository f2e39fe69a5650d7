import Foundation
import RaftClient
import RaftCore
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("A paused leader")
    struct PausedLeaderTests {
        /// The scenarios only have linearizable reads. A lease depends on a clock that goes on during the pause.
        @Test(
            "A leader that was paused while another one wrote never returns the old value under its lease (R4)", .slow)
        func pausedLeader() async throws {
            let cluster = try await ProcessCluster.started()
            for round in 1...(isProving ? 5 : 1) {
                let old = try await cluster.leader()
                let client = try cluster.client()
                _ = try await client.put("x", "old \(round)")
                // Some connections and queries reach the paused leader before it continues, and more follow shortly
                // after.
                let sleeper = try cluster.client([old], followsLeader: false, timeout: .seconds(5))
                #expect(try await sleeper.get("x", consistency: .lease) == "old \(round)")
                try cluster.process(old).signal(SIGSTOP)
                let others = cluster.ids.filter { $0 != old }
                try await cluster.leader(among: others)
                let writer = try cluster.client(others)
                _ = try await writer.put("x", "new \(round)")
                try await withThrowingTaskGroup(of: String?.self) { group in
                    // The tasks of the group start immediately, so that the queries are in the socket when the leader
                    // continues.
                    for _ in 0..<16 { group.addTask { try? await sleeper.get("x", consistency: .lease) } }
                    _ = try await cluster.status(of: others[0])
                    try cluster.process(old).signal(SIGCONT)
                    for _ in 0..<16 { group.addTask { try? await sleeper.get("x", consistency: .lease) } }
                    for try await answer in group {
                        #expect(answer == nil || answer == "new \(round)", "a stale answer in round \(round)")
                    }
                }
                let last = try cluster.client()
                #expect(try await last.get("x") == "new \(round)")
            }
        }
    }
}
