import RaftCore
import RaftMembership

/// The procedure of `raftctl verify --keep`, which declares the state of one voter correct (rules H4, H9).
///
/// The leader compares that state with those which no repair would replace, lifts the voter's quarantine and makes it
/// the leader. The operator then asks the new leader, which compares again, and has the others repaired from its state.
struct StateKeeping: Procedure {
    private let node: NodeID
    /// The comparison with the spared members, once it has begun.
    private var comparison: SparedStates?

    init(node: NodeID) { self.node = node }

    mutating func plan(on view: ClusterView, at time: Supervisor.Time) throws(RaftError) -> [ProcedureStep] {
        // This comes first, because a difference can cost this node its leadership, and the client would then retry.
        if try comparison?.isComplete(in: view, at: time.monotonic) == false {
            return [.pause(.milliseconds(100)), .survey]
        }
        let leader = view.own.status
        guard leader.role == .leader else { throw leader.notLeaderError }
        guard leader.membership.kind(of: node) == .voter else {
            throw RaftError(.changeRejected, "node \(node) is not a voter, so it cannot repair the others")
        }
        let recorded = leader.membership.audit
        let nodes = leader.membership.members.map(\.member.id)
        guard comparison != nil || recorded.isUndecided || nodes.contains(where: recorded.isQuarantined) else {
            throw RaftError(.changeRejected, "no states are known to diverge: run raftctl verify first")
        }
        let uncompared = comparison == nil ? SparedStates(keeping: node, on: leader) : nil
        if uncompared == nil, recorded.keeps(node, of: leader.membership) { return [.reply(.done)] }
        try requireKeepableState(in: view)
        // A quarantined or halted leader takes no proposal. It hands over, and leaves the comparison to the voter.
        if let uncompared, !leader.isQuarantined, leader.halt == nil {
            comparison = uncompared
            return [.submit(.compare), .survey]
        }
        return steps(on: leader, at: time)
    }

    private func requireKeepableState(in view: ClusterView) throws(RaftError) {
        let leader = view.own.status
        let recorded = leader.membership.audit
        if view.reports.contains(where: { $0.status.node == node && $0.status.halt?.cause == .divergence }) {
            throw RaftError(
                .changeRejected,
                "node \(node) has halted for its repair: if the source of that is lost, restart it, and retry. "
                    + "Otherwise restore the cluster from the file diverged-*.backup of node \(node)")
        }
        guard let report = view.reports.first(where: { $0.status.node == node }), report.status.halt == nil,
            !report.isCorrupt, report.state != .snapshot
        else {
            throw RaftError(
                .changeRejected, "node \(node) is offline, halted, corrupt or far behind: see raftctl status")
        }
        // The operator may have inspected a state that a snapshot has replaced since. That is harmless among members
        // that agree. And a member that needs a snapshot is no other choice: it cannot lead before this call.
        let disputed = recorded.finding(against: node) ?? .zero
        let originals = view.reports.filter { !$0.isCorrupt && $0.status.lastIndex >= leader.purgedIndex }.map(\.status)
            .filter { $0.copiedAt ?? .zero < disputed && leader.membership.kind(of: $0.node) == .voter }.map(\.node)
        guard originals.isEmpty || originals.contains(node) else {
            throw RaftError(
                .changeRejected,
                "a snapshot has replaced the state of node \(node) since the comparison: name the node that has sent "
                    + "it, or restore the cluster from the file diverged-*.backup of node \(node)")
        }
    }

    private func steps(on leader: RaftStatus, at time: Supervisor.Time) -> [ProcedureStep] {
        let recorded = leader.membership.audit
        let overrule = AuditChange(in: leader.term) { [node] audit, status in
            audit.overrule(node, at: status.lastIndex.next)
        }
        guard node == leader.node else {
            return [.changeAudit(overrule), .submit(.transferLeadership(to: node)), .reply(.askNewLeader)]
        }
        let keep = AuditChange(in: leader.term) { [node] audit, status in
            audit.keep(node, of: status.membership, at: status.lastIndex.next, time: time.timeOfDay)
        }
        return [
            .changeAudit(overrule),
            // A leader on probation does not serve, and would hand over again before its snapshot is written.
            .perform(.audit(.endProbation, under: recorded)),
            // The chosen state must be durable before any other is replaced, because a replay may not lead to it again.
            .submit(.compact),
            .changeAudit(keep),
            .perform(.audit(.trustState, under: recorded)),
            .reply(.done),
        ]
    }
}

/// The procedure of `raftctl verify --clear`, which removes the warnings about repaired states (rule H4).
struct DivergenceClearing: Procedure {
    func plan(on view: ClusterView, at time: Supervisor.Time) -> [ProcedureStep] {
        let clear = AuditChange(in: view.own.status.term) { audit, status in audit.clear(in: status.membership) }
        return [.changeAudit(clear), .reply(.done)]
    }
}
