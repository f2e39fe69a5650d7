import RaftCore
import RaftMembership

// Voters whose volumes were restored together may elect a leader before an intact node can veto that. No Raft can
// prevent it, and no property of one history holds afterwards. What remains to check is that the intact node keeps its
// data (rule M10).
extension ClusterCore {
    /// The time for which the intact nodes are watched.
    private static let watchTime: UInt64 = 10_000_000_000

    /// The restored nodes that have not regained the entries that were committed before.
    private var outdatedNodes: [SimulatedNode] {
        nodes.filter { node in
            guard let entry = node.missingAfterRestore, entry.index > node.disk.image.base.index else { return false }
            return node.disk.image.term(at: entry.index) != entry.term
        }
    }

    /// Returns whether a violation is that such nodes, as a quorum of their own, have elected one of them.
    func isElectionByRestoredVoters(_ violation: Violation) -> Bool {
        let outdated = outdatedNodes
        guard violation.property == "leader completeness",
            let engine = outdated.first(where: \.isLeader)?.process?.driver?.engine
        else { return false }
        return properties.isQuorum(of: engine.membership) { voter in outdated.contains { $0.member == voter } }
    }

    /// Returns whether an outvoted voter was emptied, and each quorum without it needs a restored one that a peer has
    /// recorded as doubted.
    ///
    /// These two may have had the only copies of a write, so the others rightly elect nobody (rules M10, Q1).
    func isQuorumLostBesideRestore(in membership: Membership) -> Bool {
        guard outvotedMembers.contains(where: membership.isVoter) else { return false }
        return !properties.isQuorum(of: membership) { !outvotedMembers.contains($0) && !isDoubted($0, in: membership) }
    }

    /// Ends all faults after such an election, and checks that no intact node follows a leader that lacks its last
    /// command. A node is exempt if it cannot know of the rollbacks.
    func checkOutvotedNodes() throws(Violation) {
        let outdated = outdatedNodes
        let end = outdated.map(\.disk.image.last.index).max() ?? .zero
        var watched: [(node: SimulatedNode, command: LogID)] = []
        for node in nodes where node.missingAfterRestore == nil && node.corruption == nil {
            guard outdated.allSatisfy({ node.knowsMore(of: $0, than: $0.disk.image) }),
                let command = lastCommand(on: node.disk.image), command.index > end
            else { continue }
            watched.append((node, command))
        }
        world.coverage.add(.restoredQuorumLed)
        world.fork()
        beginRecovery()
        var finding: String?
        try world.run(for: Self.watchTime) {
            finding = watched.lazy.compactMap { self.loss(of: $0.command, on: $0.node) }.first
            return finding != nil
        }
        if let finding { throw Violation(property: "M10", what: finding, at: world.now) }
    }

    /// Returns the last committed command in a log.
    private func lastCommand(on image: DiskImage) -> LogID? {
        var index = min(image.last.index, properties.lastCommitted)
        while let entry = properties.committedEntry(at: index) {
            if entry.kind(at: 0) == .command, image.term(at: index) == entry.term(at: 0) { return entry.id(at: 0) }
            index = index.previous
        }
        return nil
    }

    /// Returns how a node is about to lose a command; nil if it is not.
    private func loss(of command: LogID, on node: SimulatedNode) -> String? {
        guard let leader = node.process?.driver?.engine.leader, let image = properties.node(of: leader)?.disk.image,
            image.base.index < command.index, image.term(at: command.index) != command.term
        else { return nil }
        return "node \(node.id) follows node \(leader.id), which was restored and lacks the command \(command)"
    }
}
