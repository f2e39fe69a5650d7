// The membership change that relieves stopping voters of their votes (rule M15).
extension LeaderView {
    /// Whether a member has announced its shutdown, and still runs.
    package var hasStoppingMember: Bool {
        fitness.isStopping || peers.contains { $0.responds && $0.fitness.isStopping }
    }

    /// Returns the change that swaps stopping voters for spares, and demotes further ones down to the lower bound.
    ///
    /// It is one change for all of them, including the leader, because they have only seconds left. It is empty unless
    /// a quorum would keep storing, so that a cluster that stops as a whole keeps its voters.
    /// - Parameter spares: The learners that may get a vote, best first.
    package func handover(minimumVoters: Int, spares: [NodeID]) -> [MembershipChange] {
        var stopping = peers.filter { $0.responds && $0.usesAutopilot && $0.fitness.isStopping }.map(\.member.id)
        let running = peers.filter(\.keepsRunning)
        var staying = running.filter { $0.eligibility.stores || spares.contains($0.member.id) }.map(\.member.id)
        let own = membership.voters.filter { id in !peers.contains { $0.member.id == id } }
        if fitness.isStopping {
            stopping = own + stopping
        } else if eligibility.stores {
            staying += own
        }
        stopping.removeAll { membership.kind(of: $0) != .voter }

        let promoted = spares.filter { staying.contains($0) }.prefix(stopping.count)
        // The last voters that serve must be able to lead, and to repair the others, as soon as they return.
        let servingPeers = peers.filter { $0.responds && $0.eligibility.serves }.map(\.member.id)
        let serving = (servingPeers + (eligibility.serves ? own : [])).filter { membership.kind(of: $0) == .voter }
        if promoted.isEmpty, !serving.isEmpty, serving.allSatisfy({ stopping.contains($0) }) { return [] }

        let surplus = max(0, membership.voters.count - minimumVoters)
        let demoted = stopping.prefix(promoted.count + surplus)
        let changes: [MembershipChange] = promoted.map { .promote($0) } + demoted.map { .demote($0) }
        guard let goal = try? membership.goal(of: changes, incarnation: { _ in .unknown }) else { return [] }
        let left = goal.voters.filter { staying.contains($0) }
        let hasLeader = left.contains { node in
            let linked = left.count { !lacksLink(from: node, to: $0) && !lacksLink(from: $0, to: node) }
            return 2 * linked > goal.voters.count
        }
        return hasLeader ? changes : []
    }

    /// Returns whether a member's standing shows that it does not reach another. Links to learners are not reported.
    private func lacksLink(from node: NodeID, to other: NodeID) -> Bool {
        guard node != other, membership.isVoter(other) else { return false }
        return standings.contains { $0.node == node && !$0.reaches.contains(other) }
    }

    /// Returns whether a member, which may be the leader, should wait for a handover if it stops now.
    ///
    /// The handover may be that of another voter, which needs this one's vote. A learner that is still catching up
    /// counts as a spare, because it may become one in time.
    package func expectsHandover(ifStopping node: NodeID, minimumVoters: Int) -> Bool {
        var view = self
        if let position = peers.firstIndex(where: { $0.member.id == node }) {
            // A learner could be promoted until the leader knows that it is stopping.
            guard membership.isVoter(node) else { return peers[position].usesAutopilot && peers[position].keepsRunning }
            view.peers[position].fitness.isStopping = true
        } else {
            view.fitness.isStopping = true
        }
        let spares = peers.filter { peer in
            peer.usesAutopilot && peer.eligibility.hasSpace && membership.kind(of: peer.member.id) == .learner
        }
        return !view.handover(minimumVoters: minimumVoters, spares: spares.map(\.member.id)).isEmpty
    }
}

extension LeaderView.Peer {
    /// Whether it responds, and has not announced its shutdown.
    var keepsRunning: Bool { responds && !fitness.isStopping }
}
