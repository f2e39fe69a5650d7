import RaftCore
import RaftMembership
import RaftTesting

/// A fault that lasts until the cluster is healed. Most leave a member running that cannot work (rules H1, H2).
enum HeldFault: CaseIterable {
    case hungStateMachine, hungDisk, fullDisk, deadNode
    case brokenLink, oneWayLink, distantLink, narrowLinks, longTransfer

    var coveragePoint: CoveragePoint {
        switch self {
        case .hungStateMachine: .heldHungStateMachine
        case .hungDisk: .heldHungDisk
        case .fullDisk: .heldFullDisk
        case .deadNode: .heldDeadNode
        case .brokenLink, .oneWayLink: .heldBrokenLink
        case .distantLink: .heldDistantLink
        case .narrowLinks, .longTransfer: .heldNarrowLinks
        }
    }
}

extension ClusterCore {
    private static let diskQueues: [QueuePurpose] = [.storage, .mark, .snapshot]

    /// Schedules the end of a fault. If faults are held at that time, it lasts until `heal()`.
    func endFault(after span: UInt64, _ body: @escaping () -> Void) {
        world.after(span) { [unowned self] in
            guard !holdsFaults else { return }
            body()
        }
    }

    /// Makes the present faults last until `heal()`, and cancels those that have not struck yet.
    ///
    /// Bursts of packet loss and random delays of links stop, and slow disks become fast enough to vote in time. With
    /// them an election is a matter of luck, so that no claim would be right or wrong.
    func holdFaults() {
        world.trace.record(world.now, .fault("the faults are held"))
        holdsFaults = true
        strandsNextLeader = false
        network.weather = usualWeather
        for node in nodes {
            node.troubles = 0
            node.process?.boundariesLeft = nil
            node.disk.extraDelay = min(node.disk.extraDelay, properties.engineOptions.electionTimeout.lowerBound / 4)
            if node.disk.hangsUntil ?? .origin > world.now {
                node.hungQueues += Self.diskQueues
            }
            for other in nodes {
                network.slow(node.index, other.index, by: 0)
            }
        }
    }

    /// Starts a fault at a node, or on its link to another one.
    func hold(_ fault: HeldFault, at node: SimulatedNode, and other: SimulatedNode) {
        world.trace.record(world.now, .fault("\(fault) of node \(node.id) and \(other.id)"))
        world.coverage.add(fault.coveragePoint)
        switch fault {
        case .hungStateMachine: node.hungQueues += [.machine, .read]
        case .hungDisk: node.hungQueues += Self.diskQueues
        case .fullDisk: node.disk.isFull = true
        case .deadNode: crash(node)
        case .brokenLink: cutBothWays(node.index, other.index)
        case .oneWayLink: network.cut(node.index, other.index)
        case .distantLink:
            network.slow(node.index, other.index, by: properties.engineOptions.electionTimeout.upperBound * 3 / 2)
        case .narrowLinks: narrowLinks(to: node)
        case .longTransfer:
            narrowLinks(to: node)
            crash(node)
            // The node has missed at least a pulse by then.
            world.after(properties.engineOptions.healthDeadline * 3 / 2) { [unowned self] in
                for peer in nodes where peer.hungQueues.isEmpty {
                    askForSnapshot(peer, compacts: true)
                }
            }
            world.after(properties.engineOptions.healthDeadline * 2) { [unowned self] in start(node) }
        }
    }

    private func narrowLinks(to node: SimulatedNode) {
        for peer in nodes {
            network.narrow(peer.index, node.index, to: max(8 << 10, options.bandwidth / 4))
        }
    }
}

extension SimulationPlan {
    /// Lets the run hold its last faults and test the claims about health, if its seed is one of those that do.
    package mutating func addHealthCheck() {
        cluster.addHealthCheck(seed: seed)
    }
}

extension ClusterOptions {
    /// Turns on `checksClaims` for one seed in three, with a health limit that keeps the run short.
    mutating func addHealthCheck(seed: UInt64) {
        var random = SeededRandom(seed: seed, of: .health)
        guard random.chance(333) else { return }
        checksClaims = true
        raft.healthLimit = .seconds(6)
        if random.chance(500) {
            // Only the missing proof then shows a hung disk in time.
            raft.diskStall = .seconds(30)
        }
    }
}
