/// The required freshness of a read.
///
/// | guarantee | sees | costs |
/// |---|---|---|
/// | `linearizable` | all previously acknowledged commands | a round of heartbeats |
/// | `lease` | the same, if clock drift is within bounds | nothing on a leader with a lease, else a round |
/// | `stale(atMost:)` | a state of this age at most | nothing, or a round |
/// | `stale` | the state of the node, of any age | nothing |
///
/// Every member supports all guarantees. Concurrent reads share a round. A member that does not lead
/// asks the leader instead, which needs no round if the two of them are a quorum.
public struct ReadGuarantee: Hashable, Sendable {
    package let kind: ReadKind

    package init(kind: ReadKind) { self.kind = kind }

    /// Linearizable (§8, D§6.4): the leader confirms with a quorum that it still leads. The default.
    public static let linearizable = ReadGuarantee(kind: .linearizable)

    /// Linearizable, assuming bounded clock drift (D§6.4.1): the leader answers without a round of heartbeats while a
    /// quorum has promised not to vote for another node.
    ///
    /// If a clock drifts by more than `RaftOptions.leaseDrift`, the answer may be stale. Without a lease, and for reads
    /// on other members, the leader asks a quorum.
    public static let lease = ReadGuarantee(kind: .lease)

    /// Linearizable, on the node that a remote client has chosen (rule R7). With the other linearizable guarantees, a
    /// node that does not lead sends the client to the leader.
    package static let follower = ReadGuarantee(kind: .follower)

    /// The current state of the node's state machine, which may lag arbitrarily far behind the cluster (rule R7).
    ///
    /// A node that is new or has lost its data fails the read with `tooStale`, until it has caught up once (rule R8).
    public static let stale = ReadGuarantee(kind: .anyAge)

    /// A state that was current at most `age` ago, by the node's own clock (rule R7).
    ///
    /// If the node's state is older, it asks the leader. If that does not answer in time, the read fails with
    /// `tooStale`.
    public static func stale(atMost age: Duration) -> ReadGuarantee {
        ReadGuarantee(kind: .stale(atMost: age.nanoseconds))
    }
}
