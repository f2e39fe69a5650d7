import NIOCore
import RaftClient
import RaftCore
import RaftMembership
import RaftNetwork
import RaftTransportUnix
import Synchronization

/// The node's end of one client connection: decides when to read, write and close. Used on its event loop.
///
/// `RequestRouter` passes the requests on, and `AnswerBuffer` collects their answers. All requests of one read are
/// passed on before anything is written, so that the driver can put them in one batch. Answers are written once per
/// tick of the loop.
///
/// The driver shares the event loop, and memory is bounded, so a connection often has to stop in the middle of its
/// input: see `isPaused`. It then neither decodes nor reads, and the kernel passes the backpressure on to the client.
/// Whatever lifts a pause must lead to `flush` or `runTimeSlice`, because only those resume the connection.
///
/// Timers hold the connection until they fire or it has closed. A weak reference would make each later retain slower.
final class ServerConnection: ChannelDuplexHandler, FrameConnection {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    /// The number of used slots from which a connection leaves the last of the node's capacity to other ones.
    private static let busySlots = 64
    /// The size above which the encoding of an answer counts against the time slice.
    private static let largeAnswerBytes = 4096

    let connection: Listener.Connection
    /// The owner of the client's certificate, or the member that relays. Nil for a client without TLS.
    let owner: CertifiedIdentity?
    /// The role of the client; `operate` without TLS.
    let role: ClientRole
    /// Whether the client is another member, which relays the requests of its own clients (rule W11).
    let isFromMember: Bool
    let hub: ClientConnections
    let unread: UnreadAnswers
    let answers: AnswerBuffer
    let cancellations: RequestCancellations
    /// Nil once the connection is closed.
    private var context: ChannelHandlerContext?

    // Each request uses the variables below. Exclusivity needs no check at run time: only the event loop uses them, and
    // nothing that changes one of them calls this object.

    @exclusivity(unchecked) private var state = ConnectionState.awaitingHello(.notBegun)
    @exclusivity(unchecked) private var decoder = ClientFrameDecoder()
    /// Whether `hub` will call `flush` at the end of this tick.
    @exclusivity(unchecked) private var isDirty = false
    /// The sum of the slots of all unanswered requests.
    @exclusivity(unchecked) private var inFlight = 0
    /// Whether a command is being decoded, or waits in `SlowCommands`. Later requests must not overtake it.
    @exclusivity(unchecked) private var hasWaitingCommand = false
    /// Whether the connection is in the queue of `RequestScheduler`, with work for which there was no time.
    @exclusivity(unchecked) private var isWaitingForTimeSlice = false
    @exclusivity(unchecked) private var relayedQueries = RelayedQueries()
    /// Whether requests that need the leader are relayed to it.
    @exclusivity(unchecked) private(set) var allowsRelay = false
    /// Whether a member relays requests here that may run for any time. Their cancellations must not wait behind
    /// backpressure, so the connection is read even while it is full, and rejects further requests (rule W11).
    @exclusivity(unchecked) var relaysLongRequests = false
    /// Nil until the client asks for a stream.
    @exclusivity(unchecked) private(set) var streams: ConnectionStreams?

    /// Whether the channel has asked for a read during a pause.
    private var isReadWanted = false
    /// The client at the other end.
    private(set) var client = SessionOpenings.Client.unknown
    /// The audit log of the client. For a relay that is the member, which logs its own client too.
    private(set) lazy var audit = hub.audit.forClient(of: connection)
    /// Whether the audit log says that the client reads entries. An archiver does so several times a second.
    let hasReadEntries = Atomic(false)
    /// The queue for the steps that open and close this connection.
    private let lifecycle: ConnectionScheduler.Queue
    /// The time limit of the states `awaitingHello` and `leaving`.
    private var deadline: ConnectionScheduler.Timer?
    private var retirementTimer: ConnectionScheduler.Timer?

    init(_ connection: Listener.Connection, hub: ClientConnections, isFromMember: Bool = false) {
        self.connection = connection
        self.hub = hub
        self.isFromMember = isFromMember
        owner = connection.owner
        role = connection.owner?.role ?? .operate
        lifecycle = ConnectionScheduler.Queue(of: connection.channel)
        unread = UnreadAnswers(limit: hub.limits.pausingUnsentBytes, all: hub.unread)
        answers = AnswerBuffer(unread: unread, of: hub.unread)
        cancellations = RequestCancellations(owner: connection.owner, hub: hub)
    }

    // MARK: Channel events

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        hub.tally.connected()
        if let host = context.remoteAddress?.ipAddress {
            client = .host(host)
        } else {
            PeerCredentials.of(context.channel).assumeIsolated().whenSuccess { [self] in client = .process($0) }
        }
        if hub.isDraining { return reject(Goodbye(.stopping, "this node is shutting down")) }
        deadline = lifecycle.schedule(in: hub.limits.helloTimeout.timeAmount) { [self] in
            reject(Goodbye(.late, "the handshake timed out"))
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !state.isClosing else { return }
        decoder.append(unwrapInboundIn(data))
        process()
    }

    /// The channel asks for more bytes after each read. If this does not pass the call on, the bytes stay in the
    /// kernel, and the client has to wait.
    func read(context: ChannelHandlerContext) {
        if isPaused { isReadWanted = true } else { context.read() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        flush()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .replaced(let time)? = event as? CertificateEvent { retire(within: time) }
        if event is ChannelShouldQuiesceEvent { drain() }
        if case .inputClosed? = event as? ChannelEvent { closeAfterClient() }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // After a reset, the farewell of TLS would only take time, and thousands of resets can arrive together.
        connection.close()
    }

    func channelInactive(context: ChannelHandlerContext) { ended() }

    func handlerRemoved(context: ChannelHandlerContext) { ended() }

    // MARK: Requests

    /// Whether the connection handles no further input at present.
    private var isPaused: Bool {
        switch state {
        case .awaitingHello, .leaving, .closed: false
        case .awaitingStatus: true
        case .open:
            isFull && !relaysLongRequests || isWaitingForTimeSlice || hasWaitingCommand
                || answers.encodedBytes > hub.limits.pausingUnsentBytes
        }
    }

    /// Whether the connection takes no further request.
    private var isFull: Bool {
        if case .open(.notReading) = state { return true }
        return inFlight >= hub.limits.maximumInFlight
    }

    /// Whether the client can get answers.
    var isOpen: Bool { state.isOpen }

    /// Whether the client has answers to read, and does not wait for this node to encode further ones.
    var hasAnswersToRead: Bool { !unread.isEmpty && !answers.hasPostponed }

    var isReading: Bool { !isPaused }

    func abortFrame(_ reason: String) { reject(Goodbye(.overloaded, reason)) }

    func makeStreams() -> ConnectionStreams {
        let made = streams ?? ConnectionStreams(on: self)
        streams = made
        return made
    }

    func setHasWaitingCommand(_ waits: Bool) {
        hasWaitingCommand = waits
        if !waits { markDirty() }
    }

    /// Starts a query when this connection has few relayed ones.
    func relay(_ query: RelayedQueries.Query) {
        guard !isOpen || relayedQueries.admit(query, limit: hub.limits.maximumRelayedQueries) else { return }
        query.start()
    }

    /// Goes on with the work for which there was no time.
    func runTimeSlice() {
        isWaitingForTimeSlice = false
        if case .closed = state { return closeStreams(atMost: RequestScheduler.stepsPerTimeSlice) }
        while let answer = answers.popPostponed() {
            send(answer.response, id: answer.id, size: answer.size)
            if !hub.scheduler.hasTime() { return waitForTimeSlice() }
        }
        guard isOpen else { return }
        process(atMost: RequestScheduler.stepsPerTimeSlice)
        readIfWanted()
    }

    private func waitForTimeSlice() {
        guard !isWaitingForTimeSlice else { return }
        isWaitingForTimeSlice = true
        hub.scheduler.wait(self)
    }

    private func process() {
        // Only requests wait here. A hello has waited in `HandshakeThrottle`.
        if isOpen, !isPaused, decoder.heldBytes > 0, !hub.scheduler.begin() { waitForTimeSlice() }
        process(atMost: .max)
    }

    private func process(atMost steps: Int) {
        var handled = 0
        do {
            while !isPaused {
                let held = decoder.heldBytes
                guard let message = try decoder.nextFromClient() else { break }
                handled += 1
                if let owner, let rejection = hub.rejection(owner) {
                    throw Goodbye(.refused, "the certificate of \(owner) is not accepted: \(rejection)")
                }
                switch message {
                case .request(let id, let request):
                    guard isOpen else { throw Goodbye(.format, "unexpected request before the handshake") }
                    handle(request, id, bytes: held - decoder.heldBytes)
                    if !hub.scheduler.hasTime() || handled == steps, decoder.heldBytes > 0 { waitForTimeSlice() }
                case .hello(let hello): try answer(hello)
                }
            }
        } catch {
            return reject(goodbye(for: error))
        }
        decoder.freeDecodedBytes()
        // A paused connection holds the frames of one read, and the client cannot change that.
        let isExcused = isPaused && decoder.heldBytes <= ClientConnections.maximumReadBytes
        hub.unfinished.update(self, bytes: isExcused ? 0 : decoder.heldBytes, isNew: handled > 0)
    }

    /// Returns the goodbye for input that cannot be decoded, or is not accepted.
    private func goodbye(for error: any Error) -> Goodbye {
        if decoder.foreignProtocol == .tls { return Goodbye(.format, "it uses TLS, but this address is in clear text") }
        if decoder.foreignProtocol == .httpRequest {
            let advice = "send probes to metrics.listen, and requests to a gateway"
            return Goodbye(.format, "it sends HTTP to the port for raftctl and Swift clients: \(advice)")
        }
        return error as? Goodbye ?? Goodbye(.format, "\(error)")
    }

    /// Counts a request until `respond` gets its answer, and passes it on.
    /// - Parameter bytes: The size of the request's frame.
    private func handle(_ request: ClientRequest, _ id: UInt64, bytes: Int) {
        let call = ClientCall(request, id: id, bytes: bytes, on: self)
        hub.countRequest(call.bytes, isRead: call.isRead)
        let hasCapacity = !isFull && hub.hasCapacityForRequests(isRead: call.isRead, isBusy: inFlight >= Self.busySlots)
        inFlight += call.slots
        RequestRouter(of: self).route(request, call, hasCapacity: hasCapacity)
    }

    // MARK: The handshake

    private func answer(_ hello: ClientHello) throws(Goodbye) {
        let next = try state.afterHello()
        try hub.admit(self, hello)
        deadline?.cancel()
        deadline = nil
        state = next
        if !isFromMember {
            HandshakeThrottle.complete(.hello, on: connection.channel)
            // Otherwise SwiftNIO closes the socket as soon as the client does. See `closeAfterClient`.
            try? connection.channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
        }
        answers.maximumFrameLength = hello.maximumFrameLength
        // A request is relayed once, so that it cannot go round while members disagree about the leader.
        allowsRelay = !hello.isDirect && !isFromMember
        decoder.maximumLength = hub.limits.maximumFrameBytes
        let bound = NIOLoopBound(self, eventLoop: hub.eventLoop)
        hub.service.status { [outbox = hub.outbox] status in outbox.run { bound.value.open(status) } }
    }

    private func open(_ status: RaftStatus) {
        guard let next = state.afterStatus() else { return }
        state = next
        hub.handshakeCompleted(self)
        var hello = ServerHello(
            maximumFrameLength: hub.limits.maximumFrameBytes, clusterName: status.clusterName,
            machine: hub.service.machineName, node: status.member.id, cluster: status.cluster)
        hello.mayCrashAtQueries = status.library != nil
        answers.append(hello)
        markDirty()
    }

    // MARK: Answers

    /// Sends the answer to a call.
    func respond(_ response: ClientResponse, to call: ClientCall) {
        inFlight -= call.slots
        hub.countRequest(-call.bytes, isRead: call.isRead)
        if let time = call.slowTime { hub.slowCommands.end(time) }
        cancellations.remove(call)
        relayedQueries.complete(call.id)
        if let opener = call.opener { hub.openings.end(response.session, of: opener) }
        var response = response
        let size = answers.count(&response)
        guard isOpen else { return unread.remove(size) }
        // A thousand clients may get a megabyte each in one tick. Small answers are not worth a look at the clock.
        let isLarge = size > Self.largeAnswerBytes
        if size > 0 && answers.hasPostponed || isLarge && !hub.scheduler.begin() {
            answers.postpone(AnswerBuffer.Answer(response: response, id: call.id, size: size))
            return waitForTimeSlice()
        }
        send(response, id: call.id, size: size)
        if isLarge { _ = hub.scheduler.hasTime() }
    }

    /// Adds an answer to the next write, or closes the connection if its client is too far behind.
    @inline(__always)
    private func send(_ response: ClientResponse, id: UInt64, size: Int) {
        answers.append(response, id: id, size: size)
        // The state machine may answer thousands of commands in a row before this tick ends.
        if answers.encodedBytes > hub.limits.pausingUnsentBytes { write() }
        if size > 0, !hub.unread.hasCapacity { hub.checkReaders() }
        let left = answers.encodedBytes
        if left > hub.limits.maximumUnsentBytes || left > hub.limits.pausingUnsentBytes && !hub.unread.hasCapacity {
            return reject(Goodbye(.overloaded, "the client does not read its answers"))
        }
        markDirty()
    }

    private func markDirty() {
        guard !isDirty else { return }
        isDirty = true
        hub.markDirty(self)
    }

    /// Writes all collected answers at once, and continues reading if there is capacity again.
    func flush() {
        isDirty = false
        guard isOpen, context != nil else { return }
        write()
        while let query = relayedQueries.popWaiting(limit: hub.limits.maximumRelayedQueries) {
            relay(query)
        }
        process()
        if isOpen, hub.isDraining { return leaveIfIdle() }
        if state.retirement != .notBegun { leaveIfIdle() }
        readIfWanted()
    }

    private func readIfWanted() {
        guard isReadWanted, !isPaused else { return }
        isReadWanted = false
        context?.read()
    }

    private func write() {
        guard let context, answers.encodedBytes > 0, context.channel.isWritable else { return }
        let promise = context.eventLoop.makePromise(of: Void.self)
        // Take the frames out first: if the socket accepts them all, it calls this function again before the write
        // returns.
        var frames = answers.takeFrames(until: promise.futureResult)
        streams?.willWrite(promise.futureResult)
        context.writeAndFlush(NIOAny(frames), promise: promise)
        if isOpen { answers.reuse(&frames) }
    }

    // MARK: Closing

    /// Rejects new requests, and closes the connection after the last answer.
    private func drain() {
        switch state {
        case .awaitingHello, .awaitingStatus: reject(Goodbye(.stopping, "this node is shutting down"))
        case .open: leaveIfIdle()
        case .leaving, .closed: break
        }
    }

    private func leaveIfIdle() {
        guard isOpen, inFlight == 0, answers.isEmpty else { return }
        guard streams?.prepareForEnd() ?? true else { return }
        let reason = hub.isDraining ? "this node is shutting down" : "the certificates were replaced: connect again"
        leave(Goodbye(.stopping, reason))
    }

    /// Closes this connection within `time`, because its certificates were replaced.
    ///
    /// After the goodbye, the client reconnects and retries the requests that this node has not read. So no call fails.
    /// The connection first waits for a moment without calls. After half of the time, it stops reading. A call may take
    /// as long as a change of the membership, and needs the other half.
    private func retire(within time: Duration) {
        state.retire(.waitingForIdle)
        retirementTimer = lifecycle.schedule(in: (time / 2).timeAmount) { [self] in
            state.retire(.notReading)
            leaveIfIdle()
        }
        leaveIfIdle()
    }

    /// Stops the work of a client that has closed its end, and closes the socket when there is time for that: thousands
    /// of clients can disconnect at once (rule P6).
    private func closeAfterClient() {
        ended()
        lifecycle.run { [connection] in
            // The first call sends the farewell of TLS, and the second one does not wait for an answer.
            connection.channel.close(promise: nil)
            connection.close()
        }
    }

    /// Closes the connection immediately.
    private func abandon() {
        ended()
        connection.close()
    }

    private func reject(_ goodbye: Goodbye) {
        guard !state.isClosing else { return }
        if goodbye.reason != .stopping { connection.logRejection(goodbye.message) }
        leave(goodbye)
    }

    /// Sends the reason as the last message, and closes when the client has closed its end, or soon after. If the node
    /// closed the connection while bytes of the client were unread, the client might never receive the reason.
    private func leave(_ goodbye: Goodbye) {
        deadline?.cancel()
        state = .leaving
        answers.dropPostponed()
        stopWork()
        hub.leaves(self)
        hub.unfinished.remove(self)
        decoder = ClientFrameDecoder()
        guard let context else { return }
        context.writeAndFlush(NIOAny(answers.takeFrames(endingWith: goodbye))).assumeIsolated().whenComplete { _ in
            context.close(mode: .output, promise: nil)
        }
        deadline = lifecycle.schedule(in: .seconds(1)) { [self] in abandon() }
        if isReadWanted {
            isReadWanted = false
            context.read()
        }
    }

    private func ended() {
        if case .closed = state { return }
        state = .closed
        deadline?.cancel()
        deadline = nil
        retirementTimer?.cancel()
        retirementTimer = nil
        context = nil
        hub.unfinished.remove(self)
        decoder = ClientFrameDecoder()
        answers.dropAll()
        stopWork()
        // These calls now fail without being relayed.
        while let query = relayedQueries.popWaiting() {
            query.start()
        }
        streams?.end()
        if streams != nil, !hub.scheduler.begin() { waitForTimeSlice() } else { closeStreams(atMost: .max) }
        hub.leaves(self)
        hub.tally.disconnected()
    }

    /// Cancels all that the client has asked for, except the commands that are submitted (rule W1).
    private func stopWork() {
        cancellations.cancelAll()
        unread.close()
        if hasWaitingCommand { hub.slowCommands.drop(of: self) }
    }

    private func closeStreams(atMost steps: Int) {
        for _ in 0..<steps {
            guard streams?.closeEndedStream() == true else {
                streams = nil
                return
            }
            guard hub.scheduler.hasTime() else { break }
        }
        waitForTimeSlice()
    }
}
