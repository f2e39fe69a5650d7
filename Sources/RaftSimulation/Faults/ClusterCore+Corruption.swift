import RaftCore
import RaftMembership
import RaftTesting

// Corruption in a state on disk (rule C18).
extension ClusterCore {
    /// Corrupts the state of a member, unless the cluster cannot spare it.
    func corruptState(of node: SimulatedNode, _ fault: PlannedFault) {
        let membership = properties.committedConfiguration.membership
        guard let member = node.member, membership.slot(of: member) != nil, properties.isIntact(member),
            hasQuorumWithout(node)
        else { return }
        var random = SeededRandom(seed: fault.salt, of: .stateFaults)
        let part = random.pick([.coldRows, .coldRows, .hotRows, .header] as [SimulatedDatabase.Corruption])
        if node.isLeader { world.coverage.add(.corruptLeader) }
        if part == .header {
            // If the framework's records are unreadable too, the state counts as empty.
            if random.chance(500) { replaceDatabase(of: node, with: SimulatedDatabase(), for: fault.span) }
            crash(node, restartAfter: fault.span)
        }
        node.disk.database.corrupt(part)
    }
}
