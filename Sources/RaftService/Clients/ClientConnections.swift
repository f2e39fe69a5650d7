package import NIOCore
import RaftClient
import RaftCore
import RaftMembership
import RaftNetwork
import RaftTracing
import RaftTransportUnix

/// The state that the client connections of a node share. Used on its event loop.
final class ClientConnections {
    /// The most that a connection reads from its socket at once, in bytes.
    static let maximumReadBytes = 32 << 10

    let service: any ClientService
    /// The listener, which has the list of connections.
    let listener: Listener
    let eventLoop: any EventLoop
    let outbox: ReplyOutbox
    /// The unread answers of all connections together.
    let unread: UnreadAnswers
    /// The parts of streams that the sockets of all connections have not taken yet.
    let unsentParts: UnreadAnswers
    let unfinished: PartialFrames
    let scheduler: RequestScheduler
    let slowCommands: SlowCommands
    let tally: ClientCounters
    let tracer: RaftTracer
    let audit: AuditLog
    let calls: OperatorCalls
    let traceLevels: TemporaryTraceLevels
    /// Returns why the owner of a certificate may not be a client, or nil.
    let rejection: @Sendable (CertifiedIdentity) -> String?

    // Each request uses these variables. As in `ServerConnection`, exclusivity needs no check at run time.

    /// The current limits. A connection keeps some of the values that applied when it was accepted.
    @exclusivity(unchecked) var limits: ClientLimits
    /// The memory of all unanswered requests. Reads are counted apart, so that neither kind keeps the other out.
    @exclusivity(unchecked) private(set) var requestBytes = 0
    @exclusivity(unchecked) private(set) var readBytes = 0
    @exclusivity(unchecked) private(set) var isDraining = false

    /// The connections to the leader. Nil if the transport cannot relay requests.
    var relay: RequestRelay?
    /// The functions that serve the requests which other members relay to a gateway, by its name.
    var gateways: [String: ClientServer.GatewayHandler] = [:]
    /// The share of `ClientLimits.maximumStreamsOfNode` that is in use.
    var streamSlots = 0
    var openings = SessionOpenings()
    /// The connections whose clients sent a hello and were accepted.
    private var clients: Set<ObjectIdentifier> = []
    /// The connections of operators that were accepted beyond the limit.
    private var operators: Set<ObjectIdentifier> = []
    private static let maximumOperators = 4
    /// The connections that have something to write at the end of this tick.
    private var dirty: [ServerConnection] = []
    /// The end of the drain; nil before it has begun.
    private var drained: EventLoopFuture<Void>?
    private var isCheckingReaders = false

    init(
        service: any ClientService, listener: Listener, limits: ClientLimits, eventLoop: any EventLoop,
        tracer: RaftTracer, tally: ClientCounters = ClientCounters(), executor: (any TaskExecutor)? = nil,
        rejection: @escaping @Sendable (CertifiedIdentity) -> String? = { _ in nil }
    ) {
        self.service = service
        self.listener = listener
        self.limits = limits
        self.eventLoop = eventLoop
        self.tracer = tracer
        self.tally = tally
        self.rejection = rejection
        audit = AuditLog(tracer: tracer)
        traceLevels = TemporaryTraceLevels(of: tracer, on: eventLoop, timeout: limits.traceLevelTimeout)
        var calls = OperatorCalls(tally: tally, executor: executor)
        calls.serve(SetTraceLevel.self) { [traceLevels] in try traceLevels.set($0) }
        calls.serve(ReadRecording.self) { try $0.read(from: tracer) }
        service.serveCalls(in: &calls)
        self.calls = calls
        outbox = ReplyOutbox(eventLoop: eventLoop, wakeUps: service.wakeUps)
        slowCommands = SlowCommands(limit: limits.slowCommandTime)
        scheduler = RequestScheduler(on: eventLoop, timeSlice: limits.timeSlice)
        unread = UnreadAnswers(limit: limits.maximumUnreadBytes)
        unsentParts = UnreadAnswers(limit: limits.maximumUnreadBytes)
        unfinished = PartialFrames(
            eventLoop: eventLoop, limit: limits.maximumUnfinishedBytes, timeout: limits.frameTimeout.timeAmount)
    }

    // MARK: Requests

    func countRequest(_ bytes: Int, isRead: Bool) {
        if isRead { readBytes += bytes } else { requestBytes += bytes }
    }

    /// Returns whether the unanswered requests of one kind are within their limit.
    /// - Parameter isBusy: Whether the connection that asks has many of them.
    func hasCapacityForRequests(isRead: Bool, isBusy: Bool) -> Bool {
        let limit = isRead ? limits.maximumRequestBytes / 2 : limits.maximumRequestBytes
        return (isRead ? readBytes : requestBytes) <= (isBusy ? limit - limit / 4 : limit)
    }

    // MARK: Connections

    /// Serves a connection of the listener.
    func accepted(_ connection: Listener.Connection) throws {
        // Each connection keeps a buffer as large as its largest read.
        let allocator = AdaptiveRecvByteBufferAllocator(minimum: 64, initial: 2048, maximum: Self.maximumReadBytes)
        connection.channel.setOption(.recvAllocator, value: allocator).whenFailure { _ in }
        try connection.channel.pipeline.syncOperations.addHandler(ServerConnection(connection, hub: self))
    }

    /// Serves an active channel over which another member relays requests. The transport limits their number.
    func acceptedRelay(_ channel: any Channel, of member: NodeIdentity, at address: String) throws {
        let connection = listener.adopt(
            channel, at: address, of: .member(member.member.id, cluster: member.clusterName))
        try channel.pipeline.syncOperations.addHandler(ServerConnection(connection, hub: self, isFromMember: true))
    }

    /// Gives a place to a client that sent its hello.
    /// - Throws: `Goodbye` if the limit of connections is reached.
    func admit(_ session: ServerConnection, _ hello: ClientHello) throws(Goodbye) {
        if session.isFromMember { return }
        let isOperator = hello.isOperator && session.role == .operate
        if clients.count < limits.maximumConnections {
            clients.insert(ObjectIdentifier(session))
        } else if isOperator, operators.count < Self.maximumOperators {
            operators.insert(ObjectIdentifier(session))
        } else {
            throw Goodbye(.overloaded, "\(limits.maximumConnections) clients are connected already: try another node")
        }
    }

    func handshakeCompleted(_ session: ServerConnection) {
        tracer.debug(.clientConnected, "a client connected", fields: [.address(session.connection.address)])
    }

    /// Removes a connection that is being closed, so that its place is free.
    func leaves(_ session: ServerConnection) {
        clients.remove(ObjectIdentifier(session))
        operators.remove(ObjectIdentifier(session))
    }

    // MARK: Writing

    /// Schedules a write for `session` at the end of this tick, together with all others of the tick.
    func markDirty(_ session: ServerConnection) {
        dirty.append(session)
        if dirty.count == 1 { eventLoop.assumeIsolated().execute { [self] in flush() } }
    }

    private func flush() {
        let sessions = dirty
        dirty = []
        for session in sessions { session.flush() }
    }

    /// Closes the connections that take none of their answers within `readTimeoutAtCapacity`, if others still need
    /// the capacity.
    func checkReaders() {
        guard !exchange(&isCheckingReaders, with: true) else { return }
        let sessions = listener.channels.compactMap {
            try? $0.pipeline.syncOperations.handler(type: ServerConnection.self)
        }
        let suspects = sessions.filter(\.hasAnswersToRead).map { ($0, $0.unread.progress) }
        eventLoop.assumeIsolated().scheduleTask(in: ClientLimits.readTimeoutAtCapacity.timeAmount) { [self] in
            isCheckingReaders = false
            guard !unread.hasCapacity else { return }
            for (session, progress) in suspects where session.unread.progress == progress {
                session.abortFrame("the client does not read its answers, and the send buffers are full")
            }
            if !listener.channels.isEmpty { checkReaders() }
        }
    }

    // MARK: Closing

    /// Answers pending requests, rejects new ones, and closes all connections after `limits.drainTimeout` at the
    /// latest.
    func drain() -> EventLoopFuture<Void> {
        if let drained { return drained }
        isDraining = true
        let deadline = eventLoop.scheduleTask(in: limits.drainTimeout.timeAmount) { [listener] in listener.closeAll() }
        let end = listener.drain(on: eventLoop).assumeIsolated().map { [self] in
            deadline.cancel()
            relay?.close()
            relay = nil
            gateways = [:]
            outbox.close()
        }.nonisolated()
        drained = end
        return end
    }
}

extension Duration {
    /// This duration in nanoseconds, limited to a century.
    package var timeAmount: TimeAmount {
        let (seconds, attoseconds) = components
        return .nanoseconds(min(max(seconds, 0), 3_000_000_000) * 1_000_000_000 + attoseconds / 1_000_000_000)
    }
}
