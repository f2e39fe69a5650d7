import RaftCore
import RaftMembership
import RaftTesting

// Faults that happen while a corrupt log is being repaired (rule D3).
extension ClusterCore {
    func strikeRepair(_ fault: PlannedFault, on node: SimulatedNode, leader: SimulatedNode) {
        switch fault.kind {
        case .rotUnnoticed:
            guard mayCorruptLog(node) else { return }
            if fault.salt % 3 == 1, !options.isStored, node.disk.image.rotBody(at: fault.salt >> 8) {
                node.corruption = .rot
            } else {
                rotEntries(node, fault.salt, among: lastEntries(of: node))
            }
            node.process?.rotsUnnoticed = true
        case .rotUnderRepair:
            if mayCorruptLog(node) { rotAndCrash(node, fault) }
        default: strandLeaders(fault, leader)
        }
    }

    /// Returns the number of last entries that rot more often than the rest. Entries of several terms meet at the end
    /// of a log.
    private func lastEntries(of node: SimulatedNode) -> Int {
        let length = node.disk.image.last.index - node.disk.image.base.index
        return node.random.chance(700) ? min(length, 10) : length
    }

    private func rotAndCrash(_ node: SimulatedNode, _ fault: PlannedFault) {
        crash(node)
        let image = node.disk.image
        if let first = node.strandedFrom, first > image.base.index, first <= image.last.index, node.random.chance(750) {
            // At the start of the entries that it appended alone, or a little before. Up to there others have
            // acknowledged the log.
            let before = min(first - image.base.index - 1, node.random.pick([0, 0, 0, 1, 2]))
            node.disk.image.rot(at: LogIndex(first.rawValue - UInt64(before)))
            node.corruption = .rot
        } else {
            rotEntries(node, fault.salt, among: lastEntries(of: node))
        }
        node.strandedFrom = nil
        if node.random.chance(300) { fill(node, for: 2 * fault.span) }
        node.troubles = Int(node.random.next(in: 0...3))
        restart(node, after: fault.span)
    }

    // MARK: The moment of a repair

    /// Sometimes causes another fault at the moment when a part of a corrupt log is back on disk.
    func repaired(_ process: SimulatedProcess) {
        let node = process.node
        guard node.troubles > 0, !areFaultsOver else { return }
        node.troubles -= 1
        switch node.random.index(below: 4) {
        case 0, 1:
            process.boundariesLeft = node.random.index(below: 8)
            world.after(node.random.next(in: 1_000_000...500_000_000)) { [unowned self] in
                if process.isDead { start(node) } else { process.boundariesLeft = nil }
            }
        case 2: fill(node, for: node.random.next(in: 10_000_000...1_000_000_000))
        default:
            // The sender of the entries is partitioned, and the node that was away comes back.
            world.after(0) { [unowned self] in
                guard !areFaultsOver, let leader = nodes.first(where: \.isLeader), leader !== node else { return }
                network.heal()
                strand(leader)
                reconnect()
                endNetworkFault(after: node.random.next(in: 200_000_000...1_500_000_000))
            }
        }
    }

    // MARK: Leaders without a quorum

    private func strand(_ node: SimulatedNode) {
        isolate(node)
        node.strandedFrom = node.seen.last.index.next
    }

    /// Cuts off a leader with the entries that it appends. Sometimes only some nodes have the entries before them, and
    /// sometimes the next leader is partitioned in the moment of its election. One of their logs rots, and they come
    /// back one by one.
    private func strandLeaders(_ fault: PlannedFault, _ leader: SimulatedNode) {
        var random = SeededRandom(seed: fault.salt, of: .administrator)
        let others = nodes.filter { $0 !== leader }
        guard others.count > 1, leader.isLeader else { return }
        let laggard = random.chance(600) ? random.pick(others) : nil
        if let laggard { isolate(laggard) }
        let strandsNext = random.chance(500)
        let spared = random.chance(300) ? random.pick(others) : nil
        let first = random.next(in: 1_000_000...400_000_000)
        let second = random.next(in: 200_000_000...1_500_000_000)
        let rotsFirst = random.chance(400)
        world.after(first) { [unowned self] in
            guard !areFaultsOver else { return }
            network.heal()
            strand(leader)
            reconnect()
            strandsNextLeader = strandsNext
            if let spared { for node in nodes where node !== spared { fill(node, for: second + 2 * fault.span) } }
        }
        world.after(first + second) { [unowned self] in
            guard !areFaultsOver else { return }
            strandsNextLeader = false
            let next = nodes.first { $0 !== leader && $0.strandedFrom != nil }
            let rotten = rotsFirst ? leader : next ?? leader
            if mayCorruptLog(rotten) { rotAndCrash(rotten, fault) }
            network.heal()
            if let next { isolate(next) }
            reconnect()
        }
        endNetworkFault(after: first + second + fault.span)
        world.after(first + second + fault.span) { [unowned self] in for node in nodes { node.strandedFrom = nil } }
    }

    /// Called before the new leader has told any node that it leads.
    func beganToLead(_ node: SimulatedNode) {
        guard strandsNextLeader, !areFaultsOver else { return }
        strandsNextLeader = false
        strand(node)
        // Its first entry is already in the log.
        node.strandedFrom = node.seen.last.index
    }
}
