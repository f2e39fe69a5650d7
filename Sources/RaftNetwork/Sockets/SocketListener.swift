package import NIOCore
import NIOPosix
package import RaftCore
import RaftPlatform
package import RaftTracing

/// Opens listening sockets, for members and for clients.
package enum SocketListener {
    package struct Options: Sendable {
        /// Whether TCP is unencrypted, which proves no identity (rule N3).
        package var allowInsecureTCP = false
        /// The certificates for TCP. Without them, TCP needs `allowInsecureTCP`.
        package var certificates: Certificates?
        /// Whether TCP on the loopback interface is unencrypted if there are no certificates.
        package var allowsLoopback = false
        /// The protocols that TLS offers with ALPN, each of 1 to 255 bytes. The channel gets `NegotiatedProtocol`.
        package var applicationProtocols: ApplicationProtocols?
        /// Whether TLS asks for certificates. The channel of a process without one gets `TLSClient.anonymous`.
        package var clientCertificates = ClientCertificates.required
        /// Whether the protocol decides on each client that completes the handshake. The channel gets a `TLSClient`.
        package var defersAdmission = false
        /// Whether a TCP connection waits in the kernel until its first bytes arrive, for some seconds at most. It
        /// then needs no slot while it is silent. Only for protocols in which the client speaks first.
        package var waitsForFirstBytes = false
        /// Whether a connection is throttled, also without TLS, until the protocol reports its hello to
        /// ``HandshakeThrottle``. For the ports on the driver's event loop (rule P6).
        package var throttlesUntilHello = false
        /// Whether the handshakes of different hosts are served round robin, and accepting does not wait for them. Only
        /// for a port with few rightful connections, because a burst of them could then evict its own first ones.
        package var isFairAmongHosts = false
        /// The timeouts of accepted TCP connections.
        package var tcp = TCPOptions.client
        /// Whether connections wait in the kernel until `Listener.resume()`.
        package var isPaused = false
        /// Returns why the owner of a certificate may not connect, such as “it needs the role write”, or nil. The
        /// certificate is valid, and of the same cluster. By default, only members may connect. The channel gets
        /// `CertificateEvent.verified` too.
        package var admit: @Sendable (CertifiedIdentity) -> String? = {
            $0.isMember ? nil : "only members may connect here"
        }
        /// The number of connections that the initializer accepts.
        ///
        /// TLS may not have begun yet on a quarter of them. So processes without a certificate cannot take them all,
        /// even if there are several addresses.
        package var maximumConnections = 1024
        /// The users, beside this process's own and root, whose processes may connect to a Unix domain socket (rule
        /// N3).
        package var allowedUserIDs: [UInt32] = []
        /// The mode of a socket file.
        package var fileMode: UInt32 = 0o600
        /// A listening socket that a service manager has made for this process (systemd). Its file is left alone.
        package var inheritedDescriptor: CInt?
        /// The tracer for the warning that a socket file was removed.
        package var tracer = RaftTracer.silent

        package init() {}

        /// Returns the certificates for connections to `address`; nil if they are unencrypted.
        func certificates(for address: RaftAddress) -> Certificates? {
            guard case .tcp = address.kind, !allowInsecureTCP else { return nil }
            return certificates
        }
    }

    /// The number of connections that wait to be accepted. Large, because a socket of a service manager also collects
    /// them while the node restarts.
    private static let backlog: CInt = 4096
    /// The number of waiting steps at which a host's new connections are closed, because accepting does not wait for
    /// them. It is well below the limit of handshakes, so that a host's new connections do not evict its old ones.
    private static let maximumStepsOfHost = 64

    /// Listens on `address`.
    ///
    /// - Parameters:
    ///   - eventLoops: One event loop, or a group whose loops get the connections round robin.
    ///   - rejected: Receives the reason, in one line, when a process may not connect or not continue, for example
    ///     because of its certificate, and its IP address. Called on the event loop of the connection.
    ///   - initializer: Prepares each accepted channel.
    /// - Throws: `TransportError`, one line that says what to do.
    package static func listen(
        on address: RaftAddress, eventLoops: any EventLoopGroup, options: Options,
        rejected: @escaping @Sendable (_ reason: String, _ sender: String?) -> Void,
        initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
    ) async throws -> ListeningSocket {
        let isTCPAllowed =
            options.allowInsecureTCP || options.certificates != nil || options.allowsLoopback && address.isLoopback
        if let rejection = InternetAddress.rejection(of: address, isTCPAllowed: isTCPAllowed) { throw rejection }
        let tls = options.certificates(for: address).map {
            TLSListener(
                $0, maximumHandshakes: min(256, max(1, options.maximumConnections / 4)),
                applicationProtocols: options.applicationProtocols, clientCertificates: options.clientCertificates,
                defersAdmission: options.defersAdmission, admit: options.admit, rejected: rejected)
        }
        let (descriptor, file) = try open(address, options)
        // Not left to NIO, which on an error does not give the descriptor back. An inherited socket is listened on
        // already.
        guard options.inheritedDescriptor != nil || RaftPlatform.listen(descriptor, Self.backlog) == 0 else {
            let error = SystemError.last()
            close(descriptor)
            if error.code == EADDRINUSE { throw InternetAddress.inUse(address) }
            throw TransportError("cannot listen on address \(address): \(error)")
        }
        let isUnix = UnixSocketAddress(address) != nil
        if options.waitsForFirstBytes, !isUnix { Platform.deferAccept(on: descriptor, seconds: 3) }
        let allowed = options.allowedUserIDs
        let throttled: HandshakeThrottle.Handshake? = options.throttlesUntilHello ? .hello : tls == nil ? nil : .tls
        @Sendable func throttle(_ channel: any Channel) throws {
            guard let throttled, let port = channel.parent else { return }
            let host = options.isFairAmongHosts ? channel.remoteAddress?.ipAddress : nil
            let queue = ConnectionScheduler.Queue(port: port, host: host, on: channel.eventLoop)
            if let host, queue.count >= Self.maximumStepsOfHost {
                let reason = "\(host) opens connections faster than they can be served"
                rejected(reason, host)
                throw TransportError(reason)
            }
            try channel.pipeline.syncOperations.addHandler(HandshakeThrottle(through: throttled, in: queue))
        }
        let acceptingLoop = eventLoops.next()
        @Sendable func accept(on descriptor: CInt, isPaused: Bool) -> EventLoopFuture<any Channel> {
            ServerBootstrap(group: acceptingLoop, childGroup: eventLoops).serverChannelOption(
                .backlog, value: Self.backlog
            )
            .serverChannelOption(.autoRead, value: !isPaused)
            .serverChannelInitializer { channel in
                // Pauses when the process has no descriptor left. Without it, the event loop would do nothing but
                // retry.
                channel.eventLoop.makeCompletedFuture {
                    let backoff = AcceptBackoffHandler { failure in
                        let error = SystemError(code: failure.errnoCode)
                        if error.isOutOfDescriptors { rejected("\(address) cannot accept it: \(error)", nil) }
                        return AcceptBackoffHandler.defaultBackoffProvider(error: failure)
                    }
                    try channel.pipeline.syncOperations.addHandler(backoff)
                    if throttled != nil { try channel.pipeline.syncOperations.addHandler(AcceptThrottle()) }
                }
            }
            .childChannelInitializer { channel in
                guard isUnix else {
                    return options.tcp.apply(to: channel).flatMapThrowing {
                        try throttle(channel)
                        try tls?.secure(channel)
                    }.flatMap { initializer(channel) }
                }
                channel.closeOnExec()
                return PeerCredentials.of(channel).flatMap { credentials in
                    if credentials.isAllowed(allowedUserIDs: allowed) {
                        return channel.eventLoop.makeCompletedFuture { try throttle(channel) }
                            .flatMap { initializer(channel) }
                    }
                    // Without the id of the process, so that repeated attempts of one program have the same text.
                    let reason = "a process of user \(credentials.userID) may not connect to \(address)"
                    rejected(reason, nil)
                    // NIO closes a channel whose initializer fails.
                    return channel.eventLoop.makeFailedFuture(TransportError(reason))
                }
            }
            .withBoundSocket(descriptor)
        }
        do {
            let channel = try await accept(on: descriptor, isPaused: options.isPaused).get()
            if let file {
                try await channel.pipeline.addHandler(file).get()
                restore(file, of: channel, options: options) { accept(on: $0, isPaused: false) }
            }
            return ListeningSocket(address: address.bound(by: channel), channel: channel)
        } catch {
            file?.remove()
            throw TransportError("cannot listen on address \(address): \(error)")
        }
    }

    /// Makes a socket file again whenever it was removed, until `channel` is closed. Without the file, existing
    /// connections still work, so the loss would show only when a peer restarts.
    private static func restore(
        _ file: SocketFile, of channel: any Channel, options: Options,
        accept: @escaping @Sendable (CInt) -> EventLoopFuture<any Channel>
    ) {
        let loop = channel.eventLoop
        let replacement = NIOLoopBoundBox<(any Channel)?>.makeEmptyBox(eventLoop: loop)
        let lastProblem = NIOLoopBoundBox<String?>.makeEmptyBox(eventLoop: loop)
        @Sendable func warn(_ outcome: String) {
            options.tracer.warning(
                .listenerRemoved, "another program removed the socket file \(file.path); \(outcome)",
                fields: [.address("unix:\(file.path)")])
        }
        let checks = loop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { _ in
            do {
                guard channel.isActive, let descriptor = try file.bindIfRemoved() else { return }
                lastProblem.value = nil
                accept(descriptor).whenSuccess { fresh in
                    replacement.value?.close(promise: nil)
                    replacement.value = fresh
                    if !channel.isActive { fresh.close(promise: nil) }
                    warn("it was created again: exclude this directory from cleanup jobs such as systemd-tmpfiles")
                }
            } catch {
                if lastProblem.value != "\(error)" { warn("no process can connect to it: \(error)") }
                lastProblem.value = "\(error)"
            }
        }
        channel.closeFuture.whenComplete { _ in
            checks.cancel()
            replacement.value?.close(promise: nil)
        }
    }

    private static func open(
        _ address: RaftAddress, _ options: Options
    ) throws(TransportError) -> (descriptor: CInt, file: SocketFile?) {
        if let inherited = options.inheritedDescriptor { return (inherited, nil) }
        switch address.kind {
        case .path(let path): return try SocketFile.bind(path, mode: mode_t(options.fileMode))
        case .abstract(let name): return (try bindAbstract(name, address), nil)
        case .tcp(let host, let port): return (try InternetAddress.bind(address, host: host, port: port), nil)
        }
    }

    private static func bindAbstract(_ name: String, _ address: RaftAddress) throws(TransportError) -> CInt {
        guard Platform.hasAbstractSockets else {
            throw TransportError("address \(address) is an abstract socket, which only Linux has: use unix:/path")
        }
        do throws(SystemError) {
            let target = UnixSocketAddress(name, isAbstract: true)
            let descriptor = try target.makeSocket()
            guard target.withSockAddr({ RaftPlatform.bind(descriptor, $0, $1) }) == 0 else {
                let error = SystemError.last()
                close(descriptor)
                throw error
            }
            return descriptor
        } catch {
            if error.code == EADDRINUSE { throw TransportError("address \(address) is in use by another process") }
            throw TransportError("cannot listen on address \(address): \(error)")
        }
    }
}

/// A socket on which this process listens.
package struct ListeningSocket: Sendable {
    /// The address, with the port that the system chose for port 0.
    package let address: RaftAddress
    package let channel: any Channel

    /// Stops listening and removes the socket file. Accepted connections stay open. Idempotent.
    package func close() async { await channel.closeCompletely() }
}

extension Channel {
    /// Closes this channel and waits until its handlers are done.
    package func closeCompletely() async {
        close(promise: nil)
        // Never fails.
        try? await closeFuture.get()
    }
}

extension RaftAddress {
    /// Returns this address with the port on which `channel` listens: for port 0 the system chooses one.
    package func bound(by channel: any Channel) -> RaftAddress {
        guard let port = channel.localAddress?.port.flatMap(UInt16.init(exactly:)) else { return self }
        return with(port: port)
    }
}
