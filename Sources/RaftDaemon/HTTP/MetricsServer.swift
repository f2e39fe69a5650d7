import NIOCore
package import RaftCore
import RaftNetwork
import RaftTracing
import RaftTransportUnix

/// Serves probes, metrics and the page for operators over HTTP/1.1, with one request per connection.
///
/// It listens before the node opens its data, which may take minutes, so that a liveness probe does not end the start.
package final class MetricsServer: Sendable {
    private let eventLoop: any EventLoop
    private let limits: MetricsLimits
    private let certificates: Certificates?
    private let tracer: RaftTracer
    private let hub: NIOLoopBoundBox<MetricsHub>
    private let listeners: ListenerSet

    /// Creates a server that does not listen yet.
    /// - Parameters:
    ///   - eventLoop: An event loop without important work.
    ///   - certificates: The certificates for connections over TCP, unless the limits allow clear text.
    init(eventLoop: any EventLoop, limits: MetricsLimits, certificates: Certificates? = nil, tracer: RaftTracer) {
        self.eventLoop = eventLoop
        self.limits = limits
        self.certificates = limits.allowInsecureTCP ? nil : certificates
        self.tracer = tracer
        listeners = ListenerSet(for: "metrics", on: eventLoop)
        hub = .makeBoxSendingValue(
            MetricsHub(eventLoop: eventLoop, limits: limits, tracer: tracer), eventLoop: eventLoop)
    }

    /// Serves a node from now on. Before this call, the answers say that the node is starting.
    func serve(_ source: MetricsSource) { eventLoop.execute { [hub] in hub.value.source = source } }

    /// Listens on all addresses.
    /// - Returns: The addresses. A port 0 is replaced by the port that the kernel chose.
    /// - Throws: `TransportError` with one line that says what to do. The server then does not listen on any address.
    @discardableResult
    package func start(listening addresses: [RaftAddress]) async throws -> [RaftAddress] {
        var options = SocketListener.Options()
        options.certificates = certificates
        options.allowInsecureTCP = limits.allowInsecureTCP
        options.allowsLoopback = true
        // An orchestrator has no certificate for its probes. Each other request is checked.
        options.allowsAnonymous = true
        options.admit = { _ in nil }
        options.maximumConnections = limits.maximumConnections
        options.tracer = tracer
        return try await listeners.listen(
            on: addresses, options: options, refused: { [hub] reason, _ in hub.value.refused(reason) },
            accepted: { [hub, hasTLS = certificates != nil] channel, address in
                let isTCP = if case .tcp = address.kind { true } else { false }
                try hub.value.accepted(channel, needsCertificate: hasTLS && isTCP)
            })
    }

    /// Stops accepting connections and closes all. Further calls have no effect.
    package func shutdown() async {
        await listeners.close()
        // An event loop that was shut down has no connections.
        try? await eventLoop.submit { [hub] in hub.value.closeAll() }.get()
    }
}
