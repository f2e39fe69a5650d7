public import RaftCore
package import RaftMembership
import Synchronization

/// A client session, which makes retries idempotent: each command is applied exactly once (D§6.3, rule W4).
///
/// The session opens with the first command, and again after it has expired. Any task may use it. Commands that are
/// proposed concurrently are applied in any order. Close a session that you no longer need, because a cluster keeps a
/// limited number of them.
public final class RaftClientSession: Replicated {
    public typealias Machine = AnyStateMachine

    private enum Phase {
        case closed
        /// One call is opening the session, and the others wait.
        case opening([UInt64: CheckedContinuation<Void, Never>])
        case open(OpenedSession, SessionSerials)
    }

    private let client: RaftClient
    private let phase = Mutex(Phase.closed)
    private let nextWaiter = Atomic<UInt64>(0)
    /// The maximum number of attempts if the session expires before the command is sent.
    private static let attempts = 3

    init(_ client: RaftClient) { self.client = client }

    /// Proposes an encoded command, which is applied exactly once, and returns its encoded output. Retries until the
    /// client's timeout.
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
            guard let call = call(in: session) else {
                // Another call has noticed that the session expired.
                if !isOpen(session.id), attempt < Self.attempts {
                    attempt += 1
                    continue
                }
                let message = "this session has too many commands without an answer"
                throw RaftError(.overloaded, message)
            }
            defer { ended(call) }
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
    public func close() async {
        let timeout = min(client.options.timeout, .seconds(1))
        // Waits for a session that is just being opened, and closes it too.
        await waitForOpening(until: ContinuousClock.now + timeout)
        let session: SessionID? = phase.withLock { phase in
            guard case .open(let opened, _) = phase else { return nil }
            phase = .closed
            return opened.id
        }
        guard let session else { return }
        _ = try? await client.perform(.close(session), timeout: timeout) { $0.bytes }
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
            // The command was not sent.
            throw RaftError(error.code, error.message, outcome: .rejected, leader: error.leader)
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

    private func isOpen(_ id: SessionID) -> Bool {
        phase.withLock { phase in
            if case .open(let session, _) = phase { session.id == id } else { false }
        }
    }

    private func forget(_ id: SessionID) {
        phase.withLock { phase in
            if case .open(let session, _) = phase, session.id == id { phase = .closed }
        }
    }

    // MARK: Serials

    private func call(in session: OpenedSession) -> SessionCall? {
        phase.withLock { phase in
            guard case .open(let current, var serials) = phase, current.id == session.id,
                let serial = serials.reserveSerial()
            else { return nil }
            phase = .open(current, serials)
            return SessionCall(session: current.id, serial: serial, lowestUnanswered: serials.lowestUnanswered)
        }
    }

    private func ended(_ call: SessionCall) {
        phase.withLock { phase in
            guard case .open(let current, var serials) = phase, current.id == call.session else { return }
            serials.end(call.serial)
            phase = .open(current, serials)
        }
    }

    private static func left(until end: ContinuousClock.Instant) -> Duration {
        max(.milliseconds(1), end - ContinuousClock.now)
    }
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
