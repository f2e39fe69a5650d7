@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Rule P7 and D§4.2.1: learners that become voters.
@Suite("Catching up")
struct CatchingUpTests {
    /// Returns the leader of voters 1, 2 and 3. Node 4 is a learner, and becomes a voter once it has caught up.
    private static func joining() throws -> TestEngine {
        var leader = try TestEngine.leader()
        leader.change(TestEngine.added(4))
        leader.settle([2])
        return leader
    }

    @Test("A learner that never answers delays no commit, and counts in no quorum (P7, C3)")
    func deadLearner() throws {
        var leader = try Self.joining()
        leader.propose([[1]])
        leader.settle([2])
        #expect(leader.engine.commitIndex == leader.engine.log.last.index)
        #expect(leader.engine.membership.kind(of: 4) == .learner)
        leader.beat([2], times: 50)
        #expect(leader.engine.role == .leader)
    }

    @Test("A change that waits for a slow learner ends when another change is requested (P7)")
    func givesWay() throws {
        var leader = try Self.joining()
        leader.acknowledge(3)
        let effects = leader.change(.remove(4), call: 2) + leader.settle([2])
        #expect(effects.outcomes.count == 2)
        #expect(effects.outcomes.first?.unknown?.contains("another change") == true)
        #expect(effects.outcomes.last?.membership == leader.engine.membership)
        #expect(leader.engine.membership.members.map(\.member.id) == [1, 2, 3])
    }

    @Test("A refused call does not disturb the change that waits for a learner (P7)")
    func refusedCall() throws {
        var leader = try Self.joining()
        let refused = leader.change(TestEngine.added(4), call: 2)
        #expect(refused.outcomes == [.failed("node 4 is already a member")])
        #expect(leader.engine.change?.id.rawValue == 1)
        #expect(leader.settle([2, 4]).outcomes.first?.membership?.voters == [1, 2, 3, 4])
    }

    @Test("A change whose learner makes no progress ends, and names the reason")
    func givenUp() throws {
        var leader = try Self.joining()
        let ended = leader.beat([2, 3], times: 200)
        #expect(ended.outcomes.count == 1)
        #expect(
            ended.outcomes.first?.unknown
                == "node 4 makes no progress in catching up; node 4 will vote once caught up, unless removed")
        // When the learner answers again, it becomes a voter without another call.
        leader.settle([2, 4])
        #expect(leader.engine.membership.voters == [1, 2, 3, 4] && !leader.engine.membership.isJoint)
    }

    @Test("A change whose learner is low on space says so, and the learner votes once it has space (H8, D15)")
    func lowOnSpace() throws {
        var leader = try Self.joining()
        leader.updateCondition { $0.fitness.isLowOnSpace = true }
        let limit = 20 * leader.engine.options.electionTimeout.upperBound + 3 * leader.engine.options.healthDeadline
        let end = leader.now + 2 * limit
        func report(isLowOnSpace: Bool) -> Effects {
            let last = leader.engine.log.last.index
            var reply = HeartbeatReply(
                term: 2, attempt: leader.progress(of: 4).attempt, round: 1, hasMatch: true, accepted: last,
                matched: last)
            reply.fitness.serves = true
            reply.fitness.isLowOnSpace = isLowOnSpace
            var effects = leader.receive(.heartbeatReply(reply), from: 4)
            effects += leader.receive(leader.matched(last, by: 4), from: 4)
            return effects + leader.beat([2, 3])
        }
        var ended = Effects()
        while ended.outcomes.isEmpty, leader.now < end, leader.engine.role == .leader {
            ended = report(isLowOnSpace: true)
        }
        #expect(ended.outcomes.first?.unknown?.hasPrefix("node 4 has caught up, but is low on disk space") == true)
        #expect(!leader.engine.membership.isVoter(4))
        _ = report(isLowOnSpace: false)
        #expect(leader.engine.membership.isVoter(4))
    }

    /// Returns the number of steps after which a change gives up on a learner that has the log, but does not serve;
    /// nil if it still waits after 60, which take six times as long as it waits for a learner without progress.
    /// - Parameters:
    ///   - applied: The entries that the learner applies in each step, of a backlog of 100.
    ///   - committed: The entries that the leader commits in each step.
    private static func stepsUntilGivenUp(applied: Int, committed: Int, _ options: RaftOptions = RaftOptions()) throws
        -> Int?
    {
        var leader = try TestEngine.leader(with: [2, 3], options: options)
        leader.propose([[UInt8]](repeating: [1], count: 100))
        leader.settle([2, 3])
        leader.change(TestEngine.added(4))
        leader.settle([2, 3])
        let limit = 20 * leader.engine.options.electionTimeout.upperBound + 3 * leader.engine.options.healthDeadline
        for step in 1...60 {
            if committed > 0 {
                leader.propose([[UInt8]](repeating: [1], count: committed))
                leader.settle([2, 3])
            }
            let end = leader.now + limit / 10
            while leader.now < end {
                let last = leader.engine.log.last.index
                leader.receive(leader.matched(last, by: 4), from: 4)
                var reply = HeartbeatReply(
                    term: 2, attempt: leader.progress(of: 4).attempt, round: 1, hasMatch: true, accepted: last,
                    matched: last)
                reply.fitness.serves = false
                leader.receive(.heartbeatReply(reply), from: 4)
                leader.step(.learnerApplied(TestEngine.member(4), through: LogIndex(UInt64(step * applied))))
                if !leader.beat([2, 3]).outcomes.isEmpty { return step }
            }
        }
        return nil
    }

    @Test("A change waits for as long as its learner works off a backlog (P7)", arguments: [(1, 0), (3, 2)])
    func applying(applied: Int, committed: Int) throws {
        #expect(try Self.stepsUntilGivenUp(applied: applied, committed: committed) == nil)
    }

    @Test(
        "A change gives up on a learner that applies nothing, or less than is committed (P7)",
        arguments: [(0, 0), (5, 6)])
    func notApplying(applied: Int, committed: Int) throws {
        #expect(try Self.stepsUntilGivenUp(applied: applied, committed: committed) != nil)
    }

    #if TestBuild
    @Test("A change that ignores the progress of a learner's state machine is noticed (P7)")
    func caught() throws {
        try check((.ignoreApplyingLearner, { try Self.stepsUntilGivenUp(applied: 1, committed: 0, $0) == nil }))
    }
    #endif

    @Test("A slow learner becomes a voter once it has caught up, even if no command is proposed (D§4.2.1)")
    func slowInAQuietCluster() throws {
        var leader = try Self.joining()
        leader.beat([2, 3], times: 10)
        let done = leader.settle([2, 4])
        #expect(done.outcomes.first?.membership?.voters == [1, 2, 3, 4])
    }

    /// Runs `count` rounds of catching up. Each is longer than an election timeout, and adds entries meanwhile.
    private static func slowRounds(_ leader: inout TestEngine, _ count: Int) -> Effects {
        var effects = Effects()
        for _ in 0..<count where leader.engine.role == .leader && !leader.engine.membership.isVoter(4) {
            let end = leader.engine.log.last.index
            leader.propose([[1]])
            effects += leader.settle([2])
            effects += leader.beat([2, 3], times: 6)
            guard leader.peer(4) != nil else { break }
            effects += leader.receive(leader.matched(end, by: 4), from: 4)
        }
        return effects
    }

    @Test("A learner that never catches up with new entries does not become a voter, and its change ends (D§4.2.1)")
    func doesNotKeepUp() throws {
        var leader = try Self.joining()
        let rounds = Self.slowRounds(&leader, 5)
        #expect(rounds.outcomes.isEmpty && leader.engine.membership.kind(of: 4) == .learner)
        let ended = Self.slowRounds(&leader, 10)
        #expect(
            ended.outcomes.first?.unknown
                == "node 4 cannot keep up with new entries; node 4 will vote once caught up, unless removed")
        #expect(leader.engine.membership.kind(of: 4) == .learner)
        leader.settle([2, 4])
        #expect(leader.engine.membership.voters == [1, 2, 3, 4])
    }

    @Test("A later leader completes the promotion of a learner that has caught up (M3)")
    func laterLeader() throws {
        var records = TestEngine.membership([1, 2, 3], learners: [4]).members
        records[3].promoteWhenCaughtUp = true
        let membership = try Membership(members: records, voters: [1, 2, 3])
        var leader = try TestEngine.leader(1, membership)
        leader.beat([2, 3], times: 3)
        #expect(leader.engine.membership == membership)
        leader.settle([2, 4])
        #expect(leader.engine.membership.voters == [1, 2, 3, 4] && !leader.engine.membership.isJoint)
        #expect(leader.engine.membership.members.allSatisfy { !$0.promoteWhenCaughtUp })
    }

    @Test("A learner that was not added as a voter stays a learner, even with the whole log")
    func plainLearner() throws {
        var leader = try TestEngine.leader(1, TestEngine.membership([1, 2, 3], learners: [4]))
        leader.settle([2, 3, 4])
        leader.beat([2, 3, 4], times: 5)
        #expect(leader.engine.membership.kind(of: 4) == .learner)
        leader.change(.promote(4))
        #expect(leader.engine.membership.isJoint, "it has everything")
    }

    @Test("A learner catches up before its promotion, even if it was a voter before (D§4.2.1)")
    func catchesUpAgain() throws {
        var leader = try Self.joining()
        leader.settle([2, 4])
        leader.change(.demote(4), call: 2)
        leader.settle([2, 4])
        #expect(leader.engine.membership.kind(of: 4) == .learner)
        leader.propose([[1]])
        leader.settle([2])
        leader.beat([2, 3, 4])
        leader.change(.promote(4), call: 3)
        #expect(leader.engine.membership.kind(of: 4) == .learner && !leader.engine.membership.isJoint)
        #expect(leader.settle([2, 4]).outcomes.first?.membership?.voters == [1, 2, 3, 4])
    }

    @Test("A learner that has caught up and then fallen silent is promoted only when it answers again")
    func silentSince() throws {
        var leader = try TestEngine.leader(1, TestEngine.membership([1, 2, 3], learners: [4]))
        leader.settle([2, 3, 4])
        leader.beat([2, 3], times: 10)
        leader.change(.promote(4))
        #expect(!leader.engine.membership.isJoint)
        leader.beat([2, 3, 4])
        leader.beat([2, 3])
        #expect(leader.engine.membership.isJoint)
    }
}
