/// The role of a node in its cluster. Later releases may add roles.
public struct RaftRole: RawRepresentable, Hashable, Codable, Sendable, CustomStringConvertible {
    private enum Kind: String {
        case leader, follower, candidate, learner, removed, fenced
    }

    private let kind: Kind

    /// The node accepts commands, and replicates them.
    public static var leader: RaftRole { RaftRole(kind: .leader) }
    /// The node votes, and stores the leader's log.
    public static var follower: RaftRole { RaftRole(kind: .follower) }
    /// The node asks for votes.
    public static var candidate: RaftRole { RaftRole(kind: .candidate) }
    /// The node stores the log, but does not vote.
    public static var learner: RaftRole { RaftRole(kind: .learner) }
    /// The node is no longer a member.
    public static var removed: RaftRole { RaftRole(kind: .removed) }
    /// The node stopped after an error: see ``RaftStatus/failure``.
    public static var fenced: RaftRole { RaftRole(kind: .fenced) }

    private init(kind: Kind) { self.kind = kind }

    /// Creates the role with this name; nil if there is none.
    public init?(rawValue: String) {
        guard let kind = Kind(rawValue: rawValue) else { return nil }
        self.kind = kind
    }

    /// The name of the role, such as `leader`.
    public var rawValue: String { kind.rawValue }
    public var description: String { rawValue }

    // The default would compare the names, and the driver compares roles in each iteration.
    public static func == (left: RaftRole, right: RaftRole) -> Bool { left.kind == right.kind }
}
