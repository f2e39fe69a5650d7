import RaftMembership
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

    @Test("A member knows its verdict at startup, and asks for its repair once its state is set aside (H4)")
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
