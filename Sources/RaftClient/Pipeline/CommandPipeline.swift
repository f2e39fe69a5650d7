import NIOCore
import RaftCore
import RaftMembership
import RaftTracing

/// The submitted commands of a `RaftClientSession`, which are never applied out of order (rule W14). Use it only on its
/// event loop.
///
/// One connection does not guarantee that order: a node may reject a command and accept the next, and a lost connection
/// hides whether it did. So the cluster enforces it. Each command names its own serial as the lowest unanswered one,
/// which *fences* all earlier commands: once it is applied, they never are (rule W4). Any attempt is therefore safe.
/// The price is that the fence also drops their results, so an answer that is lost before a later command is applied
/// stays unknown. The pipeline has its own session, because it would fence concurrent proposals too.
///
/// The rest keeps commands from overtaking each other, which would fail them. At first, and after each failure, only
/// the oldest command is sent: as a *probe*, with the redirects and retries of any call. When a leader has answered it,
/// the others follow on that connection, in order.
final class CommandPipeline {
    private final class Command {
        let payload: [UInt8]
        let serial: UInt64
        let trace: TraceContext?
        let submitted: NIODeadline
        /// Nil once the command has its outcome.
        var completion: ClientConnection.Completion?
        /// All attempts other than probes. An abandoned one may still bring the output.
        var calls: [(connection: ClientConnection, id: UInt64)] = []
        /// Whether the pipeline waits for the answer to the last of `calls`.
        var isInFlight = false
        /// Whether an attempt without an answer may have been applied.
        var isUnknown = false
        /// The error of the last of `calls` that has failed.
        var failure: RaftError?
        var expiredSessions = 0

        init(
            _ payload: [UInt8], serial: UInt64, trace: TraceContext?, submitted: NIODeadline,
            completion: @escaping ClientConnection.Completion
        ) {
            self.payload = payload
            self.serial = serial
            self.trace = trace
            self.submitted = submitted
            self.completion = completion
        }

        func request(in session: SessionID) -> ClientRequest {
            let call = SessionCall(session: session, serial: serial, lowestUnanswered: serial)
            return ClientRequest(.proposeInSession(payload, call), trace: trace)
        }
    }

    private let router: ClientRouter
    private let window: FlowControl<PipelineWindow>
    /// The number under which the router knows the probe.
    private let probeID: UInt64
    /// The session of the commands. It is replaced only after the cluster has said that it has expired, because a fence
    /// does not reach into another session.
    private(set) var session: SessionID?
    /// The commands from the oldest one without an outcome on. Their serials are consecutive, also across sessions.
    private var queue = CircularBuffer<Command>()
    private var lastSerial: UInt64 = 0
    /// The highest serial that is applied, or may be without an answer.
    private var highestApplied: UInt64 = 0
    /// The connection on which a leader has answered the last probe; nil after a failure.
    private var link: (connection: ClientConnection, route: ClientRoute)?
    /// The number of probes that a leader has answered. The calls from before the last one are abandoned.
    private var generation = 0
    /// The number of commands at the front of `queue` that need not be sent on `link`.
    private var sentCount = 0
    private var inFlight = 0
    private var probed: Command?
    /// The time when the oldest command last got an answer. Waiting behind answered commands does not use up a timeout.
    private var lastProgress = NIODeadline.distantPast
    /// The time when `inFlight` last rose from zero.
    private var busySince = NIODeadline.distantPast
    private var hasTimer = false
    private var isAdvancing = false

    init(router: ClientRouter, window: FlowControl<PipelineWindow>, probeID: UInt64) {
        self.router = router
        self.window = window
        self.probeID = probeID
    }

    /// Appends a command that has its share of the window.
    func add(_ payload: [UInt8], trace: TraceContext?, completion: @escaping ClientConnection.Completion) {
        lastSerial += 1
        queue.append(
            Command(payload, serial: lastSerial, trace: trace, submitted: router.eventLoop.now, completion: completion))
        advance()
    }

    // MARK: Sending

    private func advance() {
        // A call that fails at once comes back here.
        guard !isAdvancing else { return }
        isAdvancing = true
        while step() {}
        isAdvancing = false
    }

    /// Does the next thing, or returns false to wait for an event.
    private func step() -> Bool {
        guard let oldest = queue.first, probed == nil else { return false }
        guard oldest.completion != nil else {
            queue.removeFirst()
            sentCount = max(0, sentCount - 1)
            window.withLock { $0.remove(oldest.payload.count) }
            return true
        }
        let now = router.eventLoop.now
        let deadline = max(oldest.submitted, lastProgress) + TimeAmount(router.options.timeout)
        let silence = max(busySince, lastProgress) + TimeAmount(router.options.attemptTimeout)
        if now >= deadline {
            avoidLink()
            let message = "no node answered the submitted commands within \(router.options.timeout)"
            finish(oldest, .failure(RaftError(.timedOut, message)))
        } else if inFlight > 0, now >= silence {
            avoidLink()
            probe(oldest, within: deadline - now)
        } else if let session, let connection = link?.connection, connection.isOpen, sentCount < queue.count {
            sentCount += 1
            send(queue[offset: sentCount - 1], in: session, on: connection, at: now)
        } else if inFlight == 0 {
            probe(oldest, within: deadline - now)
        } else {
            startTimer(until: min(silence, deadline))
            return false
        }
        return true
    }

    private func send(_ command: Command, in session: SessionID, on connection: ClientConnection, at now: NIODeadline) {
        guard command.completion != nil else { return }
        if inFlight == 0 {
            busySince = now
        }
        inFlight += 1
        command.isInFlight = true
        let call = connection.call(command.request(in: session)) { [self, generation] result in
            defer { advance() }
            if case .success = result {
                connection.lastSuccess = .now()
            }
            guard generation == self.generation, command.isInFlight else {
                // A later attempt decides, unless this one was applied.
                if result.uncommittedError == nil { _ = handle(result, of: command) }
                return
            }
            command.isInFlight = false
            inFlight -= 1
            guard let error = handle(result, of: command) else { return }
            command.failure = error
            link = nil
        }
        if let call {
            command.calls.append((connection, call))
        }
    }

    /// Stops using a node that may hang.
    private func avoidLink() {
        guard let route = link.take()?.route else { return }
        router.avoid(route)
    }

    private func startTimer(until time: NIODeadline) {
        guard !hasTimer else { return }
        hasTimer = true
        router.eventLoop.assumeIsolated().scheduleTask(deadline: time) { [self] in
            hasTimer = false
            advance()
        }
    }

    // MARK: Probes

    /// Sends the oldest command alone, or first opens a session for it.
    private func probe(_ command: Command, within time: TimeAmount) {
        link = nil
        probed = command
        if command.isInFlight {
            markUnknown(command)
        }
        let isOpening = session == nil
        router.start(
            probeID, session.map(command.request) ?? ClientRequest(.openSession, trace: command.trace),
            timeout: .nanoseconds(time.nanoseconds), isLimited: false,
            answeredBy: isOpening ? nil : { [self] in resume(on: $0, $1) }
        ) { [self] result in
            // The probe is cancelled if an earlier attempt brings the outcome.
            guard probed.take() != nil else { return }
            if isOpening { handleOpening(result, for: command) } else { handleProbe(result, of: command) }
            advance()
        }
    }

    /// Starts to send all commands without an outcome on the connection on which a leader has answered the probe.
    private func resume(on connection: ClientConnection, _ route: ClientRoute) {
        queue.forEach(abandonCall)
        generation += 1
        sentCount = 0
        // A state machine with a library, such as SQLite, has heavy commands, which any later one would overtake (C21).
        link = connection.server.mayCrashAtQueries ? nil : (connection, route)
    }

    private func handleOpening(_ result: Result<ClientResponse, RaftError>, for command: Command) {
        do throws(RaftError) {
            session = try result.value { $0.session }.id
        } catch {
            finish(command, .failure(error.forUnsentCommand))
        }
    }

    private func handleProbe(_ result: Result<ClientResponse, RaftError>, of command: Command) {
        guard let error = handle(result, of: command) else { return }
        if error.code == .sessionExpired {
            // Neither this command nor a later one was applied, and no earlier one can be any more.
            session = nil
            link = nil
            command.expiredSessions += 1
            guard command.expiredSessions >= RaftClientSession.attempts else { return }
        }
        finish(command, .failure(error))
    }

    // MARK: Outcomes

    /// Finishes a command if the result of an attempt is final.
    /// - Returns: The error of the attempt if the command may be retried.
    private func handle(_ result: Result<ClientResponse, RaftError>, of command: Command) -> RaftError? {
        var result = result
        if let error = result.uncommittedError {
            if error.outcome == .unknown {
                markUnknown(command)
            }
            // A fenced command gets the same code as one of an expired session. Neither may move to a new session.
            guard error.code == .sessionExpired, command.serial <= highestApplied else { return error }
            let cause = command.failure.map { " (\($0.message))" } ?? ""
            let message = "the command is not retried\(cause): a later one has overtaken it, or its session has expired"
            result = .failure(RaftError(command.failure?.code ?? error.code, message, outcome: .rejected))
        } else {
            highestApplied = max(highestApplied, command.serial)
        }
        if command === queue.first {
            lastProgress = router.eventLoop.now
        }
        finish(command, result)
        return nil
    }

    private func markUnknown(_ command: Command) {
        command.isUnknown = true
        highestApplied = max(highestApplied, command.serial)
    }

    /// Stops waiting for the call of a command, if it is in flight.
    private func abandonCall(of command: Command) {
        guard command.isInFlight else { return }
        command.isInFlight = false
        inFlight -= 1
        markUnknown(command)
    }

    private func finish(_ command: Command, _ result: Result<ClientResponse, RaftError>) {
        guard let completion = command.completion.take() else { return }
        abandonCall(of: command)
        for call in exchange(&command.calls, with: []) {
            call.connection.forget(call.id)
        }
        if probed === command {
            probed = nil
            router.cancel(probeID)
        }
        completion(command.isUnknown ? result.mapError(\.afterUnknownAttempt) : result)
    }
}

extension Result<ClientResponse, RaftError> {
    /// The error of an attempt that is not known to be applied; otherwise nil.
    fileprivate var uncommittedError: RaftError? {
        if case .failure(let error) = self, error.outcome != .committed { error } else { nil }
    }
}
