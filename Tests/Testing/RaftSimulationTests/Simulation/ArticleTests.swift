import RaftProof
import RaftSimulation
import TestHelpers
import Testing

/// The guide "Scenarios".
@Suite("The article about scenarios")
struct ArticleTests {
    @Test("Its examples run", .slow)
    func examples() async throws {
        let scenario = Scenario("Lose two followers, one after the other") { run in
            for follower in run.others(than: try await run.leader()).prefix(2) {
                try await run.cluster.kill(follower)
                try await run.serves("without node \(follower)")
                try await run.cluster.start(follower)
                try await run.catchesUp(follower)
            }
        }
        for seed in 1...5 as ClosedRange<UInt64> { try await scenario.simulate(seed: seed) }

        let cluster = try SimulatedScenarioCluster(seed: 7)
        for node in cluster.nodes { try await cluster.start(node) }
        try cluster.slowDisk(of: try await cluster.leader(), by: .seconds(1))
        try cluster.pass(.seconds(60))
    }
}
