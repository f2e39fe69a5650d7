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
    /// The change that has been due in the last decisions, and their number.
    private var due: (change: String?, decisions: Int) = (nil, 0)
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
        guard !isChanging, !hidesLoss, let driver = process.driver else { return }
        let oracle = AutopilotOracle(view, policy.options)
        guard case .change(let change) = policy.decide(view, candidates: candidates) else {
            return checkDelay(of: oracle.dueChange)
        }
        due = (nil, 0)
        guard !reliesOnLostData(change, in: view.membership) else { return }
        core.world.trace.record(core.world.now, .event(process.node.id, change.reason))
        if let problem = oracle.problem(with: change.changes, in: driver.engine) {
            return core.world.fail("M13", "\(problem): \(change.reason)")
        }
        isChanging = true
        let request = ChangeRequest(byAutopilot: change, on: view)
        let call = AdminCall.change(request) { [self, process] result in
            guard !process.isDead else { return }
            isChanging = false
            switch result {
            case .success:
                core.lastAutopilotChange = core.world.now
                core.world.coverage.add(.autopilotActed)
                core.counts[change.rule.rawValue, default: 0] += 1
                if change.rule == .remove { process.properties?.checkRemoval(byAutopilot: change.node) }
            case .failure(let error): policy.recordFailure(of: change, reason: error.message)
            }
        }
        driver.submit(call)
    }

    /// Returns whether the quorum after a swap would need a learner that has lost its data since its last reply.
    private func reliesOnLostData(_ change: AutopilotPolicy.Change, in membership: Membership) -> Bool {
        guard let goal = try? membership.goal(of: change.changes, incarnation: { _ in .unknown }) else { return false }
        let properties = core.properties
        let promotesLost = goal.members.contains {
            change.changes.contains(.promote($0.member.id)) && !properties.isIntact($0.member)
        }
        let intact = goal.members.count { goal.isVoter($0.member) && properties.isIntact($0.member) }
        return promotesLost && 2 * intact <= goal.voters.count
    }

    /// Checks that no change stays due for longer than the stabilization and the longest backoff.
    private func checkDelay(of change: String?) {
        due = (change, change == due.change ? due.decisions + 1 : 0)
        let limit = policy.options.stabilization + policy.options.backoff + .seconds(1)
        guard let change, Duration.nanoseconds(Self.interval) * due.decisions > limit else { return }
        core.world.fail("M13", "the autopilot does not \(change)")
    }
}

extension SimulatedProcess {
    /// The answer of this process to a probe; nil before it listens.
    var discoveredNode: DiscoveredNode? {
        guard let identity, let engine = driver?.engine else { return nil }
        return DiscoveredNode(
            member: identity.member, cluster: identity.cluster, address: "memory:\(identity.member.id)",
            run: UInt64(number), usesAutopilot: node !== cluster.readReplica,
            joinableCluster: autopilot?.joinableCluster,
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
        guard !areFaultsOver else { return probe(nodes, from: process) }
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
    /// Turns the autopilot on, and adds long outages, graceful stops, broken links, and failed and lost disks.
    mutating func addAutopilot(using random: inout SeededRandom) {
        if random.chance(333) {
            cluster.zones = 3
            cluster.spares = max(cluster.spares, 5 - cluster.nodes)
        }
        let minimum = min(random.pick([2, 3, 3, 3]), cluster.servers)
        cluster.enableAutopilot(voters: minimum...random.pick([3, 5, 5]), deadAfter: .seconds(random.pick([2, 4])))
        cluster.hasAutomaticIDs = random.chance(500)
        let first = faults.count
        let losses: [FaultKind] = cluster.isFormed ? [.wipe, .wipeWithMark, .wipeWithMark] : []
        let kinds: [FaultKind] = [.crash, .restart, .machineFailure, .hangingDisk, .fullDisk, .partialPartition]
        scatter(kinds + losses, atMostSecondsApart: 5, using: &random)
        for position in faults.indices where faults[position].number >= first {
            faults[position].span *= 3
            widen(faults[position], using: &random)
        }
    }

    /// Lets a crash strike a whole zone, and a graceful stop or a broken link several nodes at once.
    private mutating func widen(_ fault: PlannedFault, using random: inout SeededRandom) {
        for node in 0..<cluster.servers where node != fault.node {
            let sharesZone = cluster.zones > 0 && cluster.zone(ofNode: node) == cluster.zone(ofNode: fault.node)
            let isChosen = [.restart, .partialPartition].contains(fault.kind) && random.chance(300)
            guard isChosen || fault.kind == .crash && sharesZone else { continue }
            var further = fault
            further.number = faults.count
            further.node = node
            // An even salt would choose the leader.
            further.salt |= 1
            faults.append(further)
        }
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
