import NIOCore
package import RaftCore
import RaftMetricsExport
import RaftTLS
import RaftTracing
import RaftTransportUnix

/// Serves `GET /metrics` over HTTP/1.1, with one request per connection.
package final class MetricsServer: Sendable {
    private let eventLoop: any EventLoop
    private let limits: MetricsLimits
    private let certificates: Certificates?
    private let admit: @Sendable (CertifiedIdentity) -> String?
    private let tracer: RaftTracer
    private let hub: NIOLoopBoundBox<MetricsHub>
    private let listeners: ListenerSet

    /// Creates a server that does not listen yet.
    /// - Parameters:
    ///   - eventLoop: An event loop without important work.
    ///   - certificates: The certificates for connections over TCP, unless the limits allow clear text.
    ///   - admit: Returns why the owner of a certificate may not read the metrics, or nil.
    ///   - ask: Collects the node's metrics, and calls back on any thread.
    init(
        eventLoop: any EventLoop, limits: MetricsLimits, certificates: Certificates? = nil,
        admit: @escaping @Sendable (CertifiedIdentity) -> String? = { _ in nil }, tracer: RaftTracer,
        ask: @escaping @Sendable (@escaping @Sendable (MetricReport) -> Void) -> Void
    ) {
        self.eventLoop = eventLoop
        self.limits = limits
        self.certificates = limits.allowInsecureTCP ? nil : certificates
        self.admit = admit
        self.tracer = tracer
        listeners = ListenerSet(for: "metrics", on: eventLoop)
        hub = .makeBoxSendingValue(MetricsHub(eventLoop: eventLoop, limits: limits, ask: ask), eventLoop: eventLoop)
    }

    /// Listens on all addresses.
    /// - Returns: The addresses. A port 0 is replaced by the port that the kernel chose.
    /// - Throws: `TransportError` with one line that says what to do. The server then does not listen on any address.
    @discardableResult
    package func start(listening addresses: [RaftAddress]) async throws -> [RaftAddress] {
        var options = SocketListener.Options()
        options.certificates = certificates
        options.allowInsecureTCP = limits.allowInsecureTCP
        options.allowsLoopback = true
        options.admit = admit
        options.maximumConnections = limits.maximumConnections
        options.tracer = tracer
        return try await listeners.listen(
            on: addresses, options: options,
            refused: { [hub, tracer] reason, _ in
                guard hub.value.refusals.next() != nil else { return }
                tracer.notice(.clientRefused, "a metrics collector was refused: \(reason)", fields: [.reason(reason)])
            },
            accepted: { [hub] channel, _ in try hub.value.accepted(channel) })
    }

    /// Stops accepting connections and closes all. Further calls have no effect.
    package func shutdown() async {
        await listeners.close()
        // An event loop that was shut down has no connections.
        try? await eventLoop.submit { [hub] in hub.value.closeAll() }.get()
    }
}
