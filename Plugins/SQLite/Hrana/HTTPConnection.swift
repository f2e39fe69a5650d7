#if SQLite
import NIOCore
import NIOHTTP1
import RaftCore
import RaftDaemon
import RaftSQLite

/// The connection of one client. It serves requests one at a time, in order. Used on its event loop.
///
/// It keeps reading while a request runs, so that it notices a client that has gone, and cancels the request.
final class HTTPConnection: ChannelDuplexHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// A request from its head on.
    private struct Exchange {
        enum Action {
            case probe
            case run(Endpoint, ClientRole)
            /// The body is discarded. The response follows it, or as much of it as a request may have.
            case reject(HranaError)
        }

        let head: HTTPRequestHead
        let method: GatewayMeter.Method
        let memory: MemoryBudget.Share
        var action: Action
        var body: [UInt8] = []
        /// The size of the body so far, with the bytes that were discarded.
        var receivedBytes = 0
        /// Whether the body is too large, so that the response does not wait for its end.
        ///
        /// The rest is still read until the deadline. Many clients read only after they have sent everything, and an
        /// early close would destroy their response.
        var isAnsweredEarly = false
        /// The search in a body for which there is no memory; nil for other requests.
        var discarded: BatonSearch?
        /// Whether the connection closes after the response.
        var isLast = false

        /// Whether the client knows chunks. Otherwise a body of unknown length ends with the connection.
        var acceptsChunks: Bool { head.version == .http1_1 }
    }

    private enum Phase {
        case idle
        case running(Running)
        case sending
        /// Sending a ``PagedBody``. Each part is fetched only after the socket has taken the one before.
        case streaming(Exchange)
    }

    /// A request that has a task.
    private struct Running {
        let number: Int
        let task: Task<Void, Never>
        let exchange: Exchange
        let call: GatewayMeter.Call
        let start = ContinuousClock.now
    }

    private let gateway: HranaGateway
    private let role: ClientRole?
    private let meter: GatewayMeter
    private var audit: AuditLog?
    private var context: ChannelHandlerContext?
    private var executor: EventLoopTaskExecutor?
    private var timer: Scheduled<Void>?
    /// The next check whether the running request is overdue.
    private var overdueTimer: Scheduled<Void>?
    /// The number of the last request that got a task.
    private var lastNumber = 0

    /// The request whose body is arriving.
    private var incoming: Exchange?
    /// The complete requests that are queued behind the current one.
    private var queue: [Exchange] = []
    private var phase = Phase.idle
    /// The time at which the connection is closed. A running request has its own timeouts.
    private var deadline = NIODeadline.distantFuture
    /// Whether a request has arrived after which no other one is served.
    private var hasLastRequest = false
    /// Whether the client has a role, or has shown a valid token. Nothing extends its deadline before that.
    private var isAuthenticated: Bool
    private var isQuiescing = false
    private var hasPostponedRead = false

    /// - Parameter role: The role of requests without a token; nil if they are rejected.
    init(of gateway: HranaGateway, role: ClientRole?, meter: GatewayMeter) {
        self.gateway = gateway
        self.role = role
        self.meter = meter
        isAuthenticated = role != nil
    }

    private var limits: Limits { gateway.limits }

    func attach(to channel: any Channel, audit: AuditLog) throws {
        self.audit = audit
        var heads = NIOHTTPDecoderLimitConfiguration()
        heads.maxHeaderFieldSize = 16 << 10
        heads.maxHeaderListSize = 32 << 10
        try channel.pipeline.syncOperations.addHandlers(
            ByteToMessageHandler(HTTPRequestDecoder(limitConfiguration: heads), maximumBufferSize: 1 << 20), self)
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        executor = EventLoopTaskExecutor(context.eventLoop)
        deadline = context.eventLoop.now + (isAuthenticated ? limits.transferTimeout : limits.authenticationTimeout)
        checkDeadline()
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        timer?.cancel()
        timer = nil
        overdueTimer.take()?.cancel()
        incoming = nil
        queue = []
        if case .running(let running) = phase { running.task.cancel() }
    }

    /// Closes a connection that is past its deadline. One periodic timer costs less than one for each request.
    private func checkDeadline() {
        guard let context else { return }
        guard context.eventLoop.now < deadline else { return abort(context) }
        let interval =
            isAuthenticated ? .nanoseconds(limits.transferTimeout.nanoseconds / 4) : limits.authenticationTimeout
        timer = context.eventLoop.assumeIsolated().scheduleTask(in: interval) { self.checkDeadline() }
    }

    // MARK: Reading

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !hasLastRequest else { return }
        switch Self.unwrapInboundIn(data) {
        case .head(var head):
            head.uri = HTTPSyntax.pathAndQuery(of: head.uri)
            incoming = makeExchange(head)
            guard case .idle = phase else { return }
            if isAuthenticated { deadline = context.eventLoop.now + limits.transferTimeout }
            if head.version == .http1_1, head.headers.first(name: "expect")?.lowercased() == "100-continue" {
                context.writeAndFlush(NIOAny(ByteBuffer(staticString: "HTTP/1.1 100 Continue\r\n\r\n")), promise: nil)
            }
        case .body(let bytes):
            meter.addReceived(bytes: bytes.readableBytes)
            guard incoming?.isAnsweredEarly == false else { return }
            append(bytes)
            if let incoming, incoming.isAnsweredEarly { enqueue(incoming, context) }
        case .end:
            guard var exchange = incoming.take() else { return }
            hasLastRequest = exchange.isLast
            if exchange.isAnsweredEarly {
                if case .idle = phase { waitForRequest(context) }
                return
            }
            if exchange.discarded?.hasFoundTransaction == true {
                // It may be a `COMMIT` that a proxy repeats. After `OVERLOADED`, a client runs the transaction again.
                exchange.action = .reject(HranaError(unknownTransaction: "the gateway is out of memory for requests"))
            }
            enqueue(exchange, context)
        }
    }

    private func enqueue(_ exchange: Exchange, _ context: ChannelHandlerContext) {
        guard queue.count < limits.pipelinedRequests else { return abort(context) }
        queue.append(exchange)
        serveNext()
    }

    private func makeExchange(_ head: HTTPRequestHead) -> Exchange {
        let (name, endpoint): (String?, Endpoint?) =
            switch head.uri.prefix(while: { $0 != "?" }) {
            case "/v2/pipeline", "/v3/pipeline": ("pipeline", .pipeline)
            case "/v3/cursor": ("cursor", .cursor)
            case "/v2", "/v3", "/health", "/health/leader": ("probe", nil)
            default: (nil, nil)
            }
        var exchange = Exchange(head: head, method: meter.method(name), memory: gateway.makeShare(), action: .probe)
        do throws(HranaError) {
            guard !head.headers.contains(name: "origin") else {
                throw HranaError(.forbidden, "the request has the header Origin: web pages may not use this gateway")
            }
            guard name != nil else {
                throw HranaError(.notFound, "this gateway serves Hrana 2 and 3 as JSON: use an http:// or https:// URL")
            }
            guard endpoint == nil ? HTTPSyntax.healthCheckMethods.contains(head.method.rawValue) : head.method == .POST
            else {
                throw HranaError(.methodNotAllowed, endpoint == nil ? "use GET" : "use POST")
            }
            if head.uri.hasPrefix("/health"), !gateway.isReady() {
                throw HranaError(.notReady, "this node does not serve: ask another one")
            }
            if head.uri.hasPrefix("/health/leader"), !gateway.router.isLeading {
                throw HranaError(.notLeader, "this node is not the leader: ask another one")
            }
            if let endpoint {
                exchange.action = .run(endpoint, try gateway.authenticate(head.headers, connectionRole: role))
                isAuthenticated = true
            }
        } catch {
            exchange.action = .reject(error)
            // Logged at once, because a client can tell a valid token without completing its request.
            if error.code == .unauthorized { audit?.recordFailedLogin(reason: error.message) }
            if error.code == .forbidden { audit?.recordDenial(of: name ?? "a request", reason: error.message) }
        }
        // A client that has shown no credentials must not keep its slot.
        let isKnown = if case .run = exchange.action { true } else { role != nil }
        // After an upgrade, NIO's decoder parses no more.
        let isUpgrade = head.method == .CONNECT || head.headers.contains(name: "upgrade")
        exchange.isLast = !isKnown || isUpgrade || !head.isKeepAlive || head.version != .http1_1
        return exchange
    }

    private func append(_ bytes: ByteBuffer) {
        guard var exchange = incoming.take() else { return }
        defer { incoming = exchange }
        exchange.receivedBytes += bytes.readableBytes
        exchange.isAnsweredEarly = exchange.receivedBytes > limits.requestBytes
        exchange.discarded?.search(bytes.readableBytesView)
        // A lack of memory must not invite the retry of a request that turns out to be too large.
        switch exchange.action {
        case .run: break
        case .probe, .reject: guard exchange.isAnsweredEarly, exchange.discarded != nil else { return }
        }
        if exchange.isAnsweredEarly {
            exchange.action = .reject(
                HranaError(.requestTooLarge, "the request has more than \(limits.requestBytes) bytes: split it"))
        } else if !exchange.memory.reserve(bytes.readableBytes) {
            exchange.action = .reject(HranaError(.overloaded, "the gateway is out of memory for requests: retry"))
            exchange.discarded = BatonSearch()
            exchange.discarded?.search(exchange.body)
            exchange.discarded?.search(bytes.readableBytesView)
        } else {
            return bytes.withUnsafeReadableBytes { exchange.body += $0 }
        }
        exchange.memory.add(-exchange.body.count)
        exchange.body = []
    }

    /// Applies backpressure to a client that sends requests faster than they are served.
    func read(context: ChannelHandlerContext) {
        hasPostponedRead = !queue.isEmpty
        if !hasPostponedRead { context.read() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is CredentialsReloadedEvent, hasRevokedRequest { return abort(context) }
        guard event is ChannelShouldQuiesceEvent else { return context.fireUserInboundEventTriggered(event) }
        isQuiescing = true
        if case .idle = phase, incoming == nil { abort(context) }
    }

    /// Whether a request that runs, streams, waits or is arriving has lost the role that its token gave it (rule N3).
    private var hasRevokedRequest: Bool {
        var unfinished = queue
        if let incoming { unfinished.append(incoming) }
        if case .running(let running) = phase { unfinished.append(running.exchange) }
        if case .streaming(let exchange) = phase { unfinished.append(exchange) }
        return unfinished.contains { exchange in
            guard case .run(_, let granted) = exchange.action else { return false }
            let current = try? gateway.authenticate(exchange.head.headers, connectionRole: role)
            return current.map { $0 < granted } ?? true
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // A request that has begun gets its own response, or none.
        if error is HTTPParserError, !hasLastRequest, incoming?.isAnsweredEarly != true, case .idle = phase {
            let response = Response(rejecting: HranaError(.malformed, "this is not a valid HTTP/1.1 request: \(error)"))
            context.writeAndFlush(NIOAny(Self.encode(response, hasBody: true, isLast: true)), promise: nil)
        }
        abort(context)
    }

    /// Closes the connection. With TLS that takes a while, in which nothing more is served.
    private func abort(_ context: ChannelHandlerContext) {
        hasLastRequest = true
        queue = []
        if case .running(let running) = phase { running.task.cancel() }
        context.close(promise: nil)
    }

    // MARK: Serving

    private func serveNext() {
        guard let context, case .idle = phase, !queue.isEmpty else { return }
        let exchange = queue.removeFirst()
        let call = exchange.method.begin(traceparent: meter.hasSpans ? exchange.head.headers["traceparent"].first : nil)
        switch exchange.action {
        case .probe: send(Response(), to: exchange, ending: call)
        case .reject(let error): send(Response(rejecting: error), to: exchange, ending: call)
        case .run(let endpoint, let role):
            lastNumber += 1
            let task = start(on: context.eventLoop) { [router = gateway.router] in
                await call.withTrace {
                    await router.serve(exchange.body, to: endpoint, as: role, memory: exchange.memory)
                }
            } then: { [number = lastNumber] connection, response in
                guard case .running(let running) = connection.phase, running.number == number else {
                    // The request was overdue, and has had its answer. Only this response says what it has run.
                    return connection.recordInAuditLog(response, to: exchange)
                }
                connection.send(response, to: exchange, ending: call)
            }
            phase = .running(Running(number: lastNumber, task: task, exchange: exchange, call: call))
            deadline = .distantFuture
            scheduleOverdueCheck()
        }
        if hasPostponedRead { read(context: context) }
    }

    /// Runs `work` in a task, and passes its response on, on the event loop.
    @discardableResult
    private func start(
        on loop: any EventLoop, _ work: @escaping @Sendable () async -> Response,
        then: @escaping @Sendable (HTTPConnection, Response) -> Void
    ) -> Task<Void, Never> {
        let connection = NIOLoopBound(self, eventLoop: loop)
        return Task(executorPreference: executor) {
            let response = await work()
            if loop.inEventLoop { return then(connection.value, response) }
            loop.execute { then(connection.value, response) }
        }
    }

    /// One timer serves all requests that begin before it fires, so that a busy connection needs few.
    private func scheduleOverdueCheck() {
        guard let context, overdueTimer == nil, case .running = phase else { return }
        overdueTimer = context.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(limits.clusterTimeout / 10)) {
            self.overdueTimer = nil
            self.failIfOverdue()
            self.scheduleOverdueCheck()
        }
    }

    /// Cancels a request that has waited too long for the cluster, so that its client can try another member.
    ///
    /// The answer does not wait for the task, because a relayed request ends only when the former leader is given up.
    private func failIfOverdue() {
        guard let context, case .running(let running) = phase, case .run(let endpoint, _) = running.exchange.action,
            gateway.router.isOverdue(running.exchange.body, to: endpoint, since: running.start)
        else { return }
        running.task.cancel()
        phase = .sending
        start(on: context.eventLoop) { [router = gateway.router] in
            await router.fail(overdue: running.exchange.body, to: endpoint, memory: running.exchange.memory)
        } then: { connection, response in
            connection.send(response, to: running.exchange, ending: running.call)
        }
    }

    private func send(_ response: Response, to exchange: Exchange, ending call: GatewayMeter.Call) {
        if let error = response.error {
            call.end(error: error.name, isCausedByClient: !error.isCausedByServer)
        } else {
            call.end()
        }
        recordInAuditLog(response, to: exchange)
        let isLast = exchange.isLast || isQuiescing && queue.isEmpty && incoming == nil
        // Also without a client, because releasing the body closes its cursor.
        let body = gateway.router.pagedBody(of: response)
        guard context != nil else { return }
        guard let body else {
            meter.addSent(bytes: response.body.count)
            phase = .sending
            let bytes = Self.encode(response, hasBody: exchange.head.method != .HEAD, isLast: isLast)
            return write(bytes) { self.finish(exchange, isLast: isLast, $0) }
        }
        phase = .streaming(exchange)
        let framing = exchange.acceptsChunks ? "\r\ntransfer-encoding: chunked" : ""
        write(Self.encodeHead(status: response.status, framing: framing, isLast: isLast)) {
            self.sendNextPart(of: body, to: exchange, isLast: isLast, $0)
        }
    }

    private func sendNextPart(of body: PagedBody, to exchange: Exchange, isLast: Bool, _ context: ChannelHandlerContext)
    {
        context.eventLoop.makeFutureWithTask { await body.nextPart() }.assumeIsolated().whenSuccess { part in
            self.meter.addSent(bytes: part.count)
            exchange.memory.add(part.count)
            // The empty part at the end is also the last chunk.
            self.write(exchange.acceptsChunks ? Self.encode(chunk: part) : ByteBuffer(bytes: part)) {
                [count = part.count] context in
                exchange.memory.add(-count)
                guard count > 0 else { return self.finish(exchange, isLast: isLast, context) }
                self.sendNextPart(of: body, to: exchange, isLast: isLast, context)
            }
        }
    }

    /// Writes bytes, and continues when the socket has taken them. A client that stalls runs into the deadline.
    private func write(_ bytes: ByteBuffer, then next: @escaping (ChannelHandlerContext) -> Void) {
        guard let context else { return }
        if isAuthenticated { deadline = context.eventLoop.now + limits.transferTimeout }
        context.writeAndFlush(NIOAny(bytes)).assumeIsolated().whenComplete { result in
            guard case .success = result else { return self.abort(context) }
            next(context)
        }
    }

    /// Continues after the socket has taken a whole response. Until then, `exchange` keeps its memory counted.
    private func finish(_ exchange: Exchange, isLast: Bool, _ context: ChannelHandlerContext) {
        phase = .idle
        // A last request that is still arriving was answered early. Its end closes the connection.
        if exchange.isLast, incoming != nil { return }
        if isLast { return abort(context) }
        waitForRequest(context)
    }

    /// Continues after a response, unless no further request may follow.
    private func waitForRequest(_ context: ChannelHandlerContext) {
        if hasLastRequest || isQuiescing, queue.isEmpty, incoming == nil { return abort(context) }
        deadline = context.eventLoop.now + (incoming == nil ? limits.idleTimeout : limits.transferTimeout)
        serveNext()
    }

    private func recordInAuditLog(_ response: Response, to exchange: Exchange) {
        if let error = response.error { recordIfDenied(exchange, with: error) }
        if let outcome = response.audited { recordOperation(of: exchange, outcome) }
    }

    /// Logs a request of which this node or the leader has denied a part. Its SQL is left out, because it has values.
    private func recordIfDenied(_ exchange: Exchange, with error: HranaError.Code) {
        guard case .run = exchange.action, error == .notAllowed || error == .forbidden else { return }
        let reason =
            error == .forbidden
            ? "the stream belongs to a higher role" : "a statement needs a higher role, or is not allowed at all"
        audit?.recordDenial(
            of: String(exchange.head.uri.prefix { $0 != "?" }), user: Tokens.name(in: exchange.head.headers),
            reason: reason)
    }

    /// Logs a request with statements that need the role `operate`. An error's text is left out: it may quote them.
    private func recordOperation(of exchange: Exchange, _ outcome: AuditedOutcome) {
        let failure: (isUnknown: Bool, reason: String)? =
            switch outcome {
            case .done: nil
            case .unknown: (true, "the request may or may not have run it")
            case .rejected: (false, "the statement has failed")
            }
        audit?.recordOperation(
            SQLBatch([]).auditSummary, user: Tokens.name(in: exchange.head.headers), failure: failure)
    }

    /// Returns the head and the body in one buffer, so that they take one system call and one record of TLS.
    private static func encode(_ response: Response, hasBody: Bool, isLast: Bool) -> ByteBuffer {
        let count = response.body.count
        var bytes = encodeHead(
            status: response.status, framing: "\r\ncontent-length: \(count)", isLast: isLast, bodyBytes: count)
        if hasBody { bytes.writeBytes(response.body) }
        return bytes
    }

    private static func encodeHead(status: Int, framing: String, isLast: Bool, bodyBytes: Int = 0) -> ByteBuffer {
        var bytes = ByteBufferAllocator().buffer(capacity: bodyBytes + 192)
        bytes.writeString("HTTP/1.1 \(status) ")
        bytes.writeString(HTTPResponseStatus(statusCode: status).reasonPhrase)
        bytes.writeStaticString("\r\ncontent-type: application/json")
        bytes.writeString(framing)
        if status == 401 { bytes.writeStaticString("\r\nwww-authenticate: Bearer") }
        bytes.writeStaticString(isLast ? "\r\nconnection: close\r\n\r\n" : "\r\n\r\n")
        return bytes
    }

    private static func encode(chunk: [UInt8]) -> ByteBuffer {
        var bytes = ByteBufferAllocator().buffer(capacity: chunk.count + 16)
        bytes.writeString(String(chunk.count, radix: 16) + "\r\n")
        bytes.writeBytes(chunk)
        bytes.writeStaticString("\r\n")
        return bytes
    }
}
#endif
