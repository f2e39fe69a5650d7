import NIOCore
import NIOPosix
import RaftCore
import RaftMembership
import RaftNetwork
import RaftTracing

/// Unix domain sockets and TCP: the built-in ``ChannelProvider``.
struct SocketChannels: ChannelProvider {
    private typealias Initializer = @Sendable (any Channel) -> EventLoopFuture<Void>

    private let options: UnixTransportOptions
    /// The certificates for TCP. Nil if it is unencrypted, or not allowed.
    let certificates: Certificates?
    private let trace: TransportTrace
    private let queue: EventLoopQueue
    private let resolver: HostResolver

    /// - Parameter queue: A queue of the event loop that the channels use, which is stopped before the event loop shuts
    ///   down.
    init(
        options: UnixTransportOptions, tracer: RaftTracer, queue: EventLoopQueue,
        resolver: HostResolver = HostResolver()
    ) {
        self.options = options
        certificates = options.allowInsecureTCP ? nil : options.certificates
        trace = TransportTrace(tracer: tracer)
        self.queue = queue
        self.resolver = resolver
    }

    func check(_ address: String) throws {
        let address = try RaftAddress(address)
        let isTCPAllowed = options.allowInsecureTCP || certificates != nil
        if let rejection = InternetAddress.rejection(of: address, isTCPAllowed: isTCPAllowed) { throw rejection }
    }

    /// Throws if the certificate is not the one of this node, which the other members expect.
    func checkCertificate(of identity: NodeIdentity) throws(TransportError) {
        try certificates?.require(.member(identity.member.id, cluster: identity.clusterName))
    }

    func listen(
        on address: String, eventLoop: any EventLoop,
        initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
    ) async throws -> any Channel {
        let address = try RaftAddress(address)
        var listener = SocketListener.Options()
        listener.tcp = .failover
        listener.throttlesUntilHello = true
        listener.isFairAmongHosts = true
        listener.allowInsecureTCP = options.allowInsecureTCP
        listener.certificates = certificates
        listener.maximumConnections = options.connections.maximumConnections
        listener.allowedUserIDs = options.allowedUserIDs
        listener.tracer = trace.tracer
        listener.fileMode = options.socketFileMode
        listener.inheritedDescriptor = options.inheritedDescriptors[address]
        return try await SocketListener.listen(
            on: address, eventLoops: eventLoop, options: listener, rejected: trace.rejectedConnection,
            initializer: initializer
        ).channel
    }

    func connect(
        to address: String, eventLoop: any EventLoop,
        initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>,
        failed: @escaping @Sendable (any Error) -> Void
    ) {
        do {
            let address = try RaftAddress(address)
            if let target = UnixSocketAddress(address) {
                return try connect(to: target, eventLoop: eventLoop, initializer: initializer).whenFailure(failed)
            }
            guard case .tcp(let host, let port) = address.kind else { return }
            if let target = try? SocketAddress(ipAddress: host, port: Int(port)) {
                return connect(to: target, eventLoop: eventLoop, initializer: initializer).whenFailure(failed)
            }
            resolver.resolve(host, port: port) { [self] result in
                // The event loop may have shut down during the look-up.
                queue.execute {
                    switch result {
                    // In another order each time: the name may stand for several nodes, of which the peer is one.
                    case .success(let targets):
                        connect(
                            to: targets.shuffled()[...], eventLoop: eventLoop, initializer: initializer, failed: failed)
                    case .failure(let error): failed(error)
                    }
                }
            }
        } catch {
            failed(error)
        }
    }

    /// Looks up the IP addresses of a host name. Passes on other addresses, and names that are not found, unchanged.
    /// - Parameter done: Called on the event loop, with at least one address.
    func lookUp(_ address: String, done: @escaping @Sendable ([String]) -> Void) {
        guard let name = try? RaftAddress(address), case .tcp(let host, let port) = name.kind,
            (try? SocketAddress(ipAddress: host, port: Int(port))) == nil
        else { return done([address]) }
        resolver.resolve(host, port: port) { [queue] result in
            let hosts = (try? result.get())?.compactMap(\.ipAddress) ?? []
            queue.execute { done(hosts.isEmpty ? [address] : hosts.map { "\(name.with(host: $0))" }) }
        }
    }

    private func connect(
        to target: UnixSocketAddress, eventLoop: any EventLoop, initializer: @escaping Initializer
    ) throws -> EventLoopFuture<any Channel> {
        let allowed = options.allowedUserIDs
        return ClientBootstrap(group: eventLoop)
            .channelInitializer { channel in
                // Rule N3 holds for the process that listens too: other users may write to the directory.
                PeerCredentials.of(channel).flatMap { credentials in
                    if credentials.isAllowed(allowedUserIDs: allowed) { return initializer(channel) }
                    return channel.eventLoop.makeFailedFuture(
                        TransportError("it belongs to user \(credentials.userID), who is not allowed"))
                }
            }
            .withConnectedSocket(try target.connect())
    }

    /// Tries the addresses of a host name, one after the other.
    /// - Parameter failure: The errors of the earlier addresses.
    private func connect(
        to targets: ArraySlice<SocketAddress>, after failure: ConnectFailure = ConnectFailure(),
        eventLoop: any EventLoop, initializer: @escaping Initializer, failed: @escaping @Sendable (any Error) -> Void
    ) {
        guard let target = targets.first else { return failed(failure) }
        connect(to: target, eventLoop: eventLoop, initializer: initializer).whenFailure { error in
            var failure = failure
            failure.add(error, at: target)
            connect(
                to: targets.dropFirst(), after: failure, eventLoop: eventLoop, initializer: initializer, failed: failed)
        }
    }

    private func connect(
        to target: SocketAddress, eventLoop: any EventLoop, initializer: @escaping Initializer
    ) -> EventLoopFuture<any Channel> {
        ClientBootstrap(group: eventLoop).connectTimeout(TimeAmount(options.connectTimeout))
            .channelInitializer { [certificates] channel in
                TCPOptions.failover.apply(to: channel).flatMapThrowing { try certificates?.secureClient(channel) }
                    .flatMap { _ in initializer(channel) }
            }
            .connect(to: target)
    }
}
