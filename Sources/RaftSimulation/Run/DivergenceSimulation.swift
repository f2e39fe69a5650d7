package import RaftCore
import RaftMembership
import RaftTesting

/// A simulated run in which the state of one member silently diverges, in memory or on disk (rule H4).
///
/// A wrong state carries a flaw, which its reads, outputs and snapshots show. Clients use all nodes all the time, and
/// none may see the flaw on a node that has once stored its verdict. In the end every state must be right.
package final class DivergenceSimulation {
    /// The stories of a run. Many seeds together must reach each of them.
    package enum Outcome: String, CaseIterable, Sendable {
        /// The member is repaired amid crashes and partitions.
        case followerRepaired, leaderRepaired
        /// The member loses its log during the quarantine, and returns as a new incarnation.
        case repairedAfterWipe
        /// The member is not repaired until an operator has acted.
        case heldForRepetition, heldForExecutable
        /// The leader has passed its wrong state on before the comparison, and an operator keeps the right one.
        case keptByOperator
    }

    /// The node whose process is starting.
    private final class Launch {
        var node = 0
    }

    private static let second: UInt64 = 1_000_000_000
    private static let faults: [FaultKind] = [
        .crash, .crashLeader, .crashAtEffect, .crashAtEffect, .crashAll, .restart, .pause, .partition,
        .partitionLeader, .slowDisk, .transfer, .compact,
    ]

    private let outcome: Outcome
    private let cluster: SimulatedCluster<FlawedMachine>
    private let core: ClusterCore
    private var random: SeededRandom
    private var policy = AuditPolicy()
    /// The nodes that have stored a committed verdict on their present flaw.
    private var informed: Set<NodeID> = []
    /// The node that runs another executable than the others.
    private var upgraded: NodeID?

    private var audit: StateAudit { core.properties.committedConfiguration.membership.audit }
    private var leader: SimulatedCluster<FlawedMachine>.Node? { cluster.leader.flatMap(cluster.raft) }
    private var timeOfDay: UInt64 { core.world.now.rawValue / 1_000_000 }

    /// - Parameter options: The options of every node.
    package init(seed: UInt64, options: RaftOptions, trace: ((String) -> Void)? = nil) throws {
        let outcome = Outcome.allCases[Int(seed % UInt64(Outcome.allCases.count))]
        self.outcome = outcome
        random = SeededRandom(seed: seed, of: .administrator)
        var layout = ClusterOptions()
        layout.nodes = [.followerRepaired, .leaderRepaired].contains(outcome) ? random.pick([3, 5]) : 3
        layout.witnesses = layout.nodes == 5 ? random.pick([0, 1]) : 0
        layout.isStored = random.chance(500)
        layout.appliesInline = random.chance(500)
        layout.hasDivergence = true
        layout.raft = options
        layout.raft.snapshotEntries = 40
        layout.raft.logRetained = 10
        layout.raft.logPinned = 20
        layout.raft.logPinnedBytes = 0
        layout.addHealthCheck(seed: seed)
        if layout.nodes == 5, layout.witnesses == 0, random.chance(500) {
            // A spare then takes the vote of the quarantined member, which must be repaired all the same (rule M13).
            layout.learners = 2
            layout.enableAutopilot(voters: 3...3, deadAfter: .seconds(300))
        }
        let starting = Launch()
        cluster = try SimulatedCluster(layout, seed: seed, trace: TraceRecorder(listener: trace), isStarted: false) {
            FlawedMachine(host: starting.node)
        }
        core = cluster.core
        core.launch = { [launch = core.launch] process in
            starting.node = process.node.index
            try launch(process)
        }
    }

    /// Runs the simulation.
    package func run() throws(SimulationFailure) -> SimulationReport {
        do {
            for node in core.nodes { core.start(node) }
            useCluster()
            monitor()
            try wait(otherwise: "nothing commits") { core.properties.lastCommitted > 30 }
            try play()
            try wait(otherwise: "a quarantine does not end") { audit.verdicts.allSatisfy { $0.phase == .released } }
            try require(!audit.verdicts.isEmpty, "no warning remains")
            for node in fullMembers {
                try require(try !isFlawed(node), "node \(node.id) has the wrong state in the end")
            }
            try decide(until: { audit.verdicts.isEmpty }) { $0.clear(in: $1.membership) }
            try HealthCheck.run(on: cluster, writing: FlawedMachine.harmless)
            return SimulationReport(scripted: core, counts: [outcome.rawValue: 1])
        } catch {
            throw SimulationFailure(scripted: core, error, rule: "H4")
        }
    }

    // MARK: The stories

    private var fullMembers: [SimulatedNode] { core.nodes.dropLast(core.options.witnesses) }

    private func play() throws {
        let leads = [.leaderRepaired, .keptByOperator].contains(outcome)
        let victim = random.pick(fullMembers.filter { ($0 === cluster.leader) == leads })
        upgraded = outcome == .heldForExecutable ? victim.id : nil
        try diverge(victim)
        guard outcome != .keptByOperator else { return try spreadAndKeep(from: victim) }
        try compare(otherwise: "no quarantine begins") { audit.isQuarantined(victim.id) }
        switch outcome {
        case .repairedAfterWipe:
            try cluster.run(for: random.next(in: 1...Self.second / 2))
            strike(.wipe, victim)
            try wait(otherwise: "the new incarnation does not vote") {
                victim.member.map { core.properties.committedConfiguration.membership.isVoter($0) } ?? false
            }
        case .heldForRepetition:
            try wait(otherwise: "the first repair does not end") { !audit.isQuarantined(victim.id) }
            try cluster.run(for: Self.second)
            try diverge(victim)
            try compare(otherwise: "no second quarantine begins") { audit.isQuarantined(victim.id) }
            try hold(victim)
        case .heldForExecutable: try hold(victim)
        default: break
        }
        try disturb(victim)
        try require(audit.verdicts.map(\.node) == [victim.id], "a member with the right state was quarantined")
    }

    /// Checks that a state is not repaired, and is not passed on even while its node must lead. Then allows the repair.
    private func hold(_ victim: SimulatedNode) throws {
        let copiedAt = victim.process?.driver?.engine.copiedAt
        try cluster.run(for: 8 * Self.second)
        let isKept = audit[victim.id]?.phase == .held && victim.process?.driver?.engine.copiedAt == copiedAt
        try require(isKept, "node \(victim.id) is repaired without an operator")
        let claims = core.nodes.compactMap { HealthClaim(of: $0, at: core.world.now) }
        let isOverrated = claims.contains { $0.assessment.isHealthy || $0.node === victim && $0.standing.serves }
        try require(!isOverrated, "the claims hide the quarantine")
        let behind = try leaveBehind(otherThan: victim)
        for node in core.nodes { core.crash(node) }
        core.start(victim)
        core.start(behind)
        try wait(otherwise: "the only member that can lead does not") { victim.isLeader }
        try cluster.run(for: 3 * Self.second)
        for node in core.nodes { core.start(node) }
        try wait(otherwise: "a quarantined leader does not hand over") { leader != nil && !victim.isLeader }
        upgraded = nil
        try decide(until: { audit[victim.id]?.repairTime == 0 }) { $0.clear(in: $1.membership) }
        try compare(otherwise: "the repair does not begin") { audit[victim.id]?.phase != .held }
    }

    /// Has a diverged leader send its state to a follower, so that the right state is in the minority.
    private func spreadAndKeep(from victim: SimulatedNode) throws {
        let copy = try leaveBehind(otherThan: victim)
        core.start(copy)
        // The copy takes snapshots of its own and restarts, and must still know where its state comes from.
        try cluster.run(for: 5 * Self.second)
        core.crash(copy)
        core.start(copy)
        try require(try isFlawed(copy), "the wrong state has not spread")
        try compare(otherwise: "nothing is reported") { audit != StateAudit() }
        try require(audit.isUndecided && audit.verdicts.isEmpty, "a state and its copy outvote the right state")

        let right = random.pick(core.nodes.filter { $0 !== victim && $0 !== copy })
        try retry(otherwise: "the right member does not lead", until: { right.isLeader }) {
            leader?.driver.submit(.transfer(to: right.id, givesUp: false) { _ in })
        }
        try decide(until: { !audit.isUndecided }) {
            $0.keep(right.id, of: $1.membership, at: $1.log.last.index.next, time: timeOfDay)
        }
        try disturb(victim)
    }

    /// Stops a follower until the others have compacted the entries that it needs.
    private func leaveBehind(otherThan victim: SimulatedNode) throws -> SimulatedNode {
        let node = random.pick(core.nodes.filter { $0 !== victim && !$0.isLeader })
        core.crash(node)
        try wait(otherwise: "the log is not compacted") {
            core.nodes.allSatisfy { $0 === node || $0.disk.image.base.index > node.disk.image.last.index }
        }
        return node
    }

    // MARK: Faults

    private func diverge(_ node: SimulatedNode) throws {
        informed.remove(node.id)
        cluster.leader?.process?.propose?([UInt8(node.index)]) { _ in }
        try cluster.run(for: random.next(in: Self.second / 10...2 * Self.second))
        try require(try isFlawed(node), "the state has not diverged")
    }

    /// Causes faults for a few seconds, half of them on the victim.
    private func disturb(_ victim: SimulatedNode) throws {
        for _ in 0..<random.index(below: 12) {
            try cluster.run(for: random.next(in: 1...Self.second))
            strike(random.pick(Self.faults), random.chance(500) ? victim : random.pick(core.nodes))
        }
        try cluster.run(for: 2 * Self.second)
        for node in core.nodes { core.start(node) }
    }

    private func strike(_ kind: FaultKind, _ node: SimulatedNode) {
        core.strike(
            PlannedFault(
                number: 0, at: cluster.now, kind: kind, node: node.index, other: (node.index + 1) % core.nodes.count,
                span: random.next(in: 1_000_000...Self.second), salt: random.next()))
    }

    // MARK: Clients, monitors and the operator

    /// Reads and writes on a random node, again and again.
    private func useCluster() {
        core.world.after(random.next(in: 1...Self.second / 25)) { [unowned self] in useCluster() }
        let node = random.pick(fullMembers)
        guard !core.pausesClients, let process = node.process, let raft = cluster.raft(node) else { return }
        let engine = raft.driver.engine
        if node.hasVerdict(engine), min(engine.commitIndex, engine.log.flushed) >= engine.effective.id.index {
            informed.insert(node.id)
        }
        let check = Callback<Bool> { [core, isInformed = informed.contains(node.id), unowned self] isFlawed in
            guard isFlawed, isInformed, !process.isDead, informed.contains(node.id) else { return }
            core.world.fail("H4", "node \(node.id) has stored its verdict, but a client sees its wrong state")
        }
        raft.read(
            random.chance(500) ? .stale : .linearizable,
            completion: { if let machine = try? $0.get() { check(machine.visible.machine.isFlawed) } })
        raft.propose(encoded: [FlawedMachine.harmless]) { result in
            guard let (isFlawed, index) = try? result.get() else { return }
            process.properties?.answered(at: index, on: process)
            check(isFlawed)
        }
    }

    /// Does what the health monitors of the nodes do, again and again.
    private func monitor() {
        core.world.after(random.next(in: 1...Self.second / 2)) { [unowned self] in monitor() }
        for node in core.nodes {
            guard let raft = cluster.raft(node), let verdict = raft.driver.engine.membership.audit[node.id] else {
                continue
            }
            raft.allowRepair(ofStateAt: verdict.foundAt)
        }
        guard let node = cluster.leader, let leader, let own = evidence(of: node) else { return }
        let others = core.nodes.filter { $0 !== node && core.network.isOpen($0.index, node.index) }.compactMap(evidence)
        switch policy.decide(own, others: others, now: .nanoseconds(cluster.now), timeOfDay: timeOfDay) {
        case .record(let next): leader.proposeAudit(next, replacing: leader.driver.engine.membership.audit)
        case .compare: leader.beginComparison(isScrub: true)
        case nil: break
        }
    }

    private func evidence(of node: SimulatedNode) -> AuditPolicy.Evidence? {
        cluster.raft(node).map { raft in
            AuditPolicy.Evidence(
                raft.driver.status(at: raft.now), digests: raft.digests, executable: node.id == upgraded ? 2 : 1)
        }
    }

    private func compare(otherwise what: String, until isDone: () -> Bool) throws {
        try retry(otherwise: what, until: isDone) { leader?.beginComparison(isScrub: false) }
    }

    /// Has the leader record an operator's change of the audit.
    private func decide(until isDone: () -> Bool, _ change: (inout StateAudit, RaftEngine) -> Void) throws {
        try retry(otherwise: "the operator's decision is not recorded", until: isDone) {
            guard let engine = leader?.driver.engine else { return }
            var next = engine.membership.audit
            change(&next, engine)
            leader?.proposeAudit(next, replacing: engine.membership.audit)
        }
    }

    // MARK: Checks

    /// Returns the result of a linearizable read on a node.
    private func isFlawed(_ node: SimulatedNode) throws -> Bool {
        var answer: Bool?
        let record = Callback<Bool?> { answer = answer ?? $0 }
        try retry(otherwise: "node \(node.id) answers no read", until: { answer != nil }) {
            cluster.raft(node)?.read(completion: { record(try? $0.get().visible.machine.isFlawed) })
        }
        return answer == true
    }

    /// Performs an action once a second until `isDone`.
    private func retry(otherwise what: String, until isDone: () -> Bool, _ action: () -> Void) throws {
        for _ in 0..<90 {
            action()
            if try cluster.run(for: Self.second, until: isDone) { return }
        }
        try require(false, what)
    }

    private func wait(otherwise what: String, until isDone: () -> Bool) throws {
        try retry(otherwise: what, until: isDone) {}
    }

    private func require(_ holds: Bool, _ what: String) throws(Violation) {
        guard !holds else { return }
        throw Violation(property: "H4", what: "\(what): \(audit): \(core.summary)", at: core.world.now)
    }
}

/// A state machine that depends on its host: a command with the number of that host leaves a flaw in its state.
struct FlawedMachine: StateMachine, SnapshotView {
    /// The command that has the same effect on every host.
    static let harmless = UInt8.max

    let host: Int
    private(set) var isFlawed = false
    var hasReproducibleDigest: Bool { true }

    /// Returns whether the state has the flaw.
    mutating func apply(_ command: UInt8) -> Bool {
        isFlawed = isFlawed || Int(command) == host
        return isFlawed
    }

    func snapshot() -> (any SnapshotView)? { self }

    func write(to sink: SnapshotSink) throws { try sink.write(UInt8(isFlawed ? 1 : 0)) }

    mutating func restore(from source: SnapshotSource) throws { isFlawed = try source.read(UInt8.self) == 1 }

    static func encodeCommand(_ command: UInt8, into bytes: inout [UInt8]) { bytes.append(command) }

    static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> UInt8 { bytes[0] }
}
