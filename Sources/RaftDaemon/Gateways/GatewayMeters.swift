import NIOCore
import RaftCore
import RaftService
import RaftTracing
import Synchronization

/// The meters of one gateway: one for each event loop. Only a report adds them up.
final class GatewayMeters: Sendable {
    private let name: String
    private let tracer: Mutex<RaftTracer>
    private let meters = Mutex<[ObjectIdentifier?: GatewayMeter]>([:])

    init(of name: String, tracer: RaftTracer = .silent) {
        self.name = name
        self.tracer = Mutex(tracer)
    }

    /// Sets the tracer of the meters that are made from now on.
    func useTracer(_ new: RaftTracer) { tracer.withLock { $0 = new } }

    /// - Parameter loop: Nil for a gateway with its own sockets.
    func meter(on loop: (any EventLoop)?) -> GatewayMeter {
        let key = loop.map { ObjectIdentifier($0) }
        let tracer = tracer.withLock { $0 }
        return meters.withLock { meters in
            let meter = meters[key] ?? GatewayMeter(gateway: name, tracer: tracer)
            meters[key] = meter
            return meter
        }
    }

    /// Counts a connection until it closes, and returns the meter for its calls.
    func addConnection(_ channel: any Channel) -> GatewayMeter {
        let meter = meter(on: channel.eventLoop)
        meter.connections.wrappingAdd(1, ordering: .relaxed)
        channel.closeFuture.whenComplete { _ in meter.connections.wrappingSubtract(1, ordering: .relaxed) }
        return meter
    }

    private var all: [GatewayMeter] { meters.withLock { Array($0.values) } }

    /// The counts of all event loops, by the name of their method.
    var counts: [String: GatewayMeter.Counts] {
        var sums: [String: GatewayMeter.Counts] = [:]
        for meter in all {
            for (method, counts) in meter.counts { sums[method, default: .init()].add(counts) }
        }
        return sums
    }

    /// - Parameter withConnections: False if the daemon does not see them, because the gateway has its own sockets.
    func add(to report: inout MetricReport, withConnections: Bool) {
        let connections = all.reduce(0) { $0 &+ $1.connections.load(ordering: .relaxed) }
        let watches = all.reduce(0) { $0 &+ $1.watches.load(ordering: .relaxed) }
        if withConnections { report.add(.gatewayConnections, UInt64(clamping: connections), labels: name) }
        report.add(.gatewayWatches, UInt64(clamping: watches), labels: name)
        let received = all.reduce(0) { $0 &+ $1.receivedBytes.load(ordering: .relaxed) }
        let sent = all.reduce(0) { $0 &+ $1.sentBytes.load(ordering: .relaxed) }
        if received > 0 { report.add(.gatewayReceivedBytes, UInt64(received), labels: name) }
        if sent > 0 { report.add(.gatewaySentBytes, UInt64(sent), labels: name) }
        for (method, counts) in counts.sorted(by: { $0.key < $1.key }) {
            report.add(.gatewayCallsStarted, counts.started, labels: name, method)
            report.add(.gatewayCalls, counts.calls, labels: name, method)
            for (code, count) in counts.errors.sorted(by: { $0.key < $1.key }) {
                report.add(.gatewayErrors, count, labels: name, method, code)
            }
            guard counts.durations.count > 0 else { continue }
            report.add(.gatewayCallTime, .histogram(counts.durations), labels: [name, method])
        }
    }
}
