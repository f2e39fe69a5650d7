public import RaftMembership

/// A predicate on a node's status that you can wait for. See `Raft.wait(for:atMost:)`.
///
/// ```swift
/// try await raft.wait(for: .leader, atMost: .seconds(5))
/// try await raft.wait(for: .membership("node 4 votes") { $0.voters.contains(4) }, atMost: .seconds(30))
/// ```
public struct RaftCondition: Sendable, CustomStringConvertible {
    /// The description of the condition, which follows “waited for” in error messages.
    public let description: String
    let holds: @Sendable (RaftStatus) -> Bool
    /// Whether only a member can reach it. A wait on a removed node throws then.
    private(set) var isForMembers = false

    /// Creates a condition on the status of a node.
    ///
    /// - Parameters:
    ///   - description: The words that follow “waited for” in errors.
    ///   - holds: The predicate. The waiting task calls it with each status in order, until it returns true.
    public init(_ description: String, _ holds: @escaping @Sendable (RaftStatus) -> Bool) {
        self.description = description
        self.holds = holds
    }

    // MARK: Leadership

    /// The node knows a leader: itself, or another one. Waiting for it on a removed node throws.
    public static let leader = RaftCondition("a leader") { $0.leader != nil }.forMembers

    /// The node knows that node `id` leads. Waiting for it on a removed node throws.
    package static func leader(_ id: NodeID) -> RaftCondition {
        RaftCondition("node \(id) to lead") { $0.leader?.id == id }.forMembers
    }

    private var forMembers: RaftCondition {
        var copy = self
        copy.isForMembers = true
        return copy
    }

    /// The node itself is in this role.
    public static func role(_ role: RaftRole) -> RaftCondition {
        RaftCondition("the node to be \(role.rawValue)") { $0.role == role }
    }

    // MARK: Positions

    /// The node's state machine has applied everything up to `index`.
    public static func applied(_ index: LogIndex) -> RaftCondition {
        RaftCondition("entry \(index) to be applied") { $0.appliedIndex >= index }
    }

    /// The node knows everything up to `index` to be committed.
    package static func committed(_ index: LogIndex) -> RaftCondition {
        RaftCondition("entry \(index) to be committed") { $0.commitIndex >= index }
    }

    /// The node has a snapshot of everything up to `index`, its own or the leader's.
    package static func snapshot(_ index: LogIndex) -> RaftCondition {
        RaftCondition("a snapshot of entry \(index)") { $0.snapshotIndex >= index }
    }

    /// Entries up to `index` are gone from the node's log.
    package static func purged(_ index: LogIndex) -> RaftCondition {
        RaftCondition("entry \(index) to be purged") { $0.purgedIndex >= index }
    }

    // MARK: Membership

    /// The node belongs to a cluster, and knows its members.
    package static let formed = RaftCondition("the cluster to be formed") {
        $0.cluster != nil && !$0.membership.isEmpty
    }

    /// Exactly these members vote, in a configuration that is committed and not joint.
    package static func voters(_ voters: [NodeID]) -> RaftCondition {
        let voters = voters.sorted()
        let list = voters.map(\.description).joined(separator: ", ")
        return RaftCondition("voters \(list)") {
            $0.membership.voters == voters && !$0.membership.isJoint && $0.isMembershipCommitted
        }
    }

    /// A configuration for which `holds` is true is in effect and known to be committed.
    ///
    /// - Parameter description: The words that follow “waited for a membership in which” in errors.
    public static func membership(
        _ description: String, _ holds: @escaping @Sendable (Membership) -> Bool
    ) -> RaftCondition {
        RaftCondition("a membership in which \(description)") { $0.isMembershipCommitted && holds($0.membership) }
    }
}
