public import CoreMetrics
public import RaftCore
import Synchronization

/// Publishes the metrics of a node to the backend of swift-metrics that the program has bootstrapped.
///
/// ```swift
/// let exporter = RaftMetricsExporter(raft)
/// await exporter.run(every: .seconds(10))
/// ```
///
/// The names are those of the article on metrics, for every backend. Each export increments a counter by its increase
/// since the last one. Histograms are published as in Prometheus: counters `…_bucket` with the label `le`, `…_count`
/// and `…_sum`. The node does work only during an export. Any task may use the exporter.
public final class RaftMetricsExporter: Sendable {
    private let look: @Sendable () async -> MetricReport
    private let published: Mutex<PublishedMetrics>

    /// Creates an exporter for a node.
    ///
    /// - Parameters:
    ///   - dimensions: Labels that are added to all metrics. By default `cluster` and `node`, with the cluster's
    ///     name and the node's id, which distinguish several nodes in one process.
    ///   - factory: The metrics backend. By default the one that was bootstrapped, or bound to the current task.
    public convenience init<Machine>(
        _ raft: Raft<Machine>, dimensions: [(String, String)]? = nil,
        factory: any MetricsFactory = MetricsSystem.factory
    ) {
        self.init(dimensions: dimensions ?? raft.metricDimensions, factory: factory) {
            MetricReport(await raft.metrics())
        }
    }

    package init(
        dimensions: [(String, String)], factory: any MetricsFactory,
        _ look: @escaping @Sendable () async -> MetricReport
    ) {
        self.look = look
        published = Mutex(PublishedMetrics(factory: factory, dimensions: dimensions))
    }

    /// Publishes the metrics once.
    public func export() async {
        let report = await look()
        published.withLock { $0.publish(report) }
    }

    /// Publishes the metrics at a regular interval until the task is cancelled.
    public func run(every interval: Duration = .seconds(10)) async {
        while !Task.isCancelled {
            await export()
            // Throws if the task is cancelled, which the loop checks.
            try? await Task.sleep(for: interval)
        }
    }
}

extension Raft {
    /// The dimensions that distinguish this node's series from those of other nodes in the process.
    var metricDimensions: [(String, String)] { [("cluster", host.clusterName), ("node", "\(host.node)")] }
}
