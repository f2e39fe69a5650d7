@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

@Suite("The engine with the autopilot")
struct AutopilotTests {
    private static func leader(_ membership: Membership, voters: ClosedRange<Int> = 3...5) throws -> TestEngine {
        var leader = try TestEngine.leader(1, membership)
        leader.step(.autopilotEnabled(voters: voters))
        return leader
    }

    @Test("The leader's view counts silence from the start of its leadership, and trusts no peer before a reply (M13)")
    func silence() throws {
        var leader = try TestEngine()
        #expect(leader.engine.leaderView(at: leader.now) == nil)
        leader.pass(milliseconds: 600_000)
        leader.lead()
        #expect(leader.view?.isSettled == false && leader.view?.silentVoters == [2, 3])
        #expect(leader.view?.peers.map(\.silence) == [.zero, .zero])
        leader.settle([2])
        leader.beat([2], times: 10)
        #expect(leader.view?.isSettled == true && leader.view?.silentVoters == [3])
        #expect(leader.view?.peers.map { $0.silence > .milliseconds(400) } == [false, true])
    }

    @Test("A learner that is behind, does not store or serve, or reports a fault has not caught up (M13, H1)")
    func health() throws {
        var leader = try Self.leader(TestEngine.membership([1, 2], learners: [3]))
        leader.report(from: 3)
        #expect(leader.view?.peers.last?.responds == true && leader.view?.peers.last?.isCaughtUp == false)
        leader.settle([3])
        let faults: [(inout HeartbeatReply) -> Void] = [
            { $0.fitness.stores = false }, { $0.fitness.serves = false }, { $0.faults = .fullDisk },
            { $0.faults = .halted }, { $0.fitness.isLowOnSpace = true }, { $0.faults = .corruptState },
        ]
        for fault in faults {
            leader.report(from: 3)
            #expect(leader.view?.peers.last?.isCaughtUp == true)
            leader.report(from: 3, fault)
            #expect(leader.view?.peers.last?.isCaughtUp == false)
        }
    }

    @Test(
        "The engine promotes a returned voter only if the autopilot leaves it alone (M10, M13)",
        arguments: [true, false])
    func returned(usesAutopilot: Bool) throws {
        var records = TestEngine.three.members
        records[2].promoteWhenCaughtUp = true
        var leader = try Self.leader(Membership(members: records, voters: [1, 2]))
        leader.settle([2, 3])
        #expect(!leader.engine.membership.isVoter(3))
        leader.report(from: 3) { $0.fitness.usesAutopilot = usesAutopilot }
        leader.beat([2])
        #expect(leader.engine.membership.isVoter(3) == !usesAutopilot)
        #expect(!leader.engine.membership.members[2].promoteWhenCaughtUp)
    }

    @Test("The configuration records that a learner lacks the autopilot, until it reports otherwise (M13)")
    func readReplica() throws {
        var leader = try Self.leader(TestEngine.membership([1, 2], learners: [3]))
        for usesAutopilot in [false, true] {
            leader.report(from: 3) { $0.fitness.usesAutopilot = usesAutopilot }
            leader.beat([2])
            leader.settle([2])
            #expect(leader.engine.membership.members.map(\.isReadReplica) == [false, false, !usesAutopilot])
        }
    }

    @Test("A change that the autopilot would undo is rejected until the node is stopped (M13)")
    func undone() throws {
        var leader = try Self.leader(TestEngine.three)
        leader.report(from: 3)
        for change in [.remove(3), .demote(3), .setVoters([1, 2]), .remove(1)] as [MembershipChange] {
            #expect(leader.change(change).outcomes.first?.failure?.hasSuffix("again: stop it first") == true)
        }
        leader.beat([2], times: 8)
        #expect(leader.change(.remove(3)).outcomes.isEmpty && leader.engine.membership.isJoint)

        var tooMany = try Self.leader(TestEngine.three, voters: 1...2)
        tooMany.report(from: 3)
        #expect(tooMany.change(.demote(3)).outcomes.isEmpty && tooMany.engine.membership.isJoint)
    }

    @Test("With the autopilot, a new node has five seconds to answer (M13)")
    func newcomer() throws {
        var leader = try Self.leader(TestEngine.three)
        leader.change(TestEngine.added(4, as: .learner), asks: true)
        #expect(leader.beat([2, 3], times: 90).outcomes.isEmpty)
        #expect(leader.beat([2, 3], times: 20).outcomes.first?.failure?.contains("does not answer") == true)
    }

    @Test("A new or restored cluster rejects commands until it first has its voters (M14)", arguments: [false, true])
    func minimum(isRestore: Bool) throws {
        var backup = TestEngine.membership([1])
        backup.pendingRestore = []
        var node = try isRestore ? TestEngine(1, backup, commit: 1) : TestEngine(pristine: 1)
        node.step(.autopilotEnabled(voters: 2...3))
        node.step(.bootstrapRequested(CallID(rawValue: 1), [FormationMember(id: 1, addresses: ["memory:1"])]))
        node.persist()
        // The wait survives a restart, even before the autopilot is enabled.
        node = try TestEngine(disk: node.disk)
        node.lead(with: [])
        node.settle([])
        #expect(node.engine.role == .leader && node.propose([[1]]).rejection == .notFormed)
        node.change(TestEngine.added(2, as: .learner))
        node.settle([2])
        #expect(node.propose([[1]]).rejection == .notFormed)
        node.change(.promote(2))
        node.settle([2])
        #expect(node.engine.membership.awaitedVoters == nil && node.propose([[1]]).count == 1)
        // Afterwards, fewer voters are no obstacle.
        node.change(.remove(2))
        node.settle([2])
        #expect(node.engine.membership.voters == [1] && node.propose([[1]]).count == 1)
    }

    @Test("A follower of a cluster that awaits voters rejects commands too, and so does the next leader (M14)")
    func nextLeader() throws {
        var membership = TestEngine.membership([1, 2])
        membership.awaitedVoters = 3
        var node = try TestEngine(1, membership)
        #expect(!node.conditions.forwardsCommands && node.propose([[1]]).rejection == .notFormed)
        node.lead()
        node.settle([2])
        #expect(node.propose([[1]]).rejection == .notFormed)
        // An operator can end the wait by lowering the bound.
        node.step(.autopilotEnabled(voters: 2...3))
        node.beat([2])
        #expect(node.propose([[1]]).count == 1)
    }

    @Test("With discovery, an empty node joins only the cluster that it has found (N7)")
    func joins() throws {
        var node = try TestEngine(pristine: 2)
        for found in [nil, ClusterID(high: 1, low: 1), TestEngine.cluster] {
            node.step(.joinableClusterChanged(found))
            let query = try #require(node.receive(.adopt(Adopt(cluster: TestEngine.cluster)), from: 1).queries.first)
            node.receive(.formationAnswer(FormationAnswer(nonce: query.nonce, cluster: TestEngine.cluster)), from: 1)
            #expect(node.engine.hard.cluster == (found == TestEngine.cluster ? found : nil))
        }
    }

    @Test("The awaited voters and the order of automatic ids survive encoding (M7, M14)")
    func encoding() throws {
        let former = [9, 3, 5].map { Member(id: NodeID(1 << 32 + $0), incarnation: 1) }
        var membership = try Membership(members: TestEngine.three.members, voters: [1], highestIncarnations: former)
        membership.awaitedVoters = 3
        membership.setReadReplica(true, at: 2)
        let bytes = MembershipCodec.encode(ConfigurationPayload(cluster: TestEngine.cluster, membership: membership))
        let decoded = try bytes.withUnsafeBytes { try MembershipCodec.decode($0) }.membership
        #expect(decoded == membership && decoded.highestIncarnations.suffix(3) == former[...])
    }
}

extension TestEngine {
    fileprivate var view: LeaderView? { engine.leaderView(at: now) }

    /// Lets a peer that enables the autopilot answer the last heartbeat.
    fileprivate mutating func report(from id: UInt64, _ edit: (inout HeartbeatReply) -> Void = { _ in }) {
        let peer = progress(of: id)
        var reply = HeartbeatReply(
            term: engine.term, attempt: peer.attempt, round: engine.reads.round, hasMatch: true,
            accepted: peer.matchIndex, matched: peer.matchIndex)
        reply.fitness.usesAutopilot = true
        edit(&reply)
        receive(.heartbeatReply(reply), from: id)
    }
}
