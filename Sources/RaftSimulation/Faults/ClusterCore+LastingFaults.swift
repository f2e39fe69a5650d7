import RaftCore
import RaftMembership
import RaftTesting

// The faults at the changes of phase: those outside the core last through phase 2, and all others end.
extension ClusterCore {
    private static let diskQueues: [QueuePurpose] = [.storage, .mark, .snapshot]

    /// Schedules the end of a fault. If that falls into phase 2, the fault lasts, unless `node` belongs to the core.
    func endFault(of node: SimulatedNode? = nil, after span: UInt64, _ body: @escaping () -> Void) {
        world.after(span) { [unowned self] in
            guard phase != .liveness || node?.isInCore == true else { return }
            body()
        }
    }

    /// Begins phase 2: heals the core, and makes all other faults last. Links either work or stay cut.
    func beginLiveness(core: [SimulatedNode]) {
        world.trace.record(world.now, .fault("phase 2, with the core \(core.map(\.id))"))
        phase = .liveness
        strandsNextLeader = false
        usualConditions = SimulatedNetwork.Weather(keepsOrder: true)
        network.weather = usualConditions
        confusedNode?.staysUntil = .distantFuture
        for node in core { node.isInCore = true }
        for node in nodes {
            node.process?.boundariesLeft = nil
            if node.disk.hangsUntil ?? .origin > world.now { node.hungQueues += Self.diskQueues }
            for other in nodes where network.isOpen(node.index, other.index) || node.isInCore && other.isInCore {
                network.heal(node.index, other.index)
            }
        }
        for node in core { heal(node) }
        reconnect()
        if options.has(.library) { alignLibraries() }
    }

    /// Begins phase 3: heals all faults. Lost data stays lost.
    func beginRecovery() {
        world.trace.record(world.now, .fault("phase 3"))
        phase = .recovery
        pausesClients = true
        confusedNode?.staysUntil = .origin
        network.heal()
        for node in nodes {
            node.isInCore = true
            heal(node)
        }
        reconnect()
    }

    /// Starts a lasting fault at a node, or on its link to another one.
    package func hold(_ fault: FaultKind, at node: SimulatedNode, and other: SimulatedNode) {
        world.trace.record(world.now, .fault("lasting \(fault) of node \(node.id) and \(other.id)"))
        switch fault {
        case .hungMachine: if !options.appliesInline { node.hungQueues += [.machine, .read] }
        case .machineFailure: node.defect = node.defect ?? MachineDefect(isFatal: false)
        case .hangingDisk: node.hungQueues += Self.diskQueues
        case .fullDisk: node.disk.isFull = true
        case .crash: crash(node)
        case .partialPartition: cutBothWays(node.index, other.index)
        case .cutOneWay: network.cut(node.index, other.index)
        case .slowLink:
            network.slow(node.index, other.index, by: properties.engineOptions.electionTimeout.upperBound * 3 / 2)
        default: preconditionFailure("\(fault) is not a lasting fault")
        }
    }

    private func heal(_ node: SimulatedNode) {
        node.disk.extraDelay = 0
        node.disk.delay = 50_000...3_000_000
        node.disk.hangsUntil = nil
        node.disk.failsNextSync = false
        node.disk.isFull = false
        node.disk.databaseFaults = DatabaseFaults()
        node.disk.space.otherFiles = 0
        node.disk.space.isLowOnMemory = false
        node.clock.run(at: 1_000_000, from: world.now)
        followFastestClock()
        node.pausedUntil = nil
        node.resumeQueues()
        if world.steers(.crashingProgram, if: node.crashes.barrier != nil && node.defect == nil) {
            // A rollback may have brought back the program that has crashed.
            node.defect = MachineDefect(isFatal: true)
        }
        _ = correctMachine(of: node)
        start(node)
    }
}

extension ClusterOptions {
    /// Lets one script in three test the claims about health, with a health limit that keeps the run short.
    package mutating func mayTestClaims(seed: UInt64) {
        var random = SeededRandom(seed: seed, of: .plan)
        guard random.chance(333) else { return }
        features.insert(.claims)
        raft.healthLimit = .seconds(6)
    }
}
