import NIOCore
package import RaftCore
import RaftNetwork

/// The way of a request to a node. Each route has a connection of its own.
struct ClientRoute: Hashable {
    var address: RaftAddress
    /// Whether the node passes the request on to the leader, instead of naming the leader (rule W11).
    var isRelayed = false
}

/// The connections of a client, and the presumed route to the leader. Use it only on its event loop.
final class ClientRouter {
    private enum Link {
        case connecting([(Result<ClientConnection, RaftError>) -> Void])
        case open(ClientConnection)
    }

    /// The maximum number of connections to leaders that are not among the endpoints.
    private static let maximumLearned = 16
    private static let searchPauses = TimeAmount.seconds(1)...TimeAmount.seconds(64)

    let endpoints: ClientEndpoints
    let options: RaftClientOptions
    let eventLoop: any EventLoop
    let timers: SharedTimers
    let streams = OpenStreams()
    /// The name of the only cluster that gets requests; nil until the first handshake, unless the user has given it.
    private(set) var clusterName: String?
    /// The certificates for connections over TCP, or why they cannot be used. Nil for plaintext.
    private let certificates: Result<Certificates, RaftError>?
    private var links: [ClientRoute: Link] = [:]
    private var operations: [UInt64: ClientOperation] = [:]
    /// The route on which the leader has answered last.
    private var leader: ClientRoute?
    /// The time when a call looks for a direct route again while `leader` is relayed, and the backoff after that.
    private var nextSearch = NIODeadline.distantPast
    private var searchPause = ClientRouter.searchPauses.lowerBound
    private var isClosed = false
    /// The routes to the nodes that have offered backups.
    private var backups: [BackupID: ClientRoute] = [:]
    private static let maximumBackups = 16

    init(
        endpoints: [RaftAddress], options: RaftClientOptions, certificates: Result<Certificates, RaftError>?,
        resolver: HostResolver, eventLoop: any EventLoop
    ) {
        self.endpoints = ClientEndpoints(endpoints, resolver: resolver, eventLoop: eventLoop)
        self.options = options
        self.certificates = certificates
        self.eventLoop = eventLoop
        timers = SharedTimers(on: eventLoop)
        clusterName = options.clusterName
    }

    // MARK: Operations

    /// - Parameter isLimited: Whether the call fails if `maximumOperations` others are in flight.
    func start(
        _ id: UInt64, _ request: ClientRequest, timeout: Duration? = nil, isLimited: Bool = true,
        answeredBy: ((ClientConnection, ClientRoute) -> Void)? = nil,
        completion: @escaping ClientConnection.Completion
    ) {
        guard !isClosed else { return completion(.failure(.clientClosed)) }
        guard !isLimited || operations.count < options.maximumOperations else {
            let message = "\(operations.count) calls have no answer yet: wait before making more"
            return completion(.failure(RaftError(.overloaded, message)))
        }
        let operation = ClientOperation(request, router: self, timeout: timeout ?? options.timeout) {
            [weak self] result in
            self?.operations[id] = nil
            completion(result)
        }
        operation.answeredBy = answeredBy
        operations[id] = operation
        operation.start()
    }

    func cancel(_ id: UInt64) { operations[id]?.giveUp(.cancelled, "the call was cancelled") }

    func close() {
        isClosed = true
        endpoints.close()
        streams.close()
        for operation in operations.sorted(by: { $0.key < $1.key }) {
            operation.value.giveUp(.closed, "the client was closed")
        }
        let links = links.values
        self.links = [:]
        for case .open(let connection) in links { connection.close() }
    }

    // MARK: Where to go

    /// Returns the route on which `request` is tried first.
    func target(for request: ClientRequest) -> ClientRoute {
        if case .backupChunk(let backup, _, _) = request.kind, let route = backups[backup] { return route }
        guard options.followsLeader, request.wantsLeader, let leader else {
            return ClientRoute(address: endpoints.current)
        }
        guard leader.isRelayed, eventLoop.now >= nextSearch else { return leader }
        // This call finds out whether the leader can be reached by now. The others continue through the member.
        planSearch()
        return ClientRoute(address: leader.address)
    }

    /// Returns the error for a node of another cluster, or nil. The first node that it sees sets the name.
    ///
    /// It does not compare identities, because a client continues after a restore, which makes a new one.
    func checkCluster(of server: ServerHello, at address: RaftAddress) -> RaftError? {
        let expected = clusterName ?? server.clusterName
        clusterName = expected
        guard server.clusterName != expected else { return nil }
        return .wrongCluster(server.clusterName, at: address, expected: expected)
    }

    private func planSearch() {
        nextSearch = eventLoop.now + searchPause
        searchPause = min(searchPause * 2, Self.searchPauses.upperBound)
    }

    /// Makes the next call go to another node than the one at the end of `route`.
    func avoid(_ route: ClientRoute) {
        forgetLeader(at: route)
        endpoints.skipEndpoint(route.address)
        endpoints.lookUpNames()
        // The address may be that of a load balancer, where a new connection leads to another node.
        if case .open(let connection) = links[route], eventLoop.now - connection.lastSuccess >= .seconds(1) {
            connection.retire()
        }
    }

    /// Forgets the route to the leader if it is this one.
    func forgetLeader(at route: ClientRoute) {
        if leader == route { leader = nil }
    }

    /// Stores the route to the only node that has this backup.
    func offered(_ backup: BackupID, at route: ClientRoute) {
        if backups.count >= Self.maximumBackups { backups = [:] }
        backups[backup] = route
    }

    /// Stores the route on which the leader has answered. A direct route replaces a relayed one.
    func confirmed(_ route: ClientRoute) {
        guard leader == nil || leader?.isRelayed == true && !route.isRelayed else { return }
        leader = route
        searchPause = Self.searchPauses.lowerBound
        planSearch()
    }

    // MARK: Connections

    /// Passes the connection of `route` to the callback. Opens one if needed.
    func connection(to route: ClientRoute, completion: @escaping (Result<ClientConnection, RaftError>) -> Void) {
        switch links[route] {
        case .open(let connection) where connection.isOpen:
            return completion(.success(connection))
        case .connecting(let waiters):
            links[route] = .connecting(waiters + [completion])
            return
        default:
            break
        }
        var secured: Certificates?
        if case .tcp = route.address.kind {
            do { secured = try certificates?.get() } catch { return completion(.failure(error)) }
        }
        closeLearned()
        links[route] = .connecting([completion])
        endpoints.lookUpNames()
        var connectionOptions = options.connection
        connectionOptions.allowsRelay = route.isRelayed
        ClientConnection.connect(
            to: route.address, on: eventLoop, options: connectionOptions, certificates: secured
        ) { [weak self] result in
            if let self { return connected(route, result) }
            if case .success(let connection) = result { connection.close() }
        }
    }

    private func connected(_ route: ClientRoute, _ result: Result<ClientConnection, RaftError>) {
        guard case .connecting(let waiters) = links[route] else {
            if case .success(let connection) = result { connection.close() }
            return
        }
        links[route] = nil
        if case .success(let connection) = result {
            links[route] = .open(connection)
            connection.onEnd = { [weak self, weak connection] _ in
                guard let self, case .open(let current) = links[route], current === connection else { return }
                links[route] = nil
            }
        }
        for waiter in waiters { waiter(result) }
    }

    /// Closes connections to former leaders before a new one is opened. A node that names ever new leaders can then not
    /// make this client collect sockets.
    private func closeLearned() {
        guard links.count >= 2 * endpoints.all.count + Self.maximumLearned else { return }
        for (route, link) in links where !endpoints.contains(route.address) {
            guard case .open(let connection) = link, connection.inFlight == 0 else { continue }
            links[route] = nil
            connection.close()
        }
    }
}

extension RaftError {
    /// Creates the error for an address that leads to another cluster.
    package static func wrongCluster(_ name: String, at address: RaftAddress, expected: String) -> RaftError {
        RaftError(.wrongCluster, "\(address) belongs to cluster '\(name)', not '\(expected)': correct the endpoints")
    }
}
