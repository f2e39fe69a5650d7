public import RaftCore
public import RaftMembership
import RaftTesting

/// A simulated run: a cluster with a workload and the faults of a plan, then a calm period in which it must recover.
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
    private let health: HealthCheck
    private var faultsDone = 0
    private var random: SeededRandom

    /// Creates a run.
    /// - Parameters:
    ///   - storage: opens a storage of your own at each start of a node, on the files that the last process left. It
    ///     must recover what was committed. Nil for the simulator's own storage.
    ///   - trace: receives a line for each event.
    public init(
        _ plan: SimulationPlan, workload: Work, requirements: SimulationRequirements = .full,
        storage: ((NodeID, SimulatedFiles) throws -> any LogStorage)? = nil, trace: ((String) -> Void)? = nil
    ) throws {
        self.plan = plan
        self.requirements = requirements
        random = SeededRandom(seed: plan.seed, of: .administrator)
        cluster = try SimulatedCluster(
            plan.cluster, seed: plan.seed, trace: TraceRecorder(listener: trace),
            makeStorage: storage, makeMachine: { workload.makeMachine() })
        core = cluster.core
        core.allowsAnyLoss = plan.isOverBudget
        clients = ClientPool(cluster, workload, plan: plan)
        health = HealthCheck(cluster, write: clients.probe)
    }

    /// Runs the simulation.
    /// - Throws: `SimulationFailure`.
    public func run() throws(SimulationFailure) -> SimulationReport {
        do {
            try trouble()
            try health.testClaims()
            if core.holdsFaults {
                try core.awaitRestOfAutopilot()
            }
            try calm()
            try judge()
        } catch {
            let end = troubleEnded ?? cluster.now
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
            coverage: core.world.coverage)
    }

    // MARK: Trouble

    private var hasSeenEnough: Bool {
        cluster.now + 15 * second >= requirements.time && clients.completed >= requirements.operations
            && faultsDone >= requirements.faults && core.properties.leaderChanges >= requirements.leaderChanges
    }

    private let second: UInt64 = 1_000_000_000
    private var isTroubled: Bool { troubleEnded == nil }
    private var troubleEnded: UInt64?

    private func trouble() throws(Violation) {
        for fault in plan.faults {
            core.world.after(fault.at) { [unowned self] in
                guard isTroubled else { return }
                faultsDone += 1
                core.strike(fault)
            }
        }
        formWhenPristine()
        keepCopies()
        if plan.cluster.autopilot == nil { askTheEmptied() }
        clients.start()
        if let end = plan.end {
            try core.world.run(for: end)
        } else {
            while !hasSeenEnough, cluster.now < SimulationPlan.longest { try core.world.run(for: second) }
        }
        troubleEnded = cluster.now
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
                if random.chance(isTroubled ? 500 : 1000) { raft.bootstrap(members) { _ in } }
            }
            if !isDone { formWhenPristine() }
        }
    }

    /// Keeps copies of disks that an operator might restore by mistake.
    private func keepCopies() {
        core.world.after(5 * second) { [unowned self] in
            for node in core.nodes where node.corruption == nil { node.keepCopy() }
            if isTroubled { keepCopies() }
        }
    }

    /// Asks a node with an empty disk to form the cluster, as an operator might who takes it for a new one. It must
    /// refuse and name a node that has data (rules M9, M10).
    private func askTheEmptied() {
        core.world.after(second / 4) { [unowned self] in
            let named = core.nodes.prefix(plan.cluster.nodes)
            let members = Dictionary(uniqueKeysWithValues: named.map { ($0.id, ["memory:\($0.id)"]) })
            for node in core.nodes where node.disk.hasLostData && node.disk.image.hardState?.cluster == nil {
                cluster.raft(node)?.bootstrap(members) { [unowned core] in core.properties.calledToForm(node, $0) }
            }
            if isTroubled { askTheEmptied() }
        }
    }

    // MARK: Calm

    /// The nodes that can still take part and are members, or will be when their corruption is repaired.
    private var sound: [SimulatedNode] {
        let members = core.properties.committedConfiguration.membership
        return core.nodes.filter { node in
            (node.corruption ?? .rot) == .rot
                && (members.isEmpty || node.member.map { members.slot(of: $0) != nil } ?? false)
        }
    }

    /// A member that runs on data which does not count one of its earlier processes (rule M10).
    private var supersededNode: SimulatedNode? {
        sound.first { node in
            node.process?.driver.map { core.properties.sessions.isSuperseded($0.engine.ownRun) } ?? false
        }
    }

    /// The first members that have no configuration. Removed ones are left out, because no peer would tell them.
    private var foundersWithoutConfiguration: [SimulatedNode] {
        let members = core.properties.committedConfiguration.membership
        return core.nodes.prefix(plan.cluster.nodes).filter { node in
            let isRemoved = !members.isEmpty && node.member.map { members.slot(of: $0) == nil } ?? false
            return !isRemoved && cluster.raft(node)?.driver.engine.membership.isEmpty != false
        }
    }

    private var isQuorumLeft: Bool {
        let members = core.properties.committedConfiguration.membership
        return members.isEmpty || core.properties.isQuorum(of: members) { core.properties.isIntact($0) }
    }

    /// The extra time for a few elections, if failed ones have made the nodes back off (rule V18).
    private var backoffAllowance: UInt64 {
        4 * (core.electionBackoff - 1) * plan.cluster.raft.electionTimeout.upperBound.nanoseconds
    }

    private func calm() throws(Violation) {
        core.heal()
        // An otherwise healthy cluster must work while the confused node is there.
        core.confusedNode?.staysUntil = .distantFuture
        // A learner may have got its vote while its volume counted as restored, or its state was corrupt unnoticed.
        // The cluster must then repair it.
        if !isQuorumLeft, !plan.isOverBudget || core.nodes.contains(where: \.isRollbackPending) {
            try core.world.run(for: (plan.isOverBudget ? 11 : 60) * second + backoffAllowance) { self.isQuorumLeft }
        }
        guard isQuorumLeft else {
            guard plan.isOverBudget else { throw violation("plan", "corruption within the budget leaves no quorum") }
            core.world.coverage.add(.tooFewLeft)
            // The cluster cannot work any more, but the calls still end.
            clients.stop()
            try core.world.run(for: 20 * second)
            try endCalls()
            return
        }
        let timeout = 20 * plan.cluster.raft.electionTimeout.upperBound.nanoseconds + 5 * second + backoffAllowance
        if plan.cluster.isFormed == false {
            try core.world.run(for: 20 * second + backoffAllowance) { self.foundersWithoutConfiguration.isEmpty }
            // A follower's snapshot may be slower than the writes. It must catch up below, when they have stopped.
            guard foundersWithoutConfiguration.allSatisfy({ cluster.raft($0)?.driver.engine.leader != nil }) else {
                throw violation("M9", "the cluster was not formed within 20 s of calm: \(core.summary)")
            }
        }
        try wait(timeout, for: "liveness", otherwise: "no leader") { self.cluster.leader != nil }
        let target = core.properties.lastCommitted
        // The quorum may need a voter that first has to receive a snapshot.
        try waitWhileSomethingMoves(timeout + 30 * second, for: "liveness", otherwise: "the cluster commits nothing") {
            self.core.properties.lastChange > target
        }
        core.confusedNode?.staysUntil = .origin
        clients.stop()
        // Such a node stops only when it has caught up. The checks below must also cover its return.
        try waitWhileSomethingMoves(timeout + 60 * second, for: "M10", otherwise: "a rolled-back node does not stop") {
            self.supersededNode == nil
        }
        if let faults = plan.cluster.stateFaults { try waitForRecovery(from: faults, timeout + 60 * second) }
        try waitWhileSomethingMoves(timeout + 60 * second, for: "M13", otherwise: "the autopilot does not heal") {
            self.core.properties.isHealed
        }
        try core.awaitRestOfAutopilot()
        try waitWhileSomethingMoves(timeout + 60 * second, for: "M3", otherwise: "a membership change does not end") {
            guard let engine = self.cluster.leader?.process?.driver?.engine else { return false }
            return engine.change == nil && engine.effective.id == engine.committed.id && !engine.membership.isJoint
                && !engine.membership.members.contains(where: \.promoteWhenCaughtUp)
                && engine.membership.voters.contains(engine.member.id)
        }
        try waitWhileSomethingMoves(
            timeout + 60 * second, for: "M10", otherwise: "some nodes that lost their data are not accepted again"
        ) {
            self.core.properties.missing(in: self.core.properties.committedConfiguration.membership).isEmpty
        }
        try waitWhileSomethingMoves(timeout + 60 * second, for: "liveness", otherwise: "some nodes stay behind") {
            // A node with a full disk retries after a while (rule D4).
            self.sound.allSatisfy {
                $0.isWorking && $0.reached == self.core.properties.lastCommitted
                    && $0.process?.driver?.engine.logSpace.isFull != true
            }
                && self.cluster.leader?.seen.last.index == self.core.properties.lastCommitted
        }
        if plan.cluster.isStored { try waitForDatabases(timeout) }
        try wait(timeout, for: "K4", otherwise: "the leader does not run a timer that is due") {
            self.cluster.leader?.process?.driver?.hasDueTimer == false
        }
        if plan.isOverBudget, core.nodes.contains(where: \.disk.hasLostData) { core.world.coverage.add(.enoughLeft) }
        try endCalls()
        try expectHealth()
        // Messages in transit arrive. A removed node that has lost its data cannot be told, so its leader gives up on
        // it after a while.
        let isLeaving = cluster.leader?.process?.driver?.engine.progress.contains { $0.departure != nil } ?? false
        let electionTimeouts: UInt64 = isLeaving ? 17 : 8
        try core.world.run(
            for: 3 * second + electionTimeouts * plan.cluster.raft.electionTimeout.upperBound.nanoseconds)
        // A pulse, the command of a timer, or a periodic measurement of a disk may be on its way.
        try core.world.run(for: 5 * second) { self.core.restlessness(of: self.sound) == nil }
        if let noise = core.restlessness(of: sound) { throw violation("P4", noise) }
        clients.world.hasRecovered = true
    }

    /// Checks that the cluster reports its health, once an operator has added the disk space that it lacks (rule H3).
    private func expectHealth() throws(Violation) {
        // A member whose rollback too few peers could detect is never started again.
        guard sound.count == core.properties.committedConfiguration.membership.members.count else { return }
        try health.expectHealth {
            // A node that has just applied its backlog notices the shortage only at its next measurement.
            for node in self.sound where node.process?.space.isLowOnSpace == true {
                node.disk.space.enlarge(beside: node.disk.database.committed.historyBytes)
            }
        }
    }

    /// Waits until the cluster has overcome the faults of its states on disk (rules D15, C17, C18).
    private func waitForRecovery(from faults: StateFaults, _ timeout: UInt64) throws(Violation) {
        switch faults {
        case .space:
            try waitWhileSomethingMoves(timeout, for: "D15", otherwise: "a member does not report its disk space") {
                self.sound.allSatisfy { $0.process?.space.unreported.isEmpty == true }
            }
            try waitWhileSomethingMoves(timeout, for: "D15", otherwise: "the leader does not free space") {
                self.cluster.leader?.process?.driver?.isQuorumLowOnSpace == false
            }
        case .library:
            try waitWhileSomethingMoves(timeout, for: "C17", otherwise: "a switch of the library does not end") {
                let use = self.core.properties.library(after: self.core.properties.lastCommitted)
                return use?.next == nil
                    && self.sound.allSatisfy {
                        $0.process?.library == use?.used && $0.process?.driver?.engine.halt == nil
                    }
            }
        case .corruption:
            try waitWhileSomethingMoves(timeout, for: "C18", otherwise: "a corrupt state is not replaced") {
                self.sound.allSatisfy { $0.disk.database.committed.corruption == nil }
            }
        }
    }

    /// Waits until no state on disk is halted for lack of space, and no copy of one is left (rules C13, S11).
    private func waitForDatabases(_ timeout: UInt64) throws(Violation) {
        try wait(timeout, for: "C13", otherwise: "a state machine stays halted") {
            self.sound.allSatisfy { $0.process?.driver?.engine.halt == nil }
        }
        let removalTimeout = 32 * plan.cluster.raft.electionTimeout.upperBound.nanoseconds
        try wait(timeout + removalTimeout, for: "S11", otherwise: "a copy of a state on disk is not removed") {
            self.sound.allSatisfy { $0.disk.image.snapshot?.size ?? 0 == 0 }
        }
    }

    /// Waits until all calls have completed. A forwarded command may wait for thirty election timeouts, and a little
    /// longer until its node notices it.
    private func endCalls() throws(Violation) {
        try core.world.run(for: 45 * plan.cluster.raft.electionTimeout.upperBound.nanoseconds) {
            // The calls of actors are known only to the nodes.
            self.clients.openCalls() == nil
                && self.core.nodes.allSatisfy { $0.process?.driver?.load.proposals ?? 0 == 0 }
        }
    }

    private func wait(
        _ span: UInt64, for property: String, otherwise what: String, until isDone: () -> Bool
    ) throws(Violation) {
        if try core.world.run(for: span, until: isDone) { return }
        throw violation(property, "\(what) within \(span / 1_000_000) ms of calm: \(core.summary)")
    }

    /// Extends the time as long as logs or snapshots grow: a node that is far behind on a slow link needs long.
    private func waitWhileSomethingMoves(
        _ span: UInt64, for property: String, otherwise what: String, until isDone: () -> Bool
    ) throws(Violation) {
        var before: UInt64?
        // Only a new maximum counts, so that a transfer which keeps starting over still fails. Each node has its own,
        // because a snapshot that one deletes would hide what another receives.
        var bodyBytes = core.nodes.map { _ in 0 }
        while true {
            bodyBytes = zip(bodyBytes, core.nodes).map { max($0, $1.disk.image.bodyBytes) }
            let bytes = UInt64(bodyBytes.reduce(0, +))
            let sum = core.nodes.reduce(bytes) { $0 + min($1.reached, core.properties.lastChange).rawValue }
            if before == sum { throw violation(property, "\(what), and nothing changes any more: \(core.summary)") }
            before = sum
            if try core.world.run(for: span, until: isDone) { return }
        }
    }

    private func violation(_ property: String, _ what: String) -> Violation {
        core.world.fail(property, what)
        return Violation(property: property, what: what, at: core.world.now)
    }

    // MARK: Judgement

    private func judge() throws(Violation) {
        for node in core.nodes {
            guard let corruption = node.corruption, corruption != .rot, node.isUp else { continue }
            throw violation("M10", "node \(node.id) takes part although its data is \(corruption.rawValue)")
        }
        if let node = supersededNode {
            throw violation("M10", "node \(node.id) takes part, but no command that it forwards would be applied")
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
