import RaftCore
import RaftNetwork
import RaftService

/// The node behind a metrics server. No function blocks.
struct MetricsSource: Sendable {
    var liveness: @Sendable () -> RaftProbe
    var readiness: @Sendable (_ asVoter: Bool) -> RaftProbe
    /// Collects the node's metrics, and calls back on any thread.
    var metrics: @Sendable (@escaping @Sendable (MetricReport) -> Void) -> Void
    /// Returns the data of the page; nil if the node has none that is recent.
    var cluster: @Sendable () -> String?
    /// Returns why the owner of a certificate may not read the metrics and the page, or nil.
    var rejection: @Sendable (CertifiedIdentity) -> String?
    /// The gateways that add series and probes.
    var gateways: [any MonitoredGateway] = []
}

extension MetricsSource {
    init<Machine>(_ service: RaftService<Machine>, of raft: Raft<Machine>, gateways: [any MonitoredGateway]) {
        let document = ClusterDocument()
        service.supervisor.observe { document.record($0) }
        self.init(
            liveness: { service.liveness }, readiness: { service.supervisor.health.readiness(asVoter: $0) },
            metrics: { service.metrics.reports.get($0) }, cluster: { document.text },
            rejection: { raft.rejection(ofClient: $0) }, gateways: gateways)
    }
}
