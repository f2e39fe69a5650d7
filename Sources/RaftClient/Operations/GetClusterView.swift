package import RaftCore

/// Has a node ask all members for their reports.
package struct GetClusterView: OperatorCall {
    package typealias Reply = ClusterView
    package static let name = "cluster"
    package static let policy = CallPolicy(role: .read, cost: .largeReport)

    package var target = CallPolicy.Target.anyNode

    /// The target concerns only the client.
    private enum CodingKeys: CodingKey {}
}

extension RaftClient {
    /// Returns the whole cluster as the first endpoint that answers sees it.
    package func clusterView() async throws(RaftError) -> ClusterView { try await call(GetClusterView()) }
}
