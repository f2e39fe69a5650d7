import RaftCore
import RaftMembership

// The start and end of each fault.
extension ClusterCore {
    package func strike(_ fault: PlannedFault) {
        world.trace.record(world.now, .fault("\(fault)"))
        let node = nodes[fault.node]
        let leader = nodes.first(where: \.isLeader) ?? node
        // A full disk lasts longest, apart from a defect of the state machine.
        properties.recordFault(lasting: 4 * fault.span + (fault.kind == .machineFailure ? 15_000_000_000 : 0))
        switch fault.kind {
        case .crash: crash(node, restartAfter: fault.span)
        case .crashLeader: crash(leader, restartAfter: fault.span)
        case .crashAtEffect: crashSoon(fault.salt % 2 == 0 ? leader : node, fault)
        case .crashAll:
            for (position, node) in nodes.enumerated() {
                crash(node, restartAfter: fault.span / UInt64(position + 1))
            }
        case .restart: stopGracefully(fault.salt % 2 == 0 ? leader : node, restartAfter: fault.span)
        case .pause: pause(node, for: fault.span)
        case .pauseLeader: pause(leader, for: fault.span)
        case .partition, .partitionLeader, .cutOneWay, .partialPartition, .clog, .slowLink, .loss, .duplication,
            .reconnect:
            strikeNetwork(fault, on: node, leader: leader)
        case .overtakeLeader: overtake(leader)
        case .minorityLeader, .promiserRestart, .deafTransfer: strikeLease(fault, leader)
        case .rotUnnoticed, .rotUnderRepair, .rotStranded: strikeRepair(fault, on: node, leader: leader)
        case .slowDisk, .hangingDisk, .failingSync, .fullDisk: strikeDisk(fault, fault.salt % 3 == 0 ? leader : node)
        case .slowDisks, .pausedDisks, .fullDisks:
            var shared = fault
            shared.kind = fault.kind == .slowDisks ? .slowDisk : fault.kind == .pausedDisks ? .hangingDisk : .fullDisk
            for node in nodes { strikeDisk(shared, node) }
        case .clockJump: jump(node, by: fault.span)
        case .clockDrift:
            node.clock.run(at: 900_000 + fault.salt % 200_001, from: world.now)
            followFastestClock()
        case .machineFailure:
            // Sometimes every state machine fails.
            for node in fault.salt % 4 == 0 ? nodes : [node] {
                breakMachine(of: node, isFatal: fault.salt & 4 == 0, for: fault.span)
            }
        case .hungMachine: hangMachine(of: fault.salt % 3 == 0 ? leader : node, for: 2 * fault.span)
        case .changeMembership, .transfer, .stepDown: administrate(fault, leader)
        case .snapshot, .compact: askForSnapshot(node, compacts: fault.kind == .compact)
        case .rot, .wipe, .rollback, .wipeWithMark: corruptDisk(node, fault)
        case .rollbackWithMark: revertRememberedVoter(node, fault)
        case .blockedDatabase, .copyFillsDisk, .failingDatabase, .crashInDatabase, .deleteDatabase, .oldDatabase,
            .foreignDatabase, .backup:
            strikeDatabase(fault, fault.salt % 3 == 0 ? leader : node)
        case .lowDiskSpace, .lowMemory, .writeBurst: strikeSpace(fault, fault.salt % 2 == 0 ? leader : node)
        case .heavyWrites: strikeWithHeavyWrites(fault, at: fault.salt % 2 == 0 ? leader : node)
        case .switchLibrary: switchLibrary(fault, on: leader)
        case .wrongLibrary: startWithWrongLibrary(node, fault)
        case .corruptState: corruptState(of: fault.salt % 3 == 0 ? leader : node, fault)
        case .restoreVolume: restoreVolume(of: node, fault)
        case .restoreVolumes: restoreVolumes(besides: leader, fault)
        case .diverge:
            let victim = fault.salt % 3 == 0 ? leader : node
            properties.divergence.diverge(victim, after: properties.lastCommitted, repeats: fault.salt & 4 == 0)
        case .rollOut: rollOut(fault)
        case .carelessRelease: rollOutCarelessRelease(fault)
        case .confusedNode:
            confusedNode = confusedNode ?? ConfusedNode(self)
            confusedNode?.staysUntil = world.now + fault.span
        }
        world.coverage.faults[fault.kind, default: 0] += 1
    }

    // MARK: Processes

    package func crash(_ node: SimulatedNode, restartAfter span: UInt64) {
        crash(node)
        restart(node, after: span)
    }

    func restart(_ node: SimulatedNode, after span: UInt64) {
        endFault(of: node, after: span) { [unowned self] in start(node) }
    }

    /// Kills the process a little later, between two effects.
    private func crashSoon(_ node: SimulatedNode, _ fault: PlannedFault) {
        guard let process = node.process else { return }
        process.boundariesLeft = Int(fault.salt % 60)
        world.after(fault.span + 1_000_000) { [unowned self] in
            if process.isDead { restart(node, after: 0) } else { process.boundariesLeft = nil }
        }
    }

    /// Shuts the node down. With the autopilot, it first hands over its vote and its leadership (rule M15).
    private func stopGracefully(_ node: SimulatedNode, restartAfter span: UInt64) {
        if node.isWorking { node.process?.supervisor?.announceShutdown() }
        guard options.autopilot != nil else { return shutDown(node, restartAfter: span) }
        guard let process = node.process, let driver = process.driver, node.isWorking else { return }
        driver.handOver(within: 2_000_000_000) { [unowned self] _ in
            guard !process.isDead else { return }
            world.after(0) { [unowned self] in
                guard !process.isDead else { return }
                properties.recordFault(lasting: span)
                shutDown(process.node, restartAfter: areFaultsOver ? 0 : span)
            }
        }
    }

    /// Shuts the node down as an administrator does: work ordered before is completed.
    func shutDown(_ node: SimulatedNode, restartAfter span: UInt64) {
        guard let process = node.process, node.isWorking else { return }
        // After an orderly stop, the state machine may get the command once more (rule C12).
        if node.defect?.crashes == 3 { node.defect?.crashes = 2 }
        process.driver?.requestStop { [unowned self] in
            guard !process.isDead else { return }
            world.after(0) { [unowned self] in
                if !process.isDead { wasShutDown(node) }
                restart(node, after: span)
            }
        }
    }

    private func pause(_ node: SimulatedNode, for span: UInt64) {
        node.pausedUntil = world.now + span
        node.disturbedAt = max(node.disturbedAt, world.now + span)
    }

    private func jump(_ node: SimulatedNode, by span: UInt64) {
        node.clock.jump(by: span, at: world.now)
        properties.times.clockJumped(by: span, properties.engineOptions)
        fastestClock.jump(by: span, at: world.now)
        // An earlier pause may last longer.
        node.disturbedAt = max(node.disturbedAt, world.now)
    }

    // MARK: State machines

    /// Keeps the state machine from running. One on the driver's queue would pause the whole process instead.
    func hangMachine(of node: SimulatedNode, for span: UInt64) {
        guard !options.appliesInline else { return }
        node.hungQueues += [.machine, .read]
        endFault(of: node, after: span) { node.resumeQueues() }
    }

    /// Makes the state machine fail or crash at its next command. Later an operator starts a corrected program.
    private func breakMachine(of node: SimulatedNode, isFatal: Bool, for span: UInt64) {
        guard node.defect == nil, !areFaultsOver else { return }
        node.defect = MachineDefect(isFatal: isFatal)
        // A state machine halts only after several crashes.
        endFault(after: (isFatal ? 15_000_000_000 : 5_000_000_000) + span) { [unowned self] in
            if correctMachine(of: node) { restart(node, after: 100_000_000) }
        }
    }

    /// Terminates the process if its program has a defect. The next start uses a corrected program.
    /// - Returns: whether a process was terminated.
    func correctMachine(of node: SimulatedNode) -> Bool {
        guard node.defect != nil else { return false }
        node.defect = nil
        node.build = makeBuild()
        defer { crash(node) }
        return node.isUp
    }

    // MARK: Network

    private func strikeNetwork(_ fault: PlannedFault, on node: SimulatedNode, leader: SimulatedNode) {
        switch fault.kind {
        case .partition:
            for from in nodes where fault.salt >> from.index & 1 == 1 {
                for to in nodes where fault.salt >> to.index & 1 == 0 { cutBothWays(from.index, to.index) }
            }
        case .partitionLeader:
            for other in nodes where other !== leader {
                network.cut(leader.index, other.index)
                // Sometimes the cut affects only one direction.
                if fault.salt % 3 > 0 { network.cut(other.index, leader.index) }
            }
        case .cutOneWay: network.cut(fault.node, fault.other)
        case .partialPartition: cutBothWays(fault.node, fault.other)
        case .clog: network.clog(fault.node, fault.other, until: world.now + fault.span)
        case .slowLink: network.slow(fault.node, fault.other, by: fault.salt % 400_000_000)
        case .loss: network.weather.loss = 100 + fault.salt % 400
        case .duplication: network.weather.duplication = 100 + fault.salt % 400
        default: break
        }
        endNetworkFault(after: fault.kind == .reconnect ? 0 : fault.span)
    }

    private func overtake(_ leader: SimulatedNode) {
        let others = nodes.filter { $0 !== leader }
        for other in others { network.cut(other.index, leader.index) }
        let timeout = properties.engineOptions.electionTimeout.upperBound
        world.after(timeout / 2) { [unowned self] in if !areFaultsOver { isolate(leader) } }
        world.after(2 * timeout) { [unowned self] in
            for other in others where !areFaultsOver { askForSnapshot(other, compacts: true) }
        }
        endNetworkFault(after: 5 * timeout / 2)
    }

    package func endNetworkFault(after span: UInt64) {
        endFault(after: span) { [unowned self] in
            network.heal()
            // A fault may end after all faults were ended.
            network.weather.loss = usualConditions.loss
            network.weather.duplication = usualConditions.duplication
            reconnect()
        }
    }

    package func isolate(_ node: SimulatedNode) {
        for other in nodes where other !== node { cutBothWays(node.index, other.index) }
    }

    package func cutBothWays(_ first: Int, _ second: Int) {
        network.cut(first, second)
        network.cut(second, first)
    }

    // MARK: Disks

    private func strikeDisk(_ fault: PlannedFault, _ node: SimulatedNode) {
        switch fault.kind {
        case .slowDisk:
            node.disk.extraDelay = fault.salt % 1_000_000_000
            endFault(after: fault.span) { node.disk.extraDelay = 0 }
        case .hangingDisk: node.disk.hangsUntil = world.now + fault.span
        case .failingSync: node.disk.failsNextSync = true
        default: fill(node, for: 4 * fault.span)
        }
    }

    /// Fills the disk for a while. This is not a reason to stop (rule D4).
    func fill(_ node: SimulatedNode, for span: UInt64) {
        node.disk.isFull = true
        endFault(after: span) { node.disk.isFull = false }
    }
}
