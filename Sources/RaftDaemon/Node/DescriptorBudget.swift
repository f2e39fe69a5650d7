import RaftPlatform
import RaftTracing

/// The shares of the file descriptors that the process may open. Connections get only a part of them, because a node
/// that cannot open a file cannot store data.
struct DescriptorBudget: Hashable, Sendable {
    /// The share for the log, snapshots, backups, the mark, trace files, threads, listeners, metrics, and outgoing
    /// connections.
    private static let own = 192

    /// The maximum number of open descriptors.
    let limit: Int
    /// The maximum number of incoming connections from peers.
    let peerSockets: Int
    /// The maximum number of incoming connections from clients, including those that are being rejected. Each gateway
    /// may have as many.
    let clientSockets: Int
    private let gatewayThreads: Int

    /// The maximum number of connected clients. The other client sockets are for operators and rejected clients.
    var clients: Int { clientSockets - max(8, clientSockets / 16) }

    init(limit: Int, gateways: Int = 0, gatewayThreads: Int = 0) {
        self.limit = limit
        self.gatewayThreads = gatewayThreads
        // A state on disk may keep many files open. The key-value store has at most one for each 8 MiB.
        let state = limit / 4
        // An event loop has three descriptors. With a very low limit, the node gets less than it might need.
        let others = max(limit - Self.own - state - 3 * gatewayThreads, limit / 4)
        peerSockets = max(16, others / 8)
        clientSockets = max(16, (others - peerSockets) / (1 + gateways))
    }

    /// Creates the budget of a node in this process, from the current limit of the process.
    init(for configuration: NodeSettings) {
        self.init(
            limit: Int(clamping: Platform.descriptorLimit ?? 1024), gateways: configuration.gateways.count,
            gatewayThreads: configuration.listeningGateways.reduce(0) { $0 + $1.threads })
    }
}

extension DescriptorBudget {
    /// Throws if the threads of gateways need over half of the descriptors. NIO traps if an event loop gets none.
    func checkThreads() throws(SettingsError) {
        guard 3 * gatewayThreads > limit / 2 else { return }
        throw SettingsError(
            key: "gateways",
            "\(gatewayThreads) threads are too many for a process that may open \(limit) files and connections: "
                + "set fewer threads, or raise its limit (LimitNOFILE= in the unit, or ulimit -n)")
    }

    /// Returns the number of clients that a setting wants. If the process may not open that many descriptors, returns
    /// less, and records a notice.
    func clients(wanted: Int, by key: String, tracer: RaftTracer) -> Int {
        guard wanted > clients else { return wanted }
        let message =
            "is \(wanted), but only \(clients) clients can connect: this process may open \(limit) files "
            + "and connections, and needs some itself; raise its limit (LimitNOFILE= in the unit, or ulimit -n)"
        tracer.notice(.settingsHint, "\(key): \(message)", fields: [.reason(message)])
        return clients
    }
}

extension DaemonNode {
    /// Returns the greatest number of connected clients of the client protocol.
    static func maximumClients(
        _ configuration: NodeSettings, tracer: RaftTracer, budget: DescriptorBudget? = nil
    ) -> Int {
        (budget ?? DescriptorBudget(for: configuration)).clients(
            wanted: configuration.clientsMaximumConnections, by: "clients.maximumConnections", tracer: tracer)
    }
}
