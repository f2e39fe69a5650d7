import RaftCore
import RaftMembership
import RaftProof
import RaftSimulation
import Testing

/// Simulates whole clusters in this process. `make prove` runs many more seeds with `raft-check`.
@Suite("Simulated clusters")
struct SimulationTests {
    @Test("Each run of a seed is the same, bit for bit", arguments: [1, 7] as [UInt64])
    func replay(seed: UInt64) throws {
        let first = try SeedRun.run(seed, requirements: .short)
        let second = try SeedRun.run(seed, requirements: .short)
        #expect(first.fingerprint == second.fingerprint && first.events == second.events)
        #expect(first.fingerprint != (try SeedRun.run(seed + 1, requirements: .short)).fingerprint)
    }

    /// Seeds that failed once, each with a rare combination of events that takes thousands of seeds to find.
    ///
    /// In two of them a node was wrong: 9002885 (members were added in entries that it cannot read, D3) and 9204549 (a
    /// witness forgot a call, W1). In the others, a property was stricter than its rule:
    /// - a removed node had made a request before it knew of its removal (V12);
    /// - a vote became durable together with later entries from the leader of the same term (V4);
    /// - a full disk still had entries that a leader had cut (V4, D4);
    /// - a candidate campaigned while its repair was on the way to a disk that hangs (D3);
    /// - a state machine was restored from corrupt bytes, and discarded before it was used (S2);
    /// - an answer belonged to a pre-vote from before the candidate's restart (V4);
    /// - a promise waited for the disk while a later leader was heard (R4).
    @Test(
        "Seeds that once failed still pass",
        arguments: [
            9_002_885, 9_204_549, 8_017_717, 8_030_844, 9_103_439, 9_307_565, 9_407_055, 9_416_349, 9_429_965, 206, 244,
        ] as [UInt64])
    func failedOnce(seed: UInt64) throws {
        #expect(throws: Never.self) { try SeedRun.run(seed, requirements: .short, isStored: false) }
    }

    @Test("Wiped founders and restored backups cause no split brain while a survivor is connected (M9, M10, M12)")
    func bootstraps() throws {
        var outcomes: Set<String> = []
        for seed: UInt64 in 1...60 { outcomes.formUnion(try SeedRun.run(seed, of: .bootstrap).counts.keys) }
        #expect(outcomes == Set(BootstrapSimulation.Outcome.allCases.map(\.rawValue)))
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
        (.wipeWithMark, .newIncarnation), (.wipeWithMark, .outdatedIncarnation), (.rollbackWithMark, .refusedByPeer),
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
            plan.faults[6].kind = kind
            let simulation = try Simulation(plan, workload: RegisterWorkload(keys: 2), requirements: .short)
            coverage.merge(try simulation.run().coverage)
        }
        #expect(coverage[saying] > 0, "\(kind)")
    }
}
