import RaftMembership
import RaftMemory
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("The engine's part of a quarantine")
struct QuarantineTests {
    /// Returns three voters, of which node 3 is quarantined. It is held unless there are sources.
    private func membership(sources: [NodeID], isUndecided: Bool = false) -> Membership {
        var verdict = StateAudit.Verdict(on: 3, foundAt: 1)
        if !sources.isEmpty {
            verdict.beginRepair(from: sources, at: 1, time: 1)
        }
        var membership = TestEngine.three
        membership.audit.record(verdict)
        membership.audit.isUndecided = isUndecided
        return membership
    }

    @Test("A member knows its verdict at startup, and asks for its repair once its state is set aside (H4, H10)")
    func request() throws {
        var node = try TestEngine(3, membership(sources: [1]))
        #expect(!node.engine.eligibility.acceptsCommands)
        #expect(node.engine.requestedSnapshot == nil)
        _ = node.updateCondition { $0.stateSetAsideFor = 1 }
        #expect(node.engine.requestedSnapshot == 1)
    }

    @Test(
        "Only a source repairs a member, and not while no state has a majority (H4)",
        arguments: [([1], false, true), ([2], false, false), ([], false, false), ([1], true, false)]
            as [([NodeID], Bool, Bool)])
    func source(sources: [NodeID], isUndecided: Bool, repairs: Bool) throws {
        var node = try TestEngine(1, membership(sources: sources, isUndecided: isUndecided))
        _ = node.lead()
        #expect(node.engine.mayRepair(2) == repairs)
        #expect(node.engine.obstacleToTakingOver(2) != nil)
    }

    @Test(
        "A quarantined follower retains entries for the member that must lead (H4)",
        arguments: [(2, 12), (3, 7)] as [(UInt64, LogIndex)])
    func retainedEntries(id: UInt64, purged: LogIndex) throws {
        var options = RaftOptions()
        options.logRetained = 0
        options.logPinned = 5
        let terms = [Term](repeating: 1, count: 11)
        var node = try TestEngine(id, log: terms, membership(sources: []), commit: 12, options: options)
        node.step(.applied(through: 12))
        node.step(.snapshotRequested(CallID(rawValue: 1), compacts: true))
        let taking = try #require(node.engine.snapshots.taking)
        let snapshot = try #require(node.engine.appliedPosition)
        node.step(.snapshotTaken(taking.order, .taken(snapshot)))
        #expect(node.engine.log.base.index == purged)
    }

    /// Returns the last entry that node 3 has purged when it has installed the snapshot of its repair, at entry 4.
    private func purgedByRepair(_ options: RaftOptions = RaftOptions()) throws -> LogIndex {
        let membership = membership(sources: [2])
        var node = try TestEngine(3, log: [1, 1, 1, 1], membership, commit: 5, options: options)
        _ = node.updateCondition { $0.stateSetAsideFor = 1 }
        node.step(.machineHalted(RaftStatus.Halt(index: 4, reason: "", cause: .divergence)))
        let snapshot = Snapshot(
            last: TestEngine.id(4, 1), cluster: TestEngine.cluster,
            configuration: LoggedMembership(id: TestEngine.id(1, 1), membership: membership), size: 4)
        node.receive(.installSnapshot(InstallSnapshot(term: 1, attempt: 1, snapshot: snapshot, offset: 0, bytes: [])))
        node.step(.snapshotReceived(snapshot.id, written: 4, isWhole: true))
        node.persist()
        try #require(node.engine.snapshots.installing?.isRestoring == true)
        return try node.disk.recover().terms.base.index
    }

    @Test("A repair keeps the entries that a quarantined member retains for its peers (H4)")
    func repairKeepsEntries() throws { #expect(try purgedByRepair() == .zero) }

    @Test("The snapshot of a repair is offered only when the member's log has reached it (H4)")
    func repairWaitsForLog() throws {
        var leader = try TestEngine.leader(1, membership(sources: [1]), with: [2, 3])
        leader.propose([[1]])
        leader.settle([2])
        let last = leader.engine.log.last.index
        leader.step(.applied(through: last))
        leader.step(.snapshotRequested(CallID(rawValue: 1), compacts: false))
        var snapshot = try #require(leader.engine.appliedPosition)
        snapshot.size = 4
        leader.step(.snapshotTaken(try #require(leader.engine.snapshots.taking).order, .taken(snapshot)))
        leader.persist()
        leader.engine.peers[2].times.nextProbeAt = .origin
        for matched in [last.previous, last] {
            var reply = HeartbeatReply(
                term: 2, attempt: leader.progress(of: 3).attempt, round: 1, hasMatch: true, accepted: matched,
                matched: matched)
            reply.request = .snapshot(through: 1)
            leader.receive(.heartbeatReply(reply), from: 3)
            #expect((leader.progress(of: 3).mode == .snapshot) == (matched == last))
        }
    }

    @Test(
        "A member that learns of a dispute from a snapshot receives it only when its state is set aside (H10)",
        arguments: [2, 3] as [UInt64])
    func disputedCatchUp(id: UInt64) throws {
        var disputed = membership(sources: [], isUndecided: true)
        disputed.audit.decidedAt = 1
        let snapshot = Snapshot(
            last: TestEngine.id(9, 1), cluster: TestEngine.cluster,
            configuration: LoggedMembership(id: TestEngine.id(8, 1), membership: disputed), size: 4)
        let offer = Message.installSnapshot(
            InstallSnapshot(term: 1, attempt: 1, snapshot: snapshot, offset: 0, bytes: []))
        var node = try TestEngine(id, log: [1])
        node.receive(offer, from: 1)
        #expect(node.engine.snapshots.receiving == nil)
        #expect(node.engine.snapshots.deferredFor == 1)
        _ = node.updateCondition { $0.stateSetAsideFor = 1 }
        node.receive(offer, from: 1)
        #expect(node.engine.snapshots.receiving != nil)
    }

    /// Returns a leader of three voters without a majority for any state, whose followers have reported to need a
    /// snapshot. The transfer to node 2 has begun.
    private func leaderOfTwoBehind() throws -> TestEngine {
        var undecided = TestEngine.three
        undecided.audit.isUndecided = true
        var leader = try TestEngine.leader(1, undecided, with: [2, 3])
        leader.step(.applied(through: leader.engine.log.last.index))
        leader.step(.snapshotRequested(CallID(rawValue: 1), compacts: false))
        var snapshot = try #require(leader.engine.appliedPosition)
        snapshot.size = 4
        leader.step(.snapshotTaken(try #require(leader.engine.snapshots.taking).order, .taken(snapshot)))
        leader.persist()
        leader.beat([2, 3], times: 40)
        leader.engine.peers[2].mode = .snapshot
        leader.engine.offerSnapshot(to: 1)
        try #require(leader.engine.transfers.map(\.member.id) == [2])
        return leader
    }

    @Test("Without a majority, a transfer that has begun counts towards the quorum until its peer is silent (H4)")
    func begunTransfer() throws {
        var leader = try leaderOfTwoBehind()
        leader.beat([2, 3], times: 40)
        #expect(leader.engine.transfers.map(\.member.id) == [2])
        leader.beat([3], times: 40)
        #expect(leader.engine.transfers.map(\.member.id).contains(3))
    }

    @Test("Without a majority, a transfer is cancelled when the quorum no longer needs it (H4)")
    func needlessTransfer() throws {
        var leader = try leaderOfTwoBehind()
        let attempt = leader.progress(of: 2).attempt
        let reply = InstallSnapshotReply(
            term: leader.engine.term, attempt: attempt, snapshot: leader.engine.transfers[0].snapshot.id,
            outcome: .wants(0))
        leader.receive(.installSnapshotReply(reply), from: 2)
        try #require(leader.engine.transfers[0].isReading)
        leader.engine.peers[2].mode = .replicate
        leader.engine.snapshotRead([1, 2, 3, 4], at: 0, for: 2, attempt: attempt)
        #expect(leader.engine.transfers.isEmpty)
    }

    #if TestBuild
    @Test("A repair that purges the retained entries is noticed (H4)")
    func caught() throws { try check((.purgeInRepair, { try purgedByRepair($0) == .zero })) }
    #endif

    @Test("A member that cannot read the snapshot of another release asks for its repair (H7)")
    func unreadableSnapshot() throws {
        var node = try TestEngine(3, membership(sources: [1]))
        node.step(.machineHalted(RaftStatus.Halt(index: 1, reason: "", cause: .release)))
        _ = node.updateCondition { $0.stateSetAsideFor = 1 }
        #expect(node.engine.requestedSnapshot == 1)
    }

    @Test("A membership change waits for an audit that is not committed yet (H7, M1)")
    func changeDuringAudit() throws {
        var node = try TestEngine.leader()
        var audit = StateAudit()
        audit.establishedRelease = 7
        node.step(.auditChanged(from: StateAudit(), to: audit))
        node.change(TestEngine.added(4, as: .learner))
        #expect(node.engine.membership.kind(of: 4) == nil)
        node.settle([2])
        #expect(node.engine.membership.kind(of: 4) == .learner)
        #expect(node.engine.membership.audit == audit)
    }

    @Test("A leader records a member that it removes while no state has a majority (H4)", arguments: [false, true])
    func removal(isUndecided: Bool) throws {
        var membership = TestEngine.three
        membership.audit.isUndecided = isUndecided
        var node = try TestEngine.leader(1, membership, with: [2, 3])
        node.beat([2, 3])
        node.change(.remove(3))
        node.settle([2, 3])
        try #require(node.engine.membership.kind(of: 3) == nil)
        #expect(node.engine.membership.audit.verdicts.map(\.node) == (isUndecided ? [3] : []))
    }

    @Test("A leader drops a decision that rests on an outdated audit (H4)")
    func outdatedDecision() throws {
        let quarantined = membership(sources: [])
        var node = try TestEngine(1, quarantined)
        _ = node.lead()
        _ = node.persist()
        _ = node.receive(node.matched(node.engine.log.last.index, by: 2))
        var next = StateAudit()
        next.decidedAt = 2
        _ = node.step(.auditChanged(from: StateAudit(), to: next))
        #expect(node.engine.membership == quarantined)
        _ = node.step(.auditChanged(from: quarantined.audit, to: next))
        #expect(node.engine.membership.audit == next)
    }
}
