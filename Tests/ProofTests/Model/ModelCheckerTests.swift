import RaftCore
import RaftProof
import Testing

/// Small explorations in a debug build. `make test` runs larger ones in a release build.
@Suite("The model checker")
struct ModelCheckerTests {
    @Test("Every property holds over two elections, a conflicting suffix and its repair, with three nodes")
    func reach() throws {
        let report = try explore("led", within: ModelBudget(terms: 1, entries: 1), depth: 13)
        #expect(report.counterexample == nil, "\(report.counterexample?.description ?? "")")
        #expect(report.limit == .depth && report.depth == 13)
        for landmark in [ModelLandmark.twoElections, .conflictingSuffix, .repair, .commit, .proposal, .stepDown] {
            #expect(report.count(of: landmark) > 0, "no state with \(landmark.name)")
        }
    }

    @Test("Every property holds in each root, and within a few events of it", arguments: [2, 3])
    func roots(nodes: Int) throws {
        for root in ModelRoot.all(nodes: nodes) {
            let budget = ModelBudget(
                terms: 2, entries: 1, losses: 1, duplicates: 1, crashes: 1, heartbeats: 1, reads: 1)
            let report = try explore(root.name, nodes: nodes, within: budget, depth: nodes == 2 ? 7 : 5)
            #expect(report.counterexample == nil, "\(report.counterexample?.description ?? "")")
            #expect(report.distinct > 10)
        }
    }

    @Test("Crashes, lost writes, reordered, duplicated and lost messages violate no property, and neither do reads")
    func trouble() throws {
        let crashes = try explore("led", nodes: 2, within: ModelBudget(terms: 1, entries: 1, crashes: 1), depth: 9)
        #expect(crashes.counterexample == nil, "\(crashes.counterexample?.description ?? "")")
        #expect(crashes.count(of: .crash) > 0 && crashes.count(of: .lostWrite) > 0)
        #expect(crashes.count(of: .outOfOrderCompletion) > 0)
        let budget = ModelBudget(terms: 1, losses: 1, duplicates: 1, heartbeats: 2, reads: 1)
        let reads = try explore("led", nodes: 2, within: budget, depth: 9) { $0.inFlight = 1 }
        #expect(reads.counterexample == nil, "\(reads.counterexample?.description ?? "")")
        for landmark in [ModelLandmark.readAnswered, .readFailed, .duplicateDelivery, .loss] {
            #expect(reads.count(of: landmark) > 0, "no state with \(landmark.name)")
        }
    }

    @Test("Every property holds while members are added, removed and replaced, with a crash (M1, M2, M3, M6)")
    func membership() throws {
        for root in ["add", "remove", "replace"] {
            let report = try explore(root, within: ModelBudget(terms: 0, crashes: 1, changes: 1), depth: 30) {
                $0.maximumStates = 30_000
            }
            #expect(report.counterexample == nil, "\(report.counterexample?.description ?? "")")
            #expect(report.count(of: .crash) > 0)
        }
        for root in ["add", "remove", "replace"] {
            let report = try explore(root, within: ModelBudget(terms: 0, changes: 1), depth: 40)
            #expect(report.counterexample == nil, "\(report.counterexample?.description ?? "")")
            for landmark in [ModelLandmark.jointEntered, .jointLeft] {
                #expect(report.count(of: landmark) > 0, "no state of \(root) with \(landmark.name)")
            }
        }
    }

    @Test("Every property holds during handovers, even if messages are lost or late (T1, T2)")
    func transfer() throws {
        let report = try explore("led", within: ModelBudget(terms: 0, entries: 1, transfers: 1), depth: 12)
        #expect(report.counterexample == nil, "\(report.counterexample?.description ?? "")")
        #expect(report.count(of: .transfer) > 0 && report.count(of: .twoElections) > 0)
    }

    @Test(
        "Lost data is detected, unknown entries stop a node, and former incarnations are ignored (L3, L13, M7)"
    )
    func unusualMessages() throws {
        let amnesia = try explore(
            "led", within: ModelBudget(terms: 0, entries: 0, heartbeats: 1, amnesias: 1), depth: 6)
        #expect(amnesia.counterexample == nil, "\(amnesia.counterexample?.description ?? "")")
        #expect(amnesia.count(of: .amnesia) > 0 && amnesia.count(of: .suspect) > 0)
        let unusualMessages = try explore(
            "led", within: ModelBudget(terms: 1, entries: 1, unusualMessages: 1), depth: 6)
        #expect(unusualMessages.counterexample == nil, "\(unusualMessages.counterexample?.description ?? "")")
        for landmark in [ModelLandmark.unknownKind, .emptyRequest] {
            #expect(unusualMessages.count(of: landmark) > 0, "no state with \(landmark.name)")
        }
    }

    @Test("All states of two nodes without faults are explored")
    func exhausted() throws {
        let report = try explore("empty", nodes: 2, within: ModelBudget(terms: 1, entries: 1), depth: 200)
        #expect(report.limit == .exhausted && report.counterexample == nil)
        #expect(report.count(of: .commit) > 0)
    }

    @Test("Two explorations count the same states")
    func repeats() throws {
        let budget = ModelBudget(terms: 2, entries: 1, crashes: 1)
        let first = try explore("suffix", within: budget, depth: 7)
        let second = try explore("suffix", within: budget, depth: 7)
        #expect(first.states == second.states && first.distinct == second.distinct)
        #expect(first.landmarks == second.landmarks)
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
            #expect(report.counterexample == nil, "\(report.counterexample?.description ?? "")")
            #expect(report.audits > 1000)
        }
    }

    @Test("A limit on the number of states ends an exploration, and the report says so")
    func cap() throws {
        let report = try explore("led", within: ModelBudget(terms: 2, entries: 1), depth: 30) { $0.maximumStates = 500 }
        #expect(report.limit == .states && report.distinct == 500)
    }

    #if TestBuild
        @Test(
            "The model checker detects each rule that is broken on purpose",
            arguments: [
                Mutation.compareLogsByIndex, .commitUnverified, .lateRoundConfirms, .skipUnknownKind,
                .acceptSuperseded, .adoptTermOnPreVote, .grantVoteBeforePersist, .requestVotesBeforePersist,
                .sendEarlyToWitness, .sendBodiesToWitness, .campaignAsWitness, .transferToWitness, .readAtWitness,
                .mixCopies, .acknowledgeUninstalled, .restoreBeforeDurable, .installOldSnapshot,
                .forgetCompactedConfiguration,
            ])
        func canary(rule: Mutation) throws {
            let verdict = try #require(MutationCatalogue.explore(rule), "\(rule) (\(rule.rule)) survives")
            #expect(!verdict.isBlind)
        }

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
                #expect(
                    MutationCatalogue.simulated.contains(rule) || MutationCatalogue.modelled[rule] != nil
                        // The tests of the write-ahead log check what a killed process leaves, as the conformance suite
                        // does.
                        || MutationCatalogue.modules[rule].map {
                            $0.contains("conformance, ") || $0.hasSuffix("WriteAheadLogTests")
                        }
                            == true,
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
