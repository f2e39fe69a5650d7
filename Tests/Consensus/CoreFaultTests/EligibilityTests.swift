import RaftMembership
import RaftMemory
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Node 3 has the fault, and its own engine reports it to node 1, which leads.
@Suite("What a member may do")
struct EligibilityTests {
    enum Fault: CaseIterable {
        case none, hung, halted, quarantined, corruptState, corruptLog, fullDisk, stalledDisk, stopping, probation
    }

    enum Campaign { case inTurn, last, never }

    struct Decisions {
        var campaign: Campaign
        var grantsPreVotes = true
        /// Whether a healthy leader transfers leadership to it.
        var isSuccessor = false
        /// Whether it acts on TimeoutNow, which a leader with a worse fault may send.
        var takesOver = false
        var isPromoted = false
        var isFitForAutopilot = false
    }

    static let table: [(Fault, Decisions)] = [
        (
            .none,
            Decisions(campaign: .inTurn, isSuccessor: true, takesOver: true, isPromoted: true, isFitForAutopilot: true)
        ),
        (.probation, Decisions(campaign: .last, isSuccessor: true, takesOver: true)),
        (.hung, Decisions(campaign: .last, takesOver: true)),
        (.corruptState, Decisions(campaign: .last, takesOver: true)),
        (.halted, Decisions(campaign: .last)),
        (.quarantined, Decisions(campaign: .last)),
        (.fullDisk, Decisions(campaign: .last)),
        (.stopping, Decisions(campaign: .last)),
        (.corruptLog, Decisions(campaign: .never)),
        (.stalledDisk, Decisions(campaign: .never, grantsPreVotes: false)),
    ]

    private static let halt = RaftStatus.Halt(index: 2, reason: "a test")

    /// Returns three voters, or two beside a learner that is to vote.
    private static func membership(_ fault: Fault, isLearner: Bool = false) throws -> Membership {
        var records = TestEngine.three.members
        records[2].promoteWhenCaughtUp = isLearner
        var membership = try Membership(members: records, voters: isLearner ? [1, 2] : [1, 2, 3])
        if fault == .quarantined {
            membership.audit.record(StateAudit.Verdict(on: 3, foundAt: 1))
        }
        return membership
    }

    /// Returns node 3 as a follower of node 1 in term 2.
    private static func member(_ fault: Fault, _ options: RaftOptions = RaftOptions()) throws -> TestEngine {
        let log = TestEngine.log([2, 2], [try membership(fault)])
        let hard = HardState(cluster: TestEngine.cluster, member: TestEngine.member(3), term: 2)
        let disk = MemoryStorage()
        try disk.commit([StorageBatch(entries: log, hardState: hard)])
        var recovery = LogRecovery()
        for position in 0..<log.count {
            if fault == .corruptLog, position == 1 {
                try recovery.visitMissing()
            } else {
                try log.withUnsafeBytes(ofEntryAt: position) { try recovery.visit($0) }
            }
        }
        var node = try TestEngine(
            disk: disk, recovered: recovery.finish(hardState: hard, snapshot: nil), options: options)
        node.receive(node.heartbeat(2), from: 1)
        switch fault {
        case .none, .quarantined, .corruptLog: break
        case .hung: node.updateCondition { $0.fitness.isHung = true }
        case .probation: node.updateCondition { $0.fitness.isOnProbation = true }
        case .stopping: node.updateCondition { $0.fitness.isStopping = true }
        case .halted: node.step(.machineHalted(halt))
        case .corruptState: node.step(.corruptionFound(at: 1))
        case .fullDisk, .stalledDisk:
            node.receive(node.append(2, after: node.engine.log.last, [2]), from: 1)
            if fault == .fullDisk {
                node.rejectWrite()
            } else {
                node.now = node.now + 2 * node.engine.options.diskStall
            }
        }
        node.receive(node.heartbeat(2), from: 1)
        return node
    }

    /// Returns node 1 as the leader, after node 3 has reported its fault and has acknowledged the whole log.
    private static func leader(
        _ fault: Fault, isLearner: Bool = false, _ options: RaftOptions = RaftOptions()
    ) throws -> TestEngine {
        var leader = try TestEngine.leader(1, membership(fault, isLearner: isLearner), options: options)
        var node = try member(fault, options)
        if var reply = node.receive(node.heartbeat(2), from: 1).heartbeatReplies.first {
            reply.attempt = leader.progress(of: 3).attempt
            reply.accepted = .zero
            reply.matched = .zero
            leader.receive(.heartbeatReply(reply), from: 3)
        } else {
            leader.engine.markSuspect(2)
        }
        if fault == .fullDisk {
            leader.full(leader.engine.log.last.index, at: 3)
        } else {
            leader.acknowledge(3)
        }
        return leader
    }

    private static func campaign(_ fault: Fault, _ options: RaftOptions = RaftOptions()) throws -> Campaign {
        var node = try member(fault, options)
        let start = node.now
        let timeout = node.engine.options.electionTimeout.upperBound
        while node.now - start < 20 * timeout {
            guard !node.deadline().voteRequests.isEmpty else { continue }
            // A healthy voter with priority 0 campaigns within two timeouts.
            return node.now - start > 2 * timeout ? .last : .inTurn
        }
        return .never
    }

    private static func grantsPreVotes(_ fault: Fault, _ options: RaftOptions = RaftOptions()) throws -> Bool {
        var node = try member(fault, options)
        node.pass(milliseconds: 1000)
        return node.receive(node.voteRequest(3, isPreVote: true)).voteReplies.contains(where: \.isGranted)
    }

    private static func isPromoted(_ fault: Fault, _ options: RaftOptions = RaftOptions()) throws -> Bool {
        var leader = try leader(fault, isLearner: true, options)
        leader.beat([2])
        return leader.engine.membership.isVoter(3)
    }

    @Test("Each fault has the same consequences on a member and on its leader (H8)", arguments: table)
    func decisions(fault: Fault, expected: Decisions) throws {
        #expect(try Self.campaign(fault) == expected.campaign)
        #expect(try Self.grantsPreVotes(fault) == expected.grantsPreVotes)

        var leader = try Self.leader(fault)
        #expect(leader.engine.leaderView(at: leader.now)?.peers.last?.isCaughtUp == expected.isFitForAutopilot)
        #expect(leader.engine.successors.contains(2) == expected.isSuccessor)
        #expect(leader.transfer(to: 3).successors == (expected.isSuccessor ? [3] : []))
        var node = try Self.member(fault)
        node.receive(.timeoutNow(TimeoutNow(term: 2, last: node.engine.log.last)), from: 1)
        #expect((node.engine.role == .candidate) == expected.takesOver)

        #expect(try Self.isPromoted(fault) == expected.isPromoted)
    }

    #if TestBuild
    private static let rules: [RuleCheck] = [
        (.campaignWhileHung, { try campaign(.hung, $0) == .last }),
        (.preVoteWithStalledDisk, { try !grantsPreVotes(.stalledDisk, $0) }),
        (.promoteInDiskPause, { try !isPromotedInDiskPause(areVotersHung: false, $0) }),
        (.promoteUnfitLearner, { try !isPromoted(.hung, $0) }),
    ]

    @Test("The table notices a decision that ignores a fault (H8)", arguments: rules.indices)
    func caught(at position: Int) throws { try check(Self.rules[position]) }
    #endif

    @Test("The table has every fault")
    func isComplete() { #expect(Set(Self.table.map(\.0)) == Set(Fault.allCases)) }

    @Test(
        "A voter with an unfit state machine grants its vote (H8)",
        arguments: [.hung, .halted, .quarantined, .corruptState, .probation] as [Fault])
    func votes(fault: Fault) throws {
        var node = try Self.member(fault)
        node.pass(milliseconds: 1000)
        node.receive(node.voteRequest(3))
        #expect(node.persist().voteReplies.map(\.isGranted) == [true])
    }

    @Test("A halted leader gives way to a voter that answers some calls, but prefers a healthy one (H8, C11)")
    func betterThanLeader() throws {
        var leader = try Self.leader(.corruptState)
        leader.step(.machineHalted(Self.halt))
        #expect(leader.engine.successors == [1, 2])
    }

    @Test("A learner is promoted only when it has proven that it serves, for it may still halt in the log (H8)")
    func unproven() throws {
        var leader = try TestEngine.leader(1, Self.membership(.none, isLearner: true))
        let last = leader.engine.log.last.index
        leader.receive(leader.matched(last, by: 3), from: 3)
        var reply = HeartbeatReply(
            term: 2, attempt: leader.progress(of: 3).attempt, round: 1, hasMatch: true, accepted: last, matched: last)
        for serves in [false, true] {
            #expect(!leader.engine.membership.isVoter(3))
            reply.fitness.serves = serves
            leader.receive(.heartbeatReply(reply), from: 3)
            leader.beat([2])
        }
        #expect(leader.engine.membership.isVoter(3))
    }

    @Test(
        "A learner that is low on space is not promoted, even if the voters are low too (H8, D15)",
        arguments: [false, true])
    func lowOnSpace(areVotersLow: Bool) throws {
        var leader = try TestEngine.leader(1, Self.membership(.none, isLearner: true))
        leader.updateCondition { $0.fitness.isLowOnSpace = areVotersLow }
        let last = leader.engine.log.last.index
        leader.receive(leader.matched(last, by: 3), from: 3)
        for id: UInt64 in [2, 3, 2] {
            var reply = HeartbeatReply(
                term: 2, attempt: leader.progress(of: id).attempt, round: 1, hasMatch: true, accepted: last,
                matched: last
            )
            reply.fitness.serves = true
            reply.fitness.isLowOnSpace = id == 3 || areVotersLow
            leader.receive(.heartbeatReply(reply), from: id)
        }
        leader.beat([])
        #expect(!leader.engine.membership.isVoter(3))
    }

    @Test("A change that leaves only a quarantined voter is rejected (H8)")
    func onlyQuarantined() throws {
        var leader = try Self.leader(.quarantined)
        leader.beat([2])
        leader.change(.setVoters([3]))
        #expect(!leader.engine.membership.isJoint)
    }

    @Test("Voters that are shutting down do not let a hung learner be promoted (H8)", arguments: [false, true])
    func stoppingVoters(areStopping: Bool) {
        var learner = Fitness()
        learner.stores = true
        learner.isHung = true
        var voter = Fitness()
        voter.isStopping = areStopping
        voter.isHung = !areStopping
        #expect(Eligibility([], learner).mayBePromoted(beside: [Eligibility([], voter)]) == !areStopping)
    }

    /// Returns whether a hung learner is promoted while the disks of both voters stall.
    private static func isPromotedInDiskPause(areVotersHung: Bool, _ options: RaftOptions = RaftOptions()) throws
        -> Bool
    {
        var leader = try leader(.hung, isLearner: true, options)
        leader.updateCondition { $0.fitness.isHung = areVotersHung }
        leader.propose([[1]])
        leader.now = leader.now + leader.engine.options.diskStall + 1
        for id: UInt64 in [2, 3] {
            let peer = leader.progress(of: id)
            var reply = HeartbeatReply(
                term: 2, attempt: peer.attempt, round: 1, hasMatch: true, accepted: peer.matchIndex,
                matched: peer.matchIndex, faults: id == 2 ? .stalledDisk : [])
            reply.fitness.isHung = id == 3 || areVotersHung
            leader.receive(.heartbeatReply(reply), from: id)
        }
        leader.beat([])
        try #require(leader.engine.role == .leader)
        return leader.engine.membership.isVoter(3)
    }

    @Test("A pause of the voters' disks does not let a hung learner be promoted (H8)", arguments: [false, true])
    func diskPause(areVotersHung: Bool) throws {
        #expect(try !Self.isPromotedInDiskPause(areVotersHung: areVotersHung))
    }

    @Test("A halted learner is promoted once no voter works, so that a member can be replaced (H8)")
    func allHalted() throws {
        var leader = try Self.leader(.halted, isLearner: true)
        leader.step(.machineHalted(Self.halt))
        leader.beat([])
        #expect(!leader.engine.membership.isVoter(3))
        var other = try Self.member(.halted)
        var reply = try #require(other.receive(other.heartbeat(2), from: 1).heartbeatReplies.first)
        reply.attempt = leader.progress(of: 2).attempt
        leader.receive(.heartbeatReply(reply), from: 2)
        leader.beat([])
        #expect(leader.engine.membership.isVoter(3))
    }
}
