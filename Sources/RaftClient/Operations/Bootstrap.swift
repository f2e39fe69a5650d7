public import RaftCore
public import RaftMembership

/// Forms a cluster from exactly these members, or from those in the node's settings if there are none (rule M9).
package struct Bootstrap: OperatorCall {
    package typealias Reply = ClusterID
    package static let name = "bootstrap"
    package static let policy = CallPolicy(role: .operate, isChange: true)

    /// An initial member of a cluster, and where its peers reach it.
    struct Founder: Codable {
        var node: NodeID
        var address: String
    }

    var members: [Founder]

    /// The address of each member.
    package var addresses: [NodeID: String] { Dictionary(members.map { ($0.node, $0.address) }) { first, _ in first } }

    package func validate() throws(RaftError) {
        var seen: Set<NodeID> = []
        for member in members where !seen.insert(member.node).inserted {
            throw RaftError(.formation, "node \(member.node) is named twice: name every member once")
        }
        // Before the audit log gets the call.
        do throws(TransportError) {
            for member in members { try MemberAddress.checkCredentials(in: member.address) }
        } catch {
            throw RaftError(.formation, error.message)
        }
    }
}

extension Bootstrap {
    package init(_ addresses: [NodeID: String]) {
        members = addresses.sorted { $0.key < $1.key }.map { Founder(node: $0.key, address: $0.value) }
    }
}

extension RaftClient {
    /// Forms a cluster from exactly these members (rule M9). Each comes with the address where its peers reach it.
    ///
    /// Without members, the node uses those in its settings. Call the member with the lowest id. A node with discovery
    /// takes no members: call any one node, once, and it starts the cluster alone (rule N7).
    /// - Returns: The identity of the new cluster.
    @discardableResult
    public func bootstrap(_ members: [NodeID: String] = [:]) async throws(RaftError) -> ClusterID {
        try await call(Bootstrap(members))
    }
}
