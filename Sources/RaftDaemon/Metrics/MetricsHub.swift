import NIOCore
import NIOHTTP1
import RaftCore
import RaftMetricsExport
import RaftTransportUnix

/// The connections of a metrics server. Used on its event loop.
final class MetricsHub {
    let eventLoop: any EventLoop
    let limits: MetricsLimits
    let ask: @Sendable (@escaping @Sendable (MetricReport) -> Void) -> Void
    private var connections: [ObjectIdentifier: MetricsConnection] = [:]
    private var servedCount = 0
    var refusals = RefusalLimit()

    init(
        eventLoop: any EventLoop, limits: MetricsLimits,
        ask: @escaping @Sendable (@escaping @Sendable (MetricReport) -> Void) -> Void
    ) {
        self.eventLoop = eventLoop
        self.limits = limits
        self.ask = ask
    }

    func accepted(_ channel: any Channel) throws {
        // Refused connections stay open until the client has read the response, so their number is limited too.
        guard connections.count < 4 * limits.maximumConnections else {
            throw TransportError("there are already \(connections.count) connections")
        }
        let connection = MetricsConnection(hub: self, isServed: servedCount < limits.maximumConnections)
        // A client may close its sending side after the request.
        try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
        try channel.pipeline.syncOperations.addHandlers(
            RequestSizeLimit(), ByteToMessageHandler(HTTPRequestDecoder()), HTTPResponseEncoder(), connection)
        connections[ObjectIdentifier(connection)] = connection
        if connection.isServed { servedCount += 1 }
    }

    func ended(_ connection: MetricsConnection) {
        guard connections.removeValue(forKey: ObjectIdentifier(connection)) != nil else { return }
        if connection.isServed { servedCount -= 1 }
    }

    func closeAll() { for connection in connections.values { connection.close() } }
}
