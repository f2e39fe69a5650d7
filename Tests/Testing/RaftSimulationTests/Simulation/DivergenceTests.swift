import RaftCore
import RaftMembership
import RaftSupervisor
import TestHelpers
import Testing

@testable import RaftProof
@testable import RaftSimulation

@Suite("Diverged states in simulated clusters")
struct DivergenceTests {
    private typealias Cluster = SimulatedCluster<RegisterMachine>

    private let second: UInt64 = 1_000_000_000
    private let command = RegisterMachine.Command.write(key: 0, value: 1)

    @Test("A state that has diverged since the last comparison is not kept (H9)", .slow)
    func staleChoice() throws {
        _ = try DivergenceSimulation(seed: 1, options: RaftOptions(), story: .staleChoice).run()
    }

    @Test("Without a majority, one of two lagging voters loses its state, and saves it first (H4, H10)", .slow)
    func twoLeftBehind() throws {
        _ = try DivergenceSimulation(seed: 1, options: RaftOptions(), story: .twoLeftBehind).run()
    }

    /// Returns a cluster whose leader has diverged. If it has followers, the alarm is raised.
    private func startDiverged(voters: Int) throws -> (cluster: Cluster, victim: SimulatedNode) {
        var options = ClusterOptions()
        options.nodes = voters
        options.raft.healthLimit = .seconds(3)
        options.raft.logRetained = 0
        options.raft.logPinned = 0
        let cluster = try Cluster(options, seed: 1) { RegisterMachine() }
        let properties = cluster.core.properties
        try cluster.run(for: 2 * second)
        let victim = try #require(cluster.leader)
        properties.divergence.diverge(victim, after: properties.lastCommitted, repeats: true)
        try cluster.run(for: 2 * second)
        victim.process?.raft?.beginComparison(isScrub: false)
        try cluster.run(for: 3 * second)
        try #require(properties.divergence.wasAlarmInTime == (voters > 1))
        return (cluster, victim)
    }

    @Test("Phase 3 ends with the correct state of two, which the operator keeps (H4)", .slow)
    func correctChoice() throws {
        let (cluster, _) = try startDiverged(voters: 2)
        try Phases.run(on: cluster, writing: command)
        #expect(cluster.core.properties.divergence.flawed.isEmpty)
    }

    @Test("Phase 3 fails if all members end wrong and healthy after an alarm (H4)", .slow)
    func wrongChoice() throws {
        let (cluster, victim) = try startDiverged(voters: 2)
        try cluster.callLeader(.keepState(of: victim.id))
        let violation = #expect(throws: Violation.self) { try Phases.run(on: cluster, writing: command) }
        #expect(violation?.what.contains("all members end with a wrong state") == true)
    }

    @Test("A wrong state that no alarm could have shown is a named exception (H4)", .slow)
    func unnoticed() throws {
        let (cluster, _) = try startDiverged(voters: 1)
        try Phases.run(on: cluster, writing: command)
        #expect(cluster.core.counts[PhaseException.unnoticedDivergence.rawValue] == 1)
    }

    @Test("A loss that was once hidden excuses no later outage (Q1)", .slow)
    func earlierHiddenLoss() throws {
        var options = ClusterOptions()
        options.raft.healthLimit = .seconds(3)
        let cluster = try Cluster(options, seed: 1) { RegisterMachine() }
        let core = cluster.core
        try cluster.run(for: 2 * second)
        core.hiddenLosses = [try #require(core.nodes[0].member)]
        for node in core.nodes[1...] { node.isRollbackPending = true }
        let violation = #expect(throws: Violation.self) { try Phases(of: cluster).runRecovery() }
        #expect(violation?.property == "liveness")
    }
}
