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
        (.believeUnasked, unasked),
        (.raiseVersionEarly, raisedEarly),
        (.forwardFromAnywhere, hasty),
    ]

    @Test("A rule holds unbroken (C10, M7, N6, Q1, W9)", arguments: rules.indices)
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

    /// W9: a node that is not a member forwards no commands, because it may never apply them.
    static func hasty(_ options: RaftOptions) throws -> Bool {
        let node = try TestEngine(4, options: options)
        return !node.engine.appliesSoon
    }
}
#endif
