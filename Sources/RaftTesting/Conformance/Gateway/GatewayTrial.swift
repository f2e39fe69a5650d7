import Logging
import RaftCore
import RaftMembership
import RaftPlatform
import RaftTracing
import ServiceLifecycle

/// One check of a gateway: the running service, and the cluster behind it.
final class GatewayTrial<Machine: StateMachine>: Sendable {
    private let suite: GatewayConformance<Machine>
    private let property: ConformanceProperty
    private let scratch: ScratchDirectory
    private let endpoint: TestEndpoint
    private let cluster: TestCluster<Machine>
    private let group: ServiceGroup
    private let commands: [Machine.Command]
    /// The service, if it is a `GatewayServer`.
    private let server: (any GatewayUnderTest)?
    private let spans: MemorySpanExporter
    /// The traces within which the cluster was called.
    private let traces: Shared<[TraceContext]>
    private let reporter: (any ProblemReporter)?
    private let history = Shared(["start the gateway"])
    private let running = Shared<Task<Void, Never>?>(nil)
    /// The end of the service.
    private let ending = Shared<Result<Void, any Error>?>(nil)

    /// Starts the gateway.
    init(_ suite: GatewayConformance<Machine>, _ property: ConformanceProperty) async throws {
        self.suite = suite
        self.property = property
        scratch = try ScratchDirectory("gateway")
        endpoint = try TestEndpoint(node: 1, in: scratch)
        var random = SeededRandom(seed: suite.seed)
        commands = (0...suite.commands).map { _ in suite.command(&random) }
        let spans = MemorySpanExporter()
        let traces = Shared<[TraceContext]>([])
        let tracer = RaftTracer(sink: FanOutSink([]), level: .critical, spans: SpanRecorder(exporter: spans, oneIn: 1))
        self.spans = spans
        self.traces = traces
        // Results come after different times, so that a gateway gets them in another order than it has sent the
        // commands.
        let delays = Shared(random)
        cluster = TestCluster(try suite.machine()) {
            if let trace = tracer.currentTrace { traces.change { $0.append(trace) } }
            let milliseconds = delays.change { $0.index(below: 5) }
            try? await Task.sleep(for: .milliseconds(milliseconds))
        }
        if let failure = cluster.failure { throw ConformanceFailure(property, failure.message) }
        let needed = commands.reduce(ClientRole.write) { max($0, Machine.traits(of: $1).role) }
        let role: ClientRole = property == .roles ? .read : property == .commandRoles ? .write : needed
        let service: any Service
        do {
            service = try await suite.gateway(endpoint, cluster, role)
        } catch {
            throw ConformanceFailure(property, "the gateway cannot be created: \(error)")
        }
        server = service as? any GatewayUnderTest
        if property == .gatewayTraces { server?.useTracer(tracer) }
        group = ServiceGroup(
            configuration: ServiceGroupConfiguration(
                services: [service], logger: Logger(label: "gateway") { _ in SwiftLogNoOpLogHandler() }))
        reporter = service as? any ProblemReporter
        running.value = Task {
            let result: Result<Void, any Error>
            do { result = .success(try await group.run()) } catch { result = .failure(error) }
            ending.value = result
        }
    }

    private func failure(_ message: String) -> ConformanceFailure {
        ConformanceFailure(property, message, history: history.value)
    }

    private func addToHistory(_ operation: String) { history.change { $0.append(operation) } }

    /// Asks the gateway to shut down, and waits for its end.
    func stop() async {
        await group.triggerGracefulShutdown()
        if await !wait(atMost: suite.timeout, for: { ending.value != nil }) { running.value?.cancel() }
        cluster.close()
    }

    // MARK: Properties

    /// Sends a command again and again until the gateway listens.
    func waitForFirstReply() async throws {
        let last = Shared("no reply")
        let hasReplied = await wait(atMost: suite.timeout) {
            if ending.value != nil { return true }
            do {
                _ = try await suite.client(endpoint, commands[0])
                return true
            } catch {
                last.value = "\(error)"
                return false
            }
        }
        try requireRunning()
        guard hasReplied else { throw failure("no reply to \(commands[0]) within \(suite.timeout): \(last.value)") }
    }

    private func requireRunning() throws {
        switch ending.value {
        case nil: break
        case .success: throw failure("the service returned unexpectedly")
        case .failure(let error): throw failure("the service returned unexpectedly: \(error)")
        }
    }

    /// Reads the problems while the gateway serves, and after its end.
    func problems() async throws {
        guard let reporter else { throw CheckSkipped("the service is not a ProblemReporter") }
        let whileServing = reporter.problems
        await group.triggerGracefulShutdown()
        _ = await wait(atMost: suite.timeout, for: { ending.value != nil })
        if let defect = (whileServing + reporter.problems).compactMap(\.defect).first { throw failure(defect) }
    }

    func replies() async throws {
        for command in commands.dropFirst() {
            do {
                try await call(command)
            } catch {
                // Perhaps a new gateway fails with this command alone: that is a shorter history.
                let trial = try await GatewayTrial(suite, property)
                let other: (any Error)?
                do {
                    try await trial.waitForFirstReply()
                    try await trial.call(command)
                    other = nil
                } catch {
                    other = error
                }
                await trial.stop()
                throw other ?? error
            }
        }
    }

    func parallelCalls() async throws {
        addToHistory("send \(suite.commands) commands at the same time")
        let start = cluster.calls.count
        let replies = try await withThrowingTaskGroup(of: (Machine.Command, Reply).self) { group in
            for command in commands.dropFirst() { group.addTask { (command, try await self.reply(to: command)) } }
            return try await group.reduce(into: []) { $0.append($1) }
        }
        // Several calls may have had the same command.
        var calls = Array(cluster.calls[start...])
        for (command, reply) in replies {
            let matching = calls.indices.filter { Self.matches(calls[$0].command, command) }
            guard let match = matching.first(where: { refusal(of: reply, for: calls[$0].result) == nil }) else {
                guard let first = matching.first else {
                    throw failure("the cluster did not get the command \(command)")
                }
                throw failure("\(command): \(refusal(of: reply, for: calls[first].result) ?? "")")
            }
            calls.remove(at: match)
        }
    }

    func countsCalls() async throws {
        guard let server else { throw CheckSkipped("the service is not a GatewayServer") }
        // A gateway may count a call after it has sent the reply.
        guard await wait(atMost: suite.timeout, for: { server.callCounts.all > 0 }) else {
            throw failure("the call was not counted: begin and end it with the meter of the GatewayClient")
        }
        let before = server.callCounts
        addToHistory("let the cluster fail with 'diskFull', and send \(commands[0])")
        cluster.failure = RaftError(.diskFull, "the test lets the cluster fail")
        _ = try await reply(to: commands[0])
        _ = await wait(atMost: suite.timeout) { server.callCounts.failed > before.failed }
        let errors = server.callCounts.failed - before.failed
        guard errors == 1 else { throw failure("a call that failed was counted as \(errors) errors") }
    }

    func tracesCalls() async throws {
        guard server != nil else { throw CheckSkipped("the service is not a GatewayServer") }
        guard RaftTracer.isCompiledIn(.critical) else { throw CheckSkipped("spans are not compiled in") }
        let traces = traces.value
        guard !traces.isEmpty else { throw failure("the command was not proposed within `withTrace` of its call") }
        let findSpan = { @Sendable [spans] in spans.spans.first { traces.contains($0.context) } }
        guard await wait(atMost: suite.timeout, for: { findSpan() != nil }), let span = findSpan() else {
            throw failure("the span of the call has not ended, or the client's trace is not sampled")
        }
        guard let header = suite.traceparent else { return }
        guard let parent = span.parent, span.context.with(span: parent) == TraceContext(traceparent: header) else {
            throw failure("the span of the call does not continue \(header): pass the header to `begin`")
        }
    }

    /// Sends a command while the cluster fails with each of `codes`, and one after it has recovered.
    func failures(_ codes: [RaftError.Code]) async throws {
        for (code, command) in zip(codes, commands.dropFirst()) {
            addToHistory("let the cluster fail with '\(code)'")
            cluster.failure = RaftError(code, "the test lets the cluster fail")
            try await call(command)
            addToHistory("let the cluster recover")
            cluster.failure = nil
            try await call(commands[0])
        }
    }

    func rejectsWhileClosed() async throws {
        guard let server else { throw CheckSkipped("the service is not a GatewayServer") }
        addToHistory("close the gateway, as a node does that cannot serve, and send \(commands[0])")
        server.setOpen(false)
        let start = cluster.calls.count
        let reply = try await reply(to: commands[0])
        // The gateway's work in the background may propose other commands.
        guard !cluster.calls[start...].contains(where: { Self.matches($0.command, commands[0]) }) else {
            throw failure("the gateway proposed a command while it was closed")
        }
        if case .done = reply { throw failure("the command was not proposed, but the client got \(reply)") }
        addToHistory("open the gateway")
        server.setOpen(true)
        try await call(commands[0])
    }

    func rejectsReader() async throws {
        addToHistory("send \(commands[0]) with the role read")
        let reply = try await reply(to: commands[0])
        guard cluster.calls.isEmpty else { throw failure("the gateway proposed the command of a reader") }
        guard case .notDone = reply else { throw failure("the command was rejected, but the client got \(reply)") }
    }

    func limitsWriter() async throws {
        if let allowed = commands.first(where: { Machine.traits(of: $0).role <= .write }) { try await call(allowed) }
        for command in commands where Machine.traits(of: command).role > .write {
            addToHistory("send \(command) with the role write")
            let start = cluster.calls.count
            let reply = try await reply(to: command)
            guard cluster.calls.count == start else {
                throw failure("the gateway proposed a command that needs the role \(Machine.traits(of: command).role)")
            }
            guard case .notDone = reply else { throw failure("the command was rejected, but the client got \(reply)") }
        }
    }

    func rejectsWebPages() async throws {
        for isFirstRequest in [true, false] {
            guard let browser = BrowserConnection(to: endpoint) else {
                throw CheckSkipped("the gateway does not listen at the port, so no browser can reach it")
            }
            addToHistory("connect as a browser")
            if !isFirstRequest {
                addToHistory("send a request without an Origin")
                // A browser uses a connection again only after an answer in HTTP, which other gateways never give.
                guard case .status = await browser.ask(origin: nil, timeout: suite.timeout / 10) else { return }
            }
            addToHistory("send a request with an Origin")
            switch await browser.ask(origin: "https://other.example", timeout: suite.timeout) {
            case .status(403), .closed: break
            case .status(let status): throw failure("the request of a web page got the status \(status), and not 403")
            case .timedOut: throw failure("the request of a web page was not rejected within \(suite.timeout)")
            }
        }
    }

    func shutdown() async throws {
        let idle = endpoint.connect()
        defer { if let idle { close(idle) } }
        if idle != nil {
            addToHistory("connect, and send nothing")
            // Connections are accepted in order, so the gateway has the idle one after this.
            _ = try await reply(to: commands[0])
        }
        addToHistory("send 10 commands at the same time, and ask the gateway to shut down")
        let clients = commands.prefix(10).map { command in Task { try? await suite.client(endpoint, command) } }
        await group.triggerGracefulShutdown()
        guard await wait(atMost: suite.timeout, for: { ending.value != nil }) else {
            throw failure("the service has not stopped within \(suite.timeout)")
        }
        for client in clients { client.cancel() }
        if case .failure(let error) = ending.value { throw failure("the service ended with an error: \(error)") }
    }

    // MARK: Calls

    private typealias Reply = GatewayReply<Machine.Output>

    /// Returns whether a proposal is `command`, except for volatile parts such as the time that a gateway adds.
    private static func matches(_ proposed: [UInt8], _ command: Machine.Command) -> Bool {
        let expected = (try? Machine.encoded(command)) ?? []
        return proposed.withUnsafeBytes(Machine.fingerprint) == expected.withUnsafeBytes(Machine.fingerprint)
    }

    /// Sends a command and compares the reply with what the cluster did.
    private func call(_ command: Machine.Command) async throws {
        addToHistory("send \(command)")
        let start = cluster.calls.count
        let reply = try await reply(to: command)
        let calls = cluster.calls[start...]
        guard let call = calls.last else { throw failure("the cluster did not get the command; the reply is \(reply)") }
        guard Self.matches(call.command, command) else {
            throw failure("the cluster got a different command from the one that the client sent")
        }
        let applied = calls.count {
            if case .failure(let error) = $0.result { error.outcome != .rejected } else { true }
        }
        guard applied < 2 else { throw failure("the command was applied \(applied) times") }
        if let refusal = refusal(of: reply, for: call.result) { throw failure(refusal) }
    }

    /// Returns the reply to a command. A connection that closes without one leaves the outcome unknown.
    private func reply(to command: Machine.Command) async throws -> Reply {
        let reply = Shared<Reply?>(nil)
        let client = Task {
            let result = (try? await suite.client(endpoint, command)) ?? .unknown
            reply.value = result
        }
        _ = await wait(atMost: suite.timeout) { reply.value != nil }
        client.cancel()
        guard let reply = reply.value else { throw failure("no reply to \(command) within \(suite.timeout)") }
        return reply
    }

    /// Returns what is wrong with a reply in words; nil if it is right.
    private func refusal(of reply: Reply, for result: Result<Machine.Output, RaftError>) -> String? {
        switch (reply, result) {
        case (.done(let output), .success(let expected)):
            guard let output, !Machine.areEqual(.success(output), .success(expected)) else { return nil }
            return "the client got the output \(output) instead of \(expected)"
        case (.done, .failure(let error)):
            return "the gateway reported the command as done, but it failed: \(error.code)"
        case (_, .success(let output)):
            return "the command was applied with the output \(output), but the client got \(reply)"
        case (.notDone, .failure(let error)) where error.outcome == .unknown || error.code == .outputLost:
            return "the gateway reported the command as not applied, but this is unknown"
        default: return nil
        }
    }
}
