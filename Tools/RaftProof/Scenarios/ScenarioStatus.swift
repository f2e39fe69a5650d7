package import RaftCore
package import RaftMembership

/// The status of a node, with the facts that scenarios need.
package struct ScenarioStatus: Hashable, Sendable {
    package var role: RaftRole
    package var term: Term
    /// The node that this node considers the leader.
    package var leader: NodeID?
    package var commitIndex: LogIndex
    package var appliedIndex: LogIndex
    /// The last index of the log.
    package var lastIndex: LogIndex
    /// The last index that was compacted into a snapshot.
    package var purgedIndex: LogIndex
    /// The configuration in effect, if the node knows that it is committed.
    package var membership: LoggedMembership?
    /// For each other member, the last index that the leader knows to match its own log. Empty on other nodes.
    package var matchIndexes: [NodeID: LogIndex]

    package init(
        role: RaftRole, term: Term, leader: NodeID?, commitIndex: LogIndex, appliedIndex: LogIndex,
        lastIndex: LogIndex = .zero, purgedIndex: LogIndex = .zero, membership: LoggedMembership? = nil,
        matchIndexes: [NodeID: LogIndex] = [:]
    ) {
        self.role = role
        self.term = term
        self.leader = leader
        self.commitIndex = commitIndex
        self.appliedIndex = appliedIndex
        self.lastIndex = lastIndex
        self.purgedIndex = purgedIndex
        self.membership = membership
        self.matchIndexes = matchIndexes
    }

    package init(_ metrics: RaftStatus) {
        self.init(
            role: metrics.role, term: metrics.term, leader: metrics.leader?.id, commitIndex: metrics.commitIndex,
            appliedIndex: metrics.appliedIndex, lastIndex: metrics.lastIndex, purgedIndex: metrics.purgedIndex)
        if metrics.isMembershipCommitted, !metrics.membership.isEmpty {
            membership = LoggedMembership(id: metrics.membershipID, membership: metrics.membership)
        }
        for peer in metrics.peers { matchIndexes[peer.id] = peer.matchIndex }
    }
}
