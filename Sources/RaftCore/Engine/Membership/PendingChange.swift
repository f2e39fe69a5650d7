package import RaftMembership

/// A request to change the configuration.
package struct ChangeRequest: Hashable, Sendable {
    package var changes: [MembershipChange]
    /// The position of the configuration that the caller saw. The change is refused if another configuration is in
    /// effect.
    package var expected: LogID?
    /// New members whose incarnation is already known. The leader asks the others for theirs.
    package var known: [Member]

    package init(_ changes: [MembershipChange], expected: LogID? = nil, known: [Member] = []) {
        self.changes = changes
        self.expected = expected
        self.known = known
    }

    /// Returns the reason to refuse the request if the configuration has changed since the caller saw it; nil if it has
    /// not.
    func refusal(inEffect effective: LogID) -> String? {
        guard let expected, expected != effective else { return nil }
        return "the membership has changed: it is that of entry \(effective), not of entry \(expected)"
    }
}

/// A membership change that this leader carries out. The call ends with this leadership, but the next leader completes
/// steps that were already appended (rule M3).
package struct PendingChange: Hashable, Sendable {
    let id: CallID
    let request: ChangeRequest
    /// The number of the query to new members, which their answers repeat.
    let nonce: UInt64
    /// New members that have not reported their incarnation yet.
    package internal(set) var unanswered: [FormationMember]
    var answers: [Member]
    /// The reason why the last connection attempt failed, for each new member.
    var obstacles: [NodeID: String] = [:]
    /// The configuration to reach. It is computed from the effective configuration once all new members have answered.
    var goal: Membership?
    var hasAppended = false
}
