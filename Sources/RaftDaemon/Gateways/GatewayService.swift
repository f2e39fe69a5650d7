import Logging
import RaftClient
import RaftCore
import RaftService
import RaftTracing
import ServiceLifecycle

/// Runs a gateway. It starts when the node serves, is closed while the node cannot, and stops when the daemon stops.
struct GatewayService: Service {
    let availability: GatewayAvailability
    let service: any Service
    let node: DaemonNode

    private var name: String { availability.name }
    private var supervisor: SupervisorRunner { node.service.supervisor }

    /// - Throws: `DaemonError` if the gateway stops before it is asked to.
    func run() async throws {
        do {
            try await cancelWhenGracefulShutdown { try await node.raft.waitUntilServing() }
        } catch {
            // The node has stopped, or the daemon is stopping already.
            return
        }
        supervisor.health.addGateway(name) { updateAvailability(with: $0, at: $1) }
        defer { supervisor.health.removeGateway(name) }
        async let _ = surveyWhenRemoved()
        var configuration = ServiceGroupConfiguration(
            services: [.init(service: service, successTerminationBehavior: .ignore)],
            logger: Logger(label: name, factory: { _ in SwiftLogNoOpLogHandler() }))
        configuration.maximumGracefulShutdownDuration = .nanoseconds(Int64(node.configuration.clientsDrain))
        var reason = "it returned unexpectedly"
        do {
            try await withGracefulShutdownHandler {
                try await ServiceGroup(configuration: configuration).run()
            } onGracefulShutdown: {
                // The node still serves during the drain, but this gateway accepts no further client.
                supervisor.health.removeGateway(name)
            }
        } catch {
            reason = "\(error)"
        }
        guard Task.isCancelled || Task.isShuttingDownGracefully else {
            throw DaemonError(.stopped, "gateway \(name) failed, and the daemon stops: \(reason)")
        }
    }

    /// Opens or closes the gateway after a survey, and returns whether it is open.
    private func updateAvailability(with view: ClusterView, at now: Duration) -> Bool {
        guard availability.record(view, at: now) else { return availability.isOpen }
        let isOpen = availability.isOpen
        (service as? GatewayServer)?.setOpen(isOpen)
        if isOpen {
            let reason = view.own.state == .ready ? "this node serves" : "no other member serves"
            node.tracer.notice(.gatewayOpened, "gateway \(name) is open again: \(reason)", fields: [.reason(reason)])
        } else {
            let reason = supervisor.health.readiness.reason
            node.tracer.warning(
                .gatewayClosed, "gateway \(name) is closed, so that its clients use other members: \(reason)",
                fields: [.reason(reason)])
        }
        return isOpen
    }

    /// Closes the gateway of a removed node before the next regular survey. Clients would hear meanwhile that there is
    /// no leader, and some give up their leases then.
    private func surveyWhenRemoved() async {
        for await leadership in node.raft.leadership where leadership.role == .removed { supervisor.beginSurvey() }
    }
}
