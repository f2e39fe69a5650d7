public import RaftCore
public import RaftMembership

/// Hands leadership over (D§3.10). The reply is the new leader.
package struct TransferLeadership: OperatorCall {
    package typealias Reply = NodeID
    package static let name = "transfer"
    package static let policy = CallPolicy(role: .operate, target: .leader, isChange: true)

    /// The voter that is to lead; nil for the best one.
    package var node: NodeID?
}

extension RaftClient {
    /// Transfers leadership to the given voter, or to the best one (D§3.10).
    /// - Returns: The new leader.
    @discardableResult
    public func transferLeadership(to target: NodeID? = nil) async throws(RaftError) -> NodeID {
        try await call(TransferLeadership(node: target))
    }
}
