import RaftCore
import RaftMembership
import RaftProof
import RaftSimulation
import TestHelpers
import Testing

/// Runs every scenario in simulations with many seeds. All properties are checked after each step.
@Suite("Simulated scenarios")
struct SimulatedScenarioTests {
    @Test(
        "Each scenario holds in simulations (§5.2, §5.4, §6, §7, §8, M3, M4, M6, M10, R1, S2, T1, V9, W1)", .slow,
        arguments: isProving ? Scenario.all : [.partAndPauseTheLeader, .growAndShrink, .compactUnderLoad])
    func scenario(_ scenario: Scenario) async throws {
        for seed in UInt64(1)...(isProving ? 6 : 1) {
            let report = try await scenario.simulate(seed: seed)
            #expect(report.answered > 100 && report.elections > 0, "seed \(seed): \(report)")
        }
    }

    @Test(
        "Each run of a seed gives the same history, bit for bit", .slow,
        arguments: [Scenario.restartAllAtOnce]
            + (isProving ? [.partAndPauseTheLeader, .compactUnderLoad, .emptyOneDisk] : []))
    func replay(_ scenario: Scenario) async throws {
        let first = try await run(scenario, seed: 21)
        let second = try await run(scenario, seed: 21)
        #expect(first.history == second.history && first.fingerprint == second.fingerprint)
        #expect(first.history.count > 100)
        #expect(try await run(scenario, seed: 22).history != first.history)
    }

    private func run(
        _ scenario: Scenario, seed: UInt64
    ) async throws -> (history: [ScenarioRecord], fingerprint: UInt64) {
        let cluster = try SimulatedScenarioCluster(seed: seed)
        try await scenario.run(on: cluster, load: cluster.quietLoad)
        return (cluster.history.records, cluster.fingerprint)
    }

    @Test("A scenario fails in simulated time if the cluster cannot serve, and the failure names scenario and seed")
    func standstill() async throws {
        let cluster = try SimulatedScenarioCluster(seed: 4, timeout: .seconds(2))
        let failure = await #expect(throws: ScenarioFailure.self) {
            try await Scenario("No node hears another") { run in
                for source in run.nodes {
                    for target in run.others(than: source) { try await run.cluster.cut(from: source, to: target) }
                }
            }.run(on: cluster, load: cluster.quietLoad)
        }
        #expect(failure?.message.contains("serves at the end") == true, "\(String(describing: failure))")
        #expect(
            failure?.kind == .overdue && failure?.message.contains("seed: 4") == true, "\(String(describing: failure))")
        #expect(failure?.message.contains("No node hears another") == true)
    }

    @Test("A scenario detects an unnecessary election after a transfer (T1)")
    func needlessElection() async throws {
        let failure = try await failure(of: .leadershipTransfer) { cluster in
            var looks = 0
            cluster.tamperLeaders = { leaders in
                looks += 1
                guard looks > 1 else { return leaders }
                var more = leaders
                for term in 1001...1020 as ClosedRange<UInt64> { more[Term(term)] = [1] }
                return more
            }
        }
        #expect(failure?.kind == .needlessElection, "\(String(describing: failure))")
    }

    @Test("A scenario detects an acknowledged write that is missing, and a rejected one that is there (W1)", .slow)
    func ledger() async throws {
        let missing = try await failure(of: .loseTheLeader) { cluster in
            cluster.addRecord = { written in
                var record = written
                record.operation = .put("\(ScenarioLoad.ledgerPrefix)lost", "value")
                return record
            }
        }
        #expect(missing?.kind == .lostWrite && missing?.message.contains("was acknowledged") == true)
        let present = try await failure(of: .loseTheLeader) { cluster in
            cluster.addRecord = { written in
                var record = written
                record.outcome = .rejected("not true")
                return record
            }
        }
        #expect(present?.kind == .lostWrite && present?.message.contains("was rejected") == true)
    }

    @Test("A scenario detects a stale read")
    func staleRead() async throws {
        let failure = try await failure(of: .loseTheLeader) { cluster in
            cluster.addRecord = { written in
                ScenarioRecord(
                    process: 99, operation: .get(written.operation.key), outcome: .value(nil),
                    invoked: written.returned + 1, returned: written.returned + 2)
            }
        }
        #expect(failure?.kind == .notLinearizable, "\(String(describing: failure))")
    }

    @Test("A scenario detects two leaders of one term (§5.2)")
    func twoLeaders() async throws {
        let failure = try await failure(of: .loseTheLeader) { $0.tamperLeaders = { $0.mapValues { _ in [1, 2] } } }
        #expect(failure?.kind == .twoLeaders, "\(String(describing: failure))")
    }

    @Test("A member that replaced another one is audited like every member (§5.4.3)")
    func newcomerDiverges() async throws {
        let failure = try await failure(of: .replaceEveryMember) { cluster in
            cluster.tamperContents = { node, contents in
                if node == 4 { contents["shared/0"] = "of its own" }
            }
        }
        #expect(failure?.kind == .diverged, "\(String(describing: failure))")
    }

    @Test("A scenario that needs spare nodes fails with that reason if the cluster has none")
    func noSpares() async throws {
        let cluster = try SimulatedScenarioCluster(seed: 1)
        let failure = await #expect(throws: ScenarioFailure.self) {
            try await Scenario.replaceEveryMember.run(on: cluster, load: cluster.quietLoad)
        }
        #expect(failure?.kind == .level, "\(String(describing: failure))")
    }

    private func failure(
        of scenario: Scenario, tampering: (TamperedCluster) -> Void
    ) async throws -> ScenarioFailure? {
        var options = ClusterOptions()
        options.spares = options.nodes
        let inner = try SimulatedScenarioCluster(seed: 5, options: options)
        let cluster = TamperedCluster(inner)
        tampering(cluster)
        return await #expect(throws: ScenarioFailure.self) {
            try await scenario.run(on: cluster, load: inner.quietLoad)
        }
    }

    #if TestBuild
    static let planted: [(Mutation, Scenario, ScenarioFailure.Kind)] = [
        (.readWithoutRound, .partAndPauseTheLeader, .notLinearizable),
        (.leadWithoutQuorum, .partitionTheLeaderAway, .property),
        (.acknowledgeBeforeDurable, .restartAllAtOnce, .property),
        (.grantVoteBeforePersist, .loseTheLeader, .property),
        (.applyTwice, .followerCannotReachLeader, .property),
        (.forgetVoteOnStepDown, .leaderCannotReachFollower, .property),
        (.leadFromOutside, .replaceEveryMember, .property),
        (.forgetDeparting, .growAndShrink, .property),
        (.transferToLaggard, .leadershipTransfer, .property),
        (.acknowledgeUninstalled, .compactUnderLoad, .property),
        (.leaveReturnedOut, .emptyOneDisk, .overdue),
    ]

    @Test(
        "The scenarios detect rules that are broken on purpose (R1, V1, V3, V9, L10, C4, M4, M6, M10, S2, T1)",
        .enabled(if: Mutation.hasSwitches), arguments: planted.indices)
    func switches(position: Int) async throws {
        let (rule, scenario, kind) = Self.planted[position]
        for seed in UInt64(1)...20 {
            var options = ClusterOptions.scenario(seed: seed)
            options.raft.mutation = rule
            do {
                try await scenario.simulate(seed: seed, options: options)
            } catch let failure as ScenarioFailure {
                #expect(failure.kind == kind, "\(failure)")
                #expect(failure.message.contains("scenario: \(scenario.name); seed: \(seed)"), "\(failure)")
                return
            }
        }
        Issue.record("\(rule) is not noticed by twenty seeds of “\(scenario)”")
    }
    #endif
}
