public import RaftClient
public import RaftCore
public import RaftMembership

extension Raft: ClusterOperations {
    /// Returns the membership configuration known to this node.
    public func members() async -> Membership { await status().membership }

    /// Returns this node's metrics in the text format of Prometheus, version 0.0.4.
    public func metricsText() async -> String { PrometheusText.render(await metrics()) }
}
