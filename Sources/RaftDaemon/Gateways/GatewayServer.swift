import NIOCore
import NIOPosix
public import RaftCore
import RaftNetwork
import RaftService
package import RaftTracing
public import ServiceLifecycle
import Synchronization

/// The service that listens for a ``Gateway``. A daemon creates one for each of its gateways. Create your own for
/// tests.
///
/// At a graceful shutdown it stops listening, asks the connections to drain, and returns when they have closed. When
/// its task is cancelled, it closes them at once.
public final class GatewayServer: Service {
    /// The sockets of a server, and who may use them.
    struct Options: Sendable {
        /// The name of the gateway.
        let name: String
        let addresses: [RaftAddress]
        /// Sockets that another process (systemd) has bound, by address.
        var inherited: [RaftAddress: CInt] = [:]
        var listener: Listener.Options
        var meters: GatewayMeters
        var roles: GatewayRoles
        var threads = 4

        init(name: String, addresses: [RaftAddress]) {
            self.name = name
            self.addresses = addresses
            meters = GatewayMeters(of: name)
            roles = GatewayRoles(section: "gateways.\(name)")
            listener = Listener.Options(
                names: ("a client of gateway \(name)", "clients of gateway \(name)"),
                overflow: .reject(advice: "raise gateways.\(name).maximumConnections"))
            listener.sockets.maximumConnections = 512
            listener.sockets.allowsLoopback = true
            listener.sockets.isPaused = true
            listener.sockets.defersAdmission = true
        }
    }

    /// The longest life of a connection while the gateway is closed. Its requests may wait for a disk that hangs.
    private static let timeoutWhileClosed = TimeAmount.seconds(2)
    /// The time in which a rejected client can learn the reason.
    private static let rejectionTimeout = TimeAmount.seconds(2)

    /// The threads of each gateway, by its name and their number. So it delays neither heartbeats nor another gateway.
    ///
    /// They end with the process. A task of a gateway can outlive its connection and the node, and then still passes
    /// its result to the event loop.
    private static let threads = Mutex<[String: [Int: MultiThreadedEventLoopGroup]]>([:])

    private let gateway: any Gateway
    private let options: Options
    private let eventLoops: MultiThreadedEventLoopGroup
    private let listener: Listener
    private let audit: AuditLog
    private let hasListened = Atomic<Bool>(false)
    private let isOpen = Atomic<Bool>(true)
    private let roles: Mutex<GatewayRoles>
    /// The warning for the status, from a failed reload of the credentials until one succeeds.
    private let reloadProblem = Mutex<RaftProblem?>(nil)

    /// Creates a server with four threads and without TLS, for tests of a gateway.
    /// - Parameters:
    ///   - address: A Unix socket, or a TCP port of the loopback interface, such as `tcp:127.0.0.1:7300`.
    ///   - role: The role of all clients. On TCP, these are all users of the host.
    /// - Throws: `TransportError` if the address is not valid.
    public convenience init(
        _ gateway: any Gateway, listeningOn address: String, role: ClientRole = .operate
    ) throws(TransportError) {
        var options = Options(name: "\(type(of: gateway))", addresses: [try RaftAddress(address)])
        options.listener.roleWithoutTLS = role
        self.init(gateway, options)
    }

    init(_ gateway: any Gateway, _ options: Options) {
        var options = options
        options.listener.sockets.applicationProtocols = ApplicationProtocols(gateway.applicationProtocols)
        roles = Mutex(options.roles)
        audit = AuditLog(tracer: options.listener.sockets.tracer)
        self.gateway = gateway
        self.options = options
        eventLoops = Self.threads.withLock { [name = options.name, count = options.threads] threads in
            let group = threads[name]?[count] ?? MultiThreadedEventLoopGroup(numberOfThreads: count)
            threads[name, default: [:]][count] = group
            return group
        }
        listener = Listener(options.listener, on: eventLoops)
    }

    /// Opens the sockets, unless this was done before. Clients wait until `run` is called.
    /// - Throws: `TransportError` with one line that says what to do.
    func listen() async throws {
        guard !hasListened.exchange(true, ordering: .relaxed) else { return }
        let protocols = gateway.applicationProtocols
        if let name = protocols.first(where: { !(1...255).contains($0.utf8.count) }) {
            throw TransportError(
                "gateway \(options.name) has the application protocol “\(name)”: use a name of 1 to 255 bytes")
        }
        try await listener.listen(on: options.addresses, inherited: options.inherited) { try self.configure($0) }
    }

    private func configure(_ connection: Listener.Connection) throws {
        let channel = connection.channel
        let decision = roles.withLock { $0 }.decide(on: connection)
        let handler = GatewayConnection(connection, decision: decision, admit: options.listener.sockets.admit)
        try channel.pipeline.syncOperations.addHandler(handler)
        do {
            let meter = options.meters.addConnection(channel)
            func guardAgainstWebPages() throws {
                let webPages = WebPageGuard { connection.logRejection($0) }
                try channel.pipeline.syncOperations.addHandler(webPages, position: .before(handler))
            }
            var client: GatewayClient
            switch decision {
            case .admit(let role):
                client = GatewayClient(role: role, applicationProtocol: connection.applicationProtocol)
            case .reject(let reason):
                if let gateway = gateway as? any AuthenticatingGateway, gateway.hasCredentials, connection.isAnonymous {
                    try guardAgainstWebPages()
                    guard isOpen.load(ordering: .sequentiallyConsistent) else {
                        handler.close(after: Self.timeoutWhileClosed)
                        return try channel.pipeline.syncOperations.addHandler(RejectionHandler.unavailable)
                    }
                    return try gateway.configureWithoutRole(
                        channel, meter: meter, audit: audit.forClient(of: connection))
                }
                connection.logRejection(becauseClient: reason)
                handler.close(after: Self.rejectionTimeout)
                return try gateway.configureForRejection(channel, reason: "this client \(reason)", meter: meter)
            }
            client.meter = meter
            client.audit = audit.forClient(of: connection)
            if case .certified(let name, _, _) = connection.tlsClient { client.commonName = name }
            try guardAgainstWebPages()
            guard isOpen.load(ordering: .sequentiallyConsistent) else {
                handler.close(after: Self.timeoutWhileClosed)
                return try gateway.configureWhileClosed(channel, for: client)
            }
            try gateway.configure(channel, for: client)
        } catch {
            handler.reject("\(error)".onOneLine)
        }
    }

    /// Replaces the roles, and closes each connection whose client has another role now.
    func setRoles(_ new: GatewayRoles) {
        guard roles.withLock({ exchange(&$0, with: new) }) != new else { return }
        let event = GatewayConnection.RolesChanged(roles: new)
        for channel in listener.channels { channel.pipeline.fireUserInboundEventTriggered(event) }
    }

    /// Has a gateway with credentials of its own read them again, and tells its connections.
    func reloadCredentials() throws {
        guard let gateway = gateway as? any AuthenticatingGateway else { return }
        let result = Result { try gateway.reloadCredentials() }
        // A reload that fails may have revoked credentials too.
        for channel in listener.channels { channel.pipeline.fireUserInboundEventTriggered(CredentialsReloadedEvent()) }
        var problem: RaftProblem?
        if case .failure(let error) = result {
            problem = RaftProblem(
                "the reload of its credentials has failed: \(error)", advice: "correct the credentials, and reload")
        }
        reloadProblem.withLock { $0 = problem }
        try result.get()
    }

    /// Serves clients, and runs the gateway's work in the background.
    /// - Throws: `TransportError` if it cannot listen, or the error of ``Gateway/run()``.
    public func run() async throws {
        try await listen()
        try await withThrowingTaskGroup(of: Bool.self) { group in
            group.addTask {
                // Work that fails during shutdown must not abort in-flight requests.
                do { try await self.gateway.run() } catch { if !Task.isShuttingDownGracefully { throw error } }
                return false
            }
            group.addTask {
                await self.serve()
                return true
            }
            for try await hasServed in group where hasServed { break }
            group.cancelAll()
        }
    }

    private func serve() async {
        listener.resume()
        // This throws if the task is cancelled, which also means that the server should stop.
        try? await gracefulShutdown()
        await listener.stopListening()
        await withTaskCancellationHandler {
            // The future never fails.
            try? await listener.drain(on: eventLoops.any()).get()
        } onCancel: {
            listener.closeAll()
        }
    }

    /// Closes the sockets of a server that may never have run. Idempotent.
    func stopListening() async { await listener.stopListening() }
}

extension Listener.Connection {
    /// Whether the client has shown no certificate, not even an invalid one.
    fileprivate var isAnonymous: Bool {
        switch tlsClient {
        case nil, .anonymous: true
        case .rejected, .certified: false
        }
    }
}

extension GatewayServer: ProblemReporter {
    /// The gateway's own problems, and warnings of a failed reload and of 90 % of its connection limit.
    public var problems: [RaftProblem] {
        let failed = reloadProblem.withLock { $0 }.map { [$0] } ?? []
        let own = failed + ((gateway as? any ProblemReporter)?.problems ?? [])
        let (used, limit) = listener.slots
        guard used >= limit - limit / 10 else { return own }
        let crowded = RaftProblem(
            "\(used) of \(limit) connections are in use" + (used >= limit ? ", so new clients are rejected" : ""),
            advice: "close idle clients, or raise gateways.\(options.name).maximumConnections and the limit of open "
                + "files")
        return [crowded] + own
    }
}

extension GatewayServer: GatewayUnderTest {
    package func useTracer(_ tracer: RaftTracer) { options.meters.useTracer(tracer) }

    package var callCounts: (all: UInt64, failed: UInt64) {
        let counts = options.meters.counts.values
        return (counts.map(\.calls).reduce(0, &+), counts.flatMap(\.errors.values).reduce(0, &+))
    }

    package func setOpen(_ isOpen: Bool) {
        // Probes prefer HTTP/2 if TLS offers it, and would then get no answer.
        let protocols = gateway.applicationProtocols.filter { isOpen || $0 == "http/1.1" }
        options.listener.sockets.applicationProtocols?.names = protocols
        self.isOpen.store(isOpen, ordering: .sequentiallyConsistent)
        guard !isOpen else { return }
        let event = GatewayConnection.GatewayClosed(timeout: Self.timeoutWhileClosed)
        for channel in listener.channels { channel.pipeline.fireUserInboundEventTriggered(event) }
    }
}
