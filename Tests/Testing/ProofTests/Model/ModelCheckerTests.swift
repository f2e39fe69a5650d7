import RaftCore
import RaftProof
import TestHelpers
import Testing

/// Small explorations. `make prove` and `make model` run larger ones with `raft-check`.
@Suite("The model checker", .enabled(if: isProving))
struct ModelCheckerTests {
    @Test("Every property holds over two elections, a conflicting suffix and its repair, with three nodes")
    func reach() throws {
        let report = try explore("led", within: ModelBudget(terms: 1, entries: 1), depth: 13)
        expectSound(report, with: [.twoElections, .conflictingSuffix, .repair, .commit, .proposal, .stepDown])
        #expect(report.limit == .depth && report.depth == 13)
    }

    @Test("Every property holds in each root, and within a few events of it", arguments: [2, 3])
    func roots(nodes: Int) throws {
        for root in ModelRoot.all(nodes: nodes) {
            let budget = ModelBudget(
                terms: 2, entries: 1, losses: 1, duplicates: 1, crashes: 1, heartbeats: 1, reads: 1)
            let report = try explore(root.name, nodes: nodes, within: budget, depth: nodes == 2 ? 7 : 5)
            expectSound(report)
            #expect(report.distinct > 10)
        }
    }

    @Test("Crashes, lost writes, reordered, duplicated and lost messages violate no property, and neither do reads")
    func trouble() throws {
        let crashes = try explore("led", nodes: 2, within: ModelBudget(terms: 1, entries: 1, crashes: 1), depth: 9)
        expectSound(crashes, with: [.crash, .lostWrite, .outOfOrderCompletion])
        let budget = ModelBudget(terms: 1, losses: 1, duplicates: 1, heartbeats: 2, reads: 1)
        let reads = try explore("led", nodes: 2, within: budget, depth: 9) { $0.inFlight = 1 }
        expectSound(reads, with: [.readAnswered, .readFailed, .duplicateDelivery, .loss])
    }

    @Test("Reads on followers are linearizable, also across a crash and under a leader that was replaced (R7, R9)")
    func followerReads() throws {
        let budget = ModelBudget(terms: 0, entries: 1, duplicates: 1, crashes: 1, reads: 2)
        let pipelined = try explore("led", nodes: 2, within: budget, depth: 7) {
            $0.readsAtFollowers = true
            $0.auditsIdentity = true
        }
        expectSound(pipelined, with: [.followerReadAnswered, .crash, .commit])
        let deposed = try explore("deposed", within: ModelBudget(terms: 0, heartbeats: 1, reads: 1), depth: 8) {
            $0.readsAtFollowers = true
        }
        expectSound(deposed, with: [.followerReadAnswered])
    }

    @Test("Every property holds while members are added, removed and replaced, with a crash (M1, M2, M3, M6)")
    func membership() throws {
        for root in ["add", "remove", "replace"] {
            let report = try explore(root, within: ModelBudget(terms: 0, crashes: 1, changes: 1), depth: 30) {
                $0.maximumStates = 30_000
            }
            expectSound(report, with: [.crash])
        }
        for root in ["add", "remove", "replace"] {
            let report = try explore(root, within: ModelBudget(terms: 0, changes: 1), depth: 40)
            expectSound(report, with: [.jointEntered, .jointLeft])
        }
    }

    @Test("Every property holds during leadership transfers, even if messages are lost or late (T1, T2)")
    func transfer() throws {
        let report = try explore("led", within: ModelBudget(terms: 0, entries: 1, transfers: 1), depth: 12)
        expectSound(report, with: [.transfer, .twoElections])
    }

    @Test(
        "Lost data is detected, unknown entries stop a node, and former incarnations are ignored (L3, L13, M7)"
    )
    func unusualMessages() throws {
        let amnesia = try explore(
            "led", within: ModelBudget(terms: 0, entries: 0, heartbeats: 1, amnesias: 1), depth: 6)
        expectSound(amnesia, with: [.amnesia, .suspect])
        let unusualMessages = try explore(
            "led", within: ModelBudget(terms: 1, entries: 1, unusualMessages: 1), depth: 6)
        expectSound(unusualMessages, with: [.unknownKind, .emptyRequest])
    }

    @Test("All states of two nodes without faults are explored")
    func exhausted() throws {
        let report = try explore("empty", nodes: 2, within: ModelBudget(terms: 1, entries: 1), depth: 200)
        #expect(report.limit == .exhausted && report.counterexample == nil)
        #expect(report.count(of: .commit) > 0)
    }

    @Test("The reductions change only the number of states, not what is found")
    func reductions() throws {
        let budget = ModelBudget(terms: 2, entries: 1)
        let reduced = try explore("empty", within: budget, depth: 9)
        let whole = try explore("empty", within: budget, depth: 9) { $0.reducesSymmetry = false }
        // The three nodes are interchangeable, so almost every state occurs in six variants.
        #expect(whole.distinct > 4 * reduced.distinct && whole.distinct <= 6 * reduced.distinct)
        let remembering = try explore("empty", within: budget, depth: 9) { $0.forgetsDeadMessages = false }
        #expect(remembering.distinct >= reduced.distinct)
        for report in [reduced, whole, remembering] { #expect(report.counterexample == nil) }
        for position in reduced.landmarks.indices {
            #expect((reduced.landmarks[position] > 0) == (whole.landmarks[position] > 0))
            #expect((reduced.landmarks[position] > 0) == (remembering.landmarks[position] > 0))
        }
    }

    @Test("Node states that count as equal behave alike at every next event")
    func identity() throws {
        let budgets = [
            ModelBudget(terms: 2, entries: 1, duplicates: 1, crashes: 1, heartbeats: 1),
            ModelBudget(terms: 1, entries: 1, heartbeats: 2, reads: 1),
        ]
        for (root, budget) in zip(["suffix", "led"], budgets) {
            let report = try explore(root, nodes: 2, within: budget, depth: 7) { $0.auditsIdentity = true }
            expectSound(report)
            #expect(report.audits > 1000)
        }
    }

    @Test("A limit on the number of states ends an exploration, and the report says so")
    func cap() throws {
        let report = try explore("led", within: ModelBudget(terms: 2, entries: 1), depth: 30) { $0.maximumStates = 500 }
        #expect(report.limit == .states && report.distinct == 500)
    }

    #if TestBuild
    @Test("A counterexample names the root, each event and the rule")
    func counterexample() throws {
        let trial = try #require(MutationCatalogue.modelled[.compareLogsByIndex])
        let text = try #require(try trial.run(.compareLogsByIndex).counterexample).description
        #expect(text.hasPrefix("from stale (node 1 has three entries"))
        #expect(text.contains("  1. the election timeout of node 1 passes"))
        #expect(text.contains("violated: leader completeness (§5.4)"))
    }

    @Test("Every mutation of a safety rule has a check that must detect it")
    func catalogue() {
        for rule in Mutation.allCases where rule.isSafety {
            let check = MutationCatalogue.modules[rule] ?? ""
            // These tests of LMDB check the files that a failure leaves, as the conformance suite does.
            let checksFiles = ["RaftStorageLMDBTests.WriteAheadLogTests", "RaftStorageLMDBTests.SwitchTests"]
            #expect(
                MutationCatalogue.simulated.contains(rule) || MutationCatalogue.modelled[rule] != nil
                    || check.contains("conformance, ") || checksFiles.contains(check),
                "\(rule) (\(rule.rule))")
        }
        for rule in Mutation.allCases {
            let isAsked =
                MutationCatalogue.simulated.contains(rule) || MutationCatalogue.modelled[rule] != nil
                || MutationCatalogue.tested[rule] != nil || MutationCatalogue.modules[rule] != nil
            #expect(isAsked, "nothing looks for \(rule)")
        }
    }
    #endif
}
