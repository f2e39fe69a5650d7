import RaftMembership

/// Data about members that is not in the configuration: addresses that work, client addresses, and the last contact.
struct MemberDirectory {
    enum Attempt {
        case reached(String)
        /// The member answers at none of its addresses.
        case failed
    }

    /// The client addresses of this node.
    let ownClientAddresses: [String]
    /// The client addresses that members sent when they connected.
    var clientAddresses: [NodeID: [String]] = [:]
    var contacts = PeerContacts()
    /// Member addresses from this node's settings. They are tried if the recorded addresses do not work.
    var configured: [NodeID: [String]] = [:]
    /// The result of the last known attempt to connect to each member.
    var attempts: [NodeID: Attempt] = [:]
    var connected: Set<NodeID> = []
    /// Addresses at which members answer, and that are not recorded yet.
    var found: [NodeID: String] = [:]
    /// The earliest time for a warning about each member that this node cannot connect to.
    var nextWarnings: [NodeID: Instant] = [:]
    var isCheckPlanned = false
    /// The delay before the next check of the addresses, in nanoseconds.
    var pause = Self.shortestPause

    static let shortestPause: UInt64 = 1_000_000_000
    static let longestPause: UInt64 = 64_000_000_000

    init(ownClientAddresses: [String]) { self.ownClientAddresses = ownClientAddresses }
}
