import NIOCore
import NIOHTTP1
package import RaftCore
import RaftNetwork
import RaftTracing
import Synchronization

/// Serves probes, metrics and the page for operators over HTTP/1.1, with one request per connection.
///
/// It listens before the node opens its data, which may take minutes, so that a liveness probe does not end the start.
package final class MetricsServer: Sendable {
    let limits: MetricsLimits
    private let eventLoop: any EventLoop
    private let listener: Listener
    private let certificates: Certificates?
    private let node = Mutex<MetricsSource?>(nil)
    /// The number of requests that count towards `MetricsLimits.maximumRequests`.
    private let requests = Mutex(0)

    /// Creates a server that does not listen yet.
    /// - Parameters:
    ///   - eventLoop: An event loop without important work.
    ///   - certificates: The certificates for connections over TCP, unless the limits allow plaintext.
    init(eventLoop: any EventLoop, limits: MetricsLimits, certificates: Certificates? = nil, tracer: RaftTracer) {
        self.eventLoop = eventLoop
        self.limits = limits
        self.certificates = certificates
        // A new connection may be a probe, which must not fail because others keep their connections open.
        var options = Listener.Options(names: ("a metrics collector", "metrics"), overflow: .evictOldest)
        options.sockets.certificates = certificates
        options.sockets.allowInsecureTCP = limits.allowInsecureTCP
        options.sockets.allowsLoopback = true
        // An orchestrator has no certificate for its probes. Each other request is checked.
        options.sockets.clientCertificates = .optional
        options.sockets.waitsForFirstBytes = true
        options.sockets.maximumConnections = limits.maximumConnections
        options.sockets.tracer = tracer
        listener = Listener(options, on: eventLoop)
    }

    /// The node to serve; nil while it starts.
    var source: MetricsSource? { node.withLock { $0 } }

    /// The names under which the page is served. A renewed certificate can change them.
    var hosts: PageHosts { PageHosts(names: limits.hosts.names + (certificates?.hostNames ?? [])) }

    /// Serves a node from now on. Before this call, the answers say that the node is starting.
    func serve(_ source: MetricsSource) { node.withLock { $0 = source } }

    /// Listens on all addresses, as `Listener.listen` does.
    @discardableResult
    package func start(listening addresses: [RaftAddress]) async throws -> [RaftAddress] {
        try await listener.listen(on: addresses) { connection in
            // A client may close its sending side after the request.
            try connection.channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
            try connection.channel.pipeline.syncOperations.addHandlers(
                RequestSizeLimit(), ByteToMessageHandler(HTTPRequestDecoder()), HTTPResponseEncoder(),
                MetricsConnection(connection, of: self))
        }
    }

    /// Counts a request for metrics or the page until `endRequest`. Returns false if there are too many.
    func beginRequest() -> Bool {
        requests.withLock { requests in
            guard requests < limits.maximumRequests else { return false }
            requests += 1
            return true
        }
    }

    func endRequest() { requests.withLock { $0 -= 1 } }

    /// Stops accepting connections and closes all. Further calls have no effect.
    package func shutdown() async {
        await listener.stopListening()
        listener.closeAll()
        // After an earlier call, the event loop may have shut down. The future never fails.
        if !listener.channels.isEmpty { try? await listener.drain(on: eventLoop).get() }
    }
}
