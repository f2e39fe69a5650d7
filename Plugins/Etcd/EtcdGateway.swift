#if Etcd
import NIOCore
import RaftCore
import RaftDaemon
import RaftKeyValue
import RaftMembership
import RaftTracing
import Synchronization

/// The gateway that speaks etcd's API.
///
/// Each event loop has an ``EtcdServer`` with the state of its connections, so a call needs no lock and no task.
final class EtcdGateway: Gateway {
    struct Options: Sendable {
        var progressInterval = Duration.seconds(600)
        /// Returns the addresses that MemberList has for this node.
        var clientURLs: @Sendable () -> [String] = { [] }
        /// Returns the highest index that another member has applied.
        var highestPeerAppliedIndex: @Sendable () -> LogIndex = { .zero }
        /// Returns whether the node passes its own readiness probe.
        var isReady: @Sendable () -> Bool = { true }
        /// Returns the node's metrics.
        var metrics: @Sendable () async -> EtcdMetrics = { EtcdMetrics(of: "") }
        /// The node's name in the list of members; empty for its id.
        var name = ""
        var usesTLS = false
        /// Whether the common name of a client's certificate is its user.
        var hasCertificateUsers = false
        var limits = Limits()
        /// The hasher, which the servers of all event loops share.
        var passwords = PasswordHasher()
        var tracer = RaftTracer.silent
    }

    /// The release of etcd whose API this is. Clients parse it, and choose their calls by it.
    static var version: String { "3.6.0" }

    let node: any RaftNode<KeyValueMachine>
    let options: Options
    private let totals: Totals
    /// A server for each event loop that has had a connection.
    private let servers = Mutex<[NIOLoopBound<EtcdServer>]>([])

    init(_ node: any RaftNode<KeyValueMachine>, _ options: Options = Options()) {
        self.node = node
        self.options = options
        totals = Totals(options.limits)
    }

    var applicationProtocols: [String] { ["h2", "http/1.1"] }

    func configure(_ channel: any Channel, for client: GatewayClient) throws {
        try accept(channel, of: client)
    }

    func configureWhileClosed(_ channel: any Channel, for client: GatewayClient) throws {
        try accept(channel, of: client).servesOnlyPages = true
    }

    func configureForRejection(_ channel: any Channel, reason: String, meter: GatewayMeter) throws {
        var client = GatewayClient(role: .read)
        client.meter = meter
        try accept(channel, of: client).rejection = .etcd(.permissionDenied, "permission denied: \(reason)")
    }

    @discardableResult
    private func accept(_ channel: any Channel, of client: GatewayClient) throws -> Connection {
        let loop = channel.eventLoop
        let server = servers.withLock { servers in
            if let known = servers.first(where: { $0.eventLoop === loop }) { return known }
            let server = EtcdServer(node, options, totals: totals, on: loop, meter: client.meter)
            servers.append(NIOLoopBound(server, eventLoop: loop))
            return servers[servers.count - 1]
        }
        let connection = try server.value.accept(channel, as: client.role)
        connection.audit = client.audit
        if options.hasCertificateUsers { connection.credentials = Credentials(commonName: client.commonName) }
        return connection
    }

    /// Keeps this node's addresses in the store, until the task is cancelled.
    func run() async {
        defer { for server in servers.withLock({ $0 }) { server.eventLoop.execute { server.value.stop() } } }
        var hasWarned = false
        for await _ in leaderAndAddressChanges() {
            for attempt in 1... {
                do {
                    try await publishAddresses()
                    break
                } catch {
                    if attempt == 10, !hasWarned {
                        options.tracer.event(
                            .addressesUnpublished, "gateway etcd cannot publish its addresses yet: \(error)")
                        hasWarned = true
                    }
                    guard (try? await Task.sleep(for: .milliseconds(min(100 * attempt, 5000)))) != nil else {
                        return
                    }
                }
            }
        }
    }

    /// Returns a stream with an element for each new leader, and for each change of this node's addresses, which
    /// discovery may find late. It finishes when the node stops.
    private func leaderAndAddressChanges() -> AsyncStream<Void> {
        let (changes, continuation) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        let addresses = Task { [options, initial = options.clientURLs()] in
            var known = initial
            while (try? await Task.sleep(for: .seconds(2))) != nil {
                let current = options.clientURLs()
                if current != known {
                    continuation.yield()
                }
                known = current
            }
        }
        // Detached from the graceful shutdown, because the servers must run until their clients have drained.
        let leaders = Task.detached { [node] in
            for await leadership in node.leadership where leadership.leader != nil {
                continuation.yield()
            }
            continuation.finish()
        }
        continuation.onTermination = { _ in
            addresses.cancel()
            leaders.cancel()
        }
        return changes
    }

    /// Publishes this node's addresses if they have changed, and removes those of former members.
    private func publishAddresses() async throws {
        let published = try await node.read { $0.gateways }
        // Read after the addresses, so that it knows every member that has published one of them.
        let status = await node.status()
        var changes = published.filter { status.membership.kind(of: $0.node) == nil }
        for index in changes.indices { changes[index].addresses = [] }
        let own = GatewayAddresses(node: status.node, addresses: options.clientURLs(), name: options.name)
        if published.first(where: { $0.node == status.node }) != (own.addresses.isEmpty ? nil : own) {
            changes.append(own)
        }
        for change in changes { _ = try await node.propose(.publish(change)) }
    }
}

extension EventKind {
    fileprivate static var addressesUnpublished: EventKind {
        EventKind(
            "etcd.addresses.unpublished", id: "eface3b86dff45619373f6f412ef8f8a", level: .warning, fields: "",
            "MemberList of other nodes may lack this node's addresses. The gateway keeps retrying.")
    }
}

extension RaftAddress {
    /// Returns the address as etcd's clients write it.
    func url(usingTLS: Bool) -> String {
        guard let host, let port else { return "unix://\(path ?? "")" }
        return "\(usingTLS ? "https" : "http")://\(host.contains(":") ? "[\(host)]" : host):\(port)"
    }
}
#endif
