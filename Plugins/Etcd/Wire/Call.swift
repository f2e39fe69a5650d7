#if Etcd
import NIOCore
import RaftCore
import RaftDaemon
import RaftKeyValue
import SwiftProtobuf

/// The owner of a call that lasts longer than one step.
protocol CallHandler: AnyObject {
    /// Whether the next request of a stream may come now. Call ``Call/resume()`` when this becomes true.
    var takesRequests: Bool { get }
    /// The size of the longest request of a stream in any format, if it is less than the gateway's.
    var longestRequest: Int { get }
    /// The memory of the requests that the handler has taken and not served yet.
    var heldBytes: Int { get }
    func receive(_ request: [UInt8]) throws
    /// Tells that the stream has no more requests.
    func requestsEnded()
    /// Tells that ``Call/hasCapacity`` may have become true.
    func resumeReplies()
    /// Called about once a second.
    func tick(at now: NIODeadline)
    /// Signals that the call is about to be closed, and that its client should retry it on another connection.
    func connectionWillClose()
    /// Tells, once, that the call was finished or that its client has left.
    func callEnded()
}

extension CallHandler {
    var takesRequests: Bool { true }
    var longestRequest: Int { .max }
    var heldBytes: Int { 0 }
    func receive(_ request: [UInt8]) {}
    func requestsEnded() {}
    func resumeReplies() {}
    func tick(at now: NIODeadline) {}
    func connectionWillClose() {}
}

/// One exchange of HTTP: the requests of one call, and its replies. It hides the format and the version of HTTP.
final class Call {
    /// The part of a reply that is to be written now.
    struct Output {
        /// Whether the headers must come first.
        var isFirst: Bool
        var body: [ByteBuffer]
        /// Whether the reply ends after the body.
        var isLast: Bool
    }

    private enum InputPhase {
        /// The client may send more.
        case arriving
        /// The client has sent everything, but some requests are not handled yet.
        case complete
        /// All requests were passed on.
        case handled
    }

    /// The age of the store's limits against which the request is checked.
    private enum LimitsPhase { case cached, reading, fresh }

    private enum ReplyPhase {
        case open
        /// The call takes no more replies, but its end is not written yet.
        case ending
        /// The end is written, or the client has left.
        case closed
    }

    let id: Int
    let method: Method
    let format: Format
    let requiresLeader: Bool
    /// False for a HEAD request.
    let wantsBody: Bool
    /// The request to `/livez` or `/readyz`; nil for other calls.
    let probe: Probe?
    let connection: Connection
    /// The call in the metrics, and its span.
    let metered: GatewayMeter.Call
    var handler: (any CallHandler)?
    var caller: KeyValueCaller
    /// The user of a stream by name, once it is known. The audit log needs it after the token is revoked.
    var user: KeyValueCaller?
    /// The right that the caller needs in each state that the call reads; nil if the call needs no user.
    var right: KeyValueRight?
    /// The version of the users and roles against which the call was last checked.
    var accessVersion: UInt64?
    /// The time at which the call fails, whatever it waits for.
    var expiry: NIODeadline?
    private let deadline: NIODeadline?
    private var server: EtcdServer { connection.server }

    private var received = RequestBuffer()
    /// The memory of `received` and of the handler's requests that the connection has counted.
    private var countedBytes = 0
    private var onlyRequest: [UInt8]?
    /// The time since which the call waits for the rest of a request.
    private var incompleteSince: NIODeadline?
    private var inputPhase = InputPhase.arriving
    private var limitsPhase = LimitsPhase.cached
    /// Whether the client has closed its request stream.
    var hasAllInput: Bool { inputPhase != .arriving }
    /// The memory of the last request, once it is decoded.
    var requestBytes = 0
    /// An estimate of the memory of the call and its requests.
    var memoryBytes: Int { Limits.callOverhead + countedBytes + requestBytes }
    /// The memory that ``UnauthenticatedCalls`` has counted; nil if it does not count this call.
    var unauthenticatedBytes: Int?
    /// The signal that stops the ``Worker``'s job for this call.
    var cancellation: QueryCancellation?
    var stream = HTTP2Stream()

    private var outgoing: [ByteBuffer] = []
    private var unsentBytes = 0
    private var hasWrittenHeaders = false
    private var isChanged = false
    private var wantsResume = false
    private var replyPhase = ReplyPhase.open
    /// Whether the call takes no more replies.
    var hasEnded: Bool { replyPhase != .open }
    private(set) var failure: EtcdError?
    private(set) var httpStatus = 200
    private(set) var contentType = "application/json"

    /// Creates a call. It has failed already if its path is unknown, a web page has sent it, or the gateway is closed.
    init(_ id: Int, _ head: RequestHead, on connection: Connection) {
        let route = Result { () throws(EtcdError) -> Method in
            if head.hasOrigin { throw EtcdError.webPage }
            guard head.isGRPC else { return try Route.method(http: head.verb, head.path) }
            guard let method = head.grpcMethod else { throw Route.rejection(grpc: head.path) }
            return method
        }
        let now = connection.server.loop.now
        self.id = id
        self.connection = connection
        let known = try? route.get()
        metered = connection.server.counters(of: known)
            .begin(traceparent: head.traceparent, system: head.isGRPC ? "grpc" : nil)
        method = known ?? .version
        format = head.isGRPC ? .grpc : method.givesStream ? .jsonLines : .json
        requiresLeader = head.requiresLeader
        wantsBody = head.isGRPC || head.verb != "HEAD"
        probe = method.isPage ? Probe(head.path) : nil
        caller = connection.credentials.caller(withToken: head.token)
        right = method.right
        deadline = head.timeout.map { now + $0 }
        if !method.takesStream { incompleteSince = now }
        if let rejection = connection.rejection { fail(rejection) }
        if connection.servesOnlyPages, (try? route.get())?.isPage != true { fail(EtcdError.cannotServe) }
        if case .failure(let error) = route { fail(error) }
    }

    func require(_ role: ClientRole) throws(EtcdError) {
        guard connection.role >= role else { throw .etcd(.permissionDenied, "permission denied") }
    }

    /// The time until which a request that begins now is repeated.
    var effectiveDeadline: NIODeadline {
        if let deadline, !method.isEndless { return deadline }
        return server.loop.now + server.options.limits.timeout
    }

    /// Has the call fail shortly after a deadline. A request whose retries all fail thus gets a more specific error.
    func expire(after deadline: NIODeadline) { expiry = deadline + .seconds(1) }

    /// Whether the call requires a leader that the node does not have, and should not wait for one.
    ///
    /// Watches and keep-alives wait for a usual election. After `no leader`, etcd's client does not resume a watch, and
    /// gives up its leases.
    var lacksLeader: Bool {
        guard requiresLeader, !server.node.hasLeader else { return false }
        return !method.takesStream || server.node.hasLostLeader(at: server.loop.now)
    }

    // MARK: Requests

    /// Whether the client should send more. If not, it gets backpressure.
    var wantsInput: Bool { handler?.takesRequests ?? true }

    func receive(_ bytes: ByteBuffer?, isLast: Bool) {
        if isLast, inputPhase == .arriving { inputPhase = .complete }
        guard !hasEnded else { return }
        if let bytes {
            received.append(bytes)
            if !method.isPage { server.node.meter.addReceived(bytes: bytes.readableBytes) }
        }
        handleRequests()
    }

    func decode<Request: Message>(_ bytes: [UInt8], as: Request.Type = Request.self) throws(EtcdError) -> Request {
        requestBytes = 1024 + bytes.count
        return try format.decode(bytes, within: server.node.storeLimits)
    }

    private func handleRequests() {
        guard !hasEnded else { return }
        defer { if unauthenticatedBytes != nil { server.unauthenticated.update(self) } }
        do {
            guard inputPhase != .handled, limitsPhase != .reading else { return try countReceived() }
            let limit = server.node.storeLimits.requestBytes
            if method.takesStream { try handleStream(atMost: limit) } else { try handleOnlyRequest(atMost: limit) }
            // Base64 and the names of the fields make JSON longer.
            if format != .grpc, wantsInput, received.count > 2 * limit { throw EtcdError.tooLarge }
            received.compact()
            try countReceived()
        } catch {
            if mayPassWithFreshLimits(error) { readLimits() } else { fail(error) }
        }
    }

    private func mayPassWithFreshLimits(_ error: any Error) -> Bool {
        limitsPhase == .cached && !method.takesStream && [.tooLarge, .tooManyOperations].contains(EtcdError(error))
    }

    /// Handles the request again after a linearizable read, so that a raised limit holds on all members at once.
    private func readLimits() {
        limitsPhase = .reading
        requestBytes = 1024
        do { try countReceived() } catch { return fail(error) }
        server.batches.copyState(linearizable: true, needing: nil, for: self) { [self] result in
            do { server.node.storeLimits = try result.get().status.limits } catch { return fail(error) }
            limitsPhase = .fresh
            handleRequests()
        }
    }

    private func handleOnlyRequest(atMost limit: Int) throws {
        if format == .grpc {
            if onlyRequest == nil { onlyRequest = try received.readMessage(atMost: limit) }
            guard onlyRequest == nil ? !hasAllInput : received.count == 0 else {
                throw EtcdError(.invalidArgument, "this call takes exactly one request")
            }
        }
        guard hasAllInput else { return }
        let request = onlyRequest.take() ?? received.readBytes(received.count)
        inputPhase = .handled
        incompleteSince = nil
        // From here on the request counts where it waits.
        try countReceived()
        if !method.isEndless { expire(after: effectiveDeadline) }
        do {
            try server.serve(self, request)
        } catch {
            if mayPassWithFreshLimits(error) {
                onlyRequest = request
                inputPhase = .complete
            }
            throw error
        }
    }

    private func handleStream(atMost limit: Int) throws {
        while let handler, handler.takesRequests {
            let request =
                format == .grpc
                ? try received.readMessage(atMost: min(limit, handler.longestRequest))
                : try received.readObject(atMost: min(2 * limit, handler.longestRequest))
            guard let request else {
                if received.count > 0, incompleteSince == nil { incompleteSince = server.loop.now }
                guard hasAllInput else { return }
                guard received.count == 0 else {
                    throw EtcdError(.invalidArgument, "the last request is incomplete")
                }
                inputPhase = .handled
                return handler.requestsEnded()
            }
            incompleteSince = nil
            try handler.receive(request)
        }
    }

    private func countReceived() throws(EtcdError) {
        let added = received.count + (onlyRequest?.count ?? 0) + (handler?.heldBytes ?? 0) - countedBytes
        if added < 0 { connection.release(-added, for: kindOfInput) }
        guard added <= 0 || connection.hold(added, for: kindOfInput) else { throw .tooManyRequests }
        countedBytes += added
    }

    /// The kind of the requests as long as they are not decoded. A transaction may be a command.
    private var kindOfInput: RequestBytes.Kind {
        connection.role >= .write && (method.role == .write || method == .txn) ? .commands : .reads
    }

    /// Resumes requests and replies at the end of this event-loop iteration.
    func resume() {
        guard handler != nil else { return }
        wantsResume = true
        markChanged()
    }

    // MARK: Replies

    /// Whether a stream should make its next reply.
    var hasCapacity: Bool { unsentBytes < server.options.limits.unsentBytesOfCall && connection.hasCapacity }

    /// Sends a reply of a stream.
    func send(_ reply: some Message) {
        guard !hasEnded else { return }
        do { send(encoded: try format.encode(reply)) } catch { fail(error) }
    }

    func send(encoded bytes: ByteBuffer) {
        guard !hasEnded else { return }
        addUnsent(bytes.readableBytes)
        if !method.isPage { server.node.meter.addSent(bytes: bytes.readableBytes) }
        // Small messages of gRPC share a frame. Clients of JSON expect a chunk for each line.
        if format == .grpc, let last = outgoing.indices.last,
            outgoing[last].readableBytes + bytes.readableBytes < 16384
        {
            outgoing[last].writeImmutableBuffer(bytes)
        } else {
            outgoing.append(bytes)
        }
        markChanged()
    }

    /// Sends the only reply.
    func finish(with reply: some Message) {
        send(reply)
        finish()
    }

    /// Sends a page that is not a message.
    func finish(page: String, status: Int = 200, contentType: String = "application/json") {
        guard !hasEnded else { return }
        httpStatus = status
        self.contentType = contentType
        send(encoded: ByteBuffer(string: page))
        finish()
    }

    func fail(_ error: any Error) {
        guard !hasEnded else { return }
        let error = EtcdError(error)
        failure = error
        recordIfDenied(error)
        if outgoing.isEmpty { httpStatus = error.code.httpStatus }
        if let body = format.encode(failure: error) { send(encoded: body) }
        finish()
    }

    func finish() {
        guard !hasEnded else { return }
        markChanged()
        end(in: .ending)
    }

    /// Drops the call, because its reply is written or its client has left.
    func close() {
        end(in: .closed)
        for bytes in exchange(&outgoing, with: []) { addUnsent(-bytes.readableBytes) }
        if !stream.isEmpty { addUnsent(-exchange(&stream, with: HTTP2Stream()).countedBytes) }
    }

    private func end(in phase: ReplyPhase) {
        guard exchange(&replyPhase, with: phase) == .open else { return }
        recordEnd(hasClientLeft: phase == .closed)
        received = RequestBuffer()
        onlyRequest = nil
        connection.release(exchange(&countedBytes, with: 0), for: kindOfInput)
        cancellation?.cancel()
        handler.take()?.callEnded()
    }

    private func recordEnd(hasClientLeft: Bool) {
        // A page such as /health fails with its status alone.
        if let code = failure?.code ?? (httpStatus == 200 ? nil : .unavailable) {
            metered.end(error: code.name, isCausedByClient: code.httpStatus < 500)
        } else if hasClientLeft, !method.takesStream, method != .observe, method != .watchHealth {
            metered.end(error: "CANCELLED", isCausedByClient: true)
        } else {
            // Leaving is the usual end of a stream that has no end of its own.
            metered.end()
        }
    }

    func tick(at now: NIODeadline) {
        guard !hasEnded else { return }
        if let expiry, now >= expiry { return fail(EtcdError.timedOut) }
        if let incompleteSince, now - incompleteSince >= server.options.limits.stall {
            return fail(EtcdError(.deadlineExceeded, "the rest of the request did not arrive in time"))
        }
        if requiresLeader, method.isEndless, server.node.hasLostLeader(at: now) {
            return fail(EtcdError.noLeader)
        }
        handler?.tick(at: now)
        // Capacity that other calls have freed is not always signalled.
        if hasCapacity { handler?.resumeReplies() }
    }

    // MARK: For the connection

    private func markChanged() {
        guard !isChanged else { return }
        isChanged = true
        connection.writeSoon(self)
    }

    /// Returns what is to be written; nil if nothing is.
    func drainOutput() -> Output? {
        if exchange(&wantsResume, with: false) {
            handler?.resumeReplies()
            handleRequests()
        }
        isChanged = false
        if wantsResume { markChanged() }
        switch replyPhase {
        case .open: if outgoing.isEmpty { return nil }
        case .ending: replyPhase = .closed
        case .closed: return nil
        }
        return Output(
            isFirst: !exchange(&hasWrittenHeaders, with: true), body: exchange(&outgoing, with: []),
            isLast: hasEnded)
    }

    /// Returns whether some bytes of the body count as unsent until ``handleSent(_:)``. If not, they stop counting now.
    func countsUntilSent(_ bytes: Int) -> Bool {
        if method.givesStream || bytes > 512 { return true }
        // The number of calls bounds short replies well enough.
        addUnsent(-bytes)
        return false
    }

    /// Records that the socket has taken some bytes of the body, or is closed.
    func handleSent(_ bytes: Int) {
        let isWaiting = handler != nil && !hasCapacity
        connection.lastProgress = server.loop.now
        addUnsent(-bytes)
        if isWaiting, hasCapacity { resume() }
    }

    private func addUnsent(_ bytes: Int) {
        unsentBytes += bytes
        connection.addUnsent(bytes)
    }
}
#endif
