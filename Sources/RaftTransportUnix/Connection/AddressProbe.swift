import NIOCore
import RaftCore
import RaftMembership
import RaftNetwork

/// Finds out whether a node answers at an address. Sends a probe handshake, whose rejection carries the node's
/// identity. Asks all addresses of a host name at once, because the name may belong to several nodes. Used on its
/// event loop.
final class AddressProbe {
    typealias Answer = Result<(identity: NodeIdentity, reply: ProbeReply), TransportError>
    typealias Completion = @Sendable (Answer) -> Void

    private unowned let peers: PeerConnections
    /// The node to look for; nil for any node with this cluster's name, whatever its identity.
    private let id: NodeID?
    private let hello: Hello
    /// Nil after it was called.
    private var completion: Completion?
    /// The addresses that have not answered.
    private var waiting: Set<String> = []
    /// The connections to them.
    private var handlers: [String: ProbeHandler] = [:]
    /// The last answer of a node, which says more than an error.
    private var answer: Answer?
    /// The last error, of an unroutable address only if there is no other.
    private var failure: Answer?
    private var deadline: Scheduled<Void>?

    init(_ id: NodeID?, _ hello: Hello, peers: PeerConnections, completion: @escaping Completion) {
        self.id = id
        self.hello = hello
        self.peers = peers
        self.completion = completion
    }

    func start(_ address: String) {
        let timeout = TimeAmount(peers.options.handshakeTimeout)
        deadline = peers.eventLoop.assumeIsolated().scheduleTask(in: timeout) { [weak self] in
            var error = TransportError("there was no answer in time")
            error.isUnresponsive = self?.handlers.isEmpty == false
            self?.end(.failure(error))
        }
        peers.lookUp(address) { [weak self] addresses in self?.ask(addresses, of: address) }
    }

    private func ask(_ addresses: [String], of name: String) {
        guard completion != nil else { return }
        waiting = Set(addresses)
        for address in waiting {
            peers.connect(
                to: address,
                makeHandler: { [weak self] in
                    guard let self, waiting.contains(address) else { throw ChannelError.operationUnsupported }
                    return ProbeHandler(self, address)
                },
                failed: { [weak self] error in
                    var reason = error as? TransportError ?? TransportError("\(error)")
                    if address != name { reason.message = "\(ConnectFailure.reason(error)) at \(address)" }
                    self?.answered(address, .failure(reason), isUnroutable: ConnectFailure.isUnroutable(error))
                })
        }
    }

    /// Takes a connection that was made.
    /// - Returns: The hello to send; nil if the connection is not needed.
    fileprivate func connected(_ handler: ProbeHandler) -> Hello? {
        guard waiting.contains(handler.address), handlers[handler.address] == nil else { return nil }
        handlers[handler.address] = handler
        return hello
    }

    fileprivate func closed(_ handler: ProbeHandler) {
        guard handlers[handler.address] === handler else { return }
        answered(handler.address, .failure(TransportError("the connection was closed without an answer")))
    }

    fileprivate func rejected(at address: String, _ rejection: HandshakeRejection) {
        if let identity = rejection.identity {
            peers.met(identity)
            if rejection.code == .wrongNode || id == nil {
                return answered(address, .success((identity, rejection.probeReply ?? ProbeReply())))
            }
        }
        let reason = "node \(rejection.node) answers there and rejects this node: “\(rejection.reason)”"
        answered(address, .failure(TransportError(reason)))
    }

    /// Takes the result of one address. Finishes with the node that is looked for, or after the last address.
    fileprivate func answered(_ address: String, _ result: Answer, isUnroutable: Bool = false) {
        guard waiting.remove(address) != nil else { return }
        handlers.removeValue(forKey: address)?.close()
        if case .success = result {
            answer = result
        } else if !isUnroutable || failure == nil {
            failure = result
        }
        if id != nil && (try? result.get())?.identity.member.id == id || waiting.isEmpty {
            end(answer ?? failure ?? result)
        }
    }

    func end(_ result: Answer) {
        guard let completion else { return }
        self.completion = nil
        deadline?.cancel()
        waiting = []
        for handler in handlers.values { handler.close() }
        peers.ended(self)
        completion(result)
    }
}

/// One connection of an `AddressProbe`: sends a hello and reads a rejection.
private final class ProbeHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    let address: String
    private weak var probe: AddressProbe?
    private var decoder = FrameDecoder(maximumLength: FrameLayout.maximumHandshakeLength)
    private var context: ChannelHandlerContext?
    /// The node to which the other end's certificate belongs. Nil without TLS.
    private var certifiedID: NodeID?

    init(_ probe: AddressProbe, _ address: String) {
        self.probe = probe
        self.address = address
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }
    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    func channelActive(context: ChannelHandlerContext) {
        guard let hello = probe?.connected(self) else { return close() }
        var buffer = context.channel.allocator.buffer(capacity: 256)
        FrameEncoder.append(hello, to: &buffer)
        context.writeAndFlush(NIOAny(buffer), promise: nil)
        context.fireChannelActive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        decoder.append(unwrapInboundIn(data))
        do {
            let found = try decoder.next { kind, body in
                guard kind == .rejection else { throw FrameError.unexpected(kind) }
                return try HandshakeRejection.decode(body)
            }
            guard let found else { return }
            let id = found.identity?.member.id ?? found.node
            if let certifiedID, certifiedID != id {
                throw TransportError("it says that it is node \(id), and has the certificate of node \(certifiedID)")
            }
            probe?.rejected(at: address, found)
        } catch let error as TransportError {
            probe?.answered(address, .failure(error))
        } catch let error as FrameError where error.isForeign {
            probe?.answered(address, .failure(TransportError(error.description)))
        } catch {
            probe?.answered(
                address, .failure(TransportError("no member answers there: is it an address for clients?")))
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .verified(let owner)? = event as? CertificateEvent { certifiedID = owner.member }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // Says why TLS has failed.
        if let error = error as? TransportError { probe?.answered(address, .failure(error)) }
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        probe?.closed(self)
        context.fireChannelInactive()
    }

    func close() { context?.close(promise: nil) }
}
