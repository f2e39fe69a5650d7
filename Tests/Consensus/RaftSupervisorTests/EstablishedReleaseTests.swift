import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore
@testable import RaftSupervisor

@Suite("Comparing releases")
struct EstablishedReleaseTests {
    @Test(
        "A new cluster records its release after 10 s, or as soon as a node is upgraded (H7)", arguments: [false, true])
    func first(isUpgraded: Bool) throws {
        var cluster = try AuditedCluster("vv")
        cluster.membership.audit = StateAudit()
        #expect(cluster.decide() == nil)
        if isUpgraded {
            cluster.upgrade(1, to: 2)
        } else {
            cluster.now += .seconds(10)
        }
        cluster.settle()
        #expect(cluster.audit.establishedRelease == 1)
    }

    @Test("The established release changes only when no voter may run it any more (H7)")
    func change() throws {
        var cluster = try AuditedCluster("vvvl")
        cluster.executables = [1: 2, 2: 2]
        cluster.settle()
        #expect(cluster.audit.establishedRelease == 1)
        cluster.offline = [3]
        cluster.executables[3] = 2
        cluster.settle()
        #expect(cluster.audit.establishedRelease == 1)
        cluster.offline = []
        cluster.compare("aaaa")
        #expect(cluster.audit.establishedRelease == 2)
    }

    @Test(
        "A release is not established if its last voter halts or diverges (H7)",
        arguments: ["bb-", "bba", "bb?", "bb!"])
    func lastVoter(states: String) throws {
        var cluster = try AuditedCluster()
        cluster.executables = [1: 2, 2: 2, 3: 2]
        cluster.halted = states == "bb-" ? [3] : []
        cluster.compare(states)
        #expect(cluster.audit.establishedRelease == 1)
        #expect(cluster.audit.verdicts.isEmpty)
        #expect(cluster.audit.isUndecided == (states == "bba"))
    }

    @Test("A release is not established while a split is undecided (H7)")
    func undecidedSplit() throws {
        var cluster = try AuditedCluster("vvvl")
        cluster.executables = [1: 2, 2: 2, 3: 2]
        cluster.membership.audit.isUndecided = true
        cluster.offline = [4]
        cluster.compare("bbb-")
        #expect(cluster.audit.establishedRelease == 1)
    }

    @Test(
        "An upgraded node that differs from the only old voter online waits for the third voter (C16, H7)",
        arguments: [("a-b", "aab", 3), ("x-a", "xaa", 1)] as [(String, String, NodeID)])
    func oneReference(before: String, after: String, diverged: NodeID) throws {
        var cluster = try AuditedCluster()
        cluster.upgrade(3, to: 2)
        cluster.offline = [2]
        cluster.compare(before)
        #expect(cluster.audit.isUndecided)
        #expect(cluster.audit.verdicts.isEmpty)
        #expect(cluster.decide(on: 3) == nil)
        cluster.offline = []
        cluster.compare(after)
        #expect(!cluster.audit.isUndecided)
        #expect(cluster.audit.verdicts.map(\.node) == [diverged])
        #expect((cluster.decide(on: 3) == .passProbation) == (diverged == 1))
    }

    @Test("A release that has diverged passes no later comparison, on any node, until an operator allows it (H7)")
    func blamed() throws {
        var cluster = try AuditedCluster("vvvll")
        cluster.upgrade(4, to: 2)
        cluster.compare("aaab")
        cluster.upgrade(5, to: 2)
        cluster.compare("aaaaa")
        #expect(cluster.audit.isQuarantined(4))
        #expect(cluster.decide(on: 5) == nil)
        let membership = cluster.membership
        cluster.membership.audit.clear(in: membership)
        cluster.settle()
        #expect(cluster.audit[4]?.phase == .repairing)
        cluster.install(on: 4)
        cluster.compare("aaaaa")
        #expect(cluster.audit.verdicts.isEmpty)
        #expect(cluster.decide(on: 5) == .passProbation)
    }

    @Test(
        "The established release quarantines only a minority, and no repair begins without a majority (C16, H7)",
        arguments: [
            ([3], "aaa", "..."), ([3], "aab", "..q"), ([3], "a?b", "..."), ([3], "--b", "..."),
            ([2], "aax", "..r"), ([1, 2], "aax", "undecided"), ([2, 3], "abb", "undecided"),
            ([2, 3], "-ab", "undecided"), ([3], "a-b", "undecided"), ([3], "axb", "undecided"),
        ] as [([NodeID], String, String)])
    func verdict(upgraded: [NodeID], states: String, expected: String) throws {
        #expect(try Self.verdicts(upgraded: upgraded, states) == expected)
    }

    /// Returns `q` for each member that is only quarantined, and `r` for each that is being repaired.
    private static func verdicts(upgraded: [NodeID], _ states: String, options: RaftOptions = RaftOptions()) throws
        -> String
    {
        var cluster = try AuditedCluster(options: options)
        for node in upgraded { cluster.upgrade(node, to: 2) }
        cluster.compare(states, isScrub: true)
        let phases = cluster.membership.voters.map { cluster.audit[$0]?.phase }
        if cluster.audit.isUndecided, cluster.audit.verdicts.isEmpty { return "undecided" }
        return phases.map { $0 == nil ? "." : $0 == .held ? "q" : "r" }.joined()
    }

    @Test("One old voter quarantines no second node, also if the first is offline (H7)")
    func secondQuarantine() throws {
        var cluster = try AuditedCluster()
        cluster.upgrade(3, to: 2)
        cluster.compare("aab")
        cluster.offline = [3]
        cluster.upgrade(2, to: 2)
        cluster.compare("ab-")
        #expect(!cluster.audit.isQuarantined(2))
    }

    @Test("Of two voters, the one that was rolled back waits for an operator (H7)")
    func twoVoters() throws {
        var cluster = try AuditedCluster("vv")
        cluster.upgrade(2, to: 2)
        cluster.compare("ab")
        cluster.upgrade(2, to: 1)
        cluster.compare("ab")
        #expect(cluster.audit[2]?.phase == .held)
    }

    @Test("A node that was rolled back and repaired is released beside a voter that cannot be compared (H7)")
    func rollbackBesideOtherFormat() throws {
        var cluster = try AuditedCluster()
        cluster.executables[2] = 2
        cluster.formats[2] = 1
        cluster.upgrade(3, to: 1)
        cluster.compare("abb")
        #expect(cluster.audit.isUndecided)
        cluster.keep(1, at: 11)
        cluster.copiedAt = [2: 12, 3: 12]
        cluster.compare("aba")
        #expect(cluster.audit.verdicts.map(\.phase) == [.released, .released])
    }

    /// Returns a cluster whose node 3 was quarantined for one release, and runs a new build with the wrong state.
    private static func reverted(options: RaftOptions = RaftOptions(), format: Int = 0) throws -> AuditedCluster {
        var cluster = try AuditedCluster(options: options)
        cluster.upgrade(3, to: 2)
        cluster.compare("aab")
        cluster.upgrade(3, to: 3)
        cluster.formats[3] = format
        cluster.compare("aab")
        return cluster
    }

    @Test(
        "A new build is repaired, and blamed only if it diverges after that (H7)",
        arguments: [("aaa", 0, nil), ("aab", 0, 3), ("aab", 1, nil)] as [(String, Int, UInt32?)])
    func newBuild(states: String, format: Int, blamed: UInt32?) throws {
        var cluster = try Self.reverted(format: format)
        #expect(cluster.audit[3]?.sources == [1, 2])
        cluster.install(on: 3)
        cluster.compare(states)
        #expect(cluster.audit[3]?.blamedRelease == blamed)
        #expect(cluster.audit[3]?.phase == (blamed == nil ? nil : .held))
    }

    @Test("A repair does not release a node that runs the blamed executable again (H7)")
    func blamedAgain() throws {
        var cluster = try Self.reverted()
        cluster.upgrade(3, to: 2)
        cluster.install(on: 3)
        cluster.compare("aaa")
        #expect(cluster.audit[3]?.phase == .held)
    }

    @Test("The last node of a nondeterministic release does not stop the rollout of its fix (H7)")
    func fix() throws {
        var cluster = try AuditedCluster()
        cluster.compare("abc")
        cluster.upgrade(2, to: 2)
        cluster.upgrade(3, to: 2)
        cluster.compare("add")
        #expect(cluster.audit.verdicts.isEmpty)
        #expect(cluster.decide(on: 3) == .endProbation)
        cluster.compare("ddd")
        #expect(cluster.audit.hasSplitReferences == nil)
    }

    @Test("A node on probation that differs from the references stays unready without a verdict (H7)")
    func heldWithoutVerdict() throws {
        var cluster = try AuditedCluster()
        cluster.executables[2] = 2
        cluster.upgrade(3, to: 2)
        cluster.compare("abb")
        #expect(cluster.decide(on: 3) == nil)
        cluster.now += .seconds(3600)
        #expect(cluster.decide(on: 3) == nil)
        // The reference has lost its digest, so it is asked again.
        cluster.restart(1)
        #expect(cluster.decide(on: 3) == nil)
        #expect(cluster.decide() == .compare)
    }

    /// Returns whether a node is still on probation after digests have made progress for ten minutes.
    private static func waitsForDigests(_ states: String, options: RaftOptions = RaftOptions()) throws -> Bool {
        var cluster = try AuditedCluster(options: options)
        cluster.upgrade(3, to: 2)
        return (0..<30).allSatisfy { step in
            cluster.compare(states, isScrub: true, isNew: step == 0)
            defer { cluster.now += .seconds(20) }
            return cluster.decide(on: 3) == nil
        }
    }

    @Test("A probation lasts as long as the digests make progress (H7)", arguments: ["aa?", "??b", "???"])
    func largeState(states: String) throws { #expect(try Self.waitsForDigests(states)) }

    @Test("A probation waits 5 s for references that are offline, and not at all if there are none (H7)")
    func noReference() throws {
        var cluster = try AuditedCluster()
        cluster.upgrade(2, to: 2)
        cluster.upgrade(3, to: 2)
        cluster.offline = [1]
        #expect(cluster.decide(on: 3) == nil)
        cluster.now += .seconds(5)
        #expect(cluster.decide(on: 3) == .endProbation)
        cluster.offline = []
        cluster.upgrade(1, to: 2)
        #expect(cluster.decide(on: 2) == .endProbation)
    }

    /// Returns whether two upgraded nodes with a wrong state stay on probation beside an old node that is late or busy.
    private static func waitsForReference(isBusy: Bool, _ options: RaftOptions = RaftOptions()) throws -> Bool {
        var cluster = try AuditedCluster(options: options)
        cluster.upgrade(1, to: 2)
        cluster.upgrade(2, to: 2)
        if isBusy {
            cluster.hung = [3]
        } else {
            cluster.offline = [3]
        }
        cluster.compare("bb-")
        var decisions = [cluster.decide(on: 2)]
        cluster.now += .seconds(isBusy ? 12 : 2)
        decisions.append(cluster.decide(on: 2))
        cluster.hung = []
        cluster.offline = []
        cluster.compare("bba")
        cluster.now += .seconds(3600)
        return decisions + [cluster.decide(on: 2)] == [nil, nil, nil]
    }

    @Test(
        "A wrong release is never ready beside a reference that starts late or is busy (H7)", arguments: [false, true])
    func lateReference(isBusy: Bool) throws { #expect(try Self.waitsForReference(isBusy: isBusy)) }

    @Test(
        "An upgraded node is compared at once, and serves if it agrees, or cannot be compared (H7)",
        arguments: [
            ("aaa", .passProbation), ("a?a", .passProbation), ("~~~", .endProbation), ("~~a", .endProbation),
            ("axb", .endProbation), ("aa?", nil), ("??b", nil), ("aa-", nil), ("aab", nil),
        ] as [(String, AuditPolicy.Action?)])
    func probation(states: String, end: AuditPolicy.Action?) throws {
        var cluster = try AuditedCluster()
        cluster.upgrade(3, to: 2)
        #expect(cluster.decide() == .compare)
        #expect(cluster.decide(on: 3) == nil)
        cluster.compare(states, isScrub: true)
        #expect(cluster.decide(on: 3) == end)
        cluster.now += .seconds(29)
        #expect(cluster.decide(on: 3) == end)
        // No digest has made progress.
        cluster.now += .seconds(1)
        #expect(cluster.decide(on: 3) == (states == "aab" ? nil : end ?? .endProbation))
    }

    @Test("No probation ends by a comparison from before the catch-up, or by a lack of reports (H7)")
    func noProof() throws {
        var cluster = try AuditedCluster()
        cluster.upgrade(3, to: 2)
        cluster.compare("aaa")
        cluster.probations[3] = cluster.index
        #expect(cluster.decide(on: 3) == nil)
        cluster.offline = [2]
        cluster.compare("-ab")
        #expect(cluster.decide(on: 3) == nil)
    }

    @Test("A fix serves at once while the others are halted (H7)")
    func halted() throws {
        var cluster = try AuditedCluster()
        cluster.halted = [1, 2]
        cluster.upgrade(3, to: 2)
        #expect(cluster.decide(on: 3) == .endProbation)
    }

    @Test("Another format of the digest excuses only another executable (H7)", arguments: [1, 2] as [UInt32])
    func format(executable: UInt32) throws {
        var cluster = try AuditedCluster()
        cluster.upgrade(3, to: executable)
        cluster.formats[3] = 1
        cluster.compare("aab")
        #expect(cluster.audit.isQuarantined(3) == (executable == 1))
        #expect((cluster.decide(on: 3) == .endProbation) == (executable == 2))
    }

    @Test("A dropped field changes the format of a digest, also in a nested type, and a renamed one does not (H7)")
    func droppedField() {
        struct Dropped: EvolvedCodable {
            static var fieldChanges: [FieldChange] { [.dropped("note")] }
            var plan = 1
        }
        struct Renamed: EvolvedCodable {
            static var fieldChanges: [FieldChange] { [.renamed("plan", to: "tier")] }
            var tier = 1
        }
        #expect(CodableView(machine: ["a": [Dropped()]]).digestFormat != 0)
        #expect(CodableView(machine: Renamed()).digestFormat == 0)
    }

    @Test("Each rollback is repaired, also if it halts, and leaves no warning (H7)", arguments: [false, true])
    func rollback(halts: Bool) throws {
        var cluster = try AuditedCluster()
        for executable: UInt32 in [2, 3] {
            cluster.upgrade(3, to: executable)
            cluster.compare("aab")
            cluster.upgrade(3, to: 1)
            #expect(cluster.decide() == .compare)
            cluster.halted = halts ? [3] : []
            cluster.compare(halts ? "aa-" : "aab")
            #expect(cluster.audit[3]?.phase == .repairing)
            cluster.halted = []
            cluster.install(on: 3)
            cluster.compare("aaa")
            #expect(cluster.audit.verdicts.isEmpty)
        }
    }

    @Test("A node that was rolled back is repaired if its state is corrupt too, and so has no digest (H7, C18)")
    func corruptAfterRollback() throws {
        var cluster = try AuditedCluster()
        cluster.upgrade(3, to: 2)
        cluster.compare("aab")
        cluster.compare("aa!")
        #expect(cluster.audit[3]?.phase == .held, "it still runs the blamed executable")
        cluster.upgrade(3, to: 1)
        cluster.compare("aa!")
        #expect(cluster.audit[3]?.phase == .repairing)
    }

    @Test("A snapshot that a node has installed before its rollback does not count as its repair (H7)")
    func snapshotBeforeRollback() throws {
        var cluster = try AuditedCluster()
        cluster.upgrade(3, to: 2)
        cluster.compare("aab")
        cluster.install(on: 3)
        cluster.upgrade(3, to: 1)
        cluster.halted = [3]
        cluster.settle()
        #expect(cluster.audit[3]?.phase == .repairing)
        #expect(cluster.audit[3]?.repairFrom == cluster.copiedAt[3]?.next)
    }

    @Test("A rollback before any verdict is repaired too, but not again and again (H7)", arguments: [true, false])
    func earlyRollback(helps: Bool) throws {
        var cluster = try AuditedCluster()
        cluster.upgrade(3, to: 1)
        cluster.compare("aab")
        cluster.install(on: 3)
        cluster.compare(helps ? "aaa" : "aab")
        #expect(cluster.audit[3]?.phase == (helps ? nil : .held))
    }

    @Test("Nodes that were rolled back do not outvote one that was never upgraded, also after their probation (H7)")
    func inheritedStates() throws {
        var cluster = try AuditedCluster()
        cluster.inherited = [2, 3]
        cluster.compare("?bb")
        #expect(cluster.decide(on: 3) == nil)
        cluster.compare("abb", isNew: false)
        #expect(cluster.audit.isUndecided)
        #expect(cluster.audit.verdicts.isEmpty)
        #expect(cluster.decide(on: 3) == nil)
        cluster.compare("aba")
        #expect(cluster.decide(on: 3) == .trustState)
    }

    @Test(
        "Without a reference, an inherited state must agree with all voters, also quarantined ones (H7)",
        arguments: ["aaa", "abb", "-bb", "~~~"])
    func inheritedBesideQuarantine(states: String) throws {
        var cluster = try AuditedCluster()
        cluster.inherited = [2, 3]
        cluster.membership.audit.record(.init(on: 1, foundAt: 1))
        cluster.compare(states)
        #expect((cluster.decide(on: 3) == .trustState) == (states == "aaa"))
    }

    @Test("A copy confirms no inherited state (H4, H7)")
    func inheritedBesideCopy() throws {
        var cluster = try AuditedCluster()
        cluster.inherited = [3]
        cluster.copiedAt[1] = 1
        cluster.compare("b-b")
        #expect(cluster.decide(on: 3) == nil)
    }

    /// Returns whether different refusals start one comparison, which is retried after a backoff if it is lost.
    private static func comparesAfterDifferentRefusals(_ options: RaftOptions) throws -> Bool {
        var cluster = try AuditedCluster(options: options)
        cluster.disputedEntry = 3
        var actions = [cluster.decide(), cluster.decide()]
        cluster.now += .seconds(5)
        actions.append(cluster.decide())
        cluster.compare("~~~", isScrub: true)
        cluster.now += .seconds(3600)
        return actions + [cluster.decide()] == [.compare, nil, .compare, nil]
    }

    /// Returns whether an upgraded node serves at once after a restart, if it has passed its probation before.
    private static func servesAfterRestart(as program: UInt64, _ options: RaftOptions = RaftOptions()) throws -> Bool {
        var cluster = try AuditedCluster(options: options)
        cluster.upgrade(3, to: 2)
        cluster.compare("aaa")
        let counter = CrashCounter()
        counter.start(program: 2)
        counter.hasPassedProbation = cluster.decide(on: 3) == .passProbation
        counter.start(program: program)
        var probation = Probation()
        probation.identify(UInt32(program), hasChanged: false, hasPassed: counter.hasPassedProbation)
        return probation.allowsServing(under: cluster.audit, at: cluster.index)
    }

    @Test("A probation that was passed is not repeated with the same executable (H7)", arguments: [2, 3] as [UInt64])
    func passedOnce(program: UInt64) throws { #expect(try Self.servesAfterRestart(as: program) == (program == 2)) }

    #if TestBuild
    private static let rules: [RuleCheck] = [
        (.trustOneOldVoter, { try verdicts(upgraded: [1, 2], "aax", options: $0) == "undecided" }),
        (.blameEveryBuild, { try reverted(options: $0).audit[3]?.phase == .repairing }),
        (.expireProbationInDigest, { try waitsForDigests("aa?", options: $0) }),
        (.endProbationWithoutReference, { try waitsForReference(isBusy: false, $0) }),
        (.endProbationWithoutReference, { try waitsForReference(isBusy: true, $0) }),
        (.repeatProbation, { try servesAfterRestart(as: 2, $0) }),
        (.ignoreDifferentRefusals, { try comparesAfterDifferentRefusals($0) }),
    ]

    @Test("A verdict or a probation that rests on a guess is noticed (C16, H7)", arguments: rules.indices)
    func caught(at position: Int) throws { try check(Self.rules[position]) }
    #endif

    @Test("A second restart does not end the doubt about an inherited state (H7)")
    func restart() {
        let counter = CrashCounter()
        for program: UInt64 in [1, 1, 2, 2] {
            counter.start(program: program)
            #expect(counter.hasInheritedState == (program == 2))
        }
    }

    @Test("An operator who keeps the state of another release establishes that release (H7)")
    func keep() throws {
        var cluster = try AuditedCluster()
        cluster.executables[1] = 2
        cluster.membership.audit.isUndecided = true
        cluster.keep(1, at: 1)
        cluster.settle()
        #expect(cluster.audit.establishedRelease == 2)
    }
}
