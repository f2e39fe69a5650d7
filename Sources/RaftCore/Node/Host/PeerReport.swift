import RaftMembership

/// A report about other nodes or their addresses that is not input for the engine.
enum PeerReport: Sendable {
    /// A member has connected to this node.
    case connected(NodeID, clientAddresses: [String])
    case disconnected(NodeID)
    /// A node has rejected this node's handshake, because it remembers a later run.
    case rejected(by: NodeID, AmnesiaClaim)
    /// The transport has reached a member at this address; nil if none of its addresses leads to it.
    case dialled(NodeID, at: String?)
    /// The member addresses in this node's settings.
    case configured([NodeID: [String]])
    /// The time has come to check the recorded addresses.
    case addressCheck
    /// The transport has reached a peer, whose record is to be saved (rule M10).
    case runRemembered
    /// The check has found a member at this address.
    case found(NodeID, at: String)
    /// The check has tried these recorded addresses of a member in vain.
    case notFound(NodeID, at: [String])
    /// A member answers at this address, which it has advertised, and at none of its recorded ones.
    case foundMoved(Member, at: String)
    /// No node with this node's id answers at its recorded addresses.
    case ownAddressVacated
    /// A member has found this leader at these addresses, and not at its recorded ones.
    case ownAddressConfirmed([String], by: Member)
    /// It is time to probe for a split brain.
    case namesakeSearch
    /// The change that records addresses has completed.
    case addressesRecorded
    /// This function gets the reports of other nodes from now on.
    case reportReceiver(@Sendable (NodeID, [UInt8]) -> Void)
    /// A report is to be sent to these nodes.
    case report([UInt8], to: [NodeID])
}
