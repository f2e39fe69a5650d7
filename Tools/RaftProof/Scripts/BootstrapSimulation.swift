import RaftCore
import RaftMembership
import RaftSimulation
import RaftTesting

/// A simulated run in which operators wipe founders and restore backups, and so risk a split brain (rules M9, M12).
///
/// A cluster is bootstrapped and grows. Then some nodes lose their disks or get a backup, among crashes and partitions,
/// while `SplitBrainOracle` watches. At last the faults end, and one cluster with all its members must result.
///
/// `Simulation` cannot do this, because its properties compare all logs with the history of a single cluster.
final class BootstrapSimulation {
    /// The ways in which a run ends. Many seeds together must reach each of them.
    enum Outcome: String, CaseIterable, Sendable {
        /// The wiped founders have rejoined their cluster, and vote again.
        case foundersRejoined
        /// The survivors are no quorum, and the wiped founders have formed no cluster.
        case foundersWait
        /// A restored node has added its members without an operator, or after one wiped the nodes in its way.
        case restoredAtOnce, restoredAfterWipes
        /// Split brain: two clusters serve, because no survivor could be reached or the operator chose that.
        case splitUnnoticed
    }

    private static let second: UInt64 = 1_000_000_000

    private let cluster: SimulatedCluster<RegisterMachine>
    private let core: ClusterCore
    private var oracle: SplitBrainOracle
    private var random: SeededRandom
    /// The number of nodes, from the first on, that all settings list as members.
    private var listed: Int
    /// Whether the listed nodes bootstrap at each start. A restored node always does.
    private var bootstrapsAtStart = true
    private var faults = 0

    /// - Parameter options: The options of every node.
    init(seed: UInt64, options: RaftOptions, trace: ((String) -> Void)? = nil) throws {
        random = SeededRandom(seed: seed, of: .administrator)
        var layout = ClusterOptions()
        layout.nodes = random.pick([3, 5])
        layout.isFormed = false
        layout.hasOneHistory = false
        layout.reconnectPause = Self.second
        layout.loss = random.pick([0, 10, 50])
        layout.duplication = random.pick([0, 100])
        layout.raft = options
        layout.mayTestClaims(seed: seed)
        listed = random.pick([1, 3])
        cluster = try SimulatedCluster(layout, seed: seed, trace: TraceRecorder(listener: trace), isStarted: false) {
            RegisterMachine()
        }
        core = cluster.core
        oracle = SplitBrainOracle(core)
        let launch = core.launch
        core.launch = { [unowned self] process in
            try launch(process)
            bootstrap(process.node)
        }
    }

    /// Runs the simulation.
    func run() throws(SimulationFailure) -> SimulationReport {
        do {
            let original = try growCluster()
            let outcome = random.chance(500) ? try wipeFounders(of: original) : try restoreBackup(of: original)
            return SimulationReport(scripted: core, counts: [outcome.rawValue: 1], faults: faults)
        } catch {
            throw SimulationFailure(scripted: core, error, rule: "restore")
        }
    }

    // MARK: The phases

    /// Bootstraps the listed nodes, and adds all others.
    /// - Returns: The resulting configuration.
    private func growCluster() throws -> Membership {
        for node in core.nodes { core.start(node) }
        let lastKind: MemberKind = core.nodes.count == 5 ? random.pick([.voter, .learner, .voter]) : .voter
        for node in core.nodes.dropFirst(listed) {
            let kind = node === core.nodes.last ? lastKind : .voter
            try retry("node \(node.id) is not added", until: { $0.kind(of: node.id) == kind }) {
                $0.driver.submit(
                    .change(ChangeRequest([.add(node.id, addresses: ["memory:\(node.id)"], as: kind)])) { _ in })
            }
        }
        try retry("some nodes stay behind", until: { _ in core.nodes.allSatisfy(isCurrent) }) { _ in }
        return settledMembership ?? Membership()
    }

    private func wipeFounders(of original: Membership) throws -> Outcome {
        let founders = core.nodes.prefix(listed)
        let wiped = random.chance(700) ? Array(founders) : [random.pick(Array(founders))]
        for node in wiped { wipe(node) }
        try runFaults(around: core.nodes[0])
        guard oracle.serving.count == 1 else { return .splitUnnoticed }
        let left = original.voters.count { id in !wiped.contains { $0.id == id } }
        guard 2 * left > original.voters.count else { return .foundersWait }
        try awaitMembers(core.nodes, as: original, for: "M10")
        try Phases.run(on: cluster, writing: .write(key: 0, value: 0))
        return .foundersRejoined
    }

    private func restoreBackup(of original: Membership) throws -> Outcome {
        let backup = try takeBackup()
        listed = random.pick([1, 3, core.nodes.count, core.nodes.count])
        bootstrapsAtStart = random.chance(500)
        let members = Array(core.nodes.prefix(listed))
        let first = random.pick(members)
        let restoresAll = random.chance(250)
        let hasSurvivors = random.chance(500)
        for node in core.nodes where node === first || !hasSurvivors || random.chance(node.index < listed ? 900 : 300) {
            wipe(node)
            if node === first || restoresAll && node.index < listed {
                try core.restore(backup, on: node, using: &random)
            }
        }
        let restored = first.disk.image.hardState?.cluster
        try runFaults(around: first)
        guard oracle.serving.dropFirst().allSatisfy({ $0 == restored }), listed > 1 else { return .splitUnnoticed }
        let others = core.nodes.filter { ![nil, restored].contains($0.disk.image.hardState?.cluster) }
        for node in others { wipe(node) }
        try awaitMembers(members, as: original, for: "M12", first: first.id)
        try Phases.run(on: cluster, nodes: members, writing: .write(key: 0, value: 0))
        return others.isEmpty ? .restoredAtOnce : .restoredAfterWipes
    }

    /// Crashes nodes and cuts links for some seconds, in half of the seeds, and then lets the cluster come to rest.
    /// - Parameter initiator: The node that would form the cluster. Sometimes only its peers can reach the survivors.
    private func runFaults(around initiator: SimulatedNode) throws {
        if random.chance(250) {
            for survivor in core.nodes where survivor.isUp { core.cutBothWays(initiator.index, survivor.index) }
            core.endNetworkFault(after: 10 * Self.second)
        }
        for _ in 0..<random.pick([0, 0, 2, 6]) {
            let node = random.pick(core.nodes)
            let span = random.next(in: 0...4 * Self.second)
            if random.chance(500) {
                core.crash(node, restartAfter: span)
            } else {
                core.isolate(node)
                core.reportNamesakes()
                core.endNetworkFault(after: span)
            }
            faults += 1
            try run(for: random.next(in: 0...2 * Self.second))
        }
        try run(for: 15 * Self.second)
    }

    /// Waits until exactly `nodes` are the members, with their former roles, and have caught up.
    /// - Parameter first: A node that must be a voter, whatever it was before.
    private func awaitMembers(
        _ nodes: [SimulatedNode], as original: Membership, for rule: String, first: NodeID? = nil
    ) throws {
        let isDone = try run(for: 60 * Self.second) { [self] in
            guard let membership = settledMembership, membership.members.count == nodes.count else { return false }
            return nodes.allSatisfy { node in
                let kind = node.id == first ? .voter : original.kind(of: node.id)
                return membership.kind(of: node.id) == kind && isCurrent(node)
                    && node.member.map { membership.isVoter($0) == (kind != .learner) } == true
            }
        }
        guard !isDone else { return }
        throw Violation(
            property: rule, what: "the members do not get their roles back: \(core.summary)", at: core.world.now)
    }

    // MARK: The operator

    private func bootstrap(_ node: SimulatedNode) {
        guard let raft = cluster.raft(node), node.index < listed,
            bootstrapsAtStart || raft.driver.engine.isRestorePending
        else { return }
        let members = core.nodes.prefix(listed).map { ($0.id, ["memory:\($0.id)"]) }
        raft.bootstrap(Dictionary(uniqueKeysWithValues: members)) { _ in }
    }

    /// Deletes the data and the mark of a node, and restarts it a little later.
    private func wipe(_ node: SimulatedNode) {
        core.world.trace.record(core.world.now, .fault("node \(node.id) is wiped"))
        core.crash(node, restartAfter: random.next(in: 1...3 * Self.second))
        core.erase(node)
        faults += 1
    }

    private func takeBackup() throws -> ClusterCore.Backup {
        let disk = core.nodes[0].disk
        try retry("no snapshot is taken", until: { _ in disk.image.snapshot != nil }) { [core] _ in
            core.askForSnapshot(core.nodes[0], compacts: false)
        }
        return try core.openBackup(of: core.nodes[0])
    }

    // MARK: Time

    /// The committed configuration of the leader; nil if there is no leader, or during a change.
    private var settledMembership: Membership? {
        guard let engine = core.nodes.first(where: \.isLeader)?.process?.driver?.engine,
            engine.configurations.isSettled,
            !engine.membership.isJoint
        else { return nil }
        return engine.membership
    }

    /// Returns whether a node has applied all that the leader has committed.
    private func isCurrent(_ node: SimulatedNode) -> Bool {
        let leader = core.nodes.first(where: \.isLeader)?.process?.driver?.engine
        return leader != nil && node.process?.driver?.engine.appliedIndex == leader?.commitIndex
    }

    @discardableResult
    private func run(for span: UInt64, until isDone: () -> Bool = { false }) throws -> Bool {
        let isReached = try cluster.run(for: span) {
            oracle.observe(members: core.nodes.prefix(listed))
            return core.world.violation != nil || isDone()
        }
        if let violation = core.world.violation { throw violation }
        return isReached
    }

    /// Repeats a call to the leader once a second, until its configuration shows that it is done.
    private func retry(
        _ failure: String, until isDone: (Membership) -> Bool, call: (SimulatedCluster<RegisterMachine>.Node) -> Void
    ) throws {
        for _ in 0..<60 {
            if let raft = core.nodes.first(where: \.isLeader).flatMap(cluster.raft) { call(raft) }
            if try run(for: Self.second, until: { settledMembership.map(isDone) ?? false }) { return }
        }
        throw Violation(property: "liveness", what: "\(failure): \(core.summary)", at: core.world.now)
    }
}
