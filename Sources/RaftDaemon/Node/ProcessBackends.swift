import CoreMetrics
import Logging
import RaftService
import RaftTracing
import Tracing

/// Connects swift-log, swift-metrics and swift-distributed-tracing to the node, unless the program has its own backend.
enum ProcessBackends {
    /// Bootstraps each system that still has its default backend. Call it before modules are created.
    ///
    /// A second bootstrap traps, and none of the three libraries tells whether it is bootstrapped. The type of the
    /// backend shows it, except that swift-log's default handler is also one that programs choose.
    /// - Parameters:
    ///   - tracer: The node's tracer.
    ///   - keepsLogging: Whether the program says that it bootstraps swift-log itself.
    /// - Returns: The metrics that plugins will record; nil if the program has a backend for them.
    static func bootstrap(with tracer: RaftTracer, keepsLogging: Bool) -> PluginMetrics? {
        if let backend = tracer.spanBackend, InstrumentationSystem.instrument is NoOpInstrument {
            InstrumentationSystem.bootstrap(backend)
        }
        if !keepsLogging, Logger(label: "").handler is StreamLogHandler {
            LoggingSystem.bootstrap { TracerLogHandler(label: $0, tracer: tracer) }
        }
        if MetricsSystem.factory is NOOPMetricsHandler {
            MetricsSystem.bootstrap(PluginMetrics(tracer: tracer))
        }
        return MetricsSystem.factory as? PluginMetrics
    }
}
