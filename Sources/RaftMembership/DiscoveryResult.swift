/// A node's view of its own cluster, by which other nodes tell a working cluster from an old volume (rule N7).
package struct ClusterSummary: Hashable, Sendable {
    package var hasLeader: Bool
    package var voters: [NodeID]
    package var learners: [NodeID]

    package init(hasLeader: Bool, voters: [NodeID], learners: [NodeID] = []) {
        self.hasLeader = hasLeader
        self.voters = voters
        self.learners = learners
    }

    package init(_ membership: Membership, hasLeader: Bool) {
        let learners = membership.members.map(\.member.id).filter { !membership.voters.contains($0) }
        self.init(hasLeader: hasLeader, voters: membership.voters, learners: learners)
    }
}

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
    /// Its view of its cluster; nil if it has no discovery, or has not completed a round yet.
    package var summary: ClusterSummary?

    package init(
        member: Member, cluster: ClusterID?, address: String, run: UInt64, usesAutopilot: Bool = true,
        joinableCluster: ClusterID? = nil, summary: ClusterSummary? = nil
    ) {
        self.member = member
        self.cluster = cluster
        self.address = address
        self.run = run
        self.usesAutopilot = usesAutopilot
        self.joinableCluster = joinableCluster
        self.summary = summary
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

    private var all: [DiscoveredNode] { [own] + others }

    /// The finding that matters most to this node; nil if there is none. Any conflict prevents a bootstrap.
    package var conflict: Conflict? {
        if let duplicate = duplicate(of: own) { return .duplicateID(own, duplicate) }
        if let first = all.first(where: { $0.cluster != nil }),
            let second = all.first(where: { $0.cluster != nil && $0.cluster != first.cluster })
        {
            return .identities(first, second)
        }
        for node in others {
            if let duplicate = duplicate(of: node) { return .duplicateID(node, duplicate) }
        }
        return nil
    }

    /// The only cluster that may adopt this node; nil if none may, or if the node is not empty.
    package var joinableCluster: ClusterID? {
        guard own.cluster == nil, duplicate(of: own) == nil else { return nil }
        guard case .identities = conflict else { return trusted.first?.cluster }
        return workingCluster(listing: own.member.id)
    }

    /// Returns the identity that has a leader and lists `id`, if all other identities are mere remnants.
    ///
    /// Neither a leader nor the id proves that a cluster is the right one, because clusters number their nodes alike.
    /// A reused address leads to one node of a foreign cluster, so discovery must find a majority of the voters. And
    /// the right cluster may be in an election, so no other identity may have a leader or the voters to elect one.
    package func workingCluster(listing id: NodeID) -> ClusterID? {
        let found = trusted.first { node in
            guard let summary = node.summary, (summary.voters + summary.learners).contains(id) else { return false }
            return summary.hasLeader && findsMajority(of: node)
        }
        let rivals = all.filter { $0.cluster != nil && $0.cluster != found?.cluster }
        return rivals.allSatisfy { $0.summary?.hasLeader == false && !findsMajority(of: $0) } ? found?.cluster : nil
    }

    /// The nodes that have a cluster, except those that also run on a copy of their volume. Copies share the identity,
    /// so a node that joined them could get entries from two histories.
    private var trusted: [DiscoveredNode] {
        all.filter { node in
            node.cluster != nil && !all.contains { $0.member == node.member && $0.run != node.run }
        }
    }

    /// Returns whether a majority of the voters that `node` knows has answered with its identity.
    private func findsMajority(of node: DiscoveredNode) -> Bool {
        let voters = node.summary?.voters ?? []
        let found = all.filter { $0.cluster == node.cluster }.map(\.member.id)
        return 2 * voters.count(where: found.contains) > voters.count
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
        all.first { $0.member.id == node.member.id && $0.run != node.run }
    }
}

extension DiscoveredNode {
    fileprivate var descriptionWithCluster: String {
        "node \(member.id) at \(address) has the identity \(cluster?.description ?? "none")"
    }
}
