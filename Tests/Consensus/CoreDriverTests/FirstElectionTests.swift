@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

@Suite("Commands before the first election")
struct FirstElectionTests {
    /// Returns a node that has just formed a cluster of three, after it has run alone for 20 election timeouts.
    private func formLate() throws -> DriverBench {
        let bench = try DriverBench(Membership(), cluster: nil)
        let end = bench.environment.now() + 20 * bench.engine.options.electionTimeout.upperBound
        bench.driver.submit(.bootstrap([1: ["memory:1"], 2: ["memory:2"], 3: ["memory:3"]]) { _ in })
        bench.settle()
        while bench.environment.now() < end {
            bench.ring()
        }
        let nonce = try #require(bench.engine.formation?.nonce)
        for peer: UInt64 in [2, 3] {
            bench.receive(.formationAnswer(FormationAnswer(nonce: nonce, cluster: nil)), from: peer)
        }
        bench.settle()
        try #require(bench.engine.membership.voters.count == 3)
        return bench
    }

    @Test("A command waits for the first leader, however long the formation has taken (M9, W9)")
    func waits() throws {
        let bench = try formLate()
        bench.propose(1)
        bench.settle()
        #expect(bench.proposals.errors.isEmpty)
        #expect(bench.driver.load.proposals == 1)
    }

    @Test("Founders that have just answered are not called silent (M9, W1)")
    func foundersAreHeard() throws {
        let bench = try formLate()
        bench.propose(1, mayForward: false)
        bench.settle()
        #expect(bench.proposals.errors.map(\.message) == ["no leader is known at the moment: retry"])
    }
}
