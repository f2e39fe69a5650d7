#if TestBuild
@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

@Suite("Mutations of membership")
struct SwitchTests {
    static let rules: [RuleCheck] = [
        (.acceptSuperseded, superseded),
        (.joinTheDead, silent),
        (.sendEarlyToWitness, early),
        (.allowWitnessMajority, uncovered),
        (.believeUnasked, unasked),
        (.raiseVersionEarly, raisedEarly),
        (.forwardFromAnywhere, hasty),
    ]

    @Test("A rule holds unbroken (C10, M7, N6, Q1, W9, X1, X4)", arguments: rules.indices)
    func caught(at position: Int) throws { try check(Self.rules[position]) }

    /// M7: an earlier incarnation of a member gets no vote.
    static func superseded(_ options: RaftOptions) throws -> Bool {
        var voter = try TestEngine(options: options)
        let earlier = Member(id: 2, incarnation: 101)
        let request = Message.voteRequest(
            VoteRequest(term: 9, round: 1, isPreVote: false, last: TestEngine.id(9, 8)))
        voter.step(.received(Envelope(from: earlier, to: voter.engine.member, message: request)))
        return voter.engine.term == 1
    }

    /// Q1: a leader refuses a change after which the voters that answer would be no majority.
    static func silent(_ options: RaftOptions) throws -> Bool {
        var leader = try TestEngine.leader(options: options)
        leader.beat([2], times: 40)
        let refused = leader.change(.remove(2)).outcomes.first?.failure?.contains("do not answer") == true
        return refused && !leader.engine.membership.isJoint
    }

    /// X4: a leader sends a witness only entries that it has written to its own disk.
    static func early(_ options: RaftOptions) throws -> Bool {
        var leader = try TestEngine.leader(1, Samples.threeWithWitness, options: options)
        leader.settle([2, 3])
        let effects = leader.propose([[1]]).effects + leader.acknowledge(2)
        let isEarly = effects.appends(to: 3).contains { !$0.entries.isEmpty }
        return !isEarly && leader.persist().appends(to: 3).contains { !$0.entries.isEmpty }
    }

    /// X1: witnesses never become a majority of the voters.
    static func uncovered(_ options: RaftOptions) throws -> Bool {
        let membership = Samples.membership([1, 2, 3, 4, 5], witnesses: [4, 5])
        var leader = try TestEngine.leader(1, membership, with: [2, 3], options: options)
        leader.beat([2, 3, 4, 5])
        leader.change(.remove(2), .remove(3))
        return !leader.engine.membership.isJoint
    }

    /// N6: a removal message without a question before it removes no node.
    static func unasked(_ options: RaftOptions) throws -> Bool {
        var node = try TestEngine(3, options: options)
        node.receive(.removed(Removed(configuration: TestEngine.id(9, 1))))
        return !node.engine.isRemoved
    }

    /// C10: the version stays until every member has reported that it knows a higher one.
    static func raisedEarly(_ options: RaftOptions) throws -> Bool {
        var leader = try VersionsTests.leader(met: [2], options: options)
        leader.beat([2, 3], times: 3)
        return leader.engine.membership.machineVersion == 1
    }

    /// W9: a witness forwards no commands, because it never applies them.
    static func hasty(_ options: RaftOptions) throws -> Bool {
        let witness = try TestEngine(3, Samples.threeWithWitness, options: options)
        return !witness.engine.appliesSoon
    }
}
#endif
