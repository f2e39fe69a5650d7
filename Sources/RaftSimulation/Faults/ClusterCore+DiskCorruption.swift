import RaftCore
import RaftMembership
import RaftMemory
import RaftTesting

// Disk corruption: entries that rot, which come back from a leader (rule D3), and lost data (rule M10).
extension ClusterCore {
    /// Corrupts the data of a node, if the node is healthy.
    func corruptDisk(_ node: SimulatedNode, _ fault: PlannedFault) {
        guard node.corruption == nil else { return }
        switch fault.kind {
        case .rot:
            guard mayCorruptLog(node) else { return }
            crash(node)
            // When the process exits, a write that cuts the log may still reach the disk.
            let length = node.disk.image.last.index - node.disk.image.base.index
            if length > 0, fault.salt % 7 == 3, needsBody(node), node.disk.image.rotBody(at: fault.salt >> 8) {
                node.corruption = .rot
            } else {
                rotEntries(node, fault.salt, among: length)
            }
        case .wipe, .wipeWithMark:
            guard mayLose(node) else { return }
            crash(node)
            empty(node)
            if fault.salt % 3 == 0 { node.disk.database = SimulatedDatabase() }
            if fault.kind == .wipeWithMark { removeMark(of: node) }
        default:
            // An image that is older than the mark. A loss without any trace cannot be detected (rule M10).
            guard mayLose(node), let old = node.disk.copies.first(where: { isBehindItsMark($0.image, node) }) else {
                return
            }
            crash(node)
            rollBack(node, to: old)
            node.corruption = .rolledBack
        }
        node.disk.forgetCopies()
        restart(node, after: fault.span)
    }

    /// Returns whether entries of the node may rot. The layout of a user's own storage is unknown here; its conformance
    /// suite tests corruption.
    func mayCorruptLog(_ node: SimulatedNode) -> Bool {
        node.corruption == nil && node.disk.image.last.index - node.disk.image.base.index > 1 && !hasOwnStorage
            && !node.disk.image.needsState(beyond: node.disk.database.synced.position) && hasQuorumWithout(node)
    }

    /// Returns whether a start reads the body of the node's snapshot. A state on disk may make that needless.
    private func needsBody(_ node: SimulatedNode) -> Bool {
        node.disk.image.snapshot?.last.index ?? .zero > node.disk.database.committed.position
    }

    /// Restores an old copy of the data. A state on disk mostly stays, and is then ahead of the log (rule C15).
    private func rollBack(_ node: SimulatedNode, to copy: SimulatedDisk.Copy) {
        node.disk.replace(with: copy.image, copy.files)
        if node.disk.databaseRandom.chance(300) || copy.image.needsState(beyond: node.disk.database.synced.position) {
            node.disk.database = copy.database
        }
    }

    /// Corrupts one or several of the last `length` entries, the very last more often than others.
    func rotEntries(_ node: SimulatedNode, _ salt: UInt64, among length: Int) {
        guard length > 0 else { return }
        let first = node.disk.image.last.index.rawValue - UInt64(length)
        for number in 0...salt % 3 {
            let place = (salt >> (8 * number)) % UInt64(length)
            node.disk.image.rot(
                at: LogIndex(
                    first + (salt.isMultiple(of: 5) ? UInt64(length) - number % UInt64(length) : 1 + place)))
        }
        node.corruption = .rot
    }

    /// Deletes the data of a stopped node, but not its mark.
    func empty(_ node: SimulatedNode) {
        node.disk.replace(with: DiskImage(), SimulatedFiles.State())
        node.corruption = .wiped
    }

    private func removeMark(of node: SimulatedNode) {
        node.mark.stored = nil
        node.corruption = .emptied
        if options.hasAutomaticIDs { node.drawID() }
    }

    /// Deletes all files of a stopped node, and starts it.
    func replaceHost(of node: SimulatedNode) {
        world.trace.record(world.now, .fault("the host of node \(node.id) is replaced"))
        empty(node)
        node.disk.database = SimulatedDatabase()
        removeMark(of: node)
        start(node)
    }

    /// Returns whether the node may lose its data. Nodes without a cluster have none to lose.
    private func mayLose(_ node: SimulatedNode) -> Bool {
        // Without any founder's data, the founders would rightly form another cluster (rule M9).
        let hasWitness = nodes.prefix(options.nodes).contains {
            $0 !== node && $0.corruption == nil && $0.disk.image.hardState?.cluster != nil
        }
        guard node.disk.image.hardState?.cluster != nil else { return false }
        return allowsAnyLoss && !world.steers(.lastFounder, if: !hasWitness) || hasQuorumWithout(node)
    }

    /// Returns whether a quorum of intact disks remains without this one, in any configuration that may be in effect.
    func hasQuorumWithout(_ node: SimulatedNode) -> Bool {
        let configurations = properties.configurationsInEffect
        guard !configurations[0].isEmpty, !areFaultsOver else { return false }
        let isChanging = nodes.contains { $0.process?.driver?.engine.change != nil }
        func remains(_ member: Member) -> Bool { member.id != node.id && properties.isIntact(member) }
        let losesQuorum =
            isChanging
            || configurations.contains { membership in
                !properties.isQuorum(of: membership) { remains($0) && !isDoubted($0, in: membership) }
            }
        guard !world.steers(.lastIntactQuorum, if: losesQuorum) else { return false }
        let isNeededSoon = configurations.contains { membership in
            // A leader may promote this learner before it hears of the loss.
            let isPromoted = membership.members.contains { $0.member.id == node.id && $0.promoteWhenCaughtUp }
            let voters = membership.members.count { membership.isVoter($0.member) && remains($0.member) }
            return isPromoted && 2 * voters <= membership.voters.count + 1
        }
        return !world.steers(.learnerAboutToVote, if: isNeededSoon)
    }

    private func isBehindItsMark(_ image: DiskImage, _ node: SimulatedNode) -> Bool {
        guard let mark = try? node.mark.read(), let recovered = try? image.recover() else { return false }
        return mark.rejection(of: recovered, of: node.id, location: "") != nil
    }
}
