import Logging
import ServiceLifecycle

/// Runs a gateway. It starts when the node serves, and ends when the daemon stops.
struct GatewayService: Service {
    let name: String
    let service: any Service
    let node: DaemonNode

    /// - Throws: `DaemonError` if the gateway ends before it is asked to.
    func run() async throws {
        do {
            try await cancelWhenGracefulShutdown { try await node.waitUntilServing() }
        } catch {
            // The node has stopped, or the daemon is stopping already.
            return
        }
        var configuration = ServiceGroupConfiguration(
            services: [.init(service: service, successTerminationBehavior: .ignore)],
            logger: Logger(label: name, factory: { _ in SwiftLogNoOpLogHandler() }))
        configuration.maximumGracefulShutdownDuration = .nanoseconds(Int64(node.configuration.clientsDrain))
        var reason = "it returned unexpectedly"
        do {
            try await ServiceGroup(configuration: configuration).run()
        } catch {
            reason = "\(error)"
        }
        guard Task.isCancelled || Task.isShuttingDownGracefully else {
            throw DaemonError(.failed, "gateway \(name) failed, and the daemon stops: \(reason)")
        }
    }
}
