import RaftCore
import RaftMembership
import RaftMemory
import RaftTesting

// Volumes that are restored from a snapshot, with data and mark, whether or not a running node remembers more (rule
// M10). Such a node may take part as its old self, so only rollbacks that break none of its promises are made.
extension ClusterCore {
    private static let second: UInt64 = 1_000_000_000

    /// Takes a snapshot of a node's volume, often restarts the node, and restores the snapshot a little later.
    func restoreVolume(of node: SimulatedNode, _ fault: PlannedFault) {
        guard node.corruption == nil, node.isWorking else { return }
        var random = SeededRandom(seed: fault.salt, of: .administrator)
        var copy = node.disk.makeCopy(mark: node.mark.stored)
        if let old = node.restoredVolume, old.image.hardState?.member != node.member, random.chance(500) { copy = old }
        // The node then repeats the counters of these starts.
        let restarts = UInt64(random.pick([0, 1, 1, 2]))
        for restart in 0..<restarts {
            world.after(restart * Self.second / 4) { [unowned self] in
                if !isCalm { crash(node, restartAfter: Self.second / 20) }
            }
        }
        let stopsOthers = random.chance(500)
        world.after(restarts * Self.second / 2 + fault.span) { [unowned self] in
            restoreWhenSafe(copy, on: node, stopsOthers: stopsOthers, tries: 200)
        }
    }

    private func restoreWhenSafe(_ copy: SimulatedDisk.Copy, on node: SimulatedNode, stopsOthers: Bool, tries: Int) {
        guard !isCalm, tries > 0 else { return }
        guard isSafe(toRestore: copy.image, on: node) else {
            world.after(Self.second / 100) { [unowned self] in
                restoreWhenSafe(copy, on: node, stopsOthers: stopsOthers, tries: tries - 1)
            }
            return
        }
        for other in nodes where other === node || stopsOthers {
            crash(other, restartAfter: other.random.next(in: 1...Self.second / 2))
        }
        // The last writes of the processes may have reached their disks.
        guard isSafe(toRestore: copy.image, on: node) else { return }
        world.trace.record(world.now, .fault("the volume of node \(node.id) is restored"))
        let isEarlierIncarnation = copy.image.hardState?.member != node.member
        count(isEarlierIncarnation ? .earlierIncarnation : stopsOthers ? .whileAllAreDown : .besideOthers)
        node.disk.restore(copy)
        node.disk.forgetCopies()
        node.mark.stored = copy.mark
        node.wholes = nil
        node.restoredVolume = copy
        node.isRollbackPending = true
        settleRollback(of: node, after: 10 * Self.second)
    }

    /// Returns whether no acknowledged write can be lost if a node returns to an earlier image: it takes back no vote,
    /// each other voter has all its entries, and the other voters are a quorum without it.
    private func isSafe(toRestore image: DiskImage, on node: SimulatedNode) -> Bool {
        guard let hard = image.hardState, hard.cluster != nil, let member = node.disk.image.hardState?.member,
            member.id == hard.member.id, properties.isIntact(member),
            nodes.allSatisfy({ $0.process?.driver?.engine.change == nil })
        else { return false }
        let undoesVote = properties.grants.contains { term, votes in
            votes[hard.member] != nil && (term > hard.term || term == hard.term && hard.votedFor == nil)
        }
        let last = node.disk.image.last
        let current = properties.configuration(in: node.disk.image.terms, through: last.index).membership
        // An earlier incarnation takes back all votes of the present one, but no node listens to it any more.
        guard hard.member == member ? !undoesVote : current.slot(of: member) != nil else { return false }
        // The node will believe in the configuration of the image, and then in each later one.
        let first = properties.configuration(in: properties.committedTerms, through: hard.commitHint).id.index
        return properties.configurations.filter { $0.id.index >= first }.allSatisfy { logged in
            let others = logged.membership.members.map(\.member).filter {
                $0.id != node.id && logged.membership.isVoter($0)
            }
            return others.allSatisfy { properties.node(of: $0)?.disk.image.term(at: last.index) == last.term }
                && properties.isQuorum(of: logged.membership) { others.contains($0) && properties.isIntact($0) }
        }
    }

    /// Counts a restored node as intact again when it has a new incarnation, or has caught up and nobody objects.
    private func settleRollback(of node: SimulatedNode, after span: UInt64) {
        let target = properties.lastCommitted
        world.after(span) { [unowned self] in
            if node.member != node.restoredVolume?.image.hardState?.member {
                count(.newIncarnation)
            } else if node.isWorking, node.reached >= target, !isDetected(node) {
                count(.undetected)
            } else {
                return settleRollback(of: node, after: Self.second)
            }
            node.isRollbackPending = false
        }
    }

    private func isDetected(_ node: SimulatedNode) -> Bool {
        guard let member = node.member, let run = node.process?.receiver?.processRun else { return false }
        let membership = properties.committedConfiguration.membership
        return nodes.contains { other in
            guard membership.slot(of: other.id) != nil, let driver = other.process?.driver else { return false }
            return driver.host.refusal(of: member, processRun: run) != nil
                || driver.engine.progress.contains { $0.member == member && $0.isSuspect }
        }
    }

    private func count(_ situation: RollbackSituation) { counts[situation.rawValue, default: 0] += 1 }
}

/// The kinds of restored volumes, and their outcomes. Many seeds together must reach each of them.
package enum RollbackSituation: String, CaseIterable, Sendable {
    case besideOthers, whileAllAreDown, earlierIncarnation
    case newIncarnation, undetected
}

extension SimulationPlan {
    /// Adds restored volumes, and drops most other faults, because an election since the snapshot forbids a rollback.
    package mutating func addRollbacks() {
        var random = SeededRandom(seed: seed, of: .rollback)
        cluster.nodes = max(cluster.nodes, 3)
        faults.removeAll { isOverBudget && $0.kind.isCorruption || random.chance(750) }
        isOverBudget = false
        // New faults are numbered by the count.
        for position in faults.indices { faults[position].number = position }
        scatterFaults([.restoreVolume], maximumPause: 4 * Self.second, using: &random)
    }
}
