import NIOCore
import RaftCore
import RaftMembership
import RaftNetwork

/// One connection to another member: handshake, frames in, frames out. Used on its event loop.
final class PeerConnection: ChannelInboundHandler, RemovableChannelHandler, FrameConnection {
    typealias InboundIn = ByteBuffer

    enum Origin {
        /// This node has connected to that node at that address.
        case outgoing(NodeID, String)
        /// Another node has connected to this one at that address.
        case incoming(String)
    }

    private enum Phase {
        case handshake
        /// The hello of the other end has arrived, and this node verifies its sender before it answers (rule N6).
        case verifying
        case open
        case closed
    }

    /// The end that closes the connection after the last envelopes.
    enum Closer {
        case thisEnd
        /// The other end, so that its last messages arrive.
        case peer
    }

    let origin: Origin
    /// The number of the attempt to connect that has led to it.
    let attempt: Int
    private let peers: PeerConnections
    private var phase = Phase.handshake
    /// The hello of the other end. Nil unless the connection is open.
    private(set) var hello: Hello? { didSet { member = hello?.identity.member } }
    /// The member at the other end. Nil unless the connection is open. Stored, because each envelope needs it.
    private(set) var member: Member?
    /// The hello that waits for an answer. Nil unless the phase is `verifying`.
    private var unanswered: (hello: Hello, isForRelay: Bool)?
    private var context: ChannelHandlerContext?
    private var deadline: ConnectionScheduler.Timer?
    private var decoder: FrameDecoder
    /// The envelopes of the bytes that are being read: they are delivered together.
    private var inbound: [Envelope] = []
    /// The pieces that have arrived of an envelope that is too large for one frame.
    private var pieces = FragmentCollector()
    private var outbound: OutboundQueue
    /// The buffer of the last write, which is used again once the channel has released it.
    private var writeBuffer = ByteBuffer()
    private var isDecoding = false
    private var isFlushing = false
    /// Whether it waits for `PeerConnections.flush`.
    var isDirty = false
    /// Whether both ends have the same cluster identity (rule M9).
    private(set) var isShared = false
    /// Nil while it takes envelopes. Afterwards it only writes those that wait.
    private var closer: Closer?
    /// Whether the handshake is out of date, so that nothing that arrives counts.
    var isRetired = false
    /// The node at the other end. Stays after the end of the connection.
    private(set) var provenID: NodeID?
    /// The node to which the other end's certificate belongs. Nil without TLS.
    private var certifiedID: NodeID?
    /// The IP address of the other end; nil if it has none. Stays after the end of the connection.
    private(set) var remoteHost: String?

    init(_ origin: Origin, attempt: Int = 0, peers: PeerConnections) {
        self.origin = origin
        self.attempt = attempt
        self.peers = peers
        let options = peers.options
        decoder = FrameDecoder(maximumLength: FrameLayout.maximumHandshakeLength)
        outbound = OutboundQueue(urgentBytes: options.urgentQueueBytes, bulkBytes: options.queueBytes)
    }

    /// Whether this node has made the connection.
    var isOutgoing: Bool {
        if case .outgoing = origin { true } else { false }
    }

    /// The address to which one of the ends has connected.
    var address: String {
        switch origin {
        case .outgoing(_, let address), .incoming(let address): address
        }
    }

    /// Whether envelopes can be sent on it.
    var isUsable: Bool { phase == .open && closer == nil }

    /// The hello of the other end while its sender is being verified.
    var unverifiedHello: Hello? { unanswered?.hello }

    /// Succeeds when the channel is closed. Nil if there is none.
    var closeFuture: EventLoopFuture<Void>? { context?.channel.closeFuture }

    // MARK: Events of the channel

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        // Larger reads than NIO's default when entries stream in. Fails for a closed channel only.
        try? context.channel.syncOptions?.setOption(
            .recvAllocator,
            value: AdaptiveRecvByteBufferAllocator(minimum: 2048, initial: 8192, maximum: 256 << 10))
        peers.opened(self)
    }

    func channelActive(context: ChannelHandlerContext) {
        remoteHost = context.remoteAddress?.ipAddress
        guard peers.connected(self) else { return close() }
        let timeout = TimeAmount(peers.options.handshakeTimeout)
        // Cancelled at the end at the latest. A weak reference would make each retain of this object slow.
        deadline = ConnectionScheduler.Queue(of: context.channel).schedule(in: timeout) { [self] in handshakeTimedOut()
        }
        if case .outgoing(let id, _) = origin { sendHello(id) }
        context.fireChannelActive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        // When a write fails, NIO reads what is left in the middle of that write, and closes. So a write below may lead
        // back here while the decoder is at work.
        if ignoresInput || isDecoding { return }
        let bytes = unwrapInboundIn(data)
        peers.counters.countReceived(bytes: bytes.readableBytes)
        decoder.append(bytes)
        isDecoding = true
        defer { isDecoding = false }
        var hasFinishedFrame = false
        do {
            while try decoder.next({ try received($0, $1) }) != nil {
                if ignoresInput { return }
                hasFinishedFrame = true
                // After the handshake, frames may be larger.
                if phase == .open { decoder.maximumLength = FrameLayout.maximumLength }
            }
        } catch {
            deliver()
            return fail("\(error)")
        }
        peers.unfinished.update(self, bytes: decoder.heldBytes + pieces.heldBytes, isNew: hasFinishedFrame)
    }

    var isReading: Bool { true }

    func abortFrame(_ reason: String) { fail(reason) }

    /// Whether incoming bytes are ignored.
    private var ignoresInput: Bool { phase == .closed || isRetired }

    func channelReadComplete(context: ChannelHandlerContext) {
        if isDecoding { return }
        decoder.releaseIfEmpty()
        deliver()
        if outbound.hasFrame { flush() }
        context.fireChannelReadComplete()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        flush()
        context.fireChannelWritabilityChanged()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        switch event as? CertificateEvent {
        case .verified(let owner)?: verified(owner)
        case .replaced?: renew()
        case nil: break
        }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // A reset by the other end is an end like any other, and is reported when the channel is inactive. Other errors
        // come from handlers of the channel's author, such as TLS.
        if !(error is IOError || error is ChannelError) { fail("\(error)") }
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        if phase == .handshake { peers.closedWithoutHandshake(self) }
        ended()
        context.fireChannelInactive()
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        ended()
    }

    // MARK: Certificates

    private func verified(_ owner: CertifiedIdentity) {
        certifiedID = owner.member
        // What another node says does not count, even when it rejects this one.
        guard case .outgoing(let id, _) = origin, let certifiedID, certifiedID != id else { return }
        peers.rejectedByPeer(self, HandshakeRejection(.wrongNode, "this is node \(certifiedID)", node: certifiedID))
        close()
    }

    /// Replaces the connection, because this node's certificates were replaced. The node that has made this one makes
    /// the other one too.
    private func renew() {
        if isOutgoing { return peers.renew(self) }
        guard phase == .open, let context else { return }
        var buffer = context.channel.allocator.buffer(capacity: FrameLayout.headSize)
        FrameEncoder.append(.reconnect, [], to: &buffer)
        context.writeAndFlush(NIOAny(buffer), promise: nil)
    }

    // MARK: Frames in

    private func received(_ kind: FrameKind, _ body: UnsafeRawBufferPointer) throws {
        switch (phase, kind) {
        case (.handshake, .hello): try receivedHello(body)
        case (.handshake, .relay) where !isOutgoing: try receivedHello(body, isForRelay: true)
        case (.handshake, .rejection):
            guard isOutgoing else { throw FrameError.unexpected(kind) }
            let rejection = try HandshakeRejection.decode(body)
            peers.rejectedByPeer(self, rejection)
            close()
        case (.open, .rejection):
            // The node that has connected sends its hello last. It may find then that this one has lost data (rule
            // M10).
            let rejection = try HandshakeRejection.decode(body)
            guard !isOutgoing, rejection.amnesiaClaim != nil else { throw FrameError.unexpected(kind) }
            peers.rejectedByPeer(self, rejection)
            close()
        case (.open, .envelope): try receivedEnvelope(body)
        case (.open, .checkpoint): outbound.owedReceipt = try Self.number(in: body)
        case (.open, .receipt):
            let number = try Self.number(in: body)
            let now = peers.eventLoop.now
            outbound.window?.confirm(number, at: now)
        case (.open, .reconnect) where isOutgoing: peers.renew(self)
        // Formation messages, the only ones without a common cluster, are small (rule M9).
        case (.open, .piece) where isShared, (.open, .lastPiece) where isShared:
            try pieces.append(body, limit: peers.maximumEnvelopeBytes)
            guard kind == .lastPiece else { return }
            try pieces.removeAll().withUnsafeReadableBytes { try receivedEnvelope($0) }
        case (.handshake, .envelope):
            throw isOutgoing ? FrameError.clientAddress : FrameError.unexpected(kind)
        default: throw FrameError.unexpected(kind)
        }
    }

    private static func number(in body: UnsafeRawBufferPointer) throws -> UInt64 {
        var reader = ByteReader(body)
        let number: UInt64 = try reader.read()
        try reader.finish()
        return number
    }

    private func receivedHello(_ body: UnsafeRawBufferPointer, isForRelay: Bool = false) throws {
        let remote: Hello
        do {
            remote = try Hello.decode(body)
        } catch let rejection as HandshakeRejection {
            return reject(rejection)
        } catch {
            return reject(HandshakeRejection(.format, "its handshake \(error)"))
        }
        let id = remote.identity.member.id
        if let certifiedID, certifiedID != id {
            return reject(
                HandshakeRejection(
                    .certificate,
                    "it says that it is node \(id), and has the certificate of node \(certifiedID): use the "
                        + "certificate of node \(id) there"
                ))
        }
        if let rejection = peers.rejection(of: remote, from: self) {
            // A hello that expects node 0 asks who is here. The rejection is the answer, and not worth a report.
            return reject(rejection, isReported: remote.expected != 0)
        }
        if let context { HandshakeThrottle.complete(.hello, on: context.channel) }
        guard !isOutgoing, let connector = peers.connector(toVerify: remote) else {
            return try accept(remote, isForRelay: isForRelay)
        }
        phase = .verifying
        unanswered = (remote, isForRelay)
        connector.verifyPeer()
    }

    /// Answers the hello whose sender has been verified.
    /// - Parameter rejection: The reason to reject the sender; nil to accept it.
    func resumeHandshake(rejection: HandshakeRejection?) {
        guard let (remote, isForRelay) = unanswered else { return }
        unanswered = nil
        phase = .handshake
        if let rejection { return reject(rejection) }
        do {
            try accept(remote, isForRelay: isForRelay)
        } catch {
            return fail("\(error)")
        }
        // After the handshake, frames may be larger. A decoder that is at work gets the limit after its frame.
        if phase == .open, !isDecoding { decoder.maximumLength = FrameLayout.maximumLength }
    }

    private func accept(_ remote: Hello, isForRelay: Bool) throws {
        if isForRelay { return try serveRelay(of: remote) }
        let id = remote.identity.member.id
        deadline?.cancel()
        deadline = nil
        isShared = peers.sharesCluster(with: remote)
        if !isOutgoing { sendHello(id) }
        // Writing the hello may have shown that the other end is gone.
        if ignoresInput { return }
        phase = .open
        hello = remote
        provenID = id
        peers.handshakeCompleted(self, remote)
    }

    /// Answers the hello, and leaves the channel to the node's server for clients.
    private func serveRelay(of remote: Hello) throws {
        guard peers.sharesCluster(with: remote), let server = peers.relayServer else {
            return reject(HandshakeRejection(.noRelay, "this node does not accept relayed requests"), isReported: false)
        }
        sendHello(remote.identity.member.id)
        guard !ignoresInput, let context else { return }
        try server(context.channel, remote.identity, address)
        ended()
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }

    private func sendHello(_ node: NodeID) {
        guard let context, let hello = peers.hello(expecting: node) else { return close() }
        var buffer = context.channel.allocator.buffer(capacity: 256)
        FrameEncoder.append(hello, to: &buffer)
        peers.counters.countHandshake(bytes: buffer.readableBytes)
        context.writeAndFlush(NIOAny(buffer), promise: nil)
    }

    private func receivedEnvelope(_ body: UnsafeRawBufferPointer) throws {
        let envelope: Envelope
        do {
            envelope = try MessageCodec.decode(body)
        } catch let message as FutureMessage {
            // Only a member of this cluster can tell that the cluster uses a newer release (rules L13, M9).
            guard isShared, let member else { throw FrameError(description: message.reason) }
            return peers.receivedFromTheFuture(member.id, message)
        }
        if envelope.from != member { return ignore("its sender is member \(envelope.from)") }
        guard peers.isAddressedHere(envelope.to) else { return ignore("it is meant for member \(envelope.to)") }
        guard isShared || envelope.isFormation else { return ignore("the two nodes are not in one cluster yet") }
        inbound.append(envelope)
    }

    private func ignore(_ reason: String) { peers.trace.ignored(provenID ?? 0, reason) }

    private func deliver() {
        if inbound.count == 1 { return peers.deliver(one: inbound.removeLast()) }
        guard !inbound.isEmpty else { return }
        let envelopes = inbound
        inbound = []
        peers.deliver(envelopes)
    }

    // MARK: Frames out

    /// - Returns: Whether the envelope was queued.
    func send(_ envelope: Envelope) -> Bool {
        guard isUsable, isShared || envelope.isFormation else { return false }
        let size = FrameEncoder.estimatedSize(of: envelope)
        guard size <= peers.maximumEnvelopeBytes else {
            peers.trace.tooLarge(envelope, size: size, limit: peers.maximumEnvelopeBytes)
            return false
        }
        return outbound.append(envelope)
    }

    /// Writes what waits, as long as the channel and the window take it. The rest stays in the queue, where urgent
    /// messages can still overtake it.
    func flush() {
        // A write that changes the writability calls this function again.
        guard phase == .open, !isFlushing, let context else { return }
        isFlushing = true
        defer { isFlushing = false }
        while outbound.hasFrame, context.channel.isWritable {
            write(limit: peers.options.writeBytes, context, nil)
        }
        guard case .thisEnd? = closer, outbound.isEmpty else { return }
        let promise = context.eventLoop.makePromise(of: Void.self)
        promise.futureResult.assumeIsolated().whenComplete { [weak self] _ in self?.close() }
        write(limit: 0, context, promise)
    }

    private func write(limit: Int, _ context: ChannelHandlerContext, _ promise: EventLoopPromise<Void>?) {
        let wanted = min(limit, outbound.bytes)
        if writeBuffer.capacity > max(256 << 10, 4 * wanted) {
            // Releases the memory that one large batch needed.
            writeBuffer = context.channel.allocator.buffer(capacity: wanted)
        } else {
            writeBuffer.clear(minimumCapacity: wanted)
        }
        let count = outbound.drain(into: &writeBuffer, limit: limit) { context.eventLoop.now }
        peers.counters.countWrite(of: count, bytes: writeBuffer.readableBytes)
        context.writeAndFlush(NIOAny(writeBuffer), promise: promise)
    }

    // MARK: End

    /// Closes after writing what waits. The last message on a connection is often the one that tells of a new cluster
    /// identity.
    func closeGracefully(by closer: Closer = .thisEnd) {
        guard phase == .open, let context else { return close() }
        guard self.closer == nil else { return }
        self.closer = closer
        // Receipts may not be read any more.
        outbound.window = nil
        // A peer that does not read any more cannot keep it open.
        let timeout = TimeAmount(peers.options.handshakeTimeout)
        deadline = ConnectionScheduler.Queue(of: context.channel).schedule(in: timeout) { [weak self] in
            self?.close()
        }
        flush()
    }

    func close() {
        let context = context
        ended()
        context?.close(promise: nil)
    }

    private func handshakeTimedOut() {
        guard phase == .handshake else { return }
        // The kernel completes a connection for a process that cannot accept it, and so cannot say why.
        let causes = ": it may be paused, overloaded, or at its limit of file descriptors (LimitNOFILE= or ulimit -n)"
        reject(HandshakeRejection(.late, "its handshake timed out" + (isOutgoing ? causes : "")))
    }

    /// Tells the other end why it is rejected, and closes.
    private func reject(_ rejection: HandshakeRejection, isReported: Bool = true) {
        if isReported { peers.rejected(self, rejection) }
        guard let context, !isOutgoing || rejection.amnesiaClaim != nil else { return close() }
        var rejection = rejection
        rejection.node = peers.node
        var buffer = context.channel.allocator.buffer(capacity: 256)
        FrameEncoder.append(rejection, to: &buffer)
        peers.counters.countHandshake(bytes: buffer.readableBytes)
        ended()
        context.writeAndFlush(NIOAny(buffer), promise: nil)
        // Does not wait for the write: TLS delays it until its handshake is complete, and the other process may
        // never complete it.
        context.close(promise: nil)
    }

    private func fail(_ reason: String) {
        if phase == .closed { return }
        peers.failed(self, reason)
        close()
    }

    private func ended() {
        if phase == .closed { return }
        deadline?.cancel()
        deadline = nil
        peers.counters.countDropped(outbound.count)
        peers.unfinished.remove(self)
        pieces = FragmentCollector()
        phase = .closed
        hello = nil
        unanswered = nil
        context = nil
        peers.closed(self)
    }
}
