package import NIOCore
package import RaftClient
package import RaftCore
package import RaftMembership
package import RaftNetwork
package import RaftTracing
import RaftTransportUnix
import Synchronization

/// Serves clients over the client protocol (see `ClientProtocol.md`). It runs on the driver's event loop, so that a
/// request does not change threads.
package final class ClientServer: Sendable {
    /// A function that serves a relayed request for a client with this role, and returns the reply.
    package typealias GatewayHandler = @Sendable ([UInt8], ClientRole) async -> [UInt8]

    let eventLoop: any EventLoop
    let hub: NIOLoopBoundBox<ClientConnections>
    private let listener: Listener
    /// The first shutdown. Later ones only wait for it, because the event loop may have shut down by then.
    private let stopping = Mutex<Task<Void, Never>?>(nil)

    /// Creates a server that does not listen yet.
    /// - Parameters:
    ///   - raft: The node to serve.
    ///   - eventLoop: The event loop of the driver of `raft`, so that requests and answers do not change threads.
    ///   - limits: The limits, made with `RaftOptions.maximumCommandBytes` of `raft`.
    ///   - json: The name of the state machine, and its translation from and to JSON.
    convenience init(
        raft: Raft<some StateMachine>, eventLoop: any EventLoop, tracer: RaftTracer, limits: ClientLimits,
        certificates: Certificates? = nil, json: JSONTranslator?, metrics: NodeMetrics,
        supervisor: SupervisorRunner, founders: Founders = Founders()
    ) {
        self.init(
            service: RaftClientService(
                raft: raft, json: json, metrics: metrics, supervisor: supervisor, founders: founders),
            eventLoop: eventLoop, tracer: tracer, limits: limits, certificates: certificates,
            admit: { raft.rejection(ofClient: $0) }, tally: metrics.clients)
    }

    /// - Parameters:
    ///   - certificates: The certificates for connections over TCP; nil to reject TCP, unless the limits allow it in
    ///     plaintext.
    ///   - admit: Returns why the owner of a certificate may not be a client, or nil. Called for each request.
    package init(
        service: any ClientService, eventLoop: any EventLoop, tracer: RaftTracer, limits: ClientLimits,
        certificates: Certificates? = nil, admit: @escaping @Sendable (CertifiedIdentity) -> String? = { _ in nil },
        tally: ClientCounters = ClientCounters()
    ) {
        self.eventLoop = eventLoop
        let listener = Listener(
            limits.listenerOptions(certificates: certificates, tracer: tracer, tally: tally), on: eventLoop)
        self.listener = listener
        hub = .makeBoxSendingValue(
            ClientConnections(
                service: service, listener: listener, limits: limits, eventLoop: eventLoop, tracer: tracer,
                tally: tally, rejection: admit),
            eventLoop: eventLoop)
    }

    /// Listens on all addresses, as `Listener.listen` does.
    @discardableResult
    package func start(
        listening addresses: [RaftAddress], inherited: [RaftAddress: CInt] = [:]
    ) async throws -> [RaftAddress] {
        try await listener.listen(on: addresses, inherited: inherited) { [hub] in try hub.value.accepted($0) }
    }

    /// Relays requests to the leader over `transport`, and serves those that other members relay (rule W11).
    /// - Parameter electionTimeout: The longest election timeout.
    func relay(over transport: ChannelTransport, electionTimeout: Duration) {
        // A transport of a plugin may have an event loop of its own.
        guard transport.eventLoop === eventLoop else { return }
        eventLoop.execute { [hub, eventLoop] in
            let hub = hub.value
            transport.serveRelays { channel, member, address in
                try hub.acceptedRelay(channel, of: member, at: address)
            }
            hub.relay = RequestRelay(
                eventLoop: eventLoop, electionTimeout: electionTimeout,
                dial: { node, completion in transport.openRelay(to: node, completion: completion) },
                findLeader: { [service = hub.service, outbox = hub.outbox] completion in
                    let bound = NIOLoopBound(completion, eventLoop: eventLoop)
                    service.status { status in outbox.run { bound.value(status.leader?.id) } }
                })
        }
    }

    /// Serves the requests that other members relay to the gateway with this name.
    package func serveGateway(named name: String, _ handler: @escaping GatewayHandler) {
        eventLoop.execute { [hub] in hub.value.gateways[name] = handler }
    }

    /// Sends a request to a gateway of the leader, and returns its reply. Cancellation follows the request (rule W11).
    package func relay(
        _ request: GatewayRequest, to leader: NodeID, trace: TraceContext?
    ) async throws(RaftError) -> [UInt8] {
        let request = ClientRequest(.gateway(request), trace: trace)
        let cancel = NIOLoopBoundBox.makeEmptyBox(valueType: (() -> Void).self, eventLoop: eventLoop)
        let response: ClientResponse.Kind = await withTaskCancellationHandler {
            await withCheckedContinuation { (continuation: CheckedContinuation<ClientResponse.Kind, Never>) in
                @Sendable func reject(_ code: RaftError.Code, _ message: String) {
                    continuation.resume(returning: .error(RaftError(code, message, outcome: .rejected)))
                }
                // The lock orders this before the cancellation, and both before the drain, after which the event loop
                // may terminate.
                stopping.withLock { [hub] stopping in
                    guard stopping == nil else {
                        return reject(.stopped, "this node is shutting down: ask another node")
                    }
                    guard !Task.isCancelled else {
                        return continuation.resume(returning: .error(.cancelledBeforeSending))
                    }
                    eventLoop.execute {
                        guard let relay = hub.value.relay else {
                            let message = "this transport cannot relay requests: connect to node \(leader)"
                            return reject(.notSupported, message)
                        }
                        hub.value.tally.relayed()
                        cancel.value = relay.send(request, to: LeaderHint(id: leader)) {
                            continuation.resume(returning: $0)
                        }
                    }
                }
            }
        } onCancel: {
            stopping.withLock { if $0 == nil { eventLoop.execute { cancel.value?() } } }
        }
        switch response {
        case .output(let reply, _): return reply
        case .error(let error): throw error
        default: throw RaftError(.protocolBroken, "node \(leader) has sent an unexpected response", outcome: .unknown)
        }
    }

    /// Changes the number of clients that may be connected, and how long a shutdown waits for answers. Connected
    /// clients stay.
    package func change(maximumConnections: Int, drainTimeout: Duration) {
        eventLoop.execute { [hub] in
            hub.value.limits.maximumConnections = maximumConnections
            hub.value.limits.drainTimeout = drainTimeout
            hub.value.listener.setMaximumConnections(hub.value.limits.effectiveSockets)
        }
    }

    /// Keeps the current trace levels: levels that clients raised do not return to the former ones.
    package func keepTraceLevels() { eventLoop.execute { [hub] in hub.value.traceLevels.keep() } }

    /// Stops accepting connections, answers pending requests, rejects new ones, and closes all connections after
    /// `ClientLimits.drainTimeout` at the latest. Call it before the node shuts down. Further calls have no effect.
    package func shutdown() async {
        let task = stopping.withLock { stopping -> Task<Void, Never> in
            let task = stopping ?? Task { await self.drain() }
            stopping = task
            return task
        }
        await task.value
    }

    private func drain() async {
        await listener.stopListening()
        // An event loop that was shut down has no connections.
        try? await eventLoop.flatSubmit { [hub] in hub.value.drain() }.get()
    }
}

extension Raft {
    /// Returns why the owner of a certificate may not be a client of this node, or nil.
    ///
    /// A member's certificate counts only while the node is a member (rule N3). A node that does not belong to a
    /// cluster yet knows no members, and accepts all of them.
    package func rejection(ofClient owner: CertifiedIdentity) -> String? {
        guard let id = owner.member else { return nil }
        let membership = driver.observer.membership
        guard !membership.isEmpty, membership.slot(of: id) == nil else { return nil }
        return "node \(id) is not a member of the cluster, as far as this node knows: use the certificate of a client"
    }
}
