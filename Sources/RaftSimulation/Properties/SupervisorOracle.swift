import RaftCore
import RaftMembership
import RaftSupervisor

/// Judges the effects of one process's supervisor by what the simulator knows (rules C7, H4, H6, M13). It only watches.
struct SupervisorOracle {
    private unowned let process: SimulatedProcess
    /// The last change of the autopilot.
    private var change: AutopilotPolicy.Change?
    /// The change that has been due in the autopilot's last decisions, and the time that they cover.
    private var due: (change: String?, time: Duration) = (nil, .zero)
    /// The last entry that was applied here when an operator chose this node's state; nil if none has.
    private var keptThrough: LogIndex?
    /// Whether a part of the node was made to hang at the last probe of its liveness.
    private var wasHung = false
    /// The number of periodic surveys in a row that have shown this leader a split, while it claimed health.
    private var ignoredSplits = 0

    private var core: ClusterCore { process.cluster }
    private var node: SimulatedNode { process.node }

    init(of process: SimulatedProcess) { self.process = process }

    /// Checks one step, before its effects are carried out.
    mutating func check(_ input: Supervisor.Input, _ effects: [Supervisor.Effect]) {
        switch input {
        case .leaderSampled(let view?): checkAutopilot(on: view, effects)
        case .completed(.autopilot, .success): countChange()
        case .called(.keepState(let chosen), _):
            core.properties.divergence.isSettled = true
            keptThrough = chosen == node.id ? node.applied : nil
        case .sampled(let sample):
            for case .node(.audit(let action, _)) in effects {
                check(action, on: sample.vitals.metrics.status)
            }
        default: break
        }
        for case .node(.proposeAudit(let audit, let previous)) in effects {
            checkChoice(audit, after: previous)
        }
        for case .surveyed(let view, isPeriodic: true) in effects where core.properties.divergence.victim != nil {
            checkAlarm(on: view)
        }
    }

    // MARK: The audit

    private func check(_ action: AuditPolicy.Action, on status: RaftStatus) {
        core.world.trace.record(core.world.now, .event(status.node, "audit: \(action)"))
        switch action {
        case .record(let audit):
            process.properties?.checkAudit(audit, after: status.membership, of: status.node)
            count(audit, after: status.membership.audit)
        case .compare, .retest: core.world.coverage.add(.scrubBegun)
        case .passProbation, .endProbation: core.world.coverage.add(.probationEnded)
        case .takeSnapshot: core.world.coverage.add(.sparedStateSaved)
        case .trustState: core.world.coverage.add(.inheritedStateTrusted)
        }
    }

    private func count(_ audit: StateAudit, after before: StateAudit) {
        if audit.isUndecided, !before.isUndecided { core.world.coverage.add(.splitUndecided) }
        if before.isOtherRelease(audit.establishedRelease) { core.world.coverage.add(.releaseEstablished) }
        for verdict in audit.verdicts where verdict.phase != before[verdict.node]?.phase {
            if !before.isQuarantined(verdict.node) { core.world.coverage.add(.quarantineBegun) }
            if verdict.phase == .repairing { core.world.coverage.add(.repairBegun) }
        }
    }

    /// Checks that a leader raises the alarm that it can raise: it has different digests, and can commit.
    private mutating func checkAlarm(on view: ClusterView) {
        let own = view.own.status
        let comparable = view.reports.filter {
            $0.status.library == own.library && own.membership.slot(of: $0.status.member) != nil
        }
        let digests = comparable.flatMap(\.digests).filter {
            $0.index > own.membership.audit.decidedAt && $0.isReproducible == true
        }
        let isSplit = digests.contains { one in digests.contains { $0.index == one.index && $0.digest != one.digest } }
        ignoredSplits = isSplit && own.role == .leader && own.assessment.isHealthy ? ignoredSplits + 1 : 0
        guard ignoredSplits > 5 else { return }
        core.world.fail("H4", "leader \(node.id) has different digests, but keeps calling the cluster healthy")
    }

    /// Checks that a state which an operator has chosen survives a power failure, before any other is replaced by it.
    private func checkChoice(_ audit: StateAudit, after before: StateAudit) {
        guard let keptThrough, audit.verdicts.contains(where: { $0.phase == .repairing && $0 != before[$0.node] })
        else { return }
        core.world.coverage.add(.stateKept)
        let durable = max(node.disk.image.snapshot?.last.index ?? .zero, node.disk.database.synced.position)
        guard durable < keptThrough else { return }
        core.world.fail(
            "H4", "the state of node \(node.id) at entry \(keptThrough) is kept, but is durable only up to \(durable)")
    }

    func checkRefusals() {
        guard let difference = process.raft?.refusals.difference, process.properties?.options.hasDivergence == false
        else { return }
        core.world.fail("C7", "all states give the same results, but node \(node.id) reports \(difference)")
    }

    // MARK: Liveness

    /// Checks that `/livez` fails only on a node that was made to hang. No simulated command is long.
    mutating func check(liveness: RaftProbe) {
        let now = core.world.now
        let isHung = !node.hungQueues.isEmpty || node.disk.hangsUntil ?? .origin > now
        let wasHung = exchange(&wasHung, with: isHung)
        guard !liveness.isPassing else { return }
        // The first probe after a pause, or after a jump of the clock, comes before the parts have answered.
        guard !isHung, !wasHung, node.disturbedAt + LivenessProbe.limit.nanoseconds < now else { return }
        core.world.fail("H6", "node \(node.id) has no fault, but is not live: \(liveness.reason)")
    }

    // MARK: The autopilot

    private mutating func checkAutopilot(on view: LeaderView, _ effects: [Supervisor.Effect]) {
        guard let options = core.options.autopilot, let engine = process.driver?.engine else { return }
        let oracle = AutopilotOracle(view, options)
        core.hiddenLosses.removeAll(where: core.properties.isIntact)
        for case .node(.submit(.change(let change, _), _)) in effects {
            self.change = change
            due = (nil, .zero)
            if let problem = oracle.problem(with: change.changes, in: engine) {
                core.world.fail("M13", "\(problem): \(change.reason)")
            }
            core.hiddenLosses += hiddenLosses(in: view)
            return
        }
        // The autopilot samples its timers, so each of these may take one decision longer.
        let limit = options.stabilization + options.backoff + .seconds(3)
        let interval = view.hasStoppingMember ? Duration.milliseconds(50) : .seconds(1)
        due = (oracle.dueChange, oracle.dueChange == due.change ? due.time + interval : .zero)
        guard let overdue = due.change, due.time > limit else { return }
        core.world.fail("M13", "the autopilot does not \(overdue)")
    }

    /// Returns the members that have lost their data since their last replies, which no leader can know (rule Q1).
    private func hiddenLosses(in view: LeaderView) -> [Member] {
        view.peers.filter { $0.responds && process.properties?.isIntact($0.member) == false }.map(\.member)
    }

    private func countChange() {
        guard let change else { return }
        core.lastAutopilotChange = core.world.now
        core.world.coverage.add(.autopilotActed)
        core.counts[change.rule.rawValue, default: 0] += 1
        if change.rule == .remove { process.properties?.checkRemoval(byAutopilot: change.node) }
    }
}
