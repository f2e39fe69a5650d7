import RaftCore
import RaftMembership
import RaftSupervisor

/// The operator of phase 3, who follows the advice of the status. By inspection, it knows which states are correct.
struct SimulatedOperator {
    /// The time between two looks at the status, in nanoseconds.
    private static let interval: UInt64 = 2_000_000_000

    private unowned let core: ClusterCore
    private var nextCheckTime = Instant.origin
    /// The number of comparisons that have left the present problem as it was.
    private var comparisons = 0
    /// The node whose state is being kept, and whether it has compacted its log for that.
    private var keeping: (node: SimulatedNode, hasCompacted: Bool)?

    init(of core: ClusterCore) { self.core = core }

    /// Looks at the status if it is time, and takes the next step.
    mutating func followStatus(of leader: SimulatedNode?) {
        guard core.world.now >= nextCheckTime || keeping != nil else { return }
        nextCheckTime = core.world.now + Self.interval
        for node in core.nodes {
            if node.process?.space.isLowOnSpace == true {
                node.disk.space.enlarge(beside: node.disk.database.committed.historyBytes)
            }
        }
        guard let leader, let raft = leader.process?.raft, let engine = leader.process?.driver?.engine else { return }
        if let (node, hasCompacted) = keeping {
            keepState(of: node, hasCompacted: hasCompacted, leader: leader, raft, engine)
        } else {
            resolveAudit(leader: leader, raft, engine)
        }
    }

    /// Follows the advice of `Diagnosis` for diverged states (rule H4).
    private mutating func resolveAudit(leader: SimulatedNode, _ raft: any AuditedNode, _ engine: RaftEngine) {
        let membership = engine.membership
        let verdicts = membership.audit.verdicts.filter { membership.slot(of: $0.node) != nil }
        if membership.audit.isUndecided { return compareOrChoose(raft, engine) }
        guard let verdict = verdicts.first(where: { $0.phase != .released }) else {
            comparisons = 0
            // The verdict on a removed node still keeps others with its executable on probation (rule H7).
            let members = core.nodes.filter { membership.slot(of: $0.id) != nil }
            if let blamed = members.first(where: { membership.audit.blames($0.lastExecutable) }) {
                restart(blamed, withBuild: core.makeBuild())
            } else if !verdicts.isEmpty {
                clear(raft, membership)
            }
            return
        }
        let node = core.nodes[verdict.node.simulatedIndex]
        if verdict.phase == .repairing {
            guard let source = verdict.sources.first(where: { membership.isVoter($0) }) else {
                return compareOrChoose(raft, engine)
            }
            if !verdict.sources.contains(leader.id) { transfer(from: leader, to: source) }
        } else if membership.audit.blames(node.lastExecutable) {
            restart(node, withBuild: core.makeBuild())
        } else if !DigestTally.isMajorityPossible(in: membership, status: { status(of: $0) }) {
            compareOrChoose(raft, engine)
        } else if !hasSource(for: verdict, in: membership) {
            restart(node, withBuild: leader.build)
        } else if verdict.repairTime > 0, verdict.blamedRelease == nil {
            clear(raft, membership)
        } else {
            raft.beginComparison(isScrub: false)
        }
    }

    private func hasSource(for verdict: StateAudit.Verdict, in membership: Membership) -> Bool {
        guard let own = status(of: verdict.node) else { return true }
        return membership.members.map(\.member.id).contains {
            !membership.audit.isQuarantined($0) && status(of: $0)?.mayRepair(own, under: verdict) ?? true
        }
    }

    /// Runs `raftctl verify`, and chooses a state if that has not helped.
    private mutating func compareOrChoose(_ raft: any AuditedNode, _ engine: RaftEngine) {
        comparisons += 1
        guard comparisons > 3 else { return raft.beginComparison(isScrub: false) }
        // `--keep` rejects a voter that cannot lead: it has halted, has a corrupt log, or is far behind.
        let voters = core.nodes.filter {
            engine.membership.isVoter($0.id) && $0.process?.driver?.engine.halt == nil
                && $0.process?.driver?.engine.log.corruption == nil && $0.reached >= engine.log.base.index
        }
        let correct = voters.filter { !core.properties.divergence.flawed.contains($0.index) }
        // A node of another release may hand its leadership back before its state is kept, which is a known issue.
        let established = correct.first { !engine.membership.audit.isOtherRelease($0.lastExecutable) }
        keeping = (established ?? correct.first ?? voters.first).map { ($0, false) }
    }

    /// Takes the next step of `raftctl verify --keep`.
    private mutating func keepState(
        of node: SimulatedNode, hasCompacted: Bool, leader: SimulatedNode, _ raft: any AuditedNode, _ engine: RaftEngine
    ) {
        core.properties.divergence.isSettled = true
        let membership = engine.membership
        var audit = membership.audit
        if !membership.isVoter(node.id) {
            keeping = nil
        } else if audit.isQuarantined(node.id) {
            audit.overrule(node.id, at: engine.log.last.index.next)
            raft.proposeAudit(audit, replacing: membership.audit)
        } else if leader !== node {
            if engine.leaderTransfer == nil { transfer(from: leader, to: node.id) }
        } else if !hasCompacted {
            raft.perform(.endProbation, under: audit)
            leader.process?.driver?.submit(.snapshot(compacts: true) { _ in })
            keeping = (node, true)
        } else if !audit.keeps(node.id, of: membership) {
            let time = core.world.now.rawValue / 1_000_000
            audit.keep(node.id, of: membership, at: engine.log.last.index.next, time: time)
            raft.proposeAudit(audit, replacing: membership.audit)
        } else if engine.configurations.isSettled {
            raft.perform(.trustState, under: audit)
            core.world.coverage.add(.stateKept)
            keeping = nil
            comparisons = 0
        }
    }

    private func clear(_ raft: any AuditedNode, _ membership: Membership) {
        var audit = membership.audit
        audit.clear(in: membership)
        raft.proposeAudit(audit, replacing: membership.audit)
    }

    private func transfer(from leader: SimulatedNode, to target: NodeID) {
        leader.process?.driver?.submit(.transfer(to: target, givesUp: false) { _ in })
    }

    private func restart(_ node: SimulatedNode, withBuild build: UInt32) {
        node.build = build
        core.crash(node, restartAfter: 100_000_000)
    }

    private func status(of id: NodeID) -> RaftStatus? {
        let node = core.nodes[id.simulatedIndex]
        return node.process?.driver?.status(at: node.clock.time(at: core.world.now))
    }
}
