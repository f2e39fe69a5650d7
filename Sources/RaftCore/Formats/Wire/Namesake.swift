package import RaftMembership

/// A node with the same cluster name as this node, but a different cluster identity (rule M9).
///
/// To an empty node it shows that the cluster exists already. To any other node it shows a split brain.
package struct Namesake: Hashable, Codable, Sendable {
    package var member: Member
    package var cluster: ClusterID
    /// Its `NodeIdentity.restoredFiles`; nil unless it has said itself that its restore is pending.
    package var restoredFiles: String?

    package init(member: Member, cluster: ClusterID, restoredFiles: String? = nil) {
        self.member = member
        self.cluster = cluster
        self.restoredFiles = restoredFiles
    }
}
