import RaftCore
import RaftMembership
import RaftTesting

/// The loops of discovery and of the autopilot in one process, with the decisions of production code (rules M13, N7).
///
/// Unchecked, because a simulation is confined to one thread.
final class SimulatedAutopilot: @unchecked Sendable {
    /// The time between two decisions, in nanoseconds. All timers are shorter than real ones, so that runs are short.
    private static let interval: UInt64 = 250_000_000

    private unowned let process: SimulatedProcess
    private var policy: AutopilotPolicy
    private var random: SeededRandom
    private var candidates: [DiscoveredNode] = []
    private var isChanging = false
    /// The cluster that the last round of discovery has found, if the node was empty.
    private(set) var joinableCluster: ClusterID?

    private var core: ClusterCore { process.cluster }

    init(_ options: AutopilotOptions, in process: SimulatedProcess) {
        self.process = process
        policy = AutopilotPolicy(options)
        random = SeededRandom(
            seed: process.cluster.seed, of: .autopilot, process.node.index, process.cluster.world.now.rawValue)
    }

    /// Runs the loops until the process exits.
    func run<Machine>(on raft: Raft<Machine>) {
        core.world.after(Self.interval) { [self, process, weak raft] in
            guard !process.isDead, let raft else { return }
            defer { run(on: raft) }
            guard process.node.pausedUntil ?? .origin <= core.world.now else { return }
            // In between, the results are stale.
            if random.chance(400), let result = discover() {
                candidates = result.candidates
                joinableCluster = result.joinableCluster
                raft.setJoinableCluster(joinableCluster)
            }
            guard !isChanging, process.node.isLeader else { return }
            raft.leaderView { [self, process] view in
                if !process.isDead, let view { decide(view) }
            }
        }
    }

    /// Runs a round of discovery.
    func discover() -> DiscoveryResult? {
        process.discoveredNode.map { DiscoveryResult(own: $0, answers: core.discover(process, &random)) }
    }

    /// Bootstraps a cluster on this node alone, as `raftctl bootstrap` does, unless `result` forbids it.
    func bootstrap<Machine>(_ raft: Raft<Machine>, after result: DiscoveryResult) {
        guard result.bootstrapObstacle == nil else { return }
        raft.bootstrap([result.own.member.id: [result.own.address]]) { _ in }
    }

    private func decide(_ view: LeaderView) {
        // A disk that is lost while its node still counts as responding is beyond what any leader can know (rule Q1).
        let hidesLoss = view.peers.contains { peer in
            peer.responds && process.properties?.isIntact(peer.member) == false
                && view.membership.isVoter(peer.member)
        }
        guard !isChanging, !hidesLoss, let driver = process.driver,
            case .change(let change) = policy.decide(view, candidates: candidates)
        else { return }
        core.world.trace.record(core.world.now, .event(process.node.id, change.reason))
        if let problem = driver.engine.problem(with: change.changes, seenAs: view, policy.options) {
            return core.world.fail("M13", "\(problem): \(change.reason)")
        }
        isChanging = true
        let request = ChangeRequest(change.changes, expected: view.membershipID)
        let call = AdminCall.change(request) { [self, process] result in
            guard !process.isDead else { return }
            isChanging = false
            switch result {
            case .success:
                core.counts[change.rule.rawValue, default: 0] += 1
                if change.rule == .remove { process.properties?.checkRemoval(byAutopilot: change.node) }
            case .failure(let error): policy.recordFailure(of: change, reason: error.message)
            }
        }
        driver.submit(call)
    }
}

extension SimulatedProcess {
    /// The answer of this process to a probe; nil before it listens.
    var discoveredNode: DiscoveredNode? {
        guard let identity, let engine = driver?.engine else { return nil }
        return DiscoveredNode(
            member: identity.member, cluster: identity.cluster, address: "memory:\(identity.member.id)",
            run: UInt64(number), usesAutopilot: !engine.isWitness, joinableCluster: autopilot?.joinableCluster,
            summary: ClusterSummary(engine.membership, hasLeader: engine.leader != nil))
    }
}

extension ClusterCore {
    /// Returns the answers that a process gets from the listed nodes.
    func probe(_ listed: some Sequence<SimulatedNode>, from process: SimulatedProcess) -> [DiscoveredNode] {
        let own = process.node.index
        return listed.filter { network.isOpen(own, $0.index) && network.isOpen($0.index, own) }
            .compactMap { $0.process?.discoveredNode }
    }

    /// Returns answers that are incomplete, and may include another cluster of the same name or a duplicate id, until
    /// the faults are over.
    func probeUnreliably(from process: SimulatedProcess, _ random: inout SeededRandom) -> [DiscoveredNode] {
        guard !isCalm else { return probe(nodes, from: process) }
        var answers = probe(nodes.filter { _ in random.chance(800) }, from: process)
        if !answers.isEmpty, random.chance(150) {
            var stranger = random.pick(answers)
            stranger.run = .max
            stranger.address = "memory:stranger"
            if random.chance(500) {
                stranger.member.id = NodeID(UInt64(nodes.count) + 1)
                stranger.cluster = ClusterID(high: 2, low: 2)
            }
            answers.append(stranger)
        }
        return answers
    }
}

extension SimulationPlan {
    /// Turns the autopilot on, and adds long outages and lost disks to the faults. Odd seeds have automatic ids.
    package mutating func addAutopilot() {
        var random = SeededRandom(seed: seed, of: .autopilot)
        // No autopilot helps a cluster that has lost its quorum.
        for position in faults.indices where isOverBudget && faults[position].kind.isCorruption {
            faults[position].kind = .crash
        }
        isOverBudget = false
        let minimum = min(random.pick([2, 3, 3, 3]), cluster.servers - cluster.witnesses)
        cluster.enableAutopilot(voters: minimum...random.pick([3, 5, 5]), deadAfter: .seconds(random.pick([2, 4])))
        cluster.hasAutomaticIDs = !seed.isMultiple(of: 2)
        let first = faults.count
        let losses: [FaultKind] = cluster.isFormed ? [.wipe, .wipeWithMark, .wipeWithMark] : []
        scatterFaults([.crash, .restart, .machineFailure] + losses, maximumPause: 6 * Self.second, using: &random)
        for position in faults.indices where faults[position].number >= first { faults[position].span *= 3 }
    }
}

extension ClusterOptions {
    mutating func enableAutopilot(voters: ClosedRange<Int>, deadAfter: Duration) {
        autopilot = AutopilotOptions(voters: voters, deadAfter: deadAfter)
        autopilot?.stabilization = .seconds(1)
        autopilot?.backoff = .seconds(3)
        raft.autopilotVoters = voters
        raft.usesDiscovery = true
    }
}
