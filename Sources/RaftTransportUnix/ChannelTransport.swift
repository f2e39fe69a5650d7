package import NIOCore
package import RaftCore
package import RaftMembership
package import RaftNetwork
import Synchronization

/// Carries envelopes between members over the connections that a ``ChannelProvider`` makes. <doc:WireFormat> describes
/// the bytes.
///
/// Each node connects to every peer of its list and sends on that connection. It reads what the peer sends on the
/// connection that the peer has made. So two nodes need not agree on one of two connections, and each reconnects by
/// itself. A node that does not have the other one in its list answers on the connection which that one has made: an
/// empty node does so when the leader adds it.
///
/// A connection is valid for the identities that both ends had in the handshake. When one of them changes, it is closed
/// and reopened. While one end has no cluster identity, a connection carries formation messages only (rule M9).
///
/// All work is done on the event loop of the environment, on which the driver runs too. The methods may be called from
/// any thread; called on the event loop, they take effect at once.
package final class ChannelTransport: Transport {
    private let provider: any ChannelProvider
    private let addresses: [String]
    private let environment: EventLoopEnvironment
    /// Takes the provider's answers to the event loop. It stops with the transport, because the event loop may shut
    /// down before the last answer, such as that of a look-up.
    let answers: EventLoopQueue
    private let trace: TransportTrace
    private let counters: TransportCounters
    private let connections: NIOLoopBoundBox<PeerConnections>
    private let listening = Mutex(Listening())
    package let longestReconnectPause: Duration
    package let supportsDiscovery: Bool
    /// Returns the problems of the provider, for the status. It does not block.
    package let problems: @Sendable () -> [RaftProblem]

    private struct Listening {
        var channels: [any Channel] = []
        var addresses: [String] = []
        var isShutDown = false
    }

    /// - Parameter answers: The queue that the provider uses too; nil if it uses none.
    init(
        context: TransportContext, provider: any ChannelProvider, listeningOn addresses: [String],
        options: ConnectionOptions, environment: EventLoopEnvironment, answers: EventLoopQueue? = nil
    ) {
        self.provider = provider
        self.addresses = addresses
        self.environment = environment
        longestReconnectPause = options.longestPause
        supportsDiscovery = options.supportsDiscovery
        problems = options.problems
        let trace = TransportTrace(tracer: context.tracer)
        let counters = TransportCounters()
        let answers = answers ?? EventLoopQueue(eventLoop: environment.eventLoop, owning: nil)
        self.answers = answers
        self.trace = trace
        self.counters = counters
        connections = .makeBoxSendingValue(
            PeerConnections(
                node: context.node, provider: provider, options: options, environment: environment, answers: answers,
                trace: trace, counters: counters, maximumMessageBytes: context.maximumMessageBytes),
            eventLoop: environment.eventLoop)
    }

    /// The addresses on which it listens, with the ports that the system chose. Empty before `start` and after
    /// `shutdown`.
    package var listeningAddresses: [String] { listening.withLock { $0.addresses } }

    /// The traffic so far. May be read from any thread; the numbers may be a moment old.
    package var statistics: TransportStatistics { counters.statistics }

    /// The certificates for TCP; nil if it is unencrypted, or if the connections come from another provider.
    package var certificates: Certificates? { (provider as? SocketChannels)?.certificates }

    package var counts: TransportStatistics? { statistics }

    /// Returns whether the cluster's name and the client addresses are short enough for a handshake.
    package static func fitsInHandshake(_ identity: NodeIdentity) -> Bool {
        Hello(identity: identity, expected: 0).encode().count + FrameLayout.minimumLength
            <= FrameLayout.maximumHandshakeLength
    }

    package func start(identity: NodeIdentity, receiver: any TransportReceiver) async throws {
        guard !addresses.isEmpty else {
            throw TransportError("the address to listen on is missing: other members could not reach this node")
        }
        guard Self.fitsInHandshake(identity) else {
            throw TransportError("the cluster's name and the client addresses exceed the handshake's limit of 4 KiB")
        }
        try (provider as? SocketChannels)?.checkCertificate(of: identity)
        onLoop { $0.start(identity: identity, receiver: receiver) }
        do {
            for address in addresses { try await listen(on: address) }
        } catch {
            await shutdown()
            throw error
        }
    }

    private func listen(on address: String) async throws(TransportError) {
        let handover = ChannelHandover(
            eventLoop: eventLoop,
            addHandler: { [connections] accepted in try connections.value.accept(accepted, on: address) },
            reportForeignLoop: { [trace] error in trace.rejectedConnection(error.message, from: nil) })
        let channel: any Channel
        do {
            channel = try await provider.listen(on: address, eventLoop: eventLoop) { handover.initialize($0) }
        } catch {
            throw error as? TransportError ?? TransportError("cannot listen on address \(address): \(error)")
        }
        // The text of another kind of address stays as it is.
        let bound = (try? RaftAddress(address)).map { "\($0.bound(by: channel))" } ?? address
        let isLate = listening.withLock { listening in
            if !listening.isShutDown {
                listening.channels.append(channel)
                listening.addresses.append(bound)
            }
            return listening.isShutDown
        }
        if isLate {
            await channel.closeCompletely()
            throw TransportError("the transport was shut down while it started")
        }
        trace.listening(on: bound)
    }

    package func updateIdentity(_ identity: NodeIdentity) {
        onLoop { $0.updateIdentity(identity) }
    }

    package func updatePeers(_ peers: [Peer]) {
        onLoop { $0.updatePeers(peers) }
    }

    package func send(_ envelope: Envelope) {
        guard environment.eventLoop.inEventLoop else { return onLoop { $0.send(envelope) } }
        // Without a closure, which would take memory for each envelope.
        connections.value.send(envelope)
    }

    package func flush() {
        onLoop { $0.flush() }
    }

    package func identifyNode(
        at address: String, expecting id: NodeID,
        completion: @escaping @Sendable (Result<NodeIdentity, TransportError>) -> Void
    ) -> Bool {
        let isRunning = environment.serialQueue.execute { [connections] in
            connections.value.identifyNode(at: address, expecting: id) { completion($0.map(\.identity)) }
        }
        if !isRunning { completion(.failure(TransportError("this node is not running"))) }
        return true
    }

    // MARK: Discovery

    /// Sets this node's answer to probes.
    package func setProbeReply(_ reply: ProbeReply) { onLoop { $0.probeReply = reply } }

    /// Returns an address for each host behind a DNS name. Other addresses, and unknown names, stay as they are.
    package func resolve(_ address: String) async -> [String] {
        await awaitOnLoop { peers, done in peers.lookUp(address, done: done) } ?? [address]
    }

    /// Asks which node with this cluster's name answers at the address of one host.
    package func probe(_ address: String) async -> Result<DiscoveredNode, TransportError> {
        let answer: AddressProbe.Answer? = await awaitOnLoop { peers, done in
            peers.identifyNode(at: address, expecting: nil, completion: done)
        }
        guard let answer else { return .failure(TransportError("this node is stopping")) }
        return answer.flatMap { identity, reply in
            let advertised = reply.advertisedAddress ?? address
            do throws(TransportError) { try RaftAddress.checkCharacters(of: advertised) } catch {
                return .failure(error)
            }
            return .success(
                DiscoveredNode(
                    member: identity.member, cluster: identity.cluster, address: advertised, run: reply.run,
                    usesAutopilot: reply.usesAutopilot, joinableCluster: reply.joinableCluster, summary: reply.summary))
        }
    }

    /// Returns the process nonces of the nodes to which a connection within this cluster is open.
    package func connectedRuns() async -> [Member: UInt64] {
        await awaitOnLoop { peers, done in done(peers.connectedRuns) } ?? [:]
    }

    /// Returns the value that `body` passes on; nil if the task is cancelled or the transport stops first.
    private func awaitOnLoop<Value: Sendable>(
        _ body: @escaping @Sendable (PeerConnections, @escaping @Sendable (Value) -> Void) -> Void
    ) async -> Value? {
        // Unlike a continuation, a stream ends at a cancellation, and a DNS lookup cannot be cancelled.
        let (values, continuation) = AsyncStream.makeStream(of: Value.self)
        let isRunning = environment.serialQueue.execute { [connections] in
            body(connections.value) { continuation.yield($0) }
        }
        guard isRunning else { return nil }
        for await value in values { return value }
        return nil
    }

    // MARK: Relays

    /// A function that adds its handler to an active channel, which a member has opened to an address of this node.
    package typealias RelayServer = (any Channel, _ member: NodeIdentity, _ address: String) throws -> Void

    /// The event loop of all connections.
    package var eventLoop: any EventLoop { environment.eventLoop }

    /// Passes on the channels over which other members relay the requests of their clients. Call it on the event loop.
    package func serveRelays(with server: @escaping RelayServer) { connections.value.relayServer = server }

    /// Opens a channel for relayed requests to a member. Call it on the event loop.
    /// - Parameter completion: Gets the active channel, on which both ends have proven who they are.
    package func openRelay(to id: NodeID, completion: @escaping (Result<any Channel, TransportError>) -> Void) {
        RelayDialer(to: id, peers: connections.value, completion: completion).start()
    }

    package func shutdown() async {
        let channels = listening.withLock { listening in
            defer { listening = Listening(isShutDown: true) }
            return listening.channels
        }
        for channel in channels { await channel.closeCompletely() }
        await withCheckedContinuation { continuation in
            let isRunning = environment.serialQueue.execute { [connections] in
                connections.value.shutdown().whenComplete { _ in continuation.resume() }
            }
            // Without its event loop, all connections are closed.
            if !isRunning { continuation.resume() }
        }
        answers.stop()
    }

    private func onLoop(_ body: @escaping @Sendable (PeerConnections) -> Void) {
        if environment.eventLoop.inEventLoop {
            body(connections.value)
        } else {
            environment.serialQueue.execute { [connections] in body(connections.value) }
        }
    }
}
