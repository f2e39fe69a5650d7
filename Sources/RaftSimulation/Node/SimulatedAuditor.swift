import RaftCore
import RaftMembership
import RaftSupervisor
import RaftTesting

/// The calls of a node that compare its state with others, for any state machine.
protocol AuditedNode: AnyObject {
    var digests: [IndexedDigest] { get }
    var refusals: RefusalHistory { get }
    func identify(executable: UInt32, hasChanged: Bool)
    func beginComparison(isScrub: Bool)
    func proposeAudit(_ audit: StateAudit, replacing previous: StateAudit)
    func allowRepair(ofStateAt index: LogIndex)
    func perform(_ action: AuditPolicy.Action, under previous: StateAudit)
}

extension Raft: AuditedNode {}

/// The health monitor of one process: it exchanges reports, and runs the `AuditPolicy` of production code on them
/// (rules C19, H4, H7). Reports are delayed and lost like messages.
final class SimulatedAuditor {
    private struct Report {
        let evidence: StateEvidence
        let refusals: RefusedEntries
        let sent: Instant
    }

    private unowned let process: SimulatedProcess
    private var policy: AuditPolicy
    private var random: SeededRandom
    /// The last report of each node, with the time of its arrival.
    private var reports: [(report: Report, arrived: Instant)?]
    /// The entry of the last finding for which the state was set aside.
    private var lastSetAside: LogIndex?

    private var core: ClusterCore { process.cluster }

    /// Starts the surveys. They run until the process exits.
    init(of raft: any AuditedNode, in process: SimulatedProcess) {
        let core = process.cluster
        self.process = process
        policy = AuditPolicy(scrubInterval: core.options.raft.scrubInterval)
        random = SeededRandom(seed: core.seed, of: .auditor, process.node.index, core.world.now.rawValue)
        reports = core.nodes.map { _ in nil }
        raft.identify(executable: process.executable, hasChanged: process.node.crashes.hasInheritedState)
        scheduleSurvey()
    }

    private func scheduleSurvey() {
        // A run with slow heartbeats may cover months, and surveys would be nearly all of its events.
        let scale = max(1, core.options.raft.heartbeatInterval.nanoseconds / 1_000_000_000)
        core.world.after(scale * random.next(in: 100_000_000...700_000_000)) { [self, process] in
            guard let raft = process.raft, let driver = process.driver else { return }
            if process.node.pausedUntil ?? .origin <= core.world.now { survey(raft, driver) }
            scheduleSurvey()
        }
    }

    private func survey(_ raft: any AuditedNode, _ driver: Driver) {
        let now = core.world.now
        let clock = process.node.clock.time(at: now)
        let status = driver.status(at: clock)
        let silenceLimit = max(3_000_000_000, core.properties.engineOptions.healthDeadline)
        let others = reports.compactMap { $0 }.filter { now - $0.arrived <= silenceLimit }.map(\.report.evidence)
        let own = StateEvidence(status, digests: raft.digests, disputedEntry: raft.refusals.difference?.index)
        send(Report(evidence: own, refusals: raft.refusals.latest(through: status.appliedIndex), sent: now), status)

        let audit = status.membership.audit
        if audit.isQuarantined(status.node), let index = audit[status.node]?.foundAt, index != lastSetAside {
            lastSetAside = index
            raft.allowRepair(ofStateAt: index)
        }
        let time = Duration.nanoseconds(clock.rawValue)
        guard let action = policy.decide(own, others: others, now: time, timeOfDay: now.rawValue / 1_000_000) else {
            return
        }
        core.world.trace.record(now, .event(status.node, "audit: \(action)"))
        switch action {
        case .record(let next):
            process.properties?.checkAudit(next, after: status.membership, of: status.node)
            count(next, after: audit)
        case .compare, .retest: core.world.coverage.add(.scrubBegun)
        case .passProbation, .endProbation: core.world.coverage.add(.probationEnded)
        case .takeSnapshot: core.world.coverage.add(.sparedStateSaved)
        case .trustState: core.world.coverage.add(.inheritedStateTrusted)
        }
        raft.perform(action, under: audit)
    }

    private func send(_ report: Report, _ status: RaftStatus) {
        let node = process.node
        for peer in core.nodes where peer !== node {
            // A report answers a request, so it needs both directions.
            guard let receiver = peer.process, core.handshakes.isConnected(node, process, to: peer.index),
                core.network.isOpen(peer.index, node.index), receiver.identity?.cluster == status.cluster
            else { continue }
            core.network.carry(from: node.index, to: peer.index) {
                receiver.auditor?.receive(report, from: node, status.node)
            }
        }
    }

    private func receive(_ report: Report, from sender: SimulatedNode, _ id: NodeID) {
        // A connection keeps the order.
        guard report.sent > reports[sender.index]?.report.sent ?? .origin else { return }
        reports[sender.index] = (report, core.world.now)
        guard !report.refusals.indexes.isEmpty, let raft = process.raft, let driver = process.driver else { return }
        raft.refusals.compare(
            driver.status(at: process.node.clock.time(at: core.world.now)), with: report.refusals, of: id)
        if let difference = raft.refusals.difference, process.properties?.options.hasDivergence == false {
            core.world.fail("C7", "all states give the same results, but node \(process.node.id) reports \(difference)")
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
}
