import RaftMembership
import RaftMemory
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Rules M10 and M11: members that lost their data and return with a new incarnation.
@Suite("Members that lost their data")
struct ReturningTests {
    static let later = Member(id: 3, incarnation: 500)

    /// Returns a leader that has lost contact with member 3 and then reaches a later incarnation of it.
    private func met(_ membership: Membership = TestEngine.three) throws -> (TestEngine, Effects) {
        var leader = try TestEngine.leader(1, membership)
        leader.beat([2], times: 8)
        let effects = leader.step(.reached(Self.later))
        return (leader, effects)
    }

    @Test("The earlier incarnation first loses its vote, and is then replaced by the later one as a learner (M10)")
    func twoSteps() throws {
        var (leader, effects) = try met()
        #expect(effects.events.contains(.memberReturned(Self.later)))
        #expect(leader.engine.membership.isJoint && leader.engine.membership.voters == [1, 2])
        for _ in 0..<4 {
            leader.settle([2])
            leader.beat([2])
        }
        let membership = leader.engine.membership
        #expect(membership.voters == [1, 2] && !membership.isJoint)
        #expect(membership.slot(of: Self.later) != nil && membership.kind(of: 3) == .learner)
        #expect(membership.members.first { $0.member == Self.later }?.promoteWhenCaughtUp == true)
        #expect(membership.members.first { $0.member == Self.later }?.addresses == ["memory:3"])
        #expect(leader.engine.configurations.all.count == 1)
        // From then on the leader changes nothing.
        #expect(!leader.beat([2], times: 3).events.contains(.memberReturned(Self.later)))
    }

    @Test("A later incarnation of a learner replaces it in one step (M10)")
    func learner() throws {
        let (leader, _) = try met(TestEngine.membership([1, 2], learners: [3]))
        #expect(leader.engine.membership.slot(of: Self.later) != nil && !leader.engine.membership.isJoint)
        #expect(!leader.engine.membership.members.contains { $0.promoteWhenCaughtUp })
    }

    @Test("Another leader promotes the later incarnation of a voter, from the demoting configuration alone (M10)")
    func promotedByAnother() throws {
        let demoting = try met().0.engine.membership
        var leader = try TestEngine(2, TestEngine.three, demoting)
        leader.step(.reached(Self.later))
        leader.lead(with: [1])
        for _ in 0..<12 {
            leader.settle([1])
            leader.beat([1])
        }
        #expect(leader.engine.membership.kind(of: 3) == .learner)
        let last = leader.engine.log.last.index
        let reply = HeartbeatReply(
            term: leader.engine.term, attempt: leader.progress(of: 3).attempt, round: 1, hasMatch: true, accepted: last,
            matched: last)
        leader.step(.received(Envelope(from: Self.later, to: leader.engine.member, message: .heartbeatReply(reply))))
        #expect(leader.engine.membership.isVoter(Self.later))
    }

    @Test("A member that still answers is not replaced by a later incarnation (M10)")
    func copy() throws {
        var leader = try TestEngine.leader()
        leader.beat([2, 3], times: 2)
        #expect(!leader.step(.reached(Self.later)).events.contains(.memberReturned(Self.later)))
        leader.beat([2, 3], times: 8)
        #expect(leader.engine.membership == TestEngine.three)
    }

    @Test("A follower remembers later incarnations, and adds them when it becomes leader (M10)")
    func follower() throws {
        var node = try TestEngine()
        node.step(.reached(Self.later))
        node.lead()
        node.settle([2])
        node.beat([2], times: 8)
        #expect(node.engine.membership.isJoint && node.engine.membership.voters == [1, 2])
    }

    @Test("Earlier incarnations, non-members and removed members are not added (M7, M10)")
    func others() throws {
        var leader = try TestEngine.leader()
        leader.beat([2], times: 8)
        for member in [Member(id: 3, incarnation: 5), Member(id: 9, incarnation: 500)] {
            leader.step(.reached(member))
        }
        leader.beat([2], times: 4)
        #expect(leader.engine.membership == TestEngine.three)
        leader.change(.remove(3))
        for _ in 0..<3 {
            leader.settle([2])
            leader.beat([2])
        }
        leader.step(.reached(Self.later))
        leader.beat([2], times: 4)
        #expect(leader.engine.membership.slot(of: 3 as NodeID) == nil)
    }

    @Test("An incoming connection proves no incarnation, and impossible incarnations are ignored (M11, N6)")
    func impossibleLives() throws {
        var leader = try TestEngine.leader()
        leader.beat([2], times: 8)
        leader.step(.connected(Self.later))
        leader.step(.reached(Member(id: 3, incarnation: Incarnation(maximumWireValue - 1))))
        leader.beat([2], times: 4)
        #expect(leader.engine.membership == TestEngine.three)
        leader.step(.reached(Self.later))
        #expect(leader.engine.membership.isJoint)

        var pristine = try TestEngine(pristine: 3)
        pristine.receive(.outdatedIncarnation(OutdatedIncarnation(highest: Incarnation(maximumWireValue - 1))))
        #expect(pristine.engine.member == TestEngine.member(3) && pristine.writes.isEmpty)
    }

    @Test("A later incarnation does not campaign before a configuration names it (M10)")
    func unknownYet() throws {
        var node = try TestEngine(3, log: [1])
        var hard = node.engine.hard
        hard.beginNewIncarnation(as: 500)
        try node.disk.commit([StorageBatch(hardState: hard)])
        node = try TestEngine(disk: node.disk)
        #expect(node.engine.member == Self.later && node.engine.hard.votedFor == nil)
        for _ in 0..<10 { #expect(node.deadline().voteRequests.isEmpty) }
    }

    // MARK: Incarnations that were used before (M11)

    static let outdated = Member(id: 3, incarnation: 5)

    private func told(_ effects: Effects, _ peer: Member = outdated) -> [Incarnation] {
        effects.messages.compactMap { envelope in
            guard case .outdatedIncarnation(let message) = envelope.message, envelope.to == peer else { return nil }
            return message.highest
        }
    }

    @Test("A leader tells a node with an earlier incarnation the highest one of its id, at each connection (M11)")
    func tells() throws {
        var leader = try TestEngine.leader()
        leader.beat([2], times: 8)
        for _ in 0..<2 {
            leader.step(.reached(Self.outdated))
            let effects = leader.beat([2], times: 3)
            let highest = TestEngine.member(3).incarnation
            #expect(told(effects) == [highest])
            #expect(effects.events.contains(.outdatedIncarnationMet(Self.outdated, highest: highest)))
        }
    }

    @Test("The notice of an outdated incarnation is repeated a limited number of times, and logged once (M11)")
    func repeatsNotice() throws {
        var leader = try TestEngine.leader()
        leader.beat([2], times: 8)
        leader.step(.reached(Self.outdated))
        let effects = leader.beat([2], times: 200)
        let event = EngineEvent.outdatedIncarnationMet(Self.outdated, highest: TestEngine.member(3).incarnation)
        #expect(told(effects).count == 16 && effects.events.count { $0 == event } == 1)
    }

    @Test("While the recorded member answers, no other node is told the highest incarnation of its id (M11)")
    func recordedAnswers() throws {
        var leader = try TestEngine.leader()
        leader.beat([2, 3], times: 8)
        leader.step(.reached(Self.outdated))
        #expect(told(leader.beat([2, 3], times: 3)).isEmpty)
        #expect(told(leader.beat([2], times: 8)).count == 1)
    }

    @Test("A removed id can be added again with an empty disk, whatever its first incarnation is (M11)")
    func addedAgain() throws {
        var leader = try TestEngine.leader()
        leader.beat([2], times: 8)
        leader.change(.remove(3))
        for _ in 0..<3 {
            leader.settle([2])
            leader.beat([2])
        }
        leader.change(TestEngine.added(3), call: 2, asks: true)
        leader.step(.reached(Self.outdated))
        #expect(told(leader.beat([2])) == [TestEngine.member(3).incarnation])
        #expect(leader.step(.connected(Self.later)).queries.count == 1)
        let answer = FormationAnswer(nonce: try #require(leader.engine.change?.nonce), cluster: nil)
        leader.step(.received(Envelope(from: Self.later, to: leader.engine.member, message: .formationAnswer(answer))))
        #expect(leader.engine.membership.slot(of: Self.later) != nil)
    }

    @Test("An empty node takes the next incarnation, and uses it once it is durable (M11)")
    func takesNext() throws {
        var node = try TestEngine(pristine: 3)
        let former = node.engine.member
        let highest = Incarnation(7 << 32 | 9)
        // Without a question before it, the message only makes the node ask (N6).
        let asked = node.receive(.outdatedIncarnation(OutdatedIncarnation(highest: highest)))
        #expect(asked.contents == [.formationQuery(FormationQuery(nonce: node.engine.queryNonce))])
        #expect(node.engine.member == former && node.writes.isEmpty)

        let message = Message.outdatedIncarnation(
            OutdatedIncarnation(highest: highest, answers: node.engine.queryNonce))
        let question = Message.formationQuery(FormationQuery(nonce: 4))
        func updatesIdentity(_ effects: Effects) -> Bool {
            effects.orders.contains { if case .identityChanged = $0 { true } else { false } }
        }
        let taken = node.receive(message)
        #expect(taken.events == [.incarnationRaised(from: former.incarnation, toldBy: TestEngine.member(2))])
        #expect(node.engine.member.incarnation.rawValue >> 32 == 8 && !updatesIdentity(taken))
        #expect(node.receive(question).messages.isEmpty)
        #expect(updatesIdentity(node.persist()) && node.durableState?.member == node.engine.member)
        #expect(node.receive(question).messages.count == 1)
    }

    @Test("A leader answers a node with an earlier incarnation with the highest one of its id (M11, N6)")
    func answersWithHighest() throws {
        var leader = try TestEngine.leader()
        leader.beat([2], times: 8)
        let question = Message.formationQuery(FormationQuery(nonce: 4))
        let effects = leader.step(.received(Envelope(from: Self.outdated, to: leader.engine.member, message: question)))
        let highest = TestEngine.member(3).incarnation
        #expect(effects.contents.first == .outdatedIncarnation(OutdatedIncarnation(highest: highest, answers: 4)))
    }

    @Test("A node that returns with an earlier incarnation still learns that its cluster exists (M9, M11)")
    func answersOutdated() throws {
        var member = try TestEngine(1)
        let question = Message.formationQuery(FormationQuery(nonce: 4))
        let effects = member.step(.received(Envelope(from: Self.outdated, to: member.engine.member, message: question)))
        #expect(effects.contents == [.formationAnswer(FormationAnswer(nonce: 4, cluster: TestEngine.cluster))])
    }

    @Test("A later incarnation that is not a member yet can take the next one, but a member cannot (M11)")
    func keepsIncarnation() throws {
        func message(to node: TestEngine) -> Message {
            .outdatedIncarnation(
                OutdatedIncarnation(highest: Incarnation(7 << 32), answers: node.engine.queryNonce))
        }
        var member = try TestEngine(3)
        var hard = member.engine.hard
        member.receive(message(to: member))
        #expect(member.engine.member == TestEngine.member(3) && member.writes.isEmpty)

        hard.beginNewIncarnation(as: 500)
        try member.disk.commit([StorageBatch(hardState: hard)])
        var later = try TestEngine(disk: member.disk)
        later.receive(message(to: later))
        later.persist()
        #expect(later.durableState?.member.incarnation.rawValue ?? 0 > 8 << 32)
        #expect(later.engine.hard.cluster == TestEngine.cluster && later.engine.log.last.index == 1)
    }
}
