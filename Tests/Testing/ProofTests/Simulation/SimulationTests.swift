import RaftCore
import RaftMembership
import RaftProof
import RaftSimulation
import TestHelpers
import Testing

/// Simulates whole clusters in this process. `make prove` runs many more seeds with `raft-check`.
@Suite("Simulated clusters", .enabled(if: isProving))
struct SimulationTests {
    @Test("Each run of a seed is the same, bit for bit", arguments: [1, 7] as [UInt64])
    func replay(seed: UInt64) throws {
        let first = try SeedRun.run(seed, requirements: .short)
        let second = try SeedRun.run(seed, requirements: .short)
        #expect(first.fingerprint == second.fingerprint && first.events == second.events)
        #expect(first.fingerprint != (try SeedRun.run(seed + 1, requirements: .short)).fingerprint)
    }

    @Test("Wiped founders and restored backups cause no split brain while a survivor is connected (M9, M10, M12)")
    func bootstraps() throws {
        var outcomes: Set<String> = []
        for seed: UInt64 in 1...60 { outcomes.formUnion(try SeedRun.run(seed, of: .bootstrap).counts.keys) }
        #expect(outcomes.isSuperset(of: try #require(SeedRun.WorkloadKind.bootstrap.outcomes)))
    }

    @Test(
        "The autopilot uses all its rules, keeps the failure tolerance and one identity, and heals (M13, M14, N7)",
        arguments: [.autopilot, .discovery] as [SeedRun.WorkloadKind])
    func autopilot(workload: SeedRun.WorkloadKind) throws {
        let expected = workload.outcomes ?? SeedRun.WorkloadKind.autopilotRules
        var rules: Set<String> = []
        for seed: UInt64 in 1...60 where seed <= 8 || !rules.isSuperset(of: expected) {
            rules.formUnion(try SeedRun.run(seed, of: workload, requirements: .short).counts.keys)
        }
        #expect(rules.isSuperset(of: expected))
    }

    /// The coverage point that each kind of corruption must reach.
    static let corruptions: [(FaultKind, CoveragePoint)] = [
        (.rot, .rotRepaired), (.wipe, .newIncarnation), (.rollback, .newIncarnation),
        (.wipeWithMark, .newIncarnation), (.wipeWithMark, .outdatedIncarnation),
        (.rollbackWithMark, .restoredBehindAcknowledged), (.rollbackWithMark, .rejectedByPeer),
        (.rotUnnoticed, .rotRepaired), (.rotUnderRepair, .rotRepaired), (.rotStranded, .rotRepaired),
    ]

    @Test(
        "A node with emptied, old or corrupt data takes no part until it is repaired (M9, M10, M11, D3)",
        arguments: corruptions.indices)
    func corruption(position: Int) throws {
        let (kind, saying) = Self.corruptions[position]
        var coverage = Coverage()
        for seed: UInt64 in 1...24 where coverage[saying] == 0 {
            var options = ClusterOptions()
            options.nodes = 3
            var plan = SimulationPlan(seed: seed, options: options)
            // The corrupt node is needed for a quorum, so no other node may fail or leave.
            plan.faults.removeAll { Self.corruptions.map(\.0).contains($0.kind) || $0.kind == .changeMembership }
            plan.isOverBudget = false
            plan.faults[6].kind = kind
            let simulation = try Simulation(plan, workload: RegisterWorkload(keys: 2), requirements: .short)
            coverage.merge(try simulation.run().coverage)
        }
        #expect(coverage[saying] > 0, "\(kind)")
    }
}
