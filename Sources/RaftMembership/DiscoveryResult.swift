/// A process that has answered a probe under this node's cluster name.
package struct DiscoveredNode: Hashable, Sendable {
    package var member: Member
    /// The identity of its cluster; nil if it is empty.
    package var cluster: ClusterID?
    /// The address that it advertises, or else the one at which it has answered.
    package var address: String
    /// A random number that distinguishes its process from every other one.
    package var run: UInt64
    /// Whether its own settings enable the autopilot.
    package var usesAutopilot: Bool
    /// The cluster that its own discovery has found, if it is empty (rule N7).
    package var joinableCluster: ClusterID?

    package init(
        member: Member, cluster: ClusterID?, address: String, run: UInt64, usesAutopilot: Bool = true,
        joinableCluster: ClusterID? = nil
    ) {
        self.member = member
        self.cluster = cluster
        self.address = address
        self.run = run
        self.usesAutopilot = usesAutopilot
        self.joinableCluster = joinableCluster
    }
}

/// The nodes that one round of discovery found, and the decisions that follow from them (rule N7).
package struct DiscoveryResult: Hashable, Sendable {
    /// A finding that only an operator can resolve.
    package enum Conflict: Hashable, Sendable, CustomStringConvertible {
        /// Two nodes belong to different clusters of one name.
        case identities(DiscoveredNode, DiscoveredNode)
        /// Two processes have one id.
        case duplicateID(DiscoveredNode, DiscoveredNode)

        package var description: String {
            switch self {
            case .identities(let first, let second):
                "two clusters have this name: \(first.descriptionWithCluster), and \(second.descriptionWithCluster)"
            case .duplicateID(let first, let second):
                "two running nodes have the id \(first.member.id), at \(first.address) and at \(second.address)"
            }
        }
    }

    /// The node that has probed.
    package let own: DiscoveredNode
    /// The answers of other processes, ordered by id and address. A process may answer at several addresses.
    package let others: [DiscoveredNode]
    /// The addresses at which this process has found itself, in order.
    package let ownAddresses: [String]

    /// - Parameters:
    ///   - own: The node that has probed. Its address is used only in messages.
    ///   - answers: The answers in any order, including its own.
    package init(own: DiscoveredNode, answers: [DiscoveredNode]) {
        let sorted = answers.sorted { ($0.member.id, $0.address) < ($1.member.id, $1.address) }
        func isOwn(_ node: DiscoveredNode) -> Bool { node.member.id == own.member.id && node.run == own.run }
        self.own = own
        others = sorted.filter { !isOwn($0) }
        ownAddresses = sorted.filter(isOwn).map(\.address)
    }

    /// The first finding that prevents a join and a bootstrap; nil if there is none.
    package var conflict: Conflict? {
        let all = [own] + others
        if let first = all.first(where: { $0.cluster != nil }),
            let second = all.first(where: { $0.cluster != nil && $0.cluster != first.cluster })
        {
            return .identities(first, second)
        }
        for node in all {
            if let duplicate = duplicate(of: node) { return .duplicateID(node, duplicate) }
        }
        return nil
    }

    /// The only cluster that may adopt this node; nil if none may, or if the node is not empty.
    package var joinableCluster: ClusterID? {
        guard own.cluster == nil, conflict == nil else { return nil }
        return others.lazy.compactMap(\.cluster).first
    }

    /// The reason why this node must not start a cluster, whether empty or restored; nil if it may.
    package var bootstrapObstacle: String? {
        if let conflict { return conflict.description }
        if let other = others.first(where: { $0.cluster != nil && $0.cluster != own.cluster }) {
            return "a cluster with this name exists: \(other.descriptionWithCluster)"
        }
        // A failed lookup must not look like the absence of a cluster.
        return others.isEmpty && ownAddresses.isEmpty ? "discovery finds no node, not even this one" : nil
    }

    /// The answers whose addresses may be used: those of empty nodes and of this cluster, without duplicate ids (rule
    /// N6).
    package var peers: [DiscoveredNode] {
        others.filter { ($0.cluster == nil || $0.cluster == own.cluster) && duplicate(of: $0) == nil }
    }

    /// The peers that belong to this cluster or are ready to join it, each with its first address.
    package var candidates: [DiscoveredNode] {
        var found: [DiscoveredNode] = []
        for node in peers where node.member.id != found.last?.member.id {
            if let cluster = node.cluster ?? node.joinableCluster, cluster == own.cluster { found.append(node) }
        }
        return found
    }

    /// Returns whether two processes have this id.
    package func isDuplicate(_ id: NodeID) -> Bool {
        others.contains { $0.member.id == id && duplicate(of: $0) != nil }
    }

    private func duplicate(of node: DiscoveredNode) -> DiscoveredNode? {
        ([own] + others).first { $0.member.id == node.member.id && $0.run != node.run }
    }
}

extension DiscoveredNode {
    fileprivate var descriptionWithCluster: String {
        "node \(member.id) at \(address) has the identity \(cluster?.description ?? "none")"
    }
}
