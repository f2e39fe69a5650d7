/// The abilities that a member has recently proven (rule H1). Whatever is unknown or has expired is false.
///
/// *Recently* means within the deadline, which is a third of `RaftOptions.healthLimit`.
public struct Standing: Hashable, Codable, Sendable {
    /// The member's id.
    public var node: NodeID
    /// Whether it has flushed what its leader had appended one deadline ago, and has disk space for more.
    public var stores: Bool
    /// Whether it has a leader, has applied what was committed one deadline ago, and has an intact state.
    ///
    /// False while the leader takes no commands from it, because it cannot connect to it or hear it.
    public var serves: Bool
    /// The other voters with which it has exchanged messages in both directions within the deadline, sorted by id.
    ///
    /// A link whose round trip always exceeds the minimum election timeout does not count.
    public var reaches: [NodeID]
    /// The failure domain that its options name; nil if they name none, or if it has not reported.
    public var zone: String?

    /// The longest name of a zone, in bytes.
    package static let maximumZoneBytes = 63

    package init(
        of node: NodeID, stores: Bool = false, serves: Bool = false, reaches: [NodeID] = [], zone: String? = nil
    ) {
        self.node = node
        self.stores = stores
        self.serves = serves
        self.reaches = reaches
        self.zone = zone
    }
}
