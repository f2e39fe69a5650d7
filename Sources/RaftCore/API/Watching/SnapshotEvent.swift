public import RaftMembership

/// A change of a node's snapshots, or of the log that they replace (§7).
public struct SnapshotEvent: Hashable, Sendable {
    /// The kind of a snapshot event.
    public struct Kind: Hashable, Sendable, CustomStringConvertible {
        public let description: String

        /// The first event of each stream: the newest snapshot, if there is one, and the start of the log.
        public static let present = Kind(description: "present")
        /// The node has taken a snapshot of its machine; it is durable, and a restart would begin with it.
        public static let taken = Kind(description: "taken")
        /// A snapshot could not be taken or received, for the reason in `reason`. The node continues to work.
        public static let failed = Kind(description: "failed")
        /// This leader begins to send a snapshot to `peer`, which needs entries that are no longer in the log.
        public static let offered = Kind(description: "offered")
        /// `peer` has installed the snapshot that this leader sent.
        public static let delivered = Kind(description: "delivered")
        /// The leader's snapshot was received completely, and replaces the log.
        public static let received = Kind(description: "received")
        /// The machine has the state of the leader's snapshot, durably (rule S2).
        public static let installed = Kind(description: "installed")
        /// Entries up to `purgedIndex` were removed from the log.
        public static let purged = Kind(description: "purged")
    }

    public var kind: Kind
    /// The snapshot concerned; nil for `failed` and `purged`, and for `present` where there is none.
    public var snapshot: SnapshotID?
    /// The last index that was removed from the log at that time; zero while none was.
    public var purgedIndex: LogIndex
    /// The peer that the snapshot is sent to, for `offered` and `delivered`.
    public var peer: NodeID?
    /// The reason in one line, for `failed`.
    public var reason: String?
    /// The number of events before this one that were dropped because their reader was too slow.
    public internal(set) var missed = 0

    init(
        _ kind: Kind, _ snapshot: SnapshotID? = nil, purged: LogIndex, peer: NodeID? = nil, reason: String? = nil
    ) {
        self.kind = kind
        self.snapshot = snapshot
        purgedIndex = purged
        self.peer = peer
        self.reason = reason
    }
}
