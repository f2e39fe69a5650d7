import RaftClient
import RaftCore
import RaftProof
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("Scenarios with real processes")
    struct ScenarioTests {
        @Test(
            "Each scenario holds with real processes (§5.2, §5.4, §6, §7, §8, D1, M3, M4, M6, M10, R1, S2, T1, V9, W1)",
            .slow,
            arguments: isProving ? Scenario.all : [.loseTheLeader])
        func scenario(_ scenario: Scenario) async throws {
            let cluster = try await ProcessScenarioCluster(spares: scenario.needsSpares ? 3 : 0)
            do {
                #expect(try await scenario.run(on: cluster, seed: UInt64.random(in: 0 ... .max)).answered > 100)
            } catch {
                try await cluster.shutdown()
                throw error
            }
            let lostBytes = try await cluster.shutdown()
            // If the cut link lost no messages, the scenario tested nothing.
            if scenario.cutsLinks { #expect(lostBytes > 1000) }
        }

        @Test("A scenario with real processes detects stale reads", .enabled(if: isProving))
        func staleReaders() async throws {
            let cluster = try await ProcessScenarioCluster(readerConsistency: .stale)
            let failure = await #expect(throws: ScenarioFailure.self) {
                try await Scenario.partitionTheLeaderAway.run(on: cluster, seed: 11)
            }
            try await cluster.shutdown()
            #expect(failure?.kind == .notLinearizable, "\(String(describing: failure))")
        }
    }
}
