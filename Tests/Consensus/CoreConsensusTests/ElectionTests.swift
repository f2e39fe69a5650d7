@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Rules V8, V9 and V11–V15: conditions for elections.
@Suite("Elections")
struct ElectionTests {
    @Test("A learner forgets a leader that is silent for an election timeout, and does not campaign (V17)")
    func learnerForgetsLeader() throws {
        var learner = try TestEngine(1, TestEngine.membership([2, 3], learners: [1]))
        learner.receive(learner.heartbeat(2))
        learner.persist()
        #expect(learner.engine.leader == TestEngine.member(2))
        #expect(learner.deadline().messages.isEmpty)
        #expect(learner.engine.leader == nil && learner.engine.role == .follower)
    }

    @Test("A single voter leads as soon as its vote is durable, in a new term (V8, V13)")
    func singleVoter() throws {
        var engine = try TestEngine(1, log: [3], TestEngine.membership([1]), term: 3)
        #expect(engine.engine.role == .follower)
        engine.deadline()
        #expect(engine.engine.role == .candidate && engine.engine.term == 4)
        engine.persist(1)
        #expect(engine.engine.role == .leader)
        #expect(engine.persist().applies == [3])
    }

    @Test("A node with a live leader refuses votes and pre-votes, and changes nothing (V9)")
    func stickiness() throws {
        var follower = try TestEngine()
        follower.receive(follower.heartbeat(1), from: 3)
        let before = follower.engine
        let deadline = follower.engine.nextDeadline
        follower.pass(milliseconds: 140)
        for isPreVote in [true, false] {
            let effects = follower.receive(Samples.voteRequest(7, isPreVote: isPreVote))
            #expect(effects.voteReplies.map(\.isGranted) == [false])
            #expect(effects.voteReplies.map(\.term) == [1])
        }
        #expect(follower.engine == before && follower.engine.nextDeadline == deadline)
        follower.pass(milliseconds: 11)
        #expect(follower.receive(Samples.voteRequest(7, isPreVote: true)).voteReplies.map(\.isGranted) == [true])
    }

    @Test("A leader with a live quorum refuses votes; one without does not (V9)")
    func leaderStickiness() throws {
        var leader = try TestEngine()
        leader.lead()
        #expect(leader.receive(Samples.voteRequest(9), from: 3).voteReplies.map(\.isGranted) == [false])
        #expect(leader.engine.term == 2)
        leader.pass(milliseconds: 151)
        leader.receive(Samples.voteRequest(9), from: 3)
        #expect(leader.engine.term == 9 && leader.engine.role == .follower)
    }

    @Test("A leader without answers from a quorum steps down in its term (V9)")
    func checkQuorum() throws {
        var leader = try TestEngine()
        leader.lead()
        let start = leader.now
        while leader.engine.role == .leader, leader.now - start <= 400_000_000 { leader.deadline() }
        #expect(leader.engine.role == .follower)
        #expect(leader.engine.term == 2 && leader.engine.leader == nil)
        #expect(leader.engine.hard.votedFor == leader.engine.member)
        #expect(leader.deadline().heartbeats.isEmpty)
    }

    @Test("A leader with answers from a quorum keeps leading (V9)")
    func checkQuorumHolds() throws {
        var leader = try TestEngine()
        leader.lead()
        for _ in 0..<100 {
            for beat in leader.deadline().heartbeats(to: 2) {
                leader.receive(
                    .heartbeatReply(
                        HeartbeatReply(
                            term: 2, attempt: beat.attempt, round: beat.round, hasMatch: true, accepted: .zero,
                            matched: .zero)))
            }
        }
        #expect(leader.engine.role == .leader)
    }

    @Test("A request with a lower term is answered with the higher term, which the leader adopts (V9)")
    func higherTermIsHeard() throws {
        for isAppend in [true, false] {
            var stuck = try TestEngine(3, term: 12)
            var leader = try TestEngine()
            leader.lead()
            let request = isAppend ? stuck.append(2, after: TestEngine.id(1, 1)) : stuck.heartbeat(2)
            let replies = stuck.receive(request, from: 1).contents
            #expect(replies.count == 1)
            for reply in replies { leader.receive(reply, from: 3) }
            #expect(leader.engine.term == 12 && leader.engine.role == .follower)
        }
    }

    @Test("Each campaign has a new random election timeout from the range (V11)")
    func timeoutsVary() throws {
        var engine = try TestEngine()
        var spans: Set<UInt64> = []
        for _ in 0..<50 {
            let start = engine.now
            engine.deadline()
            spans.insert(engine.now - start)
        }
        #expect(spans.count > 45)
        #expect(spans.allSatisfy { (150_000_000...300_000_000).contains($0) })
    }

    @Test("A node campaigns until a committed configuration omits it (V12)")
    func removalMustBeCommitted() throws {
        let without = TestEngine.membership([2, 3, 4])
        var uncommitted = try TestEngine(1, TestEngine.three, without, commit: 1)
        #expect(!uncommitted.deadline().voteRequests.isEmpty)
        var committed = try TestEngine(1, TestEngine.three, without, commit: 2)
        #expect(committed.deadline().voteRequests.isEmpty)
    }

    @Test("A learner answers vote requests, and does not campaign (V12)")
    func learnersVote() throws {
        var learner = try TestEngine(4, TestEngine.membership([1, 2, 3], learners: [4]))
        for _ in 0..<10 { #expect(learner.deadline().voteRequests.isEmpty) }
        let effects = learner.receive(Samples.voteRequest(5)) + learner.persist()
        #expect(effects.voteReplies.map(\.isGranted) == [true])
    }

    @Test("A voter accepts candidates and leaders that its configuration does not name, by term and log (V12)")
    func nonMembersAreHeard() throws {
        var voter = try TestEngine()
        let vote = voter.receive(Samples.voteRequest(5), from: 8) + voter.persist()
        #expect(vote.voteReplies.map(\.isGranted) == [true])
        let append = voter.receive(voter.append(5, after: TestEngine.id(1, 1), [5]), from: 8) + voter.persist()
        #expect(append.matches == [2])
    }

    @Test("A node leads only after an election, even a single voter with the whole log (V13)")
    func noLeaderWithoutElection() throws {
        for id: UInt64 in [1, 2] {
            let engine = try TestEngine(id, TestEngine.membership([id]), term: 5, votedFor: id)
            #expect(engine.engine.role == .follower)
        }
    }

    @Test("Every message that raises the term causes a write of the term (V14)", arguments: 0..<6)
    func termIsPersisted(_ kind: Int) throws {
        var engine = try TestEngine()
        if kind >= 3 { engine.lead() }
        let term: Term = 9
        let messages: [Message] = [
            Samples.voteRequest(term), engine.append(term, after: .zero), engine.heartbeat(term),
            .appendReply(AppendReply(term: term, attempt: 7, sequence: 1, outcome: .matched(0))),
            .heartbeatReply(
                HeartbeatReply(term: term, attempt: 7, round: 1, hasMatch: false, accepted: 0, matched: 0)),
            .voteReply(VoteReply(term: term, askedTerm: 2, round: 0, isPreVote: false, isGranted: false)),
        ]
        let effects = engine.receive(messages[kind])
        #expect(engine.engine.term == term)
        #expect(effects.writes.contains { $0.hardState?.term == term })
    }

    @Test("The reply to a request that raised the term waits until the term is durable (V14)")
    func repliesWaitForTerm() throws {
        var follower = try TestEngine()
        #expect(follower.receive(follower.heartbeat(9)).heartbeatReplies.isEmpty)
        #expect(follower.receive(follower.append(9, after: TestEngine.id(1, 1))).appendReplies.isEmpty)
        let effects = follower.persist()
        #expect(effects.heartbeatReplies.map(\.term) == [9] && effects.matches == [1])
    }

    @Test("Every message with an impossibly high term is ignored (V15)")
    func leap() throws {
        var node = try TestEngine()
        let far = Term(1 + 1 << 40)
        for message in [
            node.heartbeat(far), node.append(far, after: TestEngine.id(1, 1)), node.voteRequest(far),
            node.voteRequest(Term(maximumWireValue - 1), isPreVote: true),
            .voteReply(node.vote(term: far, from: 2)),
        ] {
            let effects = node.receive(message)
            #expect(effects.writes.isEmpty && effects.messages.isEmpty, "\(message.name)")
        }
        #expect(node.engine.term == 1)
        node.receive(node.heartbeat(Term(1 << 40)))
        #expect(node.engine.term == Term(1 << 40))
    }

    @Test("A node can still lead in the last term but one (V15)")
    func hugeTerm() throws {
        let huge = Term(maximumWireValue - 2)
        var engine = try TestEngine(term: huge)
        engine.lead()
        #expect(engine.engine.role == .leader && engine.engine.term == huge.next)
    }

    @Test("When a leader steps down, all waiting calls end, and all of its leader state is dropped (R3, W2, P4)")
    func lostLeadership() throws {
        var leader = try TestEngine.leader()
        leader.propose([[1]])
        leader.step(.readRequested(ReadID(rawValue: 1)))
        leader.change(TestEngine.added(4), asks: true)
        let term = leader.engine.term
        let reply = AppendReply(term: term.next, attempt: 0, sequence: 0, outcome: .matched(0))
        let effects = leader.receive(.appendReply(reply), from: 2)
        #expect(effects.failedReads == [ReadID(rawValue: 1)])
        #expect(effects.outcomes == [.rejected(.notLeader(nil))])
        #expect(leader.engine.leadership == Leadership() && leader.engine.role == .follower)
        // The next leader may commit the proposed command, so its call still waits.
        #expect(!effects.abandons)
    }
}
