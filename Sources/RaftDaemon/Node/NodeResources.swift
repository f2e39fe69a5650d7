import RaftCore
import RaftService

/// The threads, sockets and storage that a node has opened, and must close.
///
/// `DaemonNode.start` records each part as soon as it exists, so a failed start and a shutdown share one cleanup.
struct NodeResources: Sendable {
    var threads: NodeThreads?
    var metricsServer: MetricsServer?
    /// The service, which closes the server for clients, the supervisor, and `Raft` with its storage and transport.
    var service: RaftService<AnyStateMachine>?
    var gateways = NodeGateways()

    /// Closes the listeners, then the node that they serve, and last the threads on which they ran. Idempotent.
    func close() async {
        await gateways.stopListening()
        await metricsServer?.shutdown()
        await service?.shutdown()
        await threads?.end()
    }
}
