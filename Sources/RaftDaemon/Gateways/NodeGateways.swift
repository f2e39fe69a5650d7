import RaftClient
import RaftCore
import RaftNetwork
import RaftPlatform
import RaftService
import RaftTracing
import ServiceLifecycle

/// The gateways of a node.
struct NodeGateways: Sendable {
    private(set) var services: [(availability: GatewayAvailability, service: any Service)] = []
    private(set) var monitored: [any MonitoredGateway] = []
    private var meters: [(meters: GatewayMeters, hasListener: Bool)] = []

    /// Makes the gateways of the settings, and opens their sockets. Their clients wait until the services run.
    /// - Parameters:
    ///   - certificates: The certificates of the gateways that have their own, by the name of their gateway.
    ///   - inherited: The sockets that the service manager has opened, by the name of their gateway.
    /// - Throws: The error of a module, or `TransportError`. Call `stopListening` then.
    mutating func open(
        for service: RaftService<AnyStateMachine>, _ nodeContext: ModuleContext, registry: ModuleRegistry,
        discoverer: Discoverer?, certificates: [String: Certificates], inherited: [String: [RaftAddress: CInt]]
    ) async throws {
        let raft = service.raft
        let clients = service.clients
        for name in nodeContext.configuration.gateways {
            let tracer = nodeContext.tracer.scoped(to: RaftModule.Kind.gateway.section)
            let ownMeters = GatewayMeters(of: name, tracer: tracer)
            let availability = GatewayAvailability(name: name)
            let relay = GatewayRelay { body, role, leader throws(RaftError) in
                let request = GatewayRequest(gateway: name, role: role, body: body)
                return try await clients.relay(request, to: leader, trace: tracer.currentTrace)
            }
            let parts = ModuleContext.GatewayParts(
                meters: ownMeters, availability: availability, relay: relay, metrics: service.metrics,
                supervisor: service.supervisor, discoverer: discoverer)
            let context = nodeContext.scoped(toGateway: name, with: parts)
            meters.append((ownMeters, context.gateway != nil))
            switch try registry.gateway(name).make {
            case .service(let make): services.append((availability, try make(context, raft)))
            case .gateway(let make):
                guard let settings = context.gateway else { preconditionFailure("the registry has read the settings") }
                let options = try settings.serverOptions(
                    for: raft, context, meters: ownMeters, certificates: certificates[name] ?? context.certificates,
                    inherited: inherited[name] ?? [:])
                let gateway = try make(context, raft)
                if let gateway = gateway as? any MonitoredGateway { monitored.append(gateway) }
                if let gateway = gateway as? any RelayingGateway {
                    clients.serveGateway(named: name) { await gateway.serveRelayed($0, role: $1) }
                }
                try ResourceShortage.check(eventLoops: options.threads)
                let server = GatewayServer(gateway, options)
                try await server.listen()
                services.append((availability, server))
            }
        }
    }

    /// Returns the server of a gateway; nil unless the daemon listens for it.
    func server(named name: String) -> GatewayServer? {
        services.first { $0.availability.name == name }?.service as? GatewayServer
    }

    /// Adds the metrics of the gateways to those of the node.
    func publishMetrics(in metrics: NodeMetrics) {
        for (meters, hasListener) in meters { metrics.addSource { meters.add(to: &$0, withConnections: hasListener) } }
    }

    /// The problems of all gateways, each with the name of its gateway.
    var problems: [RaftProblem] {
        services.flatMap { availability, service in
            ((service as? any ProblemReporter)?.problems ?? []).map {
                RaftProblem("gateway \(availability.name): \($0.message)", advice: $0.advice, severity: $0.severity)
            }
        }
    }

    /// Closes the sockets of gateways whose services have not run. Idempotent.
    func stopListening() async {
        for case (_, let server as GatewayServer) in services { await server.stopListening() }
    }
}
