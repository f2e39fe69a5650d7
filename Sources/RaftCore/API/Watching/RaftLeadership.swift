public import RaftMembership

/// The leader of a cluster, as one node knows it (§5.1, §5.2).
public struct RaftLeadership: Hashable, Sendable {
    /// The latest term that the node has seen.
    public var term: Term
    /// The leader of that term; nil while there is none, or the node has not heard of it.
    public var leader: LeaderHint?
    /// The role of the node itself.
    public var role: RaftRole
}
