public import RaftCore
public import RaftMembership

/// Asks a node for the configuration that it knows.
package struct GetMembers: OperatorCall {
    package typealias Reply = Membership
    package static let name = "members"
    package static let policy = CallPolicy(role: .read, cost: .report)
}

extension RaftClient {
    /// Returns the members known to the first endpoint that answers.
    public func members() async throws(RaftError) -> Membership { try await call(GetMembers()) }
}
