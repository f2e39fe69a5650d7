import NIOCore
public import RaftCore
package import RaftMembership
import RaftTracing
import Synchronization

/// A client session, which makes retries idempotent: each command is applied exactly once (D§6.3, rule W4).
///
/// The session opens with the first command, and again after it has expired. Any task may use it. Commands that are
/// proposed concurrently are applied in any order; ``submit(_:)`` keeps their order. Close a session that you no longer
/// need, because a cluster keeps a limited number of them.
public final class RaftClientSession: Replicated {
    public typealias Machine = AnyStateMachine

    private enum Phase: FlowControlState {
        case closed
        /// One call is opening the session, and the others wait.
        case opening([UInt64: CheckedContinuation<Void, Never>])
        case open(OpenedSession, SessionSerials)

        var isFull: Bool {
            if case .open(_, let serials) = self { serials.isFull } else { false }
        }

        /// Changes the serials of a session without copying them; nil if it is not the open one.
        mutating func changeSerials<Value>(of id: SessionID, _ body: (inout SessionSerials) -> Value?) -> Value? {
            guard case .open(let session, var serials) = self, session.id == id else { return nil }
            self = .closed
            defer { self = .open(session, serials) }
            return body(&serials)
        }
    }

    private let client: RaftClient
    private let phase = FlowControl(Phase.closed)
    private let nextWaiter = Atomic<UInt64>(0)
    private let window: FlowControl<PipelineWindow>
    /// The submitted commands; empty before the first one.
    private let pipeline: NIOLoopBoundBox<CommandPipeline?>
    /// The command that was submitted last; nil if there was none since `close`.
    private let lastSubmitted = Mutex<SubmittedCommand?>(nil)
    /// The maximum number of attempts if the session expires before the command is sent.
    static let attempts = 3

    init(_ client: RaftClient) {
        self.client = client
        window = FlowControl(PipelineWindow(client.options))
        pipeline = .makeEmptyBox(valueType: CommandPipeline.self, eventLoop: client.eventLoop)
    }

    /// Proposes an encoded command, which is applied exactly once, and returns its encoded output. Retries until the
    /// client's timeout. It waits while as many commands are in flight as the cluster keeps results for a session.
    ///
    /// - Throws: `RaftError`. Its outcome is *unknown* only if the call timed out before a response arrived, or if the
    ///   session expired between two attempts.
    public func propose(_ command: [UInt8]) async throws(RaftError) -> [UInt8] {
        try await proposeForIndex(command).output
    }

    /// Proposes an encoded command, unless one with the same idempotency key was applied (rule W12). Retries until the
    /// client's timeout. A command with a key needs no session.
    public func propose(_ command: [UInt8], idempotencyKey: String?) async throws(RaftError) -> [UInt8] {
        guard let idempotencyKey else { return try await propose(command) }
        let request = ClientRequest(.proposeWithKey(command, try IdempotencyKey(idempotencyKey)))
        return try await client.perform(request) { $0.bytes }
    }

    /// Proposes several encoded commands. Each is applied exactly once, in the given order. After a command that is
    /// rejected or whose outcome is unknown, the others are not sent.
    ///
    /// - Throws: `RaftError` of code `cancelled`, with the outcome *unknown* unless no command was sent.
    public func propose(batch commands: [[UInt8]]) async throws(RaftError) -> [Result<[UInt8], RaftError>] {
        var outcomes: [Result<[UInt8], RaftError>] = []
        for command in commands {
            do throws(RaftError) {
                outcomes.append(.success(try await propose(command)))
            } catch {
                if Task.isCancelled, error.code == .cancelled {
                    throw outcomes.isEmpty ? error : .cancelledAfterSending
                }
                outcomes.append(.failure(error))
                guard error.outcome != .committed else { continue }
                while outcomes.count < commands.count { outcomes.append(.failure(error.forRestOfBatch)) }
                break
            }
        }
        return outcomes
    }

    /// Submits an encoded command without waiting for its outcome. It is applied at most once, and never after a
    /// command that is submitted later (rule W14).
    ///
    /// The call waits while 1,024 commands or 4 MiB are in flight, or ``RaftClientOptions/maximumOperations``. The
    /// client's timeout counts from the last answer to an earlier command. A command is retried unless a later one may
    /// have been applied. Then it is *rejected*, or *unknown* if its answer was lost.
    ///
    /// - Throws: `RaftError` of code `cancelled` or `closed` if the command was not submitted.
    public func submit(_ command: [UInt8]) async throws(RaftError) -> PendingOutput<[UInt8]> {
        try await window.reserve { $0.add(command.count) }
        let submitted = SubmittedCommand()
        let (span, trace) = client.startSpan(named: "submit")
        // This keeps the client open until the command has its outcome.
        let completion: @Sendable (Result<ClientResponse, RaftError>) -> Void = { [client] result in
            if let span { client.end(span, result) }
            submitted.complete(with: result)
        }
        let isOpen = client.withRouter { [self] router in
            if pipeline.value == nil {
                pipeline.value = CommandPipeline(router: router, window: window, probeID: client.makeID())
            }
            pipeline.value?.add(command, trace: trace, completion: completion)
        }
        guard isOpen else {
            window.withLock { $0.remove(command.count) }
            completion(.failure(.clientClosed))
            throw .clientClosed
        }
        lastSubmitted.withLock { $0 = submitted }
        return PendingOutput { () async throws(RaftError) in try await submitted.output() }
    }

    /// Returns the state machine's encoded answer to an encoded query.
    public func query(_ query: [UInt8], _ guarantee: ReadGuarantee) async throws(RaftError) -> [UInt8] {
        try await client.query(query, guarantee)
    }

    /// Returns the encoded answers to an encoded query. See ``RaftClient/stream(_:_:)``.
    public func stream(_ query: [UInt8], _ guarantee: ReadGuarantee) -> RaftStream<[UInt8]> {
        client.stream(query, guarantee)
    }

    /// Returns an estimate of the log's time. See ``RaftClient/logTime()``.
    public func logTime() async throws(RaftError) -> Duration { try await client.logTime() }

    /// Proposes an encoded command, which is applied exactly once.
    /// - Returns: The encoded output, and the index in the log, or nil if the node does not report it.
    package func proposeForIndex(
        _ command: [UInt8]
    ) async throws(RaftError) -> (output: [UInt8], index: LogIndex?) {
        let end = ContinuousClock.now + client.options.timeout
        var attempt = 1
        while true {
            let session = try await opened(until: end)
            guard let call = try await reserveCall(in: session) else {
                // Another call has noticed that the session expired.
                guard attempt < Self.attempts else {
                    throw RaftError(.sessionExpired, "the session expired before the command was sent")
                }
                attempt += 1
                continue
            }
            defer { ended(call) }
            // The calls that this one has waited for began earlier, so they have timed out no later than it does.
            guard ContinuousClock.now < end else {
                throw RaftError(.timedOut, "earlier commands of the session got no answer in \(client.options.timeout)")
            }
            do throws(RaftError) {
                return try await client.perform(.propose(command, as: call), timeout: Self.left(until: end)) {
                    response in response.bytes.map { ($0, response.index) }
                }
            } catch {
                guard error.code == .sessionExpired else { throw error }
                forget(session.id)
                // No attempt was executed, so the command can be sent in another session.
                guard error.outcome == .rejected, attempt < Self.attempts else { throw error }
                attempt += 1
            }
        }
    }

    /// Closes the session and drops its results. If this takes more than a second, the session expires instead.
    ///
    /// It first waits for the outcome of the last submitted command.
    public func close() async {
        let timeout = min(client.options.timeout, .seconds(1))
        if let session = await drainPipeline() {
            await close(session, within: timeout)
        }
        // Waits for a session that is just being opened, and closes it too.
        await waitForOpening(until: ContinuousClock.now + timeout)
        let session: SessionID? = phase.withLock { phase in
            guard case .open(let opened, _) = phase else { return nil }
            phase = .closed
            return opened.id
        }
        guard let session else { return }
        await close(session, within: timeout)
    }

    private func close(_ session: SessionID, within timeout: Duration) async {
        _ = try? await client.perform(.close(session), timeout: timeout) { $0.bytes }
    }

    /// Waits for the last submitted command, and returns its session; nil if there is none to close.
    private func drainPipeline() async -> SessionID? {
        guard let last = lastSubmitted.withLock({ $0.take() }) else { return nil }
        _ = try? await last.output()
        return await withCheckedContinuation { continuation in
            let isOpen = client.withRouter { [pipeline] _ in continuation.resume(returning: pipeline.value?.session) }
            if !isOpen { continuation.resume(returning: nil) }
        }
    }

    // MARK: The session

    private func opened(until end: ContinuousClock.Instant) async throws(RaftError) -> OpenedSession {
        while true {
            let known: OpenedSession? = phase.withLock { phase in
                if case .open(let session, _) = phase { session } else { nil }
            }
            if let known { return known }
            if isFirst() { return try await open(until: end) }
            await waitForOpening(until: end)
            try RaftError.checkCancellation()
            guard ContinuousClock.now < end else {
                let message = "no session was opened within \(client.options.timeout)"
                throw RaftError(.timedOut, message)
            }
        }
    }

    /// Returns whether this call must open the session.
    private func isFirst() -> Bool {
        phase.withLock { phase in
            guard case .closed = phase else { return false }
            phase = .opening([:])
            return true
        }
    }

    private func open(until end: ContinuousClock.Instant) async throws(RaftError) -> OpenedSession {
        do throws(RaftError) {
            let session = try await client.perform(.openSession, timeout: Self.left(until: end)) { $0.session }
            leave(.open(session, SessionSerials(session.limits)))
            return session
        } catch {
            leave(.closed)
            throw error.forUnsentCommand
        }
    }

    private func leave(_ next: Phase) {
        let waiting = phase.withLock { phase in
            defer { phase = next }
            if case .opening(let waiting) = phase { return waiting }
            return [:]
        }
        for (_, continuation) in waiting { continuation.resume() }
    }

    /// Waits while another call opens the session, until `end` or until the task is cancelled.
    private func waitForOpening(until end: ContinuousClock.Instant) async {
        let isOpening = phase.withLock { phase in
            if case .opening = phase { true } else { false }
        }
        guard isOpening else { return }
        let waiter = nextWaiter.wrappingAdd(1, ordering: .relaxed).newValue
        let timer = Task { [self] in
            try? await Task.sleep(until: end, clock: .continuous)
            wake(waiter)
        }
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let isOver = phase.withLock { phase in
                    guard case .opening(var waiting) = phase, !Task.isCancelled, ContinuousClock.now < end else {
                        return true
                    }
                    waiting[waiter] = continuation
                    phase = .opening(waiting)
                    return false
                }
                if isOver { continuation.resume() }
            }
        } onCancel: {
            wake(waiter)
        }
        timer.cancel()
    }

    private func wake(_ waiter: UInt64) {
        let continuation = phase.withLock { phase -> CheckedContinuation<Void, Never>? in
            guard case .opening(var waiting) = phase else { return nil }
            defer { phase = .opening(waiting) }
            return waiting.removeValue(forKey: waiter)
        }
        continuation?.resume()
    }

    private func forget(_ id: SessionID) {
        phase.withLock { phase in
            if case .open(let session, _) = phase, session.id == id { phase = .closed }
        }
    }

    // MARK: Serials

    /// Waits for a free serial; nil if the session is no longer the current one.
    private func reserveCall(in session: OpenedSession) async throws(RaftError) -> SessionCall? {
        try await phase.reserve { phase in
            phase.changeSerials(of: session.id) { serials in
                serials.reserveSerial().map {
                    SessionCall(session: session.id, serial: $0, lowestUnanswered: serials.lowestUnanswered)
                }
            }
        }
    }

    private func ended(_ call: SessionCall) {
        phase.withLock { _ = $0.changeSerials(of: call.session) { $0.end(call.serial) } }
    }

    private static func left(until end: ContinuousClock.Instant) -> Duration {
        max(.milliseconds(1), end - ContinuousClock.now)
    }
}

extension RaftError {
    /// The error for a command that was not sent, because opening its session has failed with this one.
    var forUnsentCommand: RaftError { RaftError(code, message, outcome: .rejected, leader: leader) }
}

extension RaftClient {
    /// Returns a new client session, which opens with its first command.
    public func makeSession() -> RaftClientSession { RaftClientSession(self) }

    /// Opens a session for a caller that manages the serials itself.
    package func openSession() async throws(RaftError) -> OpenedSession {
        try await perform(.openSession) { $0.session }
    }

    /// Proposes a command in a session. Tries until the outcome is known or the time is up.
    /// - Returns: The output of the attempt that was applied, and its index in the log.
    package func propose(
        _ command: [UInt8], as call: SessionCall
    ) async throws(RaftError) -> (output: [UInt8], index: LogIndex?) {
        try await perform(.propose(command, as: call)) { response in response.bytes.map { ($0, response.index) } }
    }
}
