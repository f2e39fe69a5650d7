public import RaftCore

/// Asks a node for its metrics, in the text format of Prometheus.
package struct GetMetrics: OperatorCall {
    package typealias Reply = String
    package static let name = "metrics"
    package static let policy = CallPolicy(role: .read, cost: .largeReport)
}

extension RaftClient {
    /// Returns the metrics of the first endpoint that answers, in the text format of Prometheus, version 0.0.4.
    public func metricsText() async throws(RaftError) -> String { try await call(GetMetrics()) }
}
