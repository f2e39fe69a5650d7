import NIOCore
import RaftCore
import RaftNetwork

/// The client's side of a connection: sends the hello and requests, and receives answers. Use it only on its event
/// loop.
final class ClientChannelHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private enum Phase {
        /// The socket is connecting, or the node's hello has not arrived.
        case handshake((Result<ClientConnection, RaftError>) -> Void)
        case open
        case ended(RaftError)
    }

    /// A call without an answer.
    private struct Call {
        // Closures in a struct are stored as they are. Directly in a dictionary, each would need another closure.
        let completion: ClientConnection.Completion
    }

    /// The other end, for messages.
    private let address: String
    private let options: ClientConnectionOptions
    private var context: ChannelHandlerContext?
    private var deadline: Scheduled<Void>?

    // Each request uses the variables below. Exclusivity needs no check at run time: only the event loop uses them, and
    // nothing that changes one of them calls this object.

    @exclusivity(unchecked) private var phase: Phase
    @exclusivity(unchecked) private var decoder = ClientFrameDecoder()
    @exclusivity(unchecked) private var calls: [UInt64: Call] = [:]
    @exclusivity(unchecked) private var nextID: UInt64 = 1
    /// The number of the last request that was handed to the socket.
    @exclusivity(unchecked) private var writtenThrough: UInt64 = 0
    /// The requests that wait for the socket, ordered by number. A request that is dropped here is never sent.
    @exclusivity(unchecked) private var queue: [(id: UInt64, request: ClientRequest, size: Int)] = []
    @exclusivity(unchecked) private var queuedBytes = 0
    @exclusivity(unchecked) private var outbound = ByteBuffer()
    @exclusivity(unchecked) private var isFlushScheduled = false
    @exclusivity(unchecked) private var isReading = false

    /// The cancelled calls in `queue`. They are removed together, because each removal visits the whole queue.
    private var cancelled: Set<UInt64> = []
    private var peerMaximumLength = 0
    /// Why TLS failed, even if that was after the hellos.
    private var rejection: TransportError?
    /// Whether the connection closes after its last call, for example because the certificates were replaced.
    private var isOutdated = false
    var onEnd: ((RaftError) -> Void)?

    init(
        address: String, options: ClientConnectionOptions,
        connected: @escaping (Result<ClientConnection, RaftError>) -> Void
    ) {
        self.address = address
        self.options = options
        phase = .handshake(connected)
    }

    var isOpen: Bool {
        if case .open = phase { !isOutdated } else { false }
    }

    var inFlight: Int { calls.count }

    // MARK: Calls

    func call(_ request: ClientRequest, _ completion: @escaping ClientConnection.Completion) -> UInt64? {
        guard case .open = phase else {
            completion(.failure(RaftError(.connectionLost, "\(address): not connected")))
            return nil
        }
        let size = request.estimatedSize
        guard size <= peerMaximumLength else {
            let message = "a request of \(size) bytes is too large: \(address) accepts \(peerMaximumLength)"
            completion(.failure(RaftError(.tooLarge, message)))
            return nil
        }
        guard calls.count < options.maximumInFlight, queuedBytes <= options.maximumQueuedBytes else {
            let message = "too many requests to \(address) have no answer yet: wait before sending more"
            completion(.failure(RaftError(.overloaded, message)))
            return nil
        }
        let id = nextID
        calls[id] = Call(completion: completion)
        enqueue(request, size: size)
        return id
    }

    /// Sends a request whose answer is not needed, if the connection can take it.
    func send(_ request: ClientRequest) {
        guard case .open = phase, queuedBytes <= options.maximumQueuedBytes else { return }
        enqueue(request, size: request.estimatedSize)
    }

    /// Gives the request the number `nextID`.
    private func enqueue(_ request: ClientRequest, size: Int) {
        queue.append((nextID, request, size))
        nextID += 1
        queuedBytes += size
        scheduleFlush()
    }

    /// - Returns: Whether the request, or a part of it, was sent.
    func forget(_ id: UInt64) -> Bool {
        calls[id] = nil
        defer { endIfOutdated() }
        if id <= writtenThrough { return true }
        if let place = queue.firstIndex(where: { $0.id == id }) { queuedBytes -= queue.remove(at: place).size }
        return false
    }

    func cancel(_ id: UInt64) {
        guard calls[id] != nil else { return }
        if id <= writtenThrough {
            // No limit may drop this request. The number of calls bounds it.
            let request = ClientRequest(.cancel(id))
            enqueue(request, size: request.estimatedSize)
        } else {
            cancelled.insert(id)
        }
    }

    private func rejectCancelled() {
        let ids = exchange(&cancelled, with: [])
        queue.removeAll { ids.contains($0.id) }
        queuedBytes = queue.reduce(0) { $0 + $1.size }
        for id in ids { calls.removeValue(forKey: id)?.completion(.failure(.cancelledBeforeSending)) }
        endIfOutdated()
    }

    /// Schedules one flush for all requests made in the same tick of the event loop.
    private func scheduleFlush() {
        // During a read, the flush follows at its end.
        guard !isFlushScheduled, !isReading, let context else { return }
        isFlushScheduled = true
        context.eventLoop.assumeIsolated().execute { [self] in
            isFlushScheduled = false
            flush()
        }
    }

    private func flush() {
        guard case .open = phase, let context, !queue.isEmpty, context.channel.isWritable else { return }
        guard cancelled.isEmpty else {
            rejectCancelled()
            return flush()
        }
        writtenThrough = nextID - 1
        for (id, request, _) in queue { ClientFrameEncoder.append(request, id: id, to: &outbound) }
        queue.removeAll(keepingCapacity: true)
        queuedBytes = 0
        // Taken out first, because a socket that accepts all bytes calls back into this method before the write
        // returns.
        var bytes = outbound
        outbound = ByteBuffer()
        context.writeAndFlush(NIOAny(bytes), promise: nil)
        guard bytes.capacity <= 1 << 20 else { return }
        // This allocates only if the channel still needs the bytes.
        bytes.clear()
        outbound = bytes
    }

    // MARK: Events of the channel

    // A name may have several addresses, and a socket is opened for each. The first one that connects is used.

    func channelActive(context: ChannelHandlerContext) {
        if self.context != nil { return context.close(promise: nil) }
        self.context = context
        // The caller gave up while the socket was connecting.
        if case .ended = phase { return context.close(promise: nil) }
        deadline = context.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(options.connectTimeout)) { [self] in
            fail(
                .unreachable,
                "\(address) accepts connections but does not answer: is it a client address? If so, the node may be "
                    + "paused, overloaded, or at its limit of file descriptors")
        }
        var buffer = context.channel.allocator.buffer(capacity: 64)
        let hello = ClientHello(
            maximumFrameLength: options.maximumFrameBytes, isOperator: options.isOperator,
            isDirect: !options.allowsRelay)
        ClientFrameEncoder.append(hello, to: &buffer)
        context.writeAndFlush(NIOAny(buffer), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard context === self.context else { return }
        if case .ended = phase { return }
        isReading = true
        decoder.append(unwrapInboundIn(data))
        do {
            while let message = try decoder.nextFromServer() {
                received(message)
                if case .ended = phase { return }
            }
        } catch {
            if case .handshake = phase, decoder.foreignProtocol == .httpResponse {
                return fail(
                    .protocolBroken,
                    "\(address) is an HTTP port, such as that of the page or of a gateway: use an address from the "
                        + "node's clients.listen")
            }
            let reason =
                decoder.foreignProtocol == .tls
                ? "expects TLS: give this client a certificate (raftctl: --certificate, --key, --authorities)"
                : "does not speak the client protocol: \(error)"
            fail(.protocolBroken, "\(address) \(reason)")
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        guard context === self.context else { return }
        isReading = false
        flush()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        flush()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if context === self.context, case .replaced? = event as? CertificateEvent { retire() }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // The error is reported when the channel becomes inactive, because bytes that arrived before may explain it.
        if context === self.context, rejection == nil { rejection = error as? TransportError }
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        guard context === self.context else { return }
        if case .handshake = phase {
            if let rejection { return fail(.unreachable, "\(address) cannot be reached: \(rejection)") }
            fail(.unreachable, "\(address) closed the connection without an answer: is it a client address?")
        } else {
            fail(.connectionLost, "the connection to \(address) was lost\(rejection.map { ": \($0)" } ?? "")")
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        if context === self.context { self.context = nil }
    }

    // MARK: Answers

    private func received(_ message: ServerMessage) {
        switch message {
        case .response(let id, let response):
            guard case .open = phase else { return rejectFrame() }
            // The call is missing if it was forgotten.
            guard let call = calls.removeValue(forKey: id) else {
                // The node may have opened a stream for it, which would stay without a reader.
                if let part = response.streamPart { send(ClientRequest(.closeStream(part.stream))) }
                return
            }
            if case .error(let error) = response.kind {
                call.completion(.failure(error))
            } else {
                call.completion(.success(response))
            }
            endIfOutdated()
        case .hello(let hello):
            guard case .handshake(let connected) = phase else { return rejectFrame() }
            deadline?.cancel()
            deadline = nil
            decoder.maximumLength = options.maximumFrameBytes
            peerMaximumLength = hello.maximumFrameLength
            phase = .open
            connected(.success(ClientConnection(server: hello, handler: self)))
        case .goodbye(let goodbye):
            let code: RaftError.Code =
                switch (goodbye.reason, phase) {
                case (.stopping, .handshake): .stopped
                case (.overloaded, .handshake): .overloaded
                case (.stopping, _), (.overloaded, _): .connectionLost
                default: .protocolBroken
                }
            // A stopping node has answered every request that it accepted, so it has not executed the remaining ones.
            end(
                RaftError(code, "\(address) closed the connection: \(goodbye)", outcome: .rejected),
                hasLookedAtAll: goodbye.reason != .stopping)
        }
    }

    private func rejectFrame() {
        fail(.protocolBroken, "\(address) does not speak the client protocol: unexpected frame")
    }

    // MARK: The end

    /// Closes the connection after its last call.
    func retire() {
        isOutdated = true
        endIfOutdated()
    }

    private func endIfOutdated() {
        guard isOutdated, calls.isEmpty else { return }
        end(RaftError(.connectionLost, "the connection to \(address) was closed, to be replaced by a new one"))
    }

    private func fail(_ code: RaftError.Code, _ message: String) {
        end(RaftError(code, message, outcome: .rejected))
    }

    /// Closes the connection and completes all remaining calls. Idempotent.
    /// - Parameter hasLookedAtAll: Whether the node may have executed requests that have no answer.
    func end(_ error: RaftError, hasLookedAtAll: Bool = true) {
        if case .ended = phase { return }
        let before = phase
        phase = .ended(error)
        deadline?.cancel()
        deadline = nil
        context?.close(promise: nil)
        if case .handshake(let connected) = before { connected(.failure(error)) }
        queue = []
        queuedBytes = 0
        let pending = calls.sorted { $0.key < $1.key }
        calls = [:]
        for (id, call) in pending {
            let outcome: RaftError.Outcome = id <= writtenThrough && hasLookedAtAll ? .unknown : .rejected
            call.completion(.failure(RaftError(.connectionLost, error.message, outcome: outcome)))
        }
        onEnd?(error)
        onEnd = nil
    }
}
