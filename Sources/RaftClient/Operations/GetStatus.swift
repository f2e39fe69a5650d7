public import RaftCore

/// Asks a node for its status.
package struct GetStatus: OperatorCall {
    package typealias Reply = RaftStatus
    package static let name = "status"
    package static let policy = CallPolicy(role: .read, cost: .report)
}

extension RaftClient {
    /// Returns the status of one node: the first endpoint that answers.
    public func status() async throws(RaftError) -> RaftStatus { try await call(GetStatus()) }
}
