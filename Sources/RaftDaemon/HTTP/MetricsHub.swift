import NIOCore
import NIOHTTP1
import RaftCore
import RaftNetwork
import RaftTracing
import RaftTransportUnix

/// The connections of a metrics server. Used on its event loop.
final class MetricsHub {
    let eventLoop: any EventLoop
    let limits: MetricsLimits
    /// Nil while the node starts.
    var source: MetricsSource?
    private let tracer: RaftTracer
    /// The open connections, the oldest first.
    private var connections: [MetricsConnection] = []
    private var refusals = RefusalLimit()

    init(eventLoop: any EventLoop, limits: MetricsLimits, tracer: RaftTracer) {
        self.eventLoop = eventLoop
        self.limits = limits
        self.tracer = tracer
    }

    /// Whether another request for metrics or the page may be served.
    var hasRoom: Bool { connections.count(where: \.isServed) < limits.maximumRequests }

    /// - Parameter needsCertificate: Whether the connection has TLS, so that only probes are answered without one.
    func accepted(_ channel: any Channel, needsCertificate: Bool) throws {
        // The new connection may be a probe, which must not fail because others keep their connections open.
        if connections.count >= limits.maximumConnections { connections.first { !$0.isServed }?.close() }
        let connection = MetricsConnection(hub: self, channel: channel, needsCertificate: needsCertificate)
        // A client may close its sending side after the request.
        try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
        try channel.pipeline.syncOperations.addHandler(SocketEnd(), position: .first)
        try channel.pipeline.syncOperations.addHandlers(
            RequestSizeLimit(), ByteToMessageHandler(HTTPRequestDecoder()), HTTPResponseEncoder(), connection)
        connections.append(connection)
    }

    func refused(_ reason: String) {
        guard refusals.next() != nil else { return }
        tracer.notice(.clientRefused, "a metrics collector was refused: \(reason)", fields: [.reason(reason)])
    }

    func ended(_ connection: MetricsConnection) { connections.removeAll { $0 === connection } }

    func closeAll() { for connection in connections { connection.close() } }
}
