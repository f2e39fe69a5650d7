package import RaftService

extension DaemonNode {
    /// All metrics of a node as a Markdown table, for the documentation.
    package static var metricsTable: String { Metric.markdown }

    /// Returns the current values of all metrics.
    package func metricsReport() async -> MetricReport { await metrics.report() }
}
