public import RaftMembership

/// A membership configuration and its position in the log.
public struct LoggedMembership: Hashable, Codable, Sendable {
    /// The position of the entry that has the configuration.
    public var id: LogID
    /// The configuration.
    public var membership: Membership

    package init(id: LogID, membership: Membership) {
        self.id = id
        self.membership = membership
    }

    /// The configuration before the first one (rule M5).
    package static let none = LoggedMembership(id: .zero, membership: Membership())
}
