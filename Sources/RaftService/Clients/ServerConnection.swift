import DequeModule
import NIOCore
import RaftClient
import RaftCore
import RaftMembership
import RaftNetwork
import RaftTransportUnix
import Synchronization

/// The node's end of one client connection: reads the hello and requests, and writes answers. Used on its event loop.
///
/// All requests of one read are passed on before anything is written, so that the driver can put them in one batch.
/// Answers are collected and written once per tick of the loop.
///
/// Timers hold the connection until they fire or it has closed. A weak reference would make each later retain slower.
final class ServerConnection: ChannelDuplexHandler, FrameConnection {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    private enum Phase {
        case handshake
        /// The client's hello has arrived. The node's hello waits for the node's status.
        case answering
        case open
        /// The last frame is being sent. Further input is ignored.
        case leaving
        case ended
    }

    /// The steps by which a connection closes after its certificates were replaced.
    private enum Retirement {
        case notBegun
        /// The connection closes as soon as no answer is pending.
        case waitingForIdle
        /// Further requests are not read either, so that all answers are sent soon.
        case notReading
    }

    let connection: Listener.Connection
    /// The owner of the client's certificate, or the member that relays. Nil for a client without TLS.
    let owner: CertifiedIdentity?
    /// The role of the client; `operate` without TLS.
    let role: ClientRole
    /// Whether the client is another member, which relays the requests of its own clients (rule W11).
    let isFromMember: Bool
    let hub: ClientConnections
    private var context: ChannelHandlerContext?

    // Each request uses the variables below. Exclusivity needs no check at run time: only the event loop uses them, and
    // nothing that changes one of them calls this object.

    @exclusivity(unchecked) private var phase = Phase.handshake
    @exclusivity(unchecked) private var decoder = ClientFrameDecoder()
    @exclusivity(unchecked) private var outbound = ByteBuffer()
    @exclusivity(unchecked) private var isDirty = false
    /// The number of bytes in `outbound` that are answers.
    @exclusivity(unchecked) private var answerBytes = 0
    /// The number of slots that unanswered requests use.
    @exclusivity(unchecked) var inFlight = 0
    /// Whether a command is being decoded, or waits in `SlowCommands`. Later requests must not overtake it.
    @exclusivity(unchecked) private var hasWaitingCommand = false
    /// Whether the connection has work for which `RequestScheduler` had no time.
    @exclusivity(unchecked) private var isWaitingForTimeSlice = false
    /// The answers for whose encoding there was no time. Their sizes count as unread.
    @exclusivity(unchecked) private var waitingAnswers: Deque<(response: ClientResponse, id: UInt64, size: Int)> = []
    /// The queries that this node relays, and the functions that relay further ones.
    @exclusivity(unchecked) private var relayedQueries: [UInt64] = []
    private var queriesToRelay: Deque<(id: UInt64, start: () -> Void)> = []
    /// Whether requests that need the leader are relayed to it.
    @exclusivity(unchecked) private(set) var allowsRelay = false
    /// The unanswered requests that can be cancelled, by their numbers.
    @exclusivity(unchecked) private var cancellations: [UInt64: (call: ClientCall, cancel: () -> Void)] = [:]
    /// Whether a member relays requests here that may run for any time. Their cancellations must not wait behind
    /// backpressure, so the connection is read even while it is full, and rejects further requests (rule W11).
    @exclusivity(unchecked) var relaysLongRequests = false
    /// Nil until the client asks for a stream.
    @exclusivity(unchecked) private(set) var streams: ConnectionStreams?

    private var isReadWanted = false
    /// The client at the other end.
    private(set) var client = SessionOpenings.Client.unknown
    /// The audit log of the client. For a relay that is the member, which logs its own client too.
    private(set) lazy var audit = hub.audit.forClient(of: connection)
    /// Whether the audit log says that the client reads entries. An archiver does so several times a second.
    let hasReadEntries = Atomic(false)
    let unread: UnreadAnswers
    /// The queue for the steps that open and close this connection.
    private let lifecycle: ConnectionScheduler.Queue
    private var deadline: ConnectionScheduler.Timer?
    private var memberCheck: Scheduled<Void>?
    private var retirement = Retirement.notBegun
    private var retirementTimer: ConnectionScheduler.Timer?
    /// The greatest frame length that this client accepts.
    private(set) var peerMaximumLength = ClientProtocol.maximumHandshakeLength

    init(_ connection: Listener.Connection, hub: ClientConnections, isFromMember: Bool = false) {
        self.connection = connection
        self.hub = hub
        self.isFromMember = isFromMember
        owner = connection.owner
        role = connection.owner?.role ?? .operate
        lifecycle = ConnectionScheduler.Queue(of: connection.channel)
        unread = UnreadAnswers(limit: hub.limits.pausingUnsentBytes, all: hub.unread)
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
        switch phase {
        case .leaving, .ended: return
        case .handshake, .answering, .open:
            decoder.append(unwrapInboundIn(data))
            process()
        }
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

    private var isPaused: Bool {
        switch phase {
        case .handshake, .leaving, .ended: false
        case .answering: true
        case .open:
            isFull && !relaysLongRequests || isWaitingForTimeSlice || hasWaitingCommand
                || outbound.readableBytes > hub.limits.pausingUnsentBytes
        }
    }

    /// Whether the connection takes no further request.
    var isFull: Bool { retirement == .notReading || inFlight >= hub.limits.maximumInFlight }

    /// Whether the client can get answers.
    var isOpen: Bool { phase == .open }

    /// Whether the client has answers to read, and does not wait for this node to encode further ones.
    var hasAnswersToRead: Bool { !unread.isEmpty && waitingAnswers.isEmpty }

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

    /// Calls `start` when this connection has few relayed queries. The leader does not know which client to schedule
    /// next.
    func relayQuery(_ id: UInt64, _ start: @escaping () -> Void) {
        guard isOpen else { return start() }
        guard relayedQueries.count < hub.limits.maximumRelayedQueries else { return queriesToRelay.append((id, start)) }
        relayedQueries.append(id)
        start()
    }

    /// Goes on with the work for which there was no time.
    func runTimeSlice() {
        isWaitingForTimeSlice = false
        if case .ended = phase { return closeStreams(atMost: RequestScheduler.stepsPerTimeSlice) }
        while let (response, id, size) = waitingAnswers.popFirst() {
            encode(response, id: id, size: size)
            if !hub.scheduler.hasTime() { return waitForTimeSlice() }
        }
        guard isOpen else { return }
        process(atMost: RequestScheduler.stepsPerTimeSlice)
        readIfWanted()
    }

    private func waitForTimeSlice() {
        if !exchange(&isWaitingForTimeSlice, with: true) { hub.scheduler.wait(self) }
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
                    guard case .open = phase else { throw Goodbye(.format, "unexpected request before the handshake") }
                    handle(request, id, bytes: held - decoder.heldBytes)
                    if !hub.scheduler.hasTime() || handled == steps, decoder.heldBytes > 0 { waitForTimeSlice() }
                case .hello(let hello):
                    guard case .handshake = phase else { throw Goodbye(.format, "unexpected second handshake") }
                    try answer(hello)
                }
            }
        } catch {
            if decoder.foreignProtocol == .tls {
                return reject(Goodbye(.format, "it uses TLS, but this address is in clear text"))
            }
            if decoder.foreignProtocol == .httpRequest {
                let advice = "send probes to metrics.listen, and requests to a gateway"
                return reject(Goodbye(.format, "it sends HTTP to the port for raftctl and Swift clients: \(advice)"))
            }
            return reject(error as? Goodbye ?? Goodbye(.format, "\(error)"))
        }
        decoder.freeDecodedBytes()
        // A paused connection holds the frames of one read, and the client cannot change that.
        let isExcused = isPaused && decoder.heldBytes <= 32 << 10
        hub.unfinished.update(self, bytes: isExcused ? 0 : decoder.heldBytes, isNew: handled > 0)
    }

    private func answer(_ hello: ClientHello) throws(Goodbye) {
        try hub.admit(self, hello)
        deadline?.cancel()
        deadline = nil
        phase = .answering
        if !isFromMember {
            HandshakeThrottle.complete(.hello, on: connection.channel)
            // Otherwise SwiftNIO closes the socket as soon as the client does. See `closeAfterClient`.
            try? connection.channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
        }
        peerMaximumLength = hello.maximumFrameLength
        // A request is relayed once, so that it cannot go round while members disagree about the leader.
        allowsRelay = !hello.isDirect && !isFromMember
        decoder.maximumLength = hub.limits.maximumFrameBytes
        let bound = NIOLoopBound(self, eventLoop: hub.eventLoop)
        hub.service.status { [outbox = hub.outbox] status in outbox.run { bound.value.open(status) } }
    }

    private func open(_ status: RaftStatus) {
        guard case .answering = phase else { return }
        phase = .open
        hub.handshakeCompleted(self)
        var hello = ServerHello(
            maximumFrameLength: hub.limits.maximumFrameBytes, clusterName: status.clusterName,
            machine: hub.service.machineName, node: status.member.id, cluster: status.cluster)
        hello.mayCrashAtQueries = status.library != nil
        ClientFrameEncoder.append(hello, to: &outbound)
        markDirty()
    }

    // MARK: Cancellation

    /// Has `cancel` called if the client cancels an unanswered call, disconnects, or loses its rights (rule N3).
    func onCancel(of call: ClientCall, _ cancel: @escaping () -> Void) {
        let former = cancellations.updateValue((call, cancel), forKey: call.id)
        // Otherwise a client could make a request outlive its connection, by using its number again.
        if let former, former.call !== call { former.cancel() }
        scheduleMemberCheck()
    }

    func cancelRequest(_ id: UInt64) { cancellations.removeValue(forKey: id)?.cancel() }

    private func cancelRequests() {
        for request in exchange(&cancellations, with: [:]).values { request.cancel() }
    }

    /// Cancels the requests of a member soon after its removal, even if it sends no further one.
    ///
    /// The connection stays open, because it may wait for the answer to that very removal.
    private func scheduleMemberCheck() {
        guard memberCheck == nil, !cancellations.isEmpty, let owner, owner.member != nil else { return }
        memberCheck = hub.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(100)) { [self] in
            memberCheck = nil
            if hub.rejection(owner) == nil { scheduleMemberCheck() } else { cancelRequests() }
        }
    }

    // MARK: Answers

    /// Sends the answer to a call.
    func respond(_ response: ClientResponse, to call: ClientCall) {
        inFlight -= call.slots
        hub.countRequest(-call.bytes, isRead: call.isRead)
        if let time = call.slowTime { hub.slowCommands.end(time) }
        if !cancellations.isEmpty, cancellations[call.id]?.call === call { cancellations[call.id] = nil }
        if !relayedQueries.isEmpty { relayedQueries.removeAll { $0 == call.id } }
        var response = response
        if case .output(let bytes, _) = response.kind, bytes.count > 1024, !hub.unread.hasCapacityForOutputs {
            let message = "the command was applied, but its output was dropped: clients have too many unread answers"
            response = ClientResponse(.error(RaftError(.outputLost, message)))
        }
        let size: Int
        switch response.kind {
        // These bytes were counted when they were made.
        case .bytes(let bytes): size = bytes.count
        case .output(let bytes, _), .reply(let bytes):
            size = bytes.count
            unread.add(size)
        default:
            size = 0
            if let opener = call.opener { hub.openings.end(response.session, of: opener) }
        }
        guard case .open = phase else { return unread.remove(size) }
        // A thousand clients may get a megabyte each in one tick. Small answers are not worth a look at the clock.
        let isLarge = size > 4096
        if size > 0 && !waitingAnswers.isEmpty || isLarge && !hub.scheduler.begin() {
            waitingAnswers.append((response, call.id, size))
            return waitForTimeSlice()
        }
        encode(response, id: call.id, size: size)
        if isLarge { _ = hub.scheduler.hasTime() }
    }

    @inline(__always)
    private func encode(_ response: ClientResponse, id: UInt64, size: Int) {
        answerBytes += size
        let before = outbound.writerIndex
        ClientFrameEncoder.append(response, id: id, to: &outbound)
        // The size of an answer is known only after encoding. If it is too large for this client, it is removed again.
        if outbound.writerIndex - before - 4 > peerMaximumLength {
            outbound.moveWriterIndex(to: before)
            ClientFrameEncoder.append(ClientResponse(.error(shortened(response))), id: id, to: &outbound)
        }
        // The state machine may answer thousands of commands in a row before this tick ends.
        if outbound.readableBytes > hub.limits.pausingUnsentBytes { write() }
        if size > 0, !hub.unread.hasCapacity { hub.checkReaders() }
        let left = outbound.readableBytes
        if left > hub.limits.maximumUnsentBytes || left > hub.limits.pausingUnsentBytes && !hub.unread.hasCapacity {
            return reject(Goodbye(.overloaded, "the client does not read its answers"))
        }
        markDirty()
    }

    /// Returns the error that a client gets if the response is larger than it accepts.
    private func shortened(_ response: ClientResponse) -> RaftError {
        guard case .error(let error) = response.kind else {
            let message = "the answer is larger than the \(peerMaximumLength) bytes that this client accepts"
            if case .output = response.kind { return RaftError(.outputLost, "the command was applied, but \(message)") }
            return RaftError(.tooLarge, message, outcome: .committed)
        }
        // This length fits into the smallest limit that a client may have.
        var short = RaftError(error.code, String(error.message.prefix(200)), outcome: error.outcome)
        short.refusalValue = error.refusalValue
        return short
    }

    private func markDirty() {
        guard !isDirty else { return }
        isDirty = true
        hub.markDirty(self)
    }

    /// Writes all collected answers at once, and continues reading if there is capacity again.
    func flush() {
        isDirty = false
        guard case .open = phase, context != nil else { return }
        write()
        while !queriesToRelay.isEmpty, relayedQueries.count < hub.limits.maximumRelayedQueries {
            let (id, start) = queriesToRelay.removeFirst()
            relayQuery(id, start)
        }
        process()
        if case .open = phase, hub.isDraining { return leaveIfIdle() }
        if retirement != .notBegun { leaveIfIdle() }
        readIfWanted()
    }

    private func readIfWanted() {
        guard isReadWanted, !isPaused else { return }
        isReadWanted = false
        context?.read()
    }

    private func write() {
        guard let context, outbound.readableBytes > 0, context.channel.isWritable else { return }
        let written = answerBytes
        answerBytes = 0
        let promise = context.eventLoop.makePromise(of: Void.self)
        promise.futureResult.whenComplete { [unread] _ in unread.remove(written) }
        streams?.willWrite(promise.futureResult)
        // Take the bytes out first: if the socket accepts them all, it calls this function again before the write
        // returns.
        var bytes = outbound
        outbound = ByteBuffer()
        context.writeAndFlush(NIOAny(bytes), promise: promise)
        guard isOpen, outbound.capacity == 0, bytes.capacity <= 32 << 10 else { return }
        // This allocates only if the channel still needs the bytes.
        bytes.clear()
        outbound = bytes
    }

    // MARK: Closing

    /// Rejects new requests, and closes the connection after the last answer.
    private func drain() {
        switch phase {
        case .handshake, .answering: reject(Goodbye(.stopping, "this node is shutting down"))
        case .open: leaveIfIdle()
        case .leaving, .ended: break
        }
    }

    private func leaveIfIdle() {
        guard case .open = phase, inFlight == 0, waitingAnswers.isEmpty, outbound.readableBytes == 0 else { return }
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
        retirement = .waitingForIdle
        retirementTimer = lifecycle.schedule(in: (time / 2).timeAmount) { [self] in
            retirement = .notReading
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
        switch phase {
        case .leaving, .ended: return
        case .handshake, .answering, .open: break
        }
        if goodbye.reason != .stopping { connection.logRejection(goodbye.message) }
        leave(goodbye)
    }

    /// Sends the reason as the last message, and closes when the client has closed its end, or soon after. If the node
    /// closed the connection while bytes of the client were unread, the client might never receive the reason.
    private func leave(_ goodbye: Goodbye) {
        deadline?.cancel()
        phase = .leaving
        dropWaitingAnswers()
        stopWork()
        hub.leaves(self)
        hub.unfinished.remove(self)
        decoder = ClientFrameDecoder()
        guard let context else { return }
        ClientFrameEncoder.append(goodbye, to: &outbound)
        let bytes = outbound
        outbound = ByteBuffer()
        context.writeAndFlush(NIOAny(bytes)).assumeIsolated().whenComplete { _ in
            context.close(mode: .output, promise: nil)
        }
        deadline = lifecycle.schedule(in: .seconds(1)) { [self] in abandon() }
        if isReadWanted {
            isReadWanted = false
            context.read()
        }
    }

    private func ended() {
        if case .ended = phase { return }
        phase = .ended
        deadline?.cancel()
        deadline = nil
        retirementTimer?.cancel()
        retirementTimer = nil
        context = nil
        hub.unfinished.remove(self)
        decoder = ClientFrameDecoder()
        outbound = ByteBuffer()
        dropWaitingAnswers()
        unread.remove(answerBytes)
        answerBytes = 0
        stopWork()
        // These calls now fail without being relayed.
        while let query = queriesToRelay.popFirst() { query.start() }
        streams?.end()
        if streams != nil, !hub.scheduler.begin() { waitForTimeSlice() } else { closeStreams(atMost: .max) }
        hub.leaves(self)
        hub.tally.disconnected()
    }

    /// Cancels all that the client has asked for, except the commands that are submitted (rule W1).
    private func stopWork() {
        memberCheck.take()?.cancel()
        cancelRequests()
        unread.close()
        if hasWaitingCommand { hub.slowCommands.drop(of: self) }
    }

    private func dropWaitingAnswers() {
        while let answer = waitingAnswers.popFirst() { unread.remove(answer.size) }
    }

    private func closeStreams(atMost steps: Int) {
        for _ in 0..<steps {
            guard streams?.closeEndedStream() == true else { return streams = nil }
            guard hub.scheduler.hasTime() else { break }
        }
        waitForTimeSlice()
    }
}
