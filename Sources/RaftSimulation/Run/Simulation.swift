public import RaftCore
public import RaftMembership
import RaftTesting

/// A simulated run of a cluster with a workload, in three phases: it must be safe under the faults of a plan, work
/// while only a quorum is healthy, and recover when all faults have ended.
///
/// The plan, and so its seed, determines everything: the same plan gives the same run, bit for bit, in any build. A run
/// uses one thread; several may run in parallel.
public final class Simulation<Work: Workload> {
    typealias Machine = Work.Machine

    let plan: SimulationPlan
    let requirements: SimulationRequirements
    let cluster: SimulatedCluster<Machine>
    let core: ClusterCore
    let clients: ClientPool<Work>
    private var faultsDone = 0
    private var random: SeededRandom

    /// Creates a run.
    /// - Parameters:
    ///   - storage: opens a storage of your own at each start of a node, on the files that the last process left. It
    ///     must recover what was committed. Nil for the simulator's own storage.
    ///   - trace: receives a line for each event.
    /// - Throws: `SimulationFailure` if the workload's state machine is a `StoredStateMachine`.
    public init(
        _ plan: SimulationPlan, workload: Work, requirements: SimulationRequirements = .full,
        storage: ((NodeID, SimulatedFiles) throws -> any LogStorage)? = nil, trace: ((String) -> Void)? = nil
    ) throws {
        // Its files are real, so a simulated crash could not tear or lose them, and all nodes would share them.
        if let stored = workload.makeMachine().stored {
            throw SimulationFailure(
                seed: plan.seed, property: "start",
                what: "\(type(of: stored)) is a StoredStateMachine, whose files the simulator cannot crash: simulate a "
                    + "state machine in memory with the same commands, and test the files with "
                    + "StoredStateMachineConformance",
                at: 0, faults: [], end: 0, fingerprint: 0)
        }
        self.plan = plan
        self.requirements = requirements
        random = SeededRandom(seed: plan.seed, of: .administrator)
        cluster = try SimulatedCluster(
            plan.cluster, seed: plan.seed, trace: TraceRecorder(listener: trace),
            makeStorage: storage, makeMachine: { workload.makeMachine() })
        core = cluster.core
        core.allowsAnyLoss = plan.isOverBudget
        clients = ClientPool(cluster, workload, plan: plan)
    }

    /// Runs the simulation.
    /// - Throws: `SimulationFailure`.
    public func run() throws(SimulationFailure) -> SimulationReport {
        defer { clients.discardTasks() }
        do {
            try runPhases()
        } catch {
            let end = safetyEnded ?? cluster.now
            throw SimulationFailure(
                seed: plan.seed, property: error.property, what: error.what, at: error.at.rawValue - 1_000_000_000,
                faults: plan.faults.filter { $0.at <= end }, end: (end + 999_999) / 1_000_000 * 1_000_000,
                fingerprint: core.world.trace.fingerprint)
        }
        return SimulationReport(
            seed: plan.seed, time: cluster.now, completedOperations: clients.completed,
            unknownOperations: clients.unknown, faults: faultsDone, leaderChanges: core.properties.leaderChanges,
            entries: core.properties.committed.count, events: core.world.eventCount,
            fingerprint: core.world.trace.fingerprint,
            counts: clients.world.counts.merging(core.counts, uniquingKeysWith: +),
            coverage: core.world.coverage, features: plan.cluster.features)
    }

    private func runPhases() throws(Violation) {
        do {
            try runSafety()
            let phases = Phases(of: cluster)
            try phases.runLiveness()
            clients.stop()
            clients.world.hasRecovered = try phases.runRecovery()
            try judge()
        } catch {
            guard core.isElectionByRestoredVoters(error) else { throw error }
            clients.stop()
            try core.checkOutvotedNodes()
        }
    }

    // MARK: Phase 1

    private var hasSeenEnough: Bool {
        let isLongEnough = cluster.now + 15 * second >= requirements.time || core.world.eventCount > requirements.events
        return isLongEnough && clients.completed >= requirements.operations && faultsDone >= requirements.faults
            && core.properties.leaderChanges >= requirements.leaderChanges
    }

    private let second: UInt64 = 1_000_000_000
    private var safetyEnded: UInt64?

    private func runSafety() throws(Violation) {
        for fault in plan.faults {
            core.world.after(fault.at) { [unowned self] in
                guard !core.areFaultsOver else { return }
                faultsDone += 1
                core.strike(fault)
            }
        }
        formWhenPristine()
        keepCopies()
        keepRecounting()
        if plan.cluster.autopilot == nil { bootstrapWipedNode() }
        clients.start()
        if let end = plan.end {
            try core.world.run(for: end)
        } else {
            while !hasSeenEnough, cluster.now < requirements.longest { try core.world.run(for: second) }
        }
        safetyEnded = cluster.now
    }

    /// Requests the formation of the cluster from any of its nodes, until it is formed (rule M9).
    private func formWhenPristine() {
        guard !plan.cluster.isFormed else { return }
        core.world.after(random.next(in: 10_000_000...400_000_000)) { [unowned self] in
            let named = core.nodes.prefix(plan.cluster.autopilot == nil ? plan.cluster.nodes : 1)
            let members = Dictionary(uniqueKeysWithValues: named.map { ($0.id, ["memory:\($0.id)"]) })
            var isDone = true
            for node in named {
                guard let raft = cluster.raft(node), node.isWorking else {
                    isDone = false
                    continue
                }
                // A first entry that is not durable yet may be lost, and the formation with it.
                if raft.driver.engine.membership.isEmpty || raft.driver.engine.log.flushed == .zero {
                    isDone = false
                }
                if random.chance(core.areFaultsOver ? 1000 : 500) { raft.bootstrap(members) { _ in } }
            }
            if !isDone { formWhenPristine() }
        }
    }

    /// Keeps copies of disks that an operator might restore by mistake.
    private func keepCopies() {
        core.world.after(5 * second) { [unowned self] in
            for node in core.nodes where node.corruption == nil { node.keepCopy() }
            if !core.areFaultsOver { keepCopies() }
        }
    }

    /// Checks the totals and the open calls of all nodes every second, because a restart would hide a leak.
    private func keepRecounting() {
        core.world.after(second) { [unowned self] in
            for node in core.nodes {
                core.checkTotals(of: node, isIdle: false)
                if let process = node.process { core.recountCalls(process) }
            }
            keepRecounting()
        }
    }

    /// Asks a node with an empty disk to form the cluster, as an operator might who takes it for a new one. It must
    /// form no other one (rules M9, M10).
    private func bootstrapWipedNode() {
        core.world.after(second / 4) { [unowned self] in
            let named = core.nodes.prefix(plan.cluster.nodes)
            let members = Dictionary(uniqueKeysWithValues: named.map { ($0.id, ["memory:\($0.id)"]) })
            // Without any founder's data, they would rightly form another cluster while the survivors are offline.
            let hasWitness = named.contains { $0.disk.image.hardState?.cluster != nil }
            for node in core.nodes where node.disk.hasLostData && node.disk.image.hardState?.cluster == nil {
                guard !core.world.steers(.lastFounder, if: !hasWitness) else { continue }
                cluster.raft(node)?.bootstrap(members) { [unowned core] in
                    core.properties.checkBootstrapResult(node, $0)
                }
            }
            if !core.areFaultsOver { bootstrapWipedNode() }
        }
    }

    // MARK: Judgement

    private func violation(_ property: String, _ what: String) -> Violation {
        core.world.fail(property, what)
        return Violation(property: property, what: what, at: core.world.now)
    }

    private func judge() throws(Violation) {
        // A forwarded command may wait for thirty election timeouts, and a little longer until its node notices it.
        try core.world.run(for: 45 * plan.cluster.raft.electionTimeout.upperBound.nanoseconds) {
            self.clients.openCalls() == nil
        }
        if let what = clients.openCalls() ?? core.openAdministration() { throw violation("W1", what) }
        do {
            try clients.judge()
        } catch let found as Violation {
            throw violation(found.property, found.what)
        } catch {
            throw violation("linearizability", "\(error)")
        }
        if let found = core.world.violation { throw found }
    }
}
