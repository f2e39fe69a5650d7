import RaftCore
import RaftMembership
import RaftSimulation
import RaftSupervisor
import RaftTesting

/// The cluster, clients and operator of the scripts in which states are compared. A subclass has the stories.
///
/// A wrong state carries a flaw, which its reads, outputs and snapshots show. Clients use all members all the time, and
/// none may see the flaw on a node that has once stored its verdict (rule H4).
class AuditSimulation {
    static let second: UInt64 = 1_000_000_000
    private static let faults: [FaultKind] = [
        .crash, .crashLeader, .crashAtEffect, .crashAtEffect, .crashAll, .restart, .pause, .partition,
        .partitionLeader, .slowDisk, .transfer, .compact,
    ]

    let cluster: SimulatedCluster<FlawedMachine>
    let core: ClusterCore
    let hosts: FlawedMachine.Hosts
    var random: SeededRandom
    var members: [SimulatedNode]
    /// The nodes that have stored a committed verdict on their present flaw.
    var informed: Set<NodeID> = []
    /// The rule that a failed story has broken.
    private let rule: String

    var membership: Membership { core.properties.committedConfiguration.membership }
    var audit: StateAudit { membership.audit }
    var leader: SimulatedCluster<FlawedMachine>.Node? { cluster.leader.flatMap(cluster.raft) }

    init(_ layout: ClusterOptions, rule: String, seed: UInt64, trace: ((String) -> Void)?) throws {
        var random = SeededRandom(seed: seed, of: .administrator)
        var layout = layout
        layout.isStored = random.chance(500)
        layout.appliesInline = random.chance(500)
        layout.hasDivergence = true
        layout.raft.snapshotEntries = 40
        layout.raft.logRetained = 10
        layout.raft.logPinned = 20
        layout.raft.logPinnedBytes = 0
        layout.mayTestClaims(seed: seed)
        let hosts = FlawedMachine.Hosts(count: layout.servers)
        cluster = try SimulatedCluster(layout, seed: seed, trace: TraceRecorder(listener: trace), isStarted: false) {
            FlawedMachine(host: hosts.starting, hosts: hosts)
        }
        core = cluster.core
        members = Array(core.nodes.prefix(layout.nodes))
        self.hosts = hosts
        self.random = random
        self.rule = rule
        core.launch = { [launch = core.launch] process in
            hosts.starting = process.node.index
            try launch(process)
        }
    }

    /// Starts the cluster, plays a story, and checks that all states are right and all claims true in the end.
    func run(_ outcome: String, story: () throws -> Void) throws(SimulationFailure) -> SimulationReport {
        do {
            for node in core.nodes { core.start(node) }
            useCluster()
            try wait(otherwise: "nothing commits") { core.properties.lastCommitted > 30 }
            try story()
            for node in members {
                try require(try !isFlawed(node), "node \(node.id) has the wrong state in the end")
            }
            let configured = core.nodes.filter { membership.slot(of: $0.id) != nil }
            try Phases.run(on: cluster, nodes: configured, writing: FlawedMachine.harmless)
            return SimulationReport(scripted: core, counts: [outcome: 1])
        } catch {
            throw SimulationFailure(scripted: core, error, rule: rule)
        }
    }

    // MARK: Faults

    /// Stops a follower until the others have compacted the entries that it needs.
    func leaveBehind(otherThan victim: SimulatedNode) throws -> SimulatedNode {
        let node = random.pick(members.filter { $0 !== victim && !$0.isLeader })
        try leaveBehind([node])
        return node
    }

    /// Stops members until the others have compacted the entries that they need.
    func leaveBehind(_ nodes: [SimulatedNode]) throws {
        for node in nodes { core.crash(node) }
        let others = members.filter { member in !nodes.contains { $0 === member } }
        try wait(otherwise: "the log is not compacted") {
            others.allSatisfy { other in nodes.allSatisfy { other.disk.image.base.index > $0.disk.image.last.index } }
        }
    }

    /// Causes faults for a few seconds, half of them on the victim.
    func disturb(_ victim: SimulatedNode) throws {
        for _ in 0..<random.index(below: 12) {
            try cluster.run(for: random.next(in: 1...Self.second))
            strike(random.pick(Self.faults), random.chance(500) ? victim : random.pick(core.nodes))
        }
        try cluster.run(for: 2 * Self.second)
        for node in core.nodes { core.start(node) }
    }

    func strike(_ kind: FaultKind, _ node: SimulatedNode) {
        core.strike(
            PlannedFault(
                number: 0, at: cluster.now, kind: kind, node: node.index, other: (node.index + 1) % core.nodes.count,
                span: random.next(in: 1_000_000...Self.second), salt: random.next()))
    }

    // MARK: The operator

    /// Repeats an operator's call until it has succeeded, or is not needed any more.
    /// - Returns: Whether it has succeeded.
    @discardableResult
    func call(_ call: Supervisor.Call, unless isNeedless: () -> Bool = { false }) throws -> Bool {
        var failure = "no answer"
        for _ in 0..<90 {
            if isNeedless() { return false }
            switch try cluster.callLeader(call) {
            case .success(.askNewLeader): continue
            case .success: return true
            case .failure(let error): failure = error.message
            case nil: break
            }
            try cluster.run(for: Self.second)
        }
        try require(false, "\(call) fails: \(failure)")
        return false
    }

    /// Waits until all quarantines have ended, and clears the warnings.
    func clearWarnings() throws {
        try wait(otherwise: "a quarantine does not end") { audit.verdicts.allSatisfy { $0.phase == .released } }
        try call(.clearDivergence)
        try require(audit.verdicts.isEmpty, "a warning is not cleared")
    }

    // MARK: Clients

    /// Reads and writes on a random node, again and again.
    private func useCluster() {
        core.world.after(random.next(in: 1...Self.second / 25)) { [unowned self] in useCluster() }
        let node = random.pick(members)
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

    // MARK: Checks

    /// Returns the result of a linearizable read on a node.
    func isFlawed(_ node: SimulatedNode) throws -> Bool {
        var answer: Bool?
        let record = Callback<Bool?> { answer = answer ?? $0 }
        try retry(otherwise: "node \(node.id) answers no read", until: { answer != nil }) {
            cluster.raft(node)?.read(completion: { record(try? $0.get().visible.machine.isFlawed) })
        }
        return answer == true
    }

    /// Performs an action once a second until `isDone`.
    func retry(otherwise what: String, until isDone: () -> Bool, _ action: () -> Void) throws {
        for _ in 0..<90 {
            action()
            if try cluster.run(for: Self.second, until: isDone) { return }
        }
        try require(false, what)
    }

    func wait(otherwise what: String, until isDone: () -> Bool) throws {
        try retry(otherwise: what, until: isDone) {}
    }

    func require(_ holds: Bool, _ what: String) throws(Violation) {
        guard !holds else { return }
        throw Violation(property: rule, what: "\(what): \(audit): \(core.summary)", at: core.world.now)
    }
}
