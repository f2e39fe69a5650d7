package import NIOCore
package import RaftCore
import RaftTracing
import Synchronization

/// The part of a server that does not depend on its protocol: the sockets, TLS, the limit of connections, the log of
/// rejections, and the drain. The client protocol, the HTTP for operators and each gateway have one.
///
/// It gives each connection to a closure as soon as it knows who the client is. Its own handlers have then left the
/// pipeline, so it costs nothing for each request. The closure's handlers can get two user events:
/// `ChannelShouldQuiesceEvent` from ``drain(on:)``, and ``CertificateEvent/replaced(closesIn:)``.
///
/// May be used from any thread.
package final class Listener: Sendable {
    /// Adds the handlers of a protocol to an active channel, so they get no `channelActive`. Called on the event loop
    /// of the channel. An error rejects the client.
    package typealias Serve = @Sendable (Connection) throws -> Void

    package struct Options: Sendable {
        /// The clients in the log, such as “a client” and “clients”.
        package var names: (one: String, many: String)
        /// The action for a connection above `sockets.maximumConnections`.
        package var overflow: Overflow
        /// The permissions, the certificates, and the first limit of connections. By default, TLS admits each
        /// certificate of the cluster.
        package var sockets = SocketListener.Options()
        /// The role of clients on connections without TLS.
        package var roleWithoutTLS = ClientRole.operate
        /// Called for each rejection, also for those that are not logged.
        package var onRejection: @Sendable () -> Void = {}

        package init(names: (one: String, many: String), overflow: Overflow) {
            self.names = names
            self.overflow = overflow
            sockets.admit = { _ in nil }
        }
    }

    package enum Overflow: Sendable {
        /// Closes the new connection, and logs the advice.
        case reject(advice: String)
        /// Closes the oldest connection that has not called ``Connection/protectFromEviction()``; silent ones first.
        case evictOldest
    }

    private struct Entry {
        let channel: any Channel
        /// The position in the order of arrival; nil if the connection must not be evicted.
        var evictionOrder: UInt64?
        /// Whether no byte has arrived yet. Kept only by a listener that evicts.
        var isSilent = true
    }

    private struct State {
        var sockets: [ListeningSocket] = []
        /// The open connections by their channel, including those in the TLS handshake.
        var connections: [ObjectIdentifier: Entry] = [:]
        var maximumConnections: Int
        var arrivals: UInt64 = 0
        var rejections = RejectionLogLimit()
        var isDraining = false
        /// The promises to fulfil when no connection is left.
        var drains: [EventLoopPromise<Void>] = []
    }

    let options: Options
    private let eventLoops: any EventLoopGroup
    private let state: Mutex<State>

    /// Creates a listener without sockets.
    /// - Parameter eventLoops: One event loop, or a group whose loops get the connections round robin.
    package init(_ options: Options, on eventLoops: any EventLoopGroup) {
        self.options = options
        self.eventLoops = eventLoops
        state = Mutex(State(maximumConnections: options.sockets.maximumConnections))
    }

    // MARK: Sockets

    /// Listens on all addresses.
    /// - Parameter inherited: Sockets that another process (systemd) has bound, by address.
    /// - Returns: The addresses. A port 0 is replaced by the port that the kernel chose.
    /// - Throws: `TransportError` with one line that says what to do. It then does not listen on any address.
    @discardableResult
    package func listen(
        on addresses: [RaftAddress], inherited: [RaftAddress: CInt] = [:], serve: @escaping Serve
    ) async throws -> [RaftAddress] {
        do {
            for address in addresses { try await listen(on: address, descriptor: inherited[address], serve: serve) }
        } catch {
            await stopListening()
            throw error
        }
        return state.withLock { $0.sockets.map(\.address) }
    }

    private func listen(on address: RaftAddress, descriptor: CInt?, serve: @escaping Serve) async throws {
        var socketOptions = options.sockets
        socketOptions.inheritedDescriptor = descriptor
        let name = "\(address)"
        let hasTLS = socketOptions.certificates(for: address) != nil
        let socket = try await SocketListener.listen(
            on: address, eventLoops: eventLoops, options: socketOptions,
            rejected: { self.logRejection($0, from: $1, at: name) },
            initializer: { channel in
                channel.eventLoop.makeCompletedFuture {
                    try self.accept(channel, at: name, hasTLS: hasTLS, serve: serve)
                }
            })
        state.withLock { $0.sockets.append(socket) }
        socketOptions.tracer.info(
            .listenerStarted, "\(options.names.many) are served at \(socket.address)",
            fields: [.address("\(socket.address)")])
    }

    /// Begins to accept connections, if the sockets were opened with the option `isPaused`.
    package func resume() {
        // This fails only for a socket that is closed.
        for socket in state.withLock({ $0.sockets }) { _ = socket.channel.setOption(.autoRead, value: true) }
    }

    /// Closes the sockets. Accepted connections stay open. Idempotent.
    package func stopListening() async {
        for socket in state.withLock({ exchange(&$0.sockets, with: []) }) { await socket.close() }
    }

    // MARK: Connections

    /// The channels of all open connections.
    package var channels: [any Channel] { state.withLock { $0.connections.values.map(\.channel) } }

    /// The number of open connections, and their limit.
    package var slots: (used: Int, limit: Int) { state.withLock { ($0.connections.count, $0.maximumConnections) } }

    /// Changes the limit of connections. Open connections stay.
    package func setMaximumConnections(_ count: Int) { state.withLock { $0.maximumConnections = count } }

    /// Takes over a channel that is not active yet, as a socket of this listener does. Call it on its event loop.
    /// - Parameter hasTLS: Whether the pipeline has the handlers of a ``TLSListener``.
    /// - Throws: An error if there is no slot for the connection. The caller must close it.
    package func accept(_ channel: any Channel, at address: String, hasTLS: Bool, serve: @escaping Serve) throws {
        let admission = state.withLock { state in
            let admission = self.admission(in: &state)
            if case .admitted = admission { insert(channel, into: &state) }
            return admission
        }
        switch admission {
        case .draining: throw ChannelError.ioOnClosedChannel
        case .full(let reason):
            Connection(channel: channel, address: address, listener: self).logRejection(reason)
            throw TransportError(reason)
        case .admitted(let evicted): evicted?.closeSocket()
        }
        removeWhenClosed(channel)
        if case .evictOldest = options.overflow {
            let handler = FirstBytesHandler { channel in
                self.state.withLock { $0.connections[ObjectIdentifier(channel)]?.isSilent = false }
            }
            try channel.pipeline.syncOperations.addHandler(handler, position: .first)
        }
        let connection = Connection(channel: channel, address: address, listener: self)
        try channel.pipeline.syncOperations.addHandler(ClientIdentifier(connection, hasTLS: hasTLS, serve: serve))
    }

    /// Takes over an active channel that another part of the node has accepted, and whose number that part limits.
    package func adopt(_ channel: any Channel, at address: String, of owner: CertifiedIdentity) -> Connection {
        state.withLock { insert(channel, into: &$0) }
        removeWhenClosed(channel)
        return Connection(channel: channel, address: address, listener: self, owner: owner, role: owner.role)
    }

    private enum Admission {
        case admitted(evicted: (any Channel)?)
        case full(reason: String)
        case draining
    }

    /// Finds a slot for another connection. An evicted connection loses its slot at once.
    private func admission(in state: inout State) -> Admission {
        guard !state.isDraining else { return .draining }
        guard state.connections.count >= state.maximumConnections else { return .admitted(evicted: nil) }
        let problem = "\(state.connections.count) clients are connected already"
        if case .reject(let advice) = options.overflow { return .full(reason: "\(problem): \(advice)") }
        let candidates = state.connections.compactMap { id, entry in
            entry.evictionOrder.map { (id: id, order: $0, isSilent: entry.isSilent) }
        }.sorted { $0.order < $1.order }
        guard let index = candidates.indexToEvict(isSilent: { $0.isSilent }) else {
            return .full(reason: "\(problem): retry later")
        }
        return .admitted(evicted: state.connections.removeValue(forKey: candidates[index].id)?.channel)
    }

    private func insert(_ channel: any Channel, into state: inout State) {
        state.arrivals += 1
        state.connections[ObjectIdentifier(channel)] = Entry(channel: channel, evictionOrder: state.arrivals)
    }

    private func removeWhenClosed(_ channel: any Channel) {
        channel.closeFuture.whenComplete { _ in
            self.state.withLock { $0.connections[ObjectIdentifier(channel)] = nil }
            self.finishDrainsIfEmpty()
        }
    }

    func protectFromEviction(_ channel: any Channel) {
        state.withLock { $0.connections[ObjectIdentifier(channel)]?.evictionOrder = nil }
    }

    /// Logs why a client was rejected, unless too many were in this minute.
    /// - Parameter sender: The IP address of the client, which `reason` names already.
    func logRejection(_ reason: String, from sender: String?, at address: String) {
        options.onRejection()
        guard let unlogged = state.withLock({ $0.rejections.next(reason, from: sender) }) else { return }
        options.sockets.tracer.event(
            .clientRejected, "\(options.names.one) was rejected: \(reason)",
            fields: [.address(address), .reason(reason)] + (unlogged > 0 ? [.count(unlogged)] : []))
    }

    // MARK: The end

    /// Rejects new connections, and asks the open ones to finish their requests and to close.
    /// - Returns: A future on `eventLoop` that succeeds when all are closed. ``closeAll()`` ends the wait.
    package func drain(on eventLoop: any EventLoop) -> EventLoopFuture<Void> {
        let promise = eventLoop.makePromise(of: Void.self)
        state.withLock { state in
            state.isDraining = true
            state.drains.append(promise)
        }
        for channel in channels { channel.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent()) }
        finishDrainsIfEmpty()
        return promise.futureResult
    }

    /// Rejects new connections, and closes the open ones at once.
    package func closeAll() {
        state.withLock { $0.isDraining = true }
        for channel in channels { channel.closeSocket() }
    }

    private func finishDrainsIfEmpty() {
        let drains = state.withLock { $0.connections.isEmpty ? exchange(&$0.drains, with: []) : [] }
        for promise in drains { promise.succeed() }
    }
}
