import RaftMembership
import Testing

@testable import RaftCore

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

    @Test("A release is not established if its last voter halts or diverges (H7)", arguments: ["bb-", "bba", "bb?"])
    func lastVoter(states: String) throws {
        var cluster = try AuditedCluster()
        cluster.executables = [1: 2, 2: 2, 3: 2]
        cluster.halted = states == "bb-" ? [3] : []
        cluster.compare(states)
        #expect(cluster.audit.establishedRelease == 1)
        #expect(cluster.audit.verdicts.isEmpty)
        #expect(cluster.audit.isUndecided == (states == "bba"))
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
        cluster.compare("aaaaa")
        #expect(cluster.audit.verdicts.isEmpty)
        #expect(cluster.decide(on: 5) == .endProbation)
    }

    @Test(
        "Only the established release decides, and only if it agrees with itself (H7)",
        arguments: [
            ([3], "aaa", []), ([3], "aab", [3]), ([2, 3], "abb", [2, 3]), ([3], "a-b", [3]), ([3], "a?b", []),
            ([3], "abb", []), ([3], "--b", []), ([2, 3], "-ab", []),
        ] as [([NodeID], String, [NodeID])])
    func verdict(upgraded: [NodeID], states: String, quarantined: [NodeID]) throws {
        var cluster = try AuditedCluster()
        for node in upgraded { cluster.upgrade(node, to: 2) }
        cluster.compare(states, isScrub: true)
        #expect(cluster.audit.verdicts.map(\.node) == quarantined)
        #expect(cluster.audit.verdicts.allSatisfy { $0.phase == .held })
    }

    @Test("A node that was rolled back and repaired is released beside a voter that cannot be compared (H7)")
    func rollbackBesideOtherFormat() throws {
        var cluster = try AuditedCluster()
        cluster.executables[2] = 2
        cluster.formats[2] = 1
        cluster.upgrade(3, to: 1)
        cluster.compare("abb")
        #expect(cluster.audit[3]?.phase == .repairing)
        cluster.install(on: 3)
        cluster.compare("aba")
        #expect(cluster.audit.verdicts.isEmpty)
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
    }

    @Test(
        "An upgraded node is compared at once, and serves if it agrees, or cannot be compared in a few seconds (H7)",
        arguments: [
            ("aaa", true, true), ("~~~", true, true), ("aa?", false, true), ("??b", false, true), ("aa-", false, false),
            ("aab", false, false),
        ])
    func probation(states: String, servesAtOnce: Bool, servesLater: Bool) throws {
        var cluster = try AuditedCluster()
        cluster.upgrade(3, to: 2)
        #expect(cluster.decide() == .compare)
        #expect(cluster.decide(on: 3) == nil)
        cluster.compare(states, isScrub: true)
        #expect((cluster.decide(on: 3) == .endProbation) == servesAtOnce)
        cluster.now += .seconds(5)
        #expect((cluster.decide(on: 3) == .endProbation) == servesLater)
        cluster.now += .seconds(25)
        #expect((cluster.decide(on: 3) == .endProbation) == (states != "aab"))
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
        #expect(cluster.audit.verdicts.map(\.sources) == [[1], [1]])
        cluster.install(on: 3)
        cluster.compare("aba")
        #expect(cluster.decide(on: 3) == .trustState)
    }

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
        let membership = cluster.membership
        cluster.membership.audit.keep(1, of: membership, at: 1, time: 1)
        cluster.settle()
        #expect(cluster.audit.establishedRelease == 2)
    }
}
