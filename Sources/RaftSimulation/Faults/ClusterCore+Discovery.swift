import RaftCore
package import RaftMembership
import RaftTesting

extension SimulatedProcess {
    /// The answer of this process to a probe; nil before it listens.
    package var discoveredNode: DiscoveredNode? {
        guard let identity, let receiver, let engine = driver?.engine else { return nil }
        return DiscoveredNode(
            member: identity.member, cluster: identity.cluster, address: "memory:\(identity.member.id)",
            run: receiver.processRun.nonce, usesAutopilot: node !== cluster.readReplica,
            joinableCluster: supervisor?.joinableCluster,
            summary: ClusterSummary(engine.membership, hasLeader: engine.leader != nil))
    }
}

extension ClusterCore {
    /// Returns the answers that a process gets from the listed nodes.
    package func probe(_ listed: some Sequence<SimulatedNode>, from process: SimulatedProcess) -> [DiscoveredNode] {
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
    package mutating func enableAutopilot(voters: ClosedRange<Int>, deadAfter: Duration) {
        autopilot = AutopilotOptions(voters: voters, deadAfter: deadAfter)
        autopilot?.stabilization = .seconds(1)
        autopilot?.backoff = .seconds(3)
        raft.autopilotVoters = voters
        raft.usesDiscovery = true
    }
}
