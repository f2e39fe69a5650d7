import RaftCore
import RaftMembership

/// Decides whether two nodes may talk (rules N1, M7, M9). Both ends use the same rules.
enum Handshake {
    /// Returns why the node `local` does not want to talk to the sender of `remote`, or nil.
    /// - Parameter expected: The node to which `local` has connected. Nil if the other one has made the connection.
    static func rejection(of remote: Hello, local: NodeIdentity, expected: NodeID?) -> HandshakeRejection? {
        let id = local.member.id
        let other = remote.identity.member.id
        func makeRejection(_ code: HandshakeRejection.Code, _ reason: String) -> HandshakeRejection {
            HandshakeRejection(code, reason, node: id)
        }
        if remote.identity.clusterName != local.clusterName {
            return makeRejection(
                .clusterName,
                "it belongs to the cluster “\(remote.identity.clusterName)”, this node to “\(local.clusterName)”")
        }
        if let theirs = remote.identity.cluster, let ours = local.cluster, theirs != ours {
            return makeRejection(
                .clusterID,
                "it belongs to the cluster with the identity \(theirs), this node to \(ours) of the same name")
        }
        if remote.expected == 0 {
            return makeRejection(.wrongNode, "it asked for the identity of this node: this is node \(id)")
        }
        if let expected, other != expected {
            return makeRejection(.wrongNode, "expected node \(expected), found node \(other)")
        }
        if other == id {
            return makeRejection(.sameNode, "it has the same id as this node, \(id)")
        }
        if remote.expected != id {
            return makeRejection(.wrongNode, "it expects node \(remote.expected), and this is node \(id)")
        }
        return nil
    }

    /// Returns whether two nodes have the same cluster identity. If not, their connection carries formation messages
    /// only (rule M9).
    static func shareCluster(_ local: NodeIdentity, _ remote: NodeIdentity) -> Bool {
        local.cluster != nil && local.cluster == remote.cluster
    }
}
