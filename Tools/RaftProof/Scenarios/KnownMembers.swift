import RaftCore
package import RaftMembership

/// The members and spare nodes of a cluster, taken from the last committed configuration that a node has reported.
/// For clusters that can learn it only from their nodes.
package struct KnownMembers: Hashable, Sendable {
    /// The members, sorted.
    package private(set) var members: [NodeID]
    /// All members and spares.
    package let everybody: [NodeID]
    private var position = LogID.zero

    /// - Parameters:
    ///   - members: the nodes that form the cluster.
    ///   - spares: the other nodes.
    package init(members: [NodeID], spares: [NodeID]) {
        self.members = members.sorted()
        everybody = (members + spares).sorted()
    }

    /// The nodes that are not members, sorted.
    package var spares: [NodeID] { everybody.filter { !members.contains($0) } }

    /// Updates the members from the status of any node.
    package mutating func heard(_ status: ScenarioStatus) {
        guard let logged = status.membership, logged.id > position else { return }
        position = logged.id
        members = logged.membership.members.map(\.member.id)
    }
}
