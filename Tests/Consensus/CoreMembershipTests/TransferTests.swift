@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Rules T1 and T2 on leadership transfers (D§3.10).
@Suite("Leadership transfer")
struct TransferTests {
    // MARK: The leader

    @Test("A target with the whole log is told to take over at once, and the call ends when it leads (T1)")
    func transfersLeadership() throws {
        var leader = try TestEngine.leader()
        let effects = leader.transfer(to: 2)
        #expect(effects.timeoutNows == [TimeoutNow(term: 2, last: leader.engine.log.last, isChosen: true)])
        #expect(effects.outcomes.isEmpty && effects.messages.last?.to == TestEngine.member(2))
        let request = VoteRequest(
            term: 3, round: 1, isPreVote: false, last: leader.engine.log.last, transferredFrom: 2)
        leader.receive(.voteRequest(request), from: 2)
        #expect(leader.engine.role == .follower && leader.engine.term == 3)
        #expect(leader.persist().voteReplies.map(\.isGranted) == [true])
        let done = leader.receive(leader.heartbeat(3), from: 2)
        #expect(done.outcomes == [.transferred(to: TestEngine.member(2))] && leader.engine.leaderTransfer == nil)
    }

    @Test("If the target lags, it first catches up, then proposals are refused, then it is told to take over (T1)")
    func laggard() throws {
        var leader = try TestEngine.leader()
        #expect(leader.transfer(to: 3).timeoutNows.isEmpty)
        // While the leader searches for the last common entry, it accepts proposals.
        #expect(leader.propose([[1]]).rejection == nil)
        let fenced = leader.receive(leader.matched(1, by: 3), from: 3)
        #expect(leader.engine.leaderTransfer?.blocksProposals == true && fenced.timeoutNows.isEmpty)
        #expect(leader.propose([[2]]).rejection == .transferring)
        leader.persist()
        #expect(leader.acknowledge(2).timeoutNows.isEmpty)
        #expect(
            leader.acknowledge(3).timeoutNows == [TimeoutNow(term: 2, last: leader.engine.log.last, isChosen: true)])
    }

    @Test("If a transfer fails, the leader accepts proposals again within an election timeout (T1)")
    func fenceIsLifted() throws {
        var leader = try TestEngine.leader()
        leader.transfer(to: 2)
        #expect(leader.propose([[1]]).rejection != nil)
        let start = leader.now
        var outcomes: [CallOutcome] = []
        while outcomes.isEmpty, leader.now < start + 1_000_000_000 { outcomes += leader.beat([2, 3]).outcomes }
        #expect(outcomes == [.failed("node 2 did not take over in time: this node stays the leader")])
        #expect(leader.now <= start + leader.engine.options.electionTimeout.upperBound + 50_000_000)
        #expect(leader.propose([[1]]).count == 1 && leader.engine.role == .leader)
    }

    @Test("If the target cannot catch up, the transfer is cancelled, and no proposals were rejected (T1)")
    func neverCaughtUp() throws {
        var leader = try TestEngine.leader()
        leader.transfer(to: 3)
        var outcomes: [CallOutcome] = []
        for number in 1...40 as ClosedRange<UInt8> {
            outcomes += leader.beat([2, 3]).outcomes
            #expect(leader.propose([[number]]).count == 1)
            leader.settle([2])
        }
        #expect(outcomes == [.failed("node 3 did not catch up in time: this node stays the leader")])
    }

    @Test("A leader repeats the message to take over (T1)")
    func repeats() throws {
        var leader = try TestEngine.leader()
        leader.transfer(to: 2)
        #expect(leader.beat([2, 3]).timeoutNows == [TimeoutNow(term: 2, last: leader.engine.log.last, isChosen: true)])
    }

    @Test("The message to take over is repeated only when the target has all configurations (T1)")
    func repeatsWhenCaughtUp() throws {
        var leader = try TestEngine.leader()
        leader.settle([2, 3])
        leader.change(TestEngine.added(4))
        leader.settle([2, 3])
        leader.transfer(to: 2)
        #expect(leader.engine.leaderTransfer?.isSent == true)
        let sent = leader.engine.log.last
        // The new member has caught up, so the leader appends the configuration that makes it a voter.
        leader.settle([4])
        #expect(leader.engine.log.last > sent && leader.engine.membership.isJoint)
        #expect(leader.beat([3]).timeoutNows.isEmpty)
        leader.settle([2])
        #expect(leader.beat([3]).timeoutNows.map(\.last) == [leader.engine.log.last])
    }

    static let refused: [(NodeID, String)] = [
        (9, "node 9 is not a member"), (4, "node 4 is a learner: it cannot lead"),
        (3, "node 3 is not reachable: it cannot take over"),
    ]

    @Test("Leadership goes only to a voter in touch, and the error gives the reason (T1)", arguments: refused)
    func refusals(_ target: NodeID, _ reason: String) throws {
        var leader = try TestEngine.leader(1, TestEngine.membership([1, 2, 3], learners: [4]))
        leader.beat([2], times: 7)
        #expect(leader.transfer(to: target).outcomes == [.failed(reason)])
        #expect(leader.engine.leaderTransfer == nil && leader.propose([[1]]).count == 1)
    }

    @Test("Without a target, the voter with the most entries takes over, or the lowest id among equals (T1)")
    func best() throws {
        var leader = try TestEngine.leader(1, TestEngine.membership([1, 2, 3], learners: [4]), with: [2, 3])
        leader.settle([2, 3, 4])
        #expect(leader.transfer().messages.last?.to == TestEngine.member(2))
        leader = try TestEngine.leader(1, TestEngine.membership([1, 2, 3], learners: [4]), with: [3])
        leader.settle([3, 4])
        #expect(leader.transfer().messages.last?.to == TestEngine.member(3))
    }

    @Test(
        "Without a successor the call fails, and a leader that gives up leadership steps down (T1)",
        arguments: [true, false])
    func noSuccessor(givesUp: Bool) throws {
        var leader = try TestEngine.leader(1, TestEngine.membership([1]), with: [])
        let effects = leader.transfer(givesUp: givesUp)
        #expect(effects.outcomes == [.failed("no other voter is reachable for a leadership transfer")])
        #expect((leader.engine.role == .leader) == !givesUp)
    }

    @Test("A leader that gives up leadership steps down even if the successor does not take over in time (T1)")
    func givesUp() throws {
        var leader = try TestEngine.leader()
        leader.transfer(givesUp: true)
        let effects = leader.beat([2, 3], times: 10)
        #expect(effects.outcomes == [.failed("node 2 did not take over in time: this node steps down")])
        #expect(leader.engine.role == .follower)
    }

    @Test("A transfer to the leader itself succeeds at once, and a second one is rejected (T1)")
    func oneAtATime() throws {
        var leader = try TestEngine.leader()
        #expect(leader.transfer(to: 1).outcomes == [.transferred(to: TestEngine.member(1))])
        leader.transfer(to: 2)
        #expect(leader.transfer(to: 3, call: 2).outcomes == [.failed("a transfer to node 2 is already in progress")])
        #expect(leader.change(.remove(3)).outcomes == [.rejected(.transferring(TestEngine.member(2)))])
        #expect(leader.engine.leaderTransfer?.target == TestEngine.member(2))
        var follower = try TestEngine()
        #expect(follower.transfer(to: 2).outcomes == [.rejected(.notLeader(nil))])
    }

    @Test("The call ends when any node is elected, even this one again (T1)")
    func others() throws {
        var leader = try TestEngine.leader()
        leader.transfer(to: 2)
        let other = leader.receive(leader.heartbeat(3), from: 3)
        #expect(other.outcomes == [.failed("node 3 was elected instead")])
        leader = try TestEngine.leader()
        leader.transfer(to: 2)
        let request = VoteRequest(
            term: 3, round: 1, isPreVote: false, last: leader.engine.log.last, transferredFrom: 2)
        leader.receive(.voteRequest(request), from: 2)
        leader.persist()
        #expect(leader.lead(with: [3]).outcomes == [.failed("this node was elected again")])
        #expect(leader.engine.leaderTransfer == nil && leader.propose([[1]]).count == 1)
    }

    @Test("If leadership is lost before or after the message, the call ends once (T1)", arguments: [true, false])
    func lost(isSent: Bool) throws {
        var leader = try TestEngine.leader()
        leader.transfer(to: isSent ? 2 : 3)
        var effects = leader.receive(
            .heartbeatReply(
                HeartbeatReply(term: 5, attempt: 0, round: 9, hasMatch: false, accepted: 0, matched: 0)), from: 3)
        #expect(leader.engine.role == .follower && effects.outcomes.isEmpty == isSent)
        for _ in 0..<10 { effects += leader.deadline() }
        #expect(effects.outcomes.count == 1 && leader.engine.leaderTransfer == nil)
    }

    // MARK: The target

    /// Returns a follower of node 2 in term 2 with the whole log.
    private static func follower() throws -> TestEngine {
        var follower = try TestEngine(log: [1])
        follower.receive(follower.append(2, after: TestEngine.id(2, 1), [2], commit: 3), from: 2)
        follower.persist()
        return follower
    }

    @Test("The target campaigns at once without a pre-vote, and names the term of the transfer (T2)")
    func takesOver() throws {
        var target = try Self.follower()
        let effects = target.receive(.timeoutNow(TimeoutNow(term: 2, last: TestEngine.id(3, 2))), from: 2)
        #expect(effects.voteRequests.isEmpty && target.engine.role == .candidate && target.engine.term == 3)
        // Its own vote must be durable first (V2).
        let asked = target.persist().voteRequests
        #expect(asked.count == 2)
        #expect(asked.allSatisfy { $0.term == 3 && !$0.isPreVote && $0.transferredFrom == 2 })
        // A repeated message is ignored.
        let repeated = target.receive(.timeoutNow(TimeoutNow(term: 2, last: TestEngine.id(3, 2))), from: 2)
        #expect(repeated.isEmpty && target.engine.term == 3)
    }

    static let ignored: [(TimeoutNow, UInt64)] = [
        (TimeoutNow(term: 1, last: LogID(term: 2, index: 3)), 2),
        (TimeoutNow(term: 3, last: LogID(term: 2, index: 3)), 2),
        (TimeoutNow(term: 2, last: LogID(term: 2, index: 4)), 2),
        (TimeoutNow(term: 2, last: LogID(term: 1, index: 3)), 2),
        (TimeoutNow(term: 2, last: LogID(term: 2, index: 3)), 3),
    ]

    @Test(
        "A message with another term, log end or sender than the leader's is ignored (T2)", arguments: ignored
    )
    func ignores(_ message: TimeoutNow, _ sender: UInt64) throws {
        var target = try Self.follower()
        #expect(target.receive(.timeoutNow(message), from: sender).isEmpty)
        #expect(target.engine.role == .follower && target.engine.term == 2)
    }

    @Test("A learner does not take over (T2, V12)")
    func learnersDoNot() throws {
        var learner = try TestEngine(4, TestEngine.membership([1, 2, 3], learners: [4]))
        learner.receive(learner.heartbeat(2), from: 2)
        learner.receive(.timeoutNow(TimeoutNow(term: 2, last: TestEngine.id(1, 1))), from: 2)
        #expect(learner.engine.role == .follower && learner.engine.term == 2)
    }

    @Test("A second campaign does not name the term of the transfer (T2)")
    func retry() throws {
        var target = try Self.follower()
        target.receive(.timeoutNow(TimeoutNow(term: 2, last: TestEngine.id(3, 2))), from: 2)
        target.persist()
        let preVotes = target.deadline().voteRequests
        #expect(preVotes.count == 2 && preVotes.allSatisfy { $0.isPreVote && $0.transferredFrom == .zero })
        target.receive(
            .voteReply(
                VoteReply(term: 3, askedTerm: 4, round: target.currentRound, isPreVote: true, isGranted: true)),
            from: 2)
        let votes = target.persist().voteRequests
        #expect(votes.count == 2 && votes.allSatisfy { $0.term == 4 && $0.transferredFrom == .zero })
    }

    // MARK: Voters

    /// The term and `transferredFrom` of a request, and whether a follower of leader 2 in term 2 grants the vote.
    static let requests: [(Term, Term, Bool)] = [
        (3, 2, true), (3, 0, false), (4, 2, false), (4, 3, true), (3, 1, false),
    ]

    @Test(
        "A voter leaves its leader only if the request names its term or a later one, and asks for the next (T2, V9)",
        arguments: requests)
    func stickiness(term: Term, flag: Term, isGranted: Bool) throws {
        var voter = try Self.follower()
        let request = VoteRequest(
            term: term, round: 1, isPreVote: false, last: TestEngine.id(3, 2), transferredFrom: flag)
        let effects = voter.receive(.voteRequest(request), from: 3) + voter.persist()
        #expect(effects.voteReplies.map(\.isGranted) == [isGranted])
        if !isGranted { #expect(voter.engine.term == 2 && voter.engine.leader == TestEngine.member(2)) }
    }

    @Test("A voter in a later term than that of the transfer keeps its leader (T2)")
    func laterTerm() throws {
        var voter = try Self.follower()
        voter.receive(voter.append(4, after: TestEngine.id(3, 2), [4]), from: 2)
        voter.persist()
        let request = VoteRequest(
            term: 3, round: 1, isPreVote: false, last: TestEngine.id(9, 2), transferredFrom: 2)
        let effects = voter.receive(.voteRequest(request), from: 3) + voter.persist()
        #expect(effects.voteReplies.map(\.isGranted) == [false] && voter.engine.leader == TestEngine.member(2))
    }

    @Test("A candidate with an outdated log does not win a vote by naming the term of the transfer (T2, V4)")
    func behind() throws {
        var voter = try Self.follower()
        let request = VoteRequest(
            term: 3, round: 1, isPreVote: false, last: TestEngine.id(9, 1), transferredFrom: 2)
        let effects = voter.receive(.voteRequest(request), from: 3) + voter.persist()
        #expect(effects.voteReplies.map(\.isGranted) == [false])
    }
}
