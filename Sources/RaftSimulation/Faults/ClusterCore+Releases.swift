import RaftCore
import RaftTesting

// New executables, and a new version of the state machine (rules C9, C10, H7). All of them are correct.
extension ClusterCore {
    /// Restarts most nodes with a new build or with the first one, one after the other.
    func rollOut(_ fault: PlannedFault) {
        var random = SeededRandom(seed: fault.salt, of: .administrator)
        let build = random.chance(250) ? 1 : makeBuild()
        var pause: UInt64 = 0
        for node in nodes[fault.node...] + nodes[..<fault.node] where random.chance(800) {
            pause += random.next(in: 0...fault.span)
            let downtime = random.next(in: 1_000_000...500_000_000)
            world.after(pause) { [unowned self] in
                guard !areFaultsOver, node.build != build else { return }
                node.build = build
                properties.recordFault(lasting: downtime)
                shutDown(node, restartAfter: downtime)
            }
        }
    }

    /// Returns the number of a build that no node has run yet.
    func makeBuild() -> UInt32 {
        latestBuild += 1
        return latestBuild
    }

    /// Returns the version that a command needs. In a run with an upgrade, about a quarter of those of clients need 2.
    func version(of command: some Sequence<UInt8>) -> Int {
        guard options.upgradeTime != nil, command.reduce(0, ^) % 4 == 0 else { return 1 }
        return properties.times.timerCommands.contains(Array(command)) ? 1 : 2
    }
}

extension SimulatedProcess {
    /// Returns the release of this process: that of the state machine, with the traits that the run's features add.
    func release<Machine: StateMachine>(of machine: Machine) -> StateMachineRelease {
        let own = StateMachineRelease(of: machine)
        let takesSpace = cluster.options.has(.space)
        guard takesSpace || cluster.options.upgradeTime != nil else { return own }
        var release = StateMachineRelease(version: knownVersion) { [unowned cluster, knownVersion] command in
            var traits = try Machine._traits(ofEncoded: command)
            // The holder of the write lock declares its size when it proposes.
            if takesSpace, !traits.needsWriteLock { traits = SimulatedSpace.traits(of: command) }
            traits.version = cluster.version(of: command)
            guard traits.version <= knownVersion else { throw CommandRefused("this release does not know the command") }
            return traits
        }
        release.usesTime = own.usesTime
        release.hasHeavyCommands = takesSpace
        return release
    }
}

extension SimulationPlan {
    /// Adds a rolling upgrade: the nodes are restarted one after another.
    mutating func addUpgrade(using random: inout SeededRandom) {
        var at = random.next(in: 0...4 * Self.second)
        cluster.upgradeTime = at
        for node in 0..<cluster.servers {
            at += random.next(in: Self.second / 10...2 * Self.second)
            // An odd number stands for this node instead of the leader.
            faults.append(
                PlannedFault(
                    number: faults.count, at: at, kind: .restart, node: node, other: node,
                    span: random.next(in: 1_000_000...Self.second), salt: 1))
        }
    }
}
