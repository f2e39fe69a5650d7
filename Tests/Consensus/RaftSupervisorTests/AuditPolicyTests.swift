import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore
@testable import RaftSupervisor

@Suite("The decisions on diverged states")
struct AuditPolicyTests {
    @Test(
        "Only a majority of at least two voters quarantines a member (C16, H4)",
        arguments: [
            ("vvv", "aaa", [], false), ("vvv", "aab", [3], false), ("vvv", "baa", [1], false),
            ("vvv", "abc", [], true), ("vvv", "ab-", [], true), ("vvv", "ab?", [], false), ("vvv", "a--", [], false),
            ("vv", "ab", [], true), ("vl", "ab", [], true), ("vvvll", "abbaa", [1, 4, 5], false),
            ("vvvvv", "aab--", [], true), ("vvvvv", "aaab?", [4], false),
        ] as [(String, String, [NodeID], Bool)])
    func majority(roles: String, states: String, quarantined: [NodeID], isUndecided: Bool) throws {
        var cluster = try AuditedCluster(roles)
        cluster.compare(states)
        #expect(cluster.audit.verdicts.map(\.node) == quarantined)
        #expect(cluster.audit.isUndecided == isUndecided)
    }

    @Test("A digest that comes late still decides the comparison (C16)")
    func lateDigest() throws {
        var cluster = try AuditedCluster()
        cluster.compare("ab-")
        cluster.compare("aba", isNew: false)
        #expect(!cluster.audit.isUndecided)
        #expect(cluster.audit[2]?.sources == [1, 3])
    }

    @Test("A member that hangs does not put off the alarm (C16)")
    func hungMember() throws {
        var cluster = try AuditedCluster()
        cluster.hung = [3]
        cluster.compare("ab-")
        #expect(cluster.audit.isUndecided)
    }

    @Test("A repair needs a majority, also of a member that is quarantined already (H4)", arguments: [false, true])
    func repairOfHeldMember(hasCopy: Bool) throws {
        var cluster = try AuditedCluster()
        cluster.membership.audit.record(.init(on: 3, foundAt: 1))
        cluster.copiedAt[2] = hasCopy ? 1 : nil
        cluster.compare("aab")
        #expect(cluster.audit[3]?.phase == (hasCopy ? .held : .repairing))
    }

    @Test("A member that has got a kept state is released without a majority, and may repair the others (H4)")
    func keptSource() throws {
        var cluster = try AuditedCluster("vvvvv")
        cluster.membership.audit.isUndecided = true
        cluster.keep(1, at: 1)
        cluster.install(on: 2)
        cluster.compare("aabcd")
        #expect(cluster.audit[2]?.phase == .released)
        #expect(cluster.audit[3]?.sources == [1, 2])
    }

    @Test("A late digest releases no member whose next one has diverged again (H4)", arguments: ["aaa", "aab"])
    func divergedAgain(later: String) throws {
        var cluster = try AuditedCluster()
        cluster.compare("aab")
        cluster.install(on: 3)
        cluster.offline = [3]
        cluster.compare("aaa")
        cluster.install(on: 2)
        cluster.compare(later)
        cluster.offline = []
        cluster.settle()
        #expect(cluster.audit[3]?.phase == (later == "aaa" ? .released : .held))
        #expect(!cluster.audit.isUndecided)
    }

    @Test("A copy has no voice until all states were found equal (H4)", arguments: ["aaa", "aa-"])
    func copy(earlier: String) throws {
        var cluster = try AuditedCluster()
        cluster.install(on: 2)
        cluster.compare(earlier)
        cluster.compare("aab")
        #expect(cluster.audit.isQuarantined(3) == (earlier == "aaa"))
        #expect(cluster.audit.isUndecided == (earlier != "aaa"))
    }

    @Test("A copy is confirmed only by at least two digests, also with a sole voter (H4)")
    func soleVoter() throws {
        var cluster = try AuditedCluster("vl")
        cluster.copiedAt = [1: 1, 2: 2]
        cluster.compare("x-")
        #expect(cluster.audit.unanimousAt == .zero)
        cluster.compare("xx")
        #expect(cluster.audit.unanimousAt > .zero)
    }

    @Test("No copy gets a voice while a quarantined learner is missing (H4)")
    func copyBesideQuarantine() throws {
        var cluster = try AuditedCluster("vvvl")
        cluster.membership.audit.record(.init(on: 4, foundAt: 1))
        cluster.copiedAt = [2: 1, 3: 1]
        cluster.compare("xxx-")
        cluster.compare("xxxa")
        #expect(cluster.audit[4]?.phase == .held)
    }

    @Test("A quarantined state has no voice, and a missing member ends no alarm (H4)")
    func noVoice() throws {
        var cluster = try AuditedCluster()
        cluster.compare("aab")
        cluster.compare("abb")
        #expect(!cluster.audit.isQuarantined(1))
        cluster = try AuditedCluster()
        cluster.compare("abc")
        cluster.compare("aa-")
        #expect(cluster.audit.isUndecided)
    }

    @Test(
        "A repaired member is compared, with a backoff, and released only if it passes (H4)", arguments: [true, false])
    func release(passes: Bool) throws {
        var cluster = try AuditedCluster()
        cluster.compare("aab")
        #expect(cluster.decide() == nil)
        cluster.install(on: 3)
        #expect(cluster.decide() == .compare)
        #expect(cluster.decide() == nil)
        cluster.now += .seconds(5)
        #expect(cluster.decide() == .compare)
        cluster.compare(passes ? "aaa" : "aab")
        #expect(cluster.audit[3]?.phase == (passes ? .released : .held))
    }

    @Test("A state whose digest is not reproducible is released once it is replaced (H4)")
    func incomparable() throws {
        var cluster = try AuditedCluster()
        cluster.compare("aab")
        cluster.compare("~~~", isScrub: true)
        #expect(cluster.audit.isQuarantined(3))
        cluster.install(on: 3)
        cluster.compare("~~~", isScrub: true)
        #expect(!cluster.audit.isQuarantined(3))
    }

    @Test("A warning stays on every member if a snapshot has ended a divergence that had no majority (H4, H10)")
    func overwritten() throws {
        var cluster = try AuditedCluster("vv")
        cluster.compare("ab")
        cluster.install(on: 2)
        cluster.compare("aa")
        #expect(cluster.audit.verdicts.map(\.node) == [1, 2])
        #expect(cluster.audit.verdicts.map(\.phase) == [.released, .released])
    }

    @Test("The removal of the member whose disputed state was replaced does not make the cluster healthy (H2, H10)")
    func overwrittenAndRemoved() throws {
        var cluster = try AuditedCluster("vv")
        cluster.compare("ab")
        cluster.install(on: 2)
        cluster.compare("aa")
        var remaining = try AuditedCluster("v").membership
        let standings = [Standing(of: 1, stores: true, serves: true)]
        try #require(remaining.assess(standings, leader: 1, acceptsWrites: true).isHealthy)
        remaining.audit = cluster.audit
        #expect(!remaining.assess(standings, leader: 1, acceptsWrites: true).isHealthy)
    }

    @Test("A warning stays if the removal of a member has ended a divergence that had no majority (H4)")
    func removedWhileUndecided() throws {
        var cluster = try AuditedCluster("vl")
        cluster.compare("ab")
        let previous = cluster.membership
        var remaining = try AuditedCluster("v").membership
        remaining.audit = previous.audit
        cluster.membership = remaining
        cluster.membership.audit.recordRemoval(from: previous, to: remaining)
        cluster.compare("a")
        #expect(!cluster.audit.isUndecided)
        #expect(cluster.audit[1]?.phase == .released)
    }

    @Test("A second repair waits for a day, or for an operator (H4)", arguments: [true, false])
    func repetition(isCleared: Bool) throws {
        var cluster = try AuditedCluster()
        cluster.compare("aab")
        cluster.install(on: 3)
        cluster.compare("aaa")
        cluster.now += .seconds(23 * 3600)
        cluster.compare("aab")
        #expect(cluster.audit[3]?.phase == .held)
        if isCleared {
            let membership = cluster.membership
            cluster.membership.audit.clear(in: membership)
        } else {
            cluster.now += .seconds(3600)
        }
        #expect(cluster.audit.isQuarantined(3))
        cluster.compare("aab")
        #expect(cluster.audit[3]?.phase == .repairing)
    }

    @Test("A repaired member whose digest is not reproducible may repair the others (H4)")
    func incomparableSource() throws {
        var cluster = try AuditedCluster()
        cluster.membership.audit.isUndecided = true
        cluster.keep(3, at: 1)
        cluster.install(on: 1)
        cluster.compare("~~~", isScrub: true)
        #expect(cluster.audit[2]?.sources == [1, 3])
    }

    @Test("A leader that was not compared is a source only after a comparison of its own (H4)")
    func source() throws {
        var cluster = try AuditedCluster("vvvvv")
        cluster.compare("-aaab")
        #expect(cluster.audit[5]?.sources == [2, 3, 4])
        cluster.now += .seconds(5)
        #expect(cluster.decide() == .compare)
        cluster.compare("aaaab")
        #expect(cluster.audit[5]?.sources == [1, 2, 3, 4])
    }

    @Test("An operator overrules a majority, and even an equal state is then replaced (H4)")
    func keep() throws {
        var cluster = try AuditedCluster()
        cluster.compare("abb")
        cluster.keep(1, at: 12)
        cluster.install(on: 2)
        cluster.compare("aaa")
        #expect(cluster.audit.verdicts.map(\.node) == [2, 3])
        #expect(cluster.audit.verdicts.map(\.phase) == [.released, .repairing])
    }

    /// Returns the members that are repaired after an operator has kept the state of node 1.
    private static func repairedByKeep(_ states: String, _ options: RaftOptions = RaftOptions()) throws -> [NodeID] {
        var cluster = try AuditedCluster(options: options)
        cluster.compare(states)
        cluster.keep(1, at: 12)
        #expect(cluster.audit.keeps(1, of: cluster.membership))
        return cluster.audit.verdicts.filter { $0.phase == .repairing }.map(\.node)
    }

    @Test(
        "Keeping a state spares the members outside quarantine, unless it is quarantined or no majority exists (H9)",
        arguments: [("aab", [3]), ("abb", [2, 3]), ("abc", [2, 3])] as [(String, [NodeID])])
    func spared(states: String, repaired: [NodeID]) throws { #expect(try Self.repairedByKeep(states) == repaired) }

    /// Returns the decisions of nodes 2 and 3 after node 1 was kept against node 3, and the next one of node 2.
    private static func decisionsAfterKeep(_ options: RaftOptions = RaftOptions()) throws -> [AuditPolicy.Action?] {
        var cluster = try AuditedCluster(options: options)
        cluster.withoutSnapshot = [2, 3]
        cluster.compare("aab")
        cluster.keep(1, at: 12)
        return [cluster.decide(on: 2), cluster.decide(on: 3), cluster.decide(on: 2)]
    }

    @Test("A member that a repair spares takes one snapshot, so that no restart replays its log (H9)")
    func sparedSnapshot() throws { #expect(try Self.decisionsAfterKeep() == [.takeSnapshot, nil, nil]) }

    /// Returns the decision of node 3, which has diverged with a new release, and knows only that it was removed.
    private static func decisionAfterRemoval(_ options: RaftOptions = RaftOptions()) throws -> AuditPolicy.Action? {
        var cluster = try AuditedCluster(options: options)
        cluster.upgrade(3, to: 2)
        cluster.compare("aab")
        cluster.outdated[3] = try AuditedCluster("vv").membership
        return cluster.decide(on: 3)
    }

    @Test("A node that is removed and added again stays on probation (H7)")
    func removedOnProbation() throws { #expect(try Self.decisionAfterRemoval() == nil) }

    #if TestBuild
    private static let rules: [RuleCheck] = [
        (.repairAllOnKeep, { try repairedByKeep("aab", $0) == [3] }),
        (.endProbationOutside, { try decisionAfterRemoval($0) == nil }),
        (.spareWithoutSnapshot, { try decisionsAfterKeep($0).first == .takeSnapshot }),
    ]

    @Test("A decision that harms a correct state or trusts a wrong one is noticed (H7, H9)", arguments: rules.indices)
    func caught(at position: Int) throws { try check(Self.rules[position]) }
    #endif

    @Test("A snapshot retains the verdicts, and the position of the last copy (H4)")
    func encoding() throws {
        var cluster = try AuditedCluster()
        cluster.install(on: 2)
        cluster.executables[3] = 2
        for states in ["aaa", "aab", "abc"] { cluster.compare(states) }
        #expect(cluster.audit.hasSplitReferences == true)
        let last = LogID(term: 1, index: 40)
        var snapshot = Snapshot(
            last: last, cluster: ClusterID(high: 1, low: 2),
            configuration: LoggedMembership(id: last, membership: cluster.membership))
        snapshot.copiedAt = 5
        #expect(try snapshot.encoded().withUnsafeBytes { try Snapshot(decoding: $0) } == snapshot)
    }

    @Test("A cluster whose states have diverged is not healthy, although all members serve (H2, H4)")
    func assessment() throws {
        var cluster = try AuditedCluster()
        cluster.compare("abc")
        let voters = cluster.membership.voters
        let standings = voters.map { Standing(of: $0, stores: true, serves: true, reaches: voters) }
        let assessment = cluster.membership.assess(standings, leader: 1, acceptsWrites: true)
        #expect(assessment.canLose == 1)
        #expect(!assessment.isHealthy)
    }

    @Test("A verdict outlives the removal of its node (H4)")
    func removal() throws {
        var cluster = try AuditedCluster()
        cluster.compare("aab")
        var membership = cluster.membership
        let goal = try membership.goal(of: [.remove(3)]) { _ in .unknown }
        while case .append(let next) = membership.step(toward: goal, isCaughtUp: { _ in true }) {
            membership = next
        }
        #expect(membership.audit.isQuarantined(3))
    }
}
