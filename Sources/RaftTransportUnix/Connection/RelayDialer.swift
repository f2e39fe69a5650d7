import NIOCore
import RaftCore
import RaftMembership
import RaftNetwork

/// Opens a connection over which this node relays the requests of its clients to another member. Used on its event
/// loop.
///
/// The connection goes to the address for members, because the other node's address for clients may be unknown or
/// closed. After the usual handshake (rule N1) this handler leaves the channel, which then carries the client protocol.
/// It is a connection of its own, so that requests and backups never wait in a queue with the messages of Raft.
final class RelayDialer: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias Completion = (Result<any Channel, TransportError>) -> Void

    private let id: NodeID
    private let peers: PeerConnections
    /// Nil after it was called.
    private var completion: Completion?
    private var address = ""
    private var decoder = FrameDecoder(maximumLength: FrameLayout.maximumHandshakeLength)
    /// The first channel that has become active. A provider may open several.
    private var context: ChannelHandlerContext?
    private var deadline: Scheduled<Void>?
    /// The node to which the other end's certificate belongs. Nil without TLS.
    private var certifiedID: NodeID?

    init(to id: NodeID, peers: PeerConnections, completion: @escaping Completion) {
        self.id = id
        self.peers = peers
        self.completion = completion
    }

    func start() {
        guard let address = peers.dialledAddress(of: id) else {
            return end(.failure(TransportError("it does not answer at its address for members")))
        }
        self.address = address
        let timeout = TimeAmount(peers.options.handshakeTimeout)
        deadline = peers.eventLoop.assumeIsolated().scheduleTask(in: timeout) { [self] in
            fail("there was no answer in time")
        }
        peers.connect(to: address, makeHandler: { [self] in self }, failed: { [self] error in fail("\(error)") })
    }

    // MARK: Events of the channel

    func channelActive(context: ChannelHandlerContext) {
        guard self.context == nil, completion != nil, let hello = peers.hello(expecting: id) else {
            return context.close(promise: nil)
        }
        self.context = context
        var buffer = context.channel.allocator.buffer(capacity: 256)
        FrameEncoder.append(.relay, hello.encode(), to: &buffer)
        context.writeAndFlush(NIOAny(buffer), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard context === self.context else { return }
        decoder.append(unwrapInboundIn(data))
        do {
            guard let hello = try decoder.next({ try Self.hello(in: $0, $1) }) else { return }
            let found = certifiedID ?? hello.identity.member.id
            guard found == id, hello.identity.member.id == id, peers.sharesCluster(with: hello) else {
                return fail("another node answers there")
            }
            context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
            end(.success(context.channel))
        } catch {
            fail("\(error)")
        }
    }

    private static func hello(in kind: FrameKind, _ body: UnsafeRawBufferPointer) throws -> Hello {
        if kind == .rejection {
            throw TransportError("it rejects this node: “\(try HandshakeRejection.decode(body).reason)”")
        }
        guard kind == .hello else { throw FrameError.unexpected(kind) }
        return try Hello.decode(body)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if context === self.context, case .verified(let owner)? = event as? CertificateEvent {
            certifiedID = owner.member
        }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if context === self.context { fail("\(error)") } else { context.close(promise: nil) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        if context === self.context { fail("the connection was closed without an answer") }
    }

    // MARK: End

    private func fail(_ reason: String) {
        let context = context
        end(.failure(TransportError("\(address): \(reason)")))
        context?.close(promise: nil)
    }

    private func end(_ result: Result<any Channel, TransportError>) {
        guard let completion else { return }
        self.completion = nil
        context = nil
        deadline?.cancel()
        deadline = nil
        completion(result)
    }
}
