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

    /// Seeds that failed once, each with a rare combination of events that takes thousands of seeds to find.
    ///
    /// In 9002885 a node was wrong (members were added in entries that it cannot read, D3). In the others, a property
    /// was stricter than its rule:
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
            9_002_885, 8_017_717, 8_030_844, 9_103_439, 9_307_565, 9_407_055, 9_416_349, 9_429_965, 206, 244,
        ] as [UInt64])
    func failedOnce(seed: UInt64) throws {
        #expect(throws: Never.self) { try SeedRun.run(seed, requirements: .short, isStored: false) }
    }

    @Test(
        "Seeds of other workloads that once failed still pass",
        arguments: [
            // A node was wrong.
            (.bootstrap, 1_798_732_000_015),  // It claimed to serve with a full disk (H1).
            (.autopilot, 1_798_732_000_208),  // It gave up a removed member before the commit (M6).
            (.autopilot, 1_798_745_000_120),  // It swapped one of two voters (M13).
            (.autopilot, 1_798_749_000_016),  // It promoted a learner with a full disk (M13).
            (.releases, 1_798_748_000_700),  // It took a catch-up snapshot for its repair (H7).
            (.corruption, 1_798_757_000_076),  // It claimed writes while its quorum awaited a snapshot (H1).
            (.corruption, 1_798_762_000_060),  // It did so beside a voter with a full disk (H1).
            (.space, 1_798_761_000_264),  // It kept a leader in office whose reads it could not confirm (D3).
            (.library, 1_798_775_000_367),  // It wanted to send a snapshot to a peer whose disk had been full (D4).
            (.rollback, 1_798_775_000_000),  // It ignored its leader's rejection, for lack of a configuration (M10).
            (.idempotency, 1_798_775_000_056),  // It claimed to serve with a hung disk when commits resumed (H1).
            (.autopilot, 1_798_796_000_061),  // It kept a mark without a cluster after it had joined one (M10).
            (.autopilot, 1_798_802_000_534),  // It refused emptied data, though it had not joined yet (M10).
            (.keyvalue, 1_798_801_000_241),  // It waited for a hung restore on a voter that its quorum needed (H2).
            (.library, 1_798_814_000_374),  // It replaced the record of a lost snapshot with an earlier one (S8).
            (.rollback, 1_798_814_000_253),  // It rejected a replaced incarnation, and so could not tell it (M11).
            (.autopilot, 1_798_819_000_421),  // It demoted a voter with a full disk beside a dead one (M13, Q1).
            (.poison, 1_798_822_000_049),  // It took a no-op on a full disk for a proof that writes commit (H1).
            (.releases, 1_798_834_000_875),  // In quarantine, it purged what the only correct member lacked (H4).
            (.keyvalue, 1_798_838_000_670),  // After a pause, it renewed its lease with an old reply (R4).
            (.space, 1_798_844_000_003),  // Each vote that it denied postponed its own campaign (V16).
            (.keyvalue, 1_798_846_000_378),  // Though removed, it kept leading after a requested transfer (M4).
            (.autopilot, 1_798_886_630_039),  // On old data, it advised a recovery beside a working cluster (M10).
            // The simulator was wrong.
            (.idempotency, 1_798_886_630_034),  // It expected a commit while the quorum waited for a slow snapshot.
            (.idempotency, 1_798_862_846_700),  // It missed that one node's snapshot was still growing (M3).
            (.autopilot, 1_798_862_846_652),  // It missed that a peer had acknowledged the purged entries (S5).
            (.registers, 194),  // It expected a member to foresee five lost requests in a row (H1).
            (.idempotency, 1_798_833_000_404),  // It gave up on a snapshot in chunks of one byte, at 15 % loss (H2).
            (.registers, 1_798_826_000_104),  // It expected a member to know of a commit before any message (H1).
            (.space, 1_798_820_000_465),  // It expected a leader to step down at the instant of a new quorum (D5).
            (.releases, 1_798_817_000_545),  // It ran a commit inside a write of the mark, and trapped on the lock.
            (.autopilot, 1_798_814_000_255),  // It forgot the first of two transfers in one term (V9).
            (.releases, 1_798_812_000_083),  // It expected a halted member to restore its own snapshot (S2).
            (.idempotency, 1_798_795_000_292),  // It awaited a snapshot that was slower than the writes (M9).
            (.rollback, 1_798_781_000_787),  // It held a member to a claim of 70 ms after an election (H1).
            (.autopilot, 1_798_781_001_032),  // Its operator did not repeat a bootstrap that had failed (M9).
            (.space, 1_798_775_000_070),  // It added disk space before a node had noticed the shortage.
            (.join, 1_798_732_000_115),  // It expected too much of a small disk.
            (.releases, 1_798_732_000_204),  // It expected too much of a narrow link.
            (.idempotency, 1_798_733_000_617),  // It overlooked a snapshot in chunks of one byte.
            (.rollback, 1_798_742_000_022),  // It counted restored voters as lost that had caught up.
            (.corruption, 1_798_759_000_078),  // It counted a voter as lost that could be repaired.
            (.registers, 1_798_746_000_524),  // It took an empty database for foreign.
            (.space, 1_798_747_000_001),  // It added too little disk space.
            (.autopilot, 1_798_757_000_049),  // It let a hung disk complete a write.
            (.autopilot, 1_798_758_000_184),  // It left a spare out of an upgrade.
            (.corruption, 1_798_759_000_059),  // It expected lasting health despite a dead process's report.
            (.space, 1_798_763_000_124),  // It kept the session of a former member open.
            (.rollback, 1_798_770_000_626),  // It took a node that had just stopped itself for a running one.
        ] as [(SeedRun.WorkloadKind, UInt64)])
    func failedOnce(workload: SeedRun.WorkloadKind, seed: UInt64) {
        #expect(throws: Never.self) { try SeedRun.run(seed, of: workload, requirements: .short) }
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
