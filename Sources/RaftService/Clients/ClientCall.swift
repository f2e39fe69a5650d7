import RaftClient
import RaftCore
import RaftMembership
import RaftTracing

/// A request of a client, until it is answered. This one object holds everything that the answer needs.
///
/// `@unchecked Sendable`: answers come from any thread. Until `ReplyOutbox` has passed them to the event loop of the
/// connection, they use only constants of the connection and of its hub, which are `Sendable`. Only the event loop uses
/// `opener` and `slowTime`. Only the thread that serves the request sets `observer`, before it can be answered.
final class ClientCall: @unchecked Sendable {
    let connection: ServerConnection
    /// The number that the client gave to the request.
    let id: UInt64
    /// The share of `ClientLimits.maximumInFlight` that the request uses.
    let slots: Int
    /// The share of `ClientLimits.maximumRequestBytes` that the request uses.
    let bytes: Int
    /// The role that the owner of the client's certificate needs.
    let role: ClientRole
    private let name: String
    /// The request's number in `ClientCounters`.
    private let number: Int
    /// The function that gets the answer, for a span or the audit log. Most requests have none.
    @exclusivity(unchecked) private var observer: ((ClientResponse.Kind) -> Void)?
    /// The trace context for the work that the request causes; nil if it is not traced.
    let trace: TraceContext?
    /// The request, if this node may relay it to the leader.
    private let relayable: ClientRequest?
    /// The client in whose share the request opens a session.
    @exclusivity(unchecked) var opener: SessionOpenings.Client?
    /// The share of `ClientLimits.slowCommandTime` that the request uses; nil unless it is a slow command in the log.
    @exclusivity(unchecked) var slowTime: Duration?

    /// - Parameter bytes: The size of the request's frame.
    init(_ request: ClientRequest, id: UInt64, bytes: Int, on connection: ServerConnection) {
        self.connection = connection
        self.id = id
        self.bytes = bytes + request.kind.overhead
        let hub = connection.hub
        if case .call(var call) = request.kind {
            // The name comes from the client, so only a known one may go into traces and metrics.
            let handler = hub.calls.handlers[call.name]
            call.policy = handler?.policy ?? CallPolicy(role: .read)
            role = call.policy.role
            let slotsOfReport = hub.limits.maximumInFlight / ClientLimits.reportsInFlight
            slots = max(1 + bytes >> 12, call.policy.cost == .low ? 0 : slotsOfReport)
            name = handler?.name ?? "unsupported"
            number = handler?.number ?? ClientCounters.number(of: request.kind)
            relayable = connection.allowsRelay ? ClientRequest(.call(call), trace: request.trace) : nil
        } else {
            role = request.kind.role
            // It may wait for ever, and must not keep other requests out. Each stream has at most one.
            slots = if case .nextStreamPart = request.kind { 0 } else { 1 + bytes >> 12 }
            name = request.name
            number = ClientCounters.number(of: request.kind)
            relayable = connection.allowsRelay ? request : nil
        }
        if hub.tracer.hasSpans, let span = hub.tracer.startSpan(.serve, in: request.trace, [.message(name)]) {
            observer = { [tracer = hub.tracer] in tracer.end(span, $0) }
            trace = span.context
        } else {
            trace = nil
        }
    }

    var isRead: Bool { role == .read }

    /// Answers the request. Call it once, on any thread.
    func answer(_ response: ClientResponse.Kind) {
        let hub = connection.hub
        hub.tally.answered(number, response)
        hub.tracer.trace(
            .requestCompleted, "\(name): \(response.outcome)",
            fields: [.message(name), .outcome(response.outcome), .index(response.index.rawValue)])
        observer?(response)
        hub.outbox.send(ClientResponse(response), to: self)
    }

    /// Answers with an error. If the error only says that the leader must be asked, relays the request instead.
    func answer(_ error: RaftError) {
        guard relayable != nil, error.isRedirect, let leader = error.leader else { return answer(.error(error)) }
        connection.hub.outbox.run { [self] in
            let start = { [self] in if !relay(to: leader) { answer(.error(error)) } }
            guard relayable?.isQuery == true else { return start() }
            connection.relay(RelayedQueries.Query(id: id, start: start))
        }
    }

    /// Rejects the request because its client lacks a role, and logs that. Call it on the event loop.
    @inline(never)
    func deny(_ message: String) {
        connection.audit.recordDenial(of: name, reason: message)
        answer(RaftError(.refused, message, outcome: .rejected))
    }

    /// Passes the final answer to `body`, on any thread, also if the request is relayed or its client has left.
    func observeAnswer(_ body: @escaping (ClientResponse.Kind) -> Void) {
        observer = { [earlier = observer] response in
            earlier?(response)
            body(response)
        }
    }

    /// Logs the request as an operator's action when it is answered.
    func recordOutcome(of operation: String, in audit: AuditLog) {
        observeAnswer { response in
            guard case .error(let error) = response else { return audit.recordOperation(operation) }
            // The client goes on to the leader, which logs the call.
            if !error.isRedirect { audit.recordOperation(operation, failedWith: error) }
        }
    }

    /// Returns the request as a query, whose answer goes to the client.
    func query(_ bytes: [UInt8]) -> ClientQuery {
        ClientQuery(
            bytes: bytes, client: ObjectIdentifier(connection), capacity: { self.connection.unread.capacity },
            completion: { self.answer($0) { self.unread($0) } }, cancellation: connection.unread.cancellation)
    }

    /// Passes the request on to the leader, and its answer back (rule W11). Call it on the event loop.
    /// - Returns: false if the request must not be relayed. It is then not answered.
    func relay(to leader: LeaderHint) -> Bool {
        let hub = connection.hub
        guard var request = relayable, let relay = hub.relay, connection.isOpen else { return false }
        request.trace = trace ?? request.trace
        hub.tally.relayed()
        var isAnswered = false
        let cancel = relay.send(request, to: leader) { [self] response in
            isAnswered = true
            if case .bytes(let bytes) = response { answerIfCapacity(bytes) } else { answer(response) }
        }
        if !isAnswered { connection.cancellations.add(self, cancel) }
        return true
    }

    /// Answers with an error, or with the response that `success` makes of a value.
    func answer<Value>(_ result: Result<Value, RaftError>, _ success: (Value) -> ClientResponse.Kind) {
        switch result {
        case .success(let value): answer(success(value))
        case .failure(let error): answer(error)
        }
    }

    /// Answers with these bytes, unless the client has too many unread answers.
    func answerIfCapacity(_ bytes: [UInt8]) {
        guard connection.unread.hasCapacity else { return answer(.unreadAnswers) }
        answer(unread(bytes))
    }

    /// Counts these bytes as unread, and returns them as a response.
    func unread(_ bytes: [UInt8]) -> ClientResponse.Kind {
        connection.unread.add(bytes.count)
        return .bytes(bytes)
    }
}

extension ClientRequest.Kind {
    /// The memory that a request needs beside its frame until it is answered, in bytes.
    fileprivate var overhead: Int {
        // The limits for streams count this one.
        if case .nextStreamPart = self { 0 } else { ClientLimits.requestOverhead }
    }
}

extension RaftTracer {
    /// Ends the span of a request with the outcome of the response.
    fileprivate func end(_ span: OpenSpan, _ response: ClientResponse.Kind) {
        let fields: [TraceField] = [.outcome(response.outcome), .index(response.index.rawValue)]
        switch response {
        // The client goes on to the leader, and its own span says whether the call has failed.
        case .error(let error) where error.isRedirect: end(span, [.outcome("redirected")])
        case .error(let error): fail(span, because: error.reasonForSpan, fields)
        default: end(span, fields)
        }
    }
}
