import RaftCore
import RaftTesting

// New executables, and a new version of the state machine (rules C9, C10, H7).
extension ClusterCore {
    private static let second: UInt64 = 1_000_000_000

    /// Restarts most nodes with a correct new build or with the first one, one after the other. Some start late, or are
    /// busy after their start.
    func rollOut(_ fault: PlannedFault) {
        var random = SeededRandom(seed: fault.salt, of: .administrator)
        let build = random.chance(250) ? 1 : makeBuild()
        var pause: UInt64 = 0
        for node in nodes[fault.node...] + nodes[..<fault.node] where random.chance(800) {
            pause += random.next(in: 0...fault.span)
            let downtime = random.next(in: 1_000_000...random.pick([500, 500, 500, 8000]) * 1_000_000)
            let busyTime = random.chance(150) ? random.next(in: 1...8 * Self.second) : nil
            world.after(pause) { [unowned self] in
                guard !areFaultsOver, node.build != build else { return }
                node.build = build
                properties.recordFault(lasting: downtime + (busyTime ?? 0))
                shutDown(node, restartAfter: downtime)
                guard let busyTime else { return }
                world.after(downtime) { [unowned self] in
                    if !areFaultsOver { hangMachine(of: node, for: busyTime) }
                }
            }
        }
    }

    /// Restarts a member with a release whose state diverges, while other members restart late or are busy.
    func rollOutCarelessRelease(_ fault: PlannedFault) {
        var random = SeededRandom(seed: fault.salt, of: .administrator)
        let victim = nodes[properties.divergence.victim ?? fault.node]
        let membership = properties.committedConfiguration.membership
        guard membership.slot(of: victim.id) != nil, hasReference(besides: victim) else { return }
        properties.recordFault(lasting: 8 * Self.second)
        for node in nodes where node !== victim && membership.slot(of: node.id) != nil && random.chance(700) {
            let isLate = random.chance(500)
            crash(node, restartAfter: random.next(in: 1...(isLate ? 4 * Self.second : Self.second / 10)))
            if !isLate { hangMachine(of: node, for: random.next(in: 1...8 * Self.second)) }
        }
        crash(victim)
        victim.build = makeBuild()
        properties.divergence.diverge(victim, after: properties.lastCommitted, repeats: true)
        start(victim)
        guard let process = victim.process else { return }
        watchProbation(of: process, since: world.now, divergences: properties.divergence.count)
    }

    /// Checks that a process with a wrong state does not serve, while a reference may still answer (rule H7).
    ///
    /// The shortest wait is that for offline voters: five seconds, on a clock that may be a tenth fast.
    /// - Parameter divergences: The number of times that a state was made to diverge. After another, it proves nothing.
    private func watchProbation(
        of process: SimulatedProcess, since start: Instant, divergences: Int, halted: Set<Int> = []
    ) {
        world.after(Self.second / 20) { [unowned self] in
            let node = process.node
            // A halted voter is no reference, and its report outlasts the halt.
            let halted = halted.union(nodes.filter { $0.process?.driver?.engine.halt != nil }.map(\.index))
            guard !process.isDead, world.now - start < 9 * Self.second / 2, node.disturbedAt < start,
                properties.divergence.count == divergences, hasReference(besides: node, ignoring: halted),
                let status = process.driver?.status(at: node.clock.time(at: world.now))
            else { return }
            guard status.standing.serves else {
                let isServed = nodes.contains { HealthClaim(of: $0, at: world.now)?.standing.serves == true }
                if status.probationFrom != nil, !isServed { world.coverage.add(.heldWithoutReference) }
                return watchProbation(of: process, since: start, divergences: divergences, halted: halted)
            }
            guard properties.divergence.flawed.contains(node.index),
                !world.steers(.excusedProbation, if: !isComparable(process))
            else { return }
            world.fail("H7", "node \(node.id) serves the wrong state of its release before a reference has answered")
        }
    }

    /// Returns whether the digests of a process can be compared with those of all others: none has failed.
    private func isComparable(_ process: SimulatedProcess) -> Bool {
        let own = process.raft?.digests.map(\.index) ?? []
        return nodes.compactMap(\.process).allSatisfy { other in
            let digests = other.raft?.digests.filter { own.contains($0.index) } ?? []
            return other.library == process.library
                && !digests.contains { if case .missing = $0.digest { $0.digest != .replaced } else { false } }
        }
    }

    /// Returns whether another voter has a correct state of the established release, and can compute its digest once it
    /// runs. The others must be correct too, or the references could disagree.
    private func hasReference(besides node: SimulatedNode, ignoring halted: Set<Int> = []) -> Bool {
        let configurations = properties.configurationsInEffect
        guard configurations[0].audit.hasSplitReferences != true,
            properties.divergence.flawed.isSubset(of: [node.index])
        else { return false }
        return nodes.contains { other in
            other !== node && !halted.contains(other.index) && !other.crashes.hasInheritedState
                && other.defect == nil && other.process?.driver?.engine.halt == nil
                && other.member.map(properties.isIntact) == true
                && configurations.allSatisfy {
                    $0.isVoter(other.id) && !$0.audit.isQuarantined(other.id)
                        && !$0.audit.isOtherRelease(other.lastExecutable)
                }
        }
    }

    /// Returns the number of a build that no node has run yet.
    package func makeBuild() -> UInt32 {
        latestBuild += 1
        return latestBuild
    }

    /// Returns the version that a command needs. In a run with an upgrade, about a quarter of those of clients need 2.
    func version(of payload: some Sequence<UInt8>) -> Int {
        guard options.upgradeTime != nil else { return 1 }
        let command = Array(payload).withUnsafeBytes { Array(TaggedCommand.command(in: $0)) }
        return command.reduce(0, ^) % 4 != 0 || properties.times.timerCommands.contains(command) ? 1 : 2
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
