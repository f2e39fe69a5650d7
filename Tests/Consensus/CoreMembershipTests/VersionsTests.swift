import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("The versions that a cluster uses")
struct VersionsTests {
    static let second = Versions(machine: 2)

    /// Returns a leader of the second release, which has met these members in the same release.
    static func leader(
        _ membership: Membership = TestEngine.three, met members: [UInt64], options: RaftOptions = RaftOptions()
    ) throws -> TestEngine {
        var leader = try TestEngine.leader(1, membership, versions: second, options: options)
        for id in members { leader.step(.reached(TestEngine.member(id), second)) }
        return leader
    }

    @Test("The leader raises the version when every member knows it, and changes nothing else (C10)")
    func raised() throws {
        var leader = try Self.leader(met: [2])
        leader.beat([2, 3], times: 3)
        #expect(leader.engine.membership == TestEngine.three && leader.engine.settledVersion == 1)
        #expect(leader.engine.members(without: 2) == [3] && leader.engine.outdatedMembers == [3])
        leader.step(.reached(TestEngine.member(3), Self.second))
        leader.beat([2, 3])
        var expected = TestEngine.three
        expected.versions = Self.second
        #expect(leader.engine.membership == expected && leader.engine.outdatedMembers.isEmpty)
        #expect(leader.engine.settledVersion == 2 && leader.engine.committed.membership == TestEngine.three)
        leader.settle([2, 3])
        leader.beat([2, 3], times: 3)
        #expect(leader.engine.committed.membership == expected && leader.engine.configurations.all.count == 1)
    }

    @Test("A leader does not raise the version before it has applied its own entry that begins a switch (C10, C17)")
    func unappliedSwitch() throws {
        var leader = try Self.leader(met: [2])
        leader.updateCondition { $0.hasLibrary = true }
        leader.step(.applied(through: leader.engine.commitIndex))
        let begin = SessionRequest.library(.begin("New")).draft(payload: [], at: 0, leader.engine.options)
        leader.step(.proposed([begin], origin: nil))
        expectRaiseWaitsForApply(on: &leader)
    }

    @Test("A leader with a library does not raise the version before it has applied earlier terms (C10, C17)")
    func unappliedEarlierTerm() throws {
        var leader = try Self.leader(met: [2])
        leader.updateCondition { $0.hasLibrary = true }
        try #require(leader.engine.appliedIndex.next < leader.engine.termStart)
        expectRaiseWaitsForApply(on: &leader)
    }

    #if TestBuild
    @Test("A leader that raises the version before it applies a switch is noticed (C17)", arguments: [false, true])
    func caughtUnappliedSwitch(isOwnEntry: Bool) throws {
        try check((.raiseBeforeSwitchIsApplied, { try Self.versionBeforeApply(isOwnEntry: isOwnEntry, $0) == 1 }))
    }

    private static func versionBeforeApply(isOwnEntry: Bool, _ options: RaftOptions) throws -> Int {
        var leader = try Self.leader(met: [2], options: options)
        leader.updateCondition { $0.hasLibrary = true }
        if isOwnEntry {
            leader.step(.applied(through: leader.engine.commitIndex))
            let begin = SessionRequest.library(.begin("New")).draft(payload: [], at: 0, leader.engine.options)
            leader.step(.proposed([begin], origin: nil))
        }
        leader.step(.reached(TestEngine.member(3), second))
        leader.settle([2, 3])
        leader.beat([2, 3], times: 3)
        return leader.engine.membership.machineVersion
    }
    #endif

    private func expectRaiseWaitsForApply(on leader: inout TestEngine) {
        leader.step(.reached(TestEngine.member(3), Self.second))
        leader.settle([2, 3])
        leader.beat([2, 3], times: 3)
        #expect(leader.engine.membership.machineVersion == 1)
        leader.step(.applied(through: leader.engine.commitIndex))
        leader.beat([2, 3])
        #expect(leader.engine.membership.machineVersion == 2)
    }

    @Test("The same step raises the feature level, once every member supports it (C10, L13)")
    func features() throws {
        let both = Versions(machine: 2, features: 2)
        var leader = try TestEngine.leader(1, TestEngine.three, versions: both)
        leader.settle([2, 3])
        leader.step(.reached(TestEngine.member(2), both))
        leader.step(.reached(TestEngine.member(3), Self.second))
        leader.beat([2, 3])
        #expect(leader.engine.membership.versions == Self.second)
        leader.settle([2, 3])
        leader.step(.reached(TestEngine.member(3), both))
        leader.beat([2, 3])
        #expect(leader.engine.membership.versions == both)
    }

    @Test("A member that has left, or was started again with the former release, holds the version back (C10)")
    func presentRun() throws {
        for input in [Input.disconnected(3), .reached(TestEngine.member(3), .first)] {
            var leader = try Self.leader(met: [3])
            leader.step(input)
            leader.step(.reached(TestEngine.member(2), Self.second))
            leader.beat([2, 3], times: 3)
            #expect(leader.engine.membership == TestEngine.three)
        }
        var leader = try Self.leader(met: [3])
        leader.beat([2], times: 20)
        leader.step(.reached(TestEngine.member(2), Self.second))
        leader.beat([2], times: 3)
        #expect(leader.engine.membership == TestEngine.three, "member 3 is silent")
    }

    @Test("A version in use never falls, also when an older release leads (C10)")
    func neverFalls() throws {
        var later = TestEngine.three
        later.versions = Versions(machine: 3)
        var leader = try Self.leader(later, met: [2, 3])
        leader.beat([2, 3], times: 3)
        #expect(leader.engine.membership == later)
    }

    @Test("A new cluster uses the lowest of its founders' versions (C10)")
    func founders() throws {
        var engine = try TestEngine(pristine: 1, versions: Versions(machine: 5))
        engine.step(.bootstrapRequested(CallID(rawValue: 1), FormationTests.members([1, 2, 3])))
        for (id, version) in [(2, 3), (3, 4)] as [(UInt64, Int)] {
            let nonce = engine.engine.formation?.nonce ?? 0
            let answer = FormationAnswer(nonce: nonce, cluster: nil, versions: Versions(machine: version))
            engine.receive(.formationAnswer(answer), from: id)
        }
        engine.persist()
        #expect(engine.engine.membership.machineVersion == 3)
        // All founders have this entry, though no node knows yet that it is committed.
        #expect(engine.engine.settledVersion == 3)
    }

    @Test("A node whose release is too old is not added (C10)")
    func newcomer() throws {
        var membership = TestEngine.three
        membership.versions = Self.second
        var leader = try Self.leader(membership, met: [2, 3])
        leader.change(TestEngine.added(4), asks: true)
        let nonce = try #require(leader.engine.change?.nonce)
        let answer = FormationAnswer(nonce: nonce, cluster: nil, versions: Versions(machine: 1))
        let effects = leader.receive(.formationAnswer(answer), from: 4)
        #expect(
            effects.outcomes.first?.failure
                == "the cluster uses version 2 of the state machine, and node 4 knows only version 1: upgrade it first")
        #expect(leader.engine.membership == membership)
    }

    @Test("A node that lacks the feature level of the cluster is not added (C10, L13)")
    func newcomerWithoutFeatures() throws {
        var membership = TestEngine.three
        membership.versions = Versions(machine: 2, features: 2)
        var leader = try TestEngine.leader(1, membership, versions: membership.versions)
        leader.change(TestEngine.added(4), asks: true)
        let nonce = try #require(leader.engine.change?.nonce)
        let answer = FormationAnswer(nonce: nonce, cluster: nil, versions: Versions(machine: 2, features: 1))
        #expect(
            leader.receive(.formationAnswer(answer), from: 4).outcomes.first?.failure
                == "the cluster uses feature level 2 of the log, and node 4 knows only level 1: upgrade it first")
        #expect(leader.engine.membership == membership)
    }

    @Test("A follower forwards only commands of a version that every later leader uses (C9)")
    func follower() throws {
        var raised = TestEngine.three
        raised.versions = Self.second
        var follower = try TestEngine(versions: Self.second)
        follower.receive(follower.append(2, after: TestEngine.id(1, 1), configurations: [raised], commit: 1))
        follower.persist()
        #expect(follower.engine.membership == raised && follower.engine.settledVersion == 1)
        follower.receive(follower.heartbeat(2, at: TestEngine.id(2, 2), commit: 2))
        #expect(follower.engine.settledVersion == 2)
    }

    @Test("A node with another state machine is neither added nor a founder (C10)")
    func otherStateMachine() throws {
        let counter = Versions(machine: 1, name: "Counter")
        let store = Versions(machine: 1, name: "Store")
        var membership = TestEngine.three
        membership.versions = counter
        var leader = try TestEngine.leader(1, membership, versions: counter)
        leader.change(TestEngine.added(4), asks: true)
        var answer = FormationAnswer(nonce: try #require(leader.engine.change?.nonce), cluster: nil, versions: store)
        let refusal = leader.receive(.formationAnswer(answer), from: 4).outcomes.first?.failure
        #expect(refusal?.hasPrefix("the cluster has the state machine 'Counter', and node 4 has 'Store'") == true)
        #expect(leader.engine.membership == membership)

        for other in [counter, store] {
            var founder = try TestEngine(pristine: 1, versions: counter)
            founder.step(.bootstrapRequested(CallID(rawValue: 1), FormationTests.members([1, 2])))
            answer = FormationAnswer(nonce: founder.engine.formation?.nonce ?? 0, cluster: nil, versions: other)
            founder.receive(.formationAnswer(answer), from: 2)
            #expect(founder.engine.membership.versions.name == (other == counter ? "Counter" : ""))
        }
    }

    @Test("An answer with the longest name of a state machine fits into a message, and is read again (C10)")
    func longestName() throws {
        let versions = Versions(machine: 1, name: String(repeating: "n", count: MembershipCodec.maximumNameBytes))
        let envelope = Envelope(
            from: TestEngine.member(1), to: TestEngine.member(2),
            message: .formationAnswer(FormationAnswer(nonce: 1, cluster: TestEngine.cluster, versions: versions)))
        let head = MessageCodec.encode(envelope).head
        // A trace context has at most 25 bytes.
        #expect(head.count + 25 <= MessageCodec.maximumHeadBytes)
        #expect(try head.withUnsafeBytes { try MessageCodec.decode($0) } == envelope)
    }

    @Test("A version that is held is raised only on request, and only if every member knows it (C10)")
    func held() throws {
        var options = RaftOptions()
        options.holdsVersion = true
        var leader = try Self.leader(met: [2], options: options)
        leader.beat([2, 3])
        let refusal = leader.step(.changeRequested(CallID(rawValue: 1), ChangeRequest([.raiseVersion]))).outcomes.first?
            .failure
        #expect(refusal == "the version cannot be raised until these nodes are upgraded and connected: 3")
        leader.step(.reached(TestEngine.member(3), Self.second))
        leader.beat([2, 3], times: 3)
        #expect(leader.engine.membership == TestEngine.three && leader.engine.availableVersion == 2)
        leader.step(.changeRequested(CallID(rawValue: 2), ChangeRequest([.raiseVersion])))
        leader.settle([2, 3])
        #expect(leader.engine.committed.membership.versions == Self.second)
        #expect(leader.engine.change == nil && leader.engine.availableVersion == nil)
    }
}
