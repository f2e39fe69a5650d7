public import RaftMembership

/// A change of a cluster's configuration, as one node learned of it (§6).
public struct MembershipEvent: Hashable, Sendable {
    /// The kind of a membership event.
    public struct Kind: Hashable, Sendable, CustomStringConvertible {
        public let description: String

        /// The first event of each stream: the last configuration that the node knew to be committed. Those above it
        /// follow as `appended`.
        public static let present = Kind(description: "present")
        /// A configuration was appended to the node's log, and is in effect there from now on (rule M2).
        public static let appended = Kind(description: "appended")
        /// Uncommitted configurations were replaced by another leader's log, and this earlier one is in effect again
        /// (rule M2).
        public static let undone = Kind(description: "undone")
        /// A configuration was committed. Events with its changes for each member follow.
        public static let committed = Kind(description: "committed")
        /// A node joined the cluster, in this incarnation.
        public static let joined = Kind(description: "joined")
        /// A node left the cluster: it was removed, or replaced by its next incarnation.
        public static let left = Kind(description: "left")
        /// A learner became a voter.
        public static let promoted = Kind(description: "promoted")
        /// A voter became a learner.
        public static let demoted = Kind(description: "demoted")
        /// The addresses of a member changed.
        public static let readdressed = Kind(description: "readdressed")
        /// This node itself was removed, and stops (rule M6). `configuration` has the position of the entry that
        /// removed it, and the members that this node knew last, because it may never receive that entry.
        public static let removed = Kind(description: "removed")
    }

    public var kind: Kind
    /// The configuration concerned, and its position in the log.
    public var configuration: LoggedMembership
    /// The member concerned, for `joined`, `left`, `promoted`, `demoted`, `readdressed` and `removed`; else nil.
    public var member: Member?
    /// The number of events before this one that were dropped because their reader was too slow.
    ///
    /// If it is not zero, use `configuration`: it is complete in every event.
    public internal(set) var missed = 0

    init(_ kind: Kind, _ configuration: LoggedMembership, member: Member? = nil) {
        self.kind = kind
        self.configuration = configuration
        self.member = member
    }
}
