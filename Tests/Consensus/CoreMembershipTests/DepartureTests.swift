@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Rules M6 and V12: how a removed node learns of its removal.
@Suite("Removed members")
struct DepartureTests {
    /// A configuration from which member 3 was removed.
    static let two = {
        let members = TestEngine.membership([1, 2]).members
        let all = [1, 2, 3].map(TestEngine.member)
        guard let two = try? Membership(members: members, voters: [1, 2], highestIncarnations: all) else {
            preconditionFailure("two members are a valid configuration")
        }
        return two
    }()

    /// Returns the leader of 1 and 2 after the removal of 3 is committed.
    private static func removing() throws -> TestEngine {
        var leader = try TestEngine.leader()
        leader.change(.remove(3))
        leader.settle([2])
        return leader
    }

    // MARK: The leader

    @Test("A leader sends to a removed member until that member knows of its removal (M6)")
    func tellsWhoLeft() throws {
        var leader = try Self.removing()
        #expect(leader.peer(3)?.departure != nil && leader.engine.nonMemberPeers.map(\.id) == [3])
        #expect(leader.engine.quorum == Quorum(incoming: [0, 1]))
        leader.acknowledge(3)
        #expect(leader.peer(3)?.matchIndex == leader.engine.log.last.index)
        // The reply to an earlier round does not show that node 3 knows of its removal.
        leader.answerHeartbeat(3)
        #expect(leader.peer(3) != nil)
        let told = leader.beat([2])
        #expect(told.heartbeats(to: 3).last?.leaderCommit == leader.engine.commitIndex)
        leader.answerHeartbeat(3)
        leader.beat([2])
        leader.answerHeartbeat(3)
        #expect(leader.peer(3) == nil && leader.engine.nonMemberPeers.isEmpty)
    }

    @Test("A member that has left and is added again in the same term gets an attempt that it has not had (P3)")
    func addedAfterDeparture() throws {
        var leader = try Self.removing()
        let former = try #require(leader.peer(3)?.attempt)
        leader.acknowledge(3)
        leader.beat([2, 3], times: 3)
        try #require(leader.peer(3) == nil)
        leader.step(.reached(TestEngine.member(3)))
        leader.change(.add(3, addresses: ["memory:3"], as: .learner))
        leader.settle([2])
        leader.beat([2])
        #expect(try #require(leader.peer(3)?.attempt) > former)
    }

    @Test("Messages to a removed member that were lost are sent again (M6, P4)")
    func lossOnTheWay() throws {
        var leader = try TestEngine.leader()
        leader.settle([2, 3])
        leader.change(.remove(3))
        leader.persist()
        leader.acknowledge(2)
        leader.persist()
        leader.acknowledge(2)
        let held = try #require(leader.peer(3)?.matchIndex)
        #expect(held < leader.engine.log.last.index)
        var appends: [AppendEntries] = []
        for _ in 0..<8 {
            appends += leader.beat([2]).appends(to: 3)
            appends += leader.answerHeartbeat(3, accepted: held).appends(to: 3)
        }
        let question = try #require(appends.last)
        let hint = try LogID(term: #require(leader.engine.log.terms.term(at: held)), index: held)
        let reply = AppendReply(
            term: question.term, attempt: question.attempt, sequence: question.sequence, outcome: .conflict(hint: hint))
        #expect(leader.receive(.appendReply(reply), from: 3).appends(to: 3).contains { $0.previous.index == held })
    }

    @Test("A leader gives up a removed member that does not answer (M6)")
    func givenUp() throws {
        var leader = try Self.removing()
        let events = leader.beat([2], times: 120).events
        #expect(events.contains(.departureGivenUp(3)) && leader.engine.progress.count == 2)
        #expect(leader.engine.role == .leader)
    }

    @Test("A leader does not give up a removed member before the removal is committed (M6)")
    func slowCommit() throws {
        var leader = try TestEngine.leader()
        leader.change(.remove(3))
        // Only the joint configuration is committed.
        leader.persist()
        leader.acknowledge(2)
        leader.persist()
        let events = leader.beat([2], times: 120).events
        try #require(leader.engine.commitIndex < leader.engine.effective.id.index)
        #expect(!events.contains(.departureGivenUp(3)))
        #expect(leader.peer(3)?.departure != nil)
    }

    @Test("A removed member counts in no quorum (M6, C3)")
    func countsNowhere() throws {
        var leader = try Self.removing()
        let before = leader.engine.commitIndex
        leader.propose([[1]])
        leader.persist()
        leader.acknowledge(3)
        #expect(leader.engine.commitIndex == before)
        for _ in 0..<10 where leader.engine.role == .leader { leader.beat([3]) }
        #expect(leader.engine.role == .follower && leader.engine.progress.isEmpty)
    }

    @Test("A removed member that is added again at once is an ordinary member (P2)")
    func addedAgain() throws {
        var leader = try Self.removing()
        leader.change(TestEngine.added(3), call: 2)
        #expect(leader.peer(3)?.departure == nil && leader.engine.membership.kind(of: 3) == .learner)
        #expect(leader.settle([2, 3]).outcomes.first?.membership?.voters == [1, 2, 3])
        leader.beat([2, 3], times: 120)
        #expect(leader.engine.progress.count == 3)
    }

    // MARK: An id that was added again

    @Test("A node that missed that a removed id was added again gives it its vote and takes its entries (V12, N3)")
    func missedAddition() throws {
        var node = try TestEngine(2, TestEngine.three, Self.two, commit: 2)
        node.pass(milliseconds: 1000)
        let last = node.engine.log.last
        node.receive(node.voteRequest(5), from: 3)
        #expect(node.engine.hard.votedFor == TestEngine.member(3))
        node.receive(node.append(5, after: last, [5]), from: 3)
        #expect(node.engine.leader?.id == 3 && node.engine.log.last.index == last.index.next)
    }

    @Test("A node catches up through an earlier removal of its leader (V12)")
    func leaderWasRemoved() throws {
        var node = try TestEngine(2, TestEngine.three, commit: 1)
        node.receive(node.append(2, after: TestEngine.id(1, 1), configurations: [Self.two], commit: 2), from: 3)
        node.receive(node.append(2, after: TestEngine.id(2, 2), configurations: [TestEngine.three]), from: 3)
        #expect(node.engine.membership == TestEngine.three)
    }

    // MARK: The removed node

    @Test("A node stops when a committed configuration omits it, and not before (V12, M6)")
    func campaigns() throws {
        let joint = TestEngine.membership([2, 3], old: [1, 2, 3])
        var node = try TestEngine(1, TestEngine.three, joint, TestEngine.membership([2, 3]))
        #expect(node.engine.mayCampaign && !node.engine.isRemoved)
        node.receive(node.append(2, after: TestEngine.id(3, 1), commit: 2), from: 2)
        #expect(node.engine.mayCampaign && !node.engine.isRemoved)
        let told = node.receive(node.append(2, after: TestEngine.id(3, 1), commit: 3, sequence: 2), from: 2)
        #expect(told.events.contains(.removed(by: TestEngine.id(3, 1))) && node.engine.isRemoved)
        for _ in 0..<10 {
            let asked = node.deadline()
            #expect(asked.messages.isEmpty && node.engine.role == .follower)
        }
        #expect(node.propose([[1]]).rejection == .removed)
    }

    @Test("A candidate that its configuration omits does not count its own pre-vote (V7, V12)")
    func ownVote() throws {
        var node = try TestEngine(1, TestEngine.three, TestEngine.membership([2, 3]))
        node.campaign(with: [2])
        #expect(node.engine.role == .preCandidate)
        node.receive(
            .voteReply(
                VoteReply(term: 1, askedTerm: 2, round: node.currentRound, isPreVote: true, isGranted: true)),
            from: 3)
        #expect(node.engine.role == .candidate)
    }

    @Test("A voter of a configuration that may be the last committed one campaigns (V12)")
    func betweenConfigurations() throws {
        // Node 4 got its promotion and its removal at once, and does not know that any of them is committed. If only
        // the first joint configuration is committed, no candidate can win without node 4, so it must campaign itself.
        let node = try TestEngine(
            4, TestEngine.membership([1, 2, 3], learners: [4]), TestEngine.membership([1, 2, 3, 4], old: [1, 2, 3]),
            TestEngine.membership([1, 2, 3, 4]), TestEngine.membership([1, 2, 3], old: [1, 2, 3, 4]),
            TestEngine.membership([1, 2, 3]), commit: 1)
        #expect(node.engine.mayCampaign && !node.engine.isRemoved)
    }

    @Test("A learner that catches up through configurations without it is not removed (M6)")
    func catchesUp() throws {
        var node = try TestEngine(4, TestEngine.membership([1, 2]), commit: 1)
        #expect(!node.engine.isRemoved)
        node.receive(
            node.append(2, after: TestEngine.id(1, 1), configurations: [TestEngine.three], commit: 2), from: 2)
        #expect(!node.engine.isRemoved && node.engine.committed.membership == TestEngine.three)
        node.receive(.removed(Removed(configuration: TestEngine.id(2, 2))), from: 3)
        #expect(!node.engine.isRemoved)
    }

    @Test("A removed node that is added again belongs to the cluster as soon as that entry is in its log (M6)")
    func rejoins() throws {
        var node = try TestEngine(3, TestEngine.three, Self.two, commit: 2)
        #expect(node.engine.isRemoved)
        let again = TestEngine.membership([1, 2], learners: [3])
        node.receive(node.append(2, after: TestEngine.id(2, 1), configurations: [again]), from: 2)
        #expect(!node.engine.isRemoved)
        // The same holds after a restart.
        node.persist()
        #expect(try !TestEngine(disk: node.disk).engine.isRemoved)
        // If that entry is truncated, the node is removed again.
        node.receive(node.append(3, after: TestEngine.id(2, 1), [3]), from: 1)
        #expect(node.engine.isRemoved)
    }

    @Test(
        "A candidate that left is told so, and its request is judged like any other (M6, V12)"
    )
    func tellsCandidates() throws {
        var voter = try TestEngine(2, TestEngine.three, Self.two, commit: 2)
        for (candidate, expected) in [(3, [TestEngine.id(2, 1)]), (1, [])] as [(UInt64, [LogID])] {
            let request = VoteRequest(
                term: 2, round: 1, isPreVote: true, last: TestEngine.id(5, 1), transferredFrom: .zero)
            let effects = voter.receive(.voteRequest(request), from: candidate)
            #expect(effects.removals == expected && effects.voteReplies.map(\.isGranted) == [true])
        }
        // Node 4 never was a member.
        let request = VoteRequest(term: 2, round: 1, isPreVote: true, last: .zero, transferredFrom: .zero)
        #expect(voter.receive(.voteRequest(request), from: 4).removals.isEmpty)
    }

    @Test("Voters do not report a removal before it is committed (M6)")
    func tellsNothingEarly() throws {
        var voter = try TestEngine(2, TestEngine.three, Self.two, commit: 1)
        let request = VoteRequest(term: 2, round: 1, isPreVote: true, last: .zero, transferredFrom: .zero)
        #expect(voter.receive(.voteRequest(request), from: 3).removals.isEmpty)
    }

    @Test("A node accepts its removal only from a configuration that is later than the last one with it (M6)")
    func believes() throws {
        var node = try TestEngine(3, log: [1, 1])
        node.receive(.removed(Removed(configuration: TestEngine.id(1, 1))), from: 2)
        #expect(!node.engine.isRemoved && node.engine.mayCampaign)
        node.campaign(with: [])
        let number = node.engine.queryNonce
        let told = node.receive(.removed(Removed(configuration: TestEngine.id(9, 1), answers: number)), from: 2)
        #expect(node.engine.isRemoved && node.engine.role == .follower)
        #expect(told.events.contains(.removed(by: TestEngine.id(9, 1))))
        let repeated = node.receive(.removed(Removed(configuration: TestEngine.id(9, 1))), from: 1)
        #expect(repeated.events.isEmpty)
        for _ in 0..<10 { #expect(node.deadline().messages.isEmpty) }
    }

    @Test("A node that gets an unexpected removal message asks the members, and accepts their answer (M6, N6)")
    func asksBeforeItBelieves() throws {
        var node = try TestEngine(3, log: [1, 1])
        let removed = Removed(configuration: TestEngine.id(2, Term(1 << 40)))
        let asked = node.receive(.removed(removed), from: 9)
        #expect(asked.messages.map(\.to.id) == [9, 1, 2] && asked.queries.count == 3 && !node.engine.isRemoved)
        // A member that knows of no removal only answers the question.
        var member = try TestEngine(2, commit: 1)
        let answers = member.receive(.formationQuery(try #require(asked.queries.first)), from: 3)
        #expect(answers.messages.count == 1 && answers.removals.isEmpty)
        for message in answers.contents { node.receive(message) }
        #expect(!node.engine.isRemoved && node.engine.mayCampaign)
        // A member that knows of the removal confirms it.
        var other = try TestEngine(1, TestEngine.three, Self.two, commit: 2)
        node = try TestEngine(3)
        let question = try #require(node.receive(.removed(removed), from: 9).queries.first)
        for message in other.receive(.formationQuery(question), from: 3).contents { node.receive(message, from: 1) }
        #expect(node.engine.isRemoved)
    }

    @Test("A late removal message does not remove a node that was added again (M6)")
    func staleRemoval() throws {
        var node = try TestEngine(3, commit: 1)
        let again = TestEngine.membership([1, 2], learners: [3])
        // Node 2 knows only of the removal in entry 2, and reports it before and after entry 3 has arrived.
        let removed = Removed(configuration: TestEngine.id(2, 1), answers: node.engine.queryNonce)
        node.receive(.removed(removed), from: 2)
        #expect(node.engine.isRemoved)
        node.receive(
            node.append(1, after: TestEngine.id(1, 1), configurations: [Self.two, again], commit: 2), from: 1)
        #expect(!node.engine.isRemoved)
        node.receive(.removed(removed), from: 2)
        #expect(!node.engine.isRemoved)
    }

    @Test("A removed node still knows this after a restart, even if no entry in its log names it (M6, M7)")
    func restartsRemoved() throws {
        var node = try TestEngine(3, Self.two, commit: 1)
        #expect(node.engine.isRemoved && !node.engine.mayCampaign)
        #expect(node.step(.started).events.contains(.removed(by: TestEngine.id(1, 1))))
        #expect(try !TestEngine(3, Self.two, commit: 0).engine.isRemoved, "not before that is committed")
        #expect(try !TestEngine(4, Self.two, commit: 1).engine.isRemoved, "it never belonged")
    }

    @Test("A removed node is told when it connects, because a learner sends no vote requests (M6)")
    func tellsWhoConnects() throws {
        var member = try TestEngine(2, TestEngine.three, Self.two, commit: 2)
        #expect(member.step(.connected(TestEngine.member(3))).removals == [TestEngine.id(2, 1)])
        for other: UInt64 in [1, 4] { #expect(member.step(.connected(TestEngine.member(other))).removals.isEmpty) }
        var learner = try TestEngine(3, TestEngine.membership([1, 2], learners: [3]), commit: 1)
        let number = try #require(
            learner.receive(.removed(Removed(configuration: TestEngine.id(2, 1))), from: 2).queries.first?.nonce)
        learner.receive(.removed(Removed(configuration: TestEngine.id(2, 1), answers: number)), from: 2)
        #expect(learner.engine.isRemoved)
    }
}
