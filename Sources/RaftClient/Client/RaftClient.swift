public import NIOCore
public import NIOPosix
public import RaftCore
package import RaftMembership
import RaftNetwork
import RaftPlatform
public import RaftTracing
import Synchronization

/// A client of a cluster. It finds and follows the leader, and reports the exact outcome of each proposal.
///
/// ```swift
/// let client = RaftClient(endpoints: [try RaftAddress("unix:/run/raftd/1.client.sock")])
/// let counter = client.machine(Counter.self)
/// let total = try await counter.propose(5)
/// await client.close()
/// ```
///
/// If the client cannot reach the leader, a member relays its calls (rule W11). It stays with one cluster: see
/// ``RaftClientOptions/clusterName``.
///
/// Rejected proposals and queries are retried until the timeout. If the response to a proposal is lost, its outcome is
/// *unknown*, and it is not retried (rule W1). In a session, which ``machine(_:)`` uses, a proposal is retried until
/// its outcome is known, and is applied exactly once (rule W4).
///
/// Any task may use the client. Cancelling the task cancels the call. The outcome of a proposal that was already sent
/// is then *unknown*.
public final class RaftClient: Sendable {
    let eventLoop: any EventLoop
    private let router: NIOLoopBoundBox<ClientRouter>
    private let nextID = Atomic<UInt64>(1)
    private let isClosed = Atomic<Bool>(false)
    let options: RaftClientOptions
    private let tracer: RaftTracer

    /// Creates a client. It connects on its first call.
    ///
    /// If ``RaftClientOptions/tls`` cannot be used, calls to addresses over TCP fail with *configuration*.
    /// - Parameters:
    ///   - endpoints: The client addresses of any members, or of a load balancer. At least one. Each address of a host
    ///     name is used.
    ///   - tracer: Records a span for each call, as a child of the task's span. Nodes continue the trace. By
    ///     default, spans go to the backend of swift-distributed-tracing that the program has bootstrapped.
    ///   - eventLoopGroup: The group whose next event loop serves all connections of this client.
    public convenience init(
        endpoints: [RaftAddress], options: RaftClientOptions = RaftClientOptions(), tracer: RaftTracer? = nil,
        eventLoopGroup: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton
    ) {
        let tracer = tracer ?? RaftTracer(sink: FanOutSink([]), level: .critical)
        self.init(
            endpoints: endpoints, options: options, tracer: tracer, eventLoop: eventLoopGroup.next(),
            resolver: HostResolver())
    }

    init(
        endpoints: [RaftAddress], options: RaftClientOptions, tracer: RaftTracer, eventLoop: any EventLoop,
        resolver: HostResolver
    ) {
        precondition(!endpoints.isEmpty, "a client needs an endpoint")
        self.eventLoop = eventLoop
        self.options = options
        self.tracer = tracer
        router = .makeBoxSendingValue(
            ClientRouter(
                endpoints: endpoints, options: options, certificates: Self.load(options.tls, tracer: tracer),
                resolver: resolver,
                eventLoop: eventLoop),
            eventLoop: eventLoop)
    }

    /// Creates a client with the two options that tools and tests set most often.
    package convenience init(
        endpoints: [RaftAddress], timeout: Duration, followsLeader: Bool = true, tracer: RaftTracer = .silent,
        eventLoopGroup: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton
    ) {
        var options = RaftClientOptions()
        options.timeout = timeout
        options.followsLeader = followsLeader
        self.init(endpoints: endpoints, options: options, tracer: tracer, eventLoopGroup: eventLoopGroup)
    }

    /// Starts the default event loop group with one thread, or terminates the process with one line. Call it once, at
    /// the start of a tool. SwiftNIO would start a thread for each core, and trap at a limit.
    package static func startSingleEventLoop() {
        do { try ResourceShortage.check(eventLoops: 1) } catch { error.terminateProcess() }
        NIOSingletons.groupLoopCountSuggestion = 1
        _ = MultiThreadedEventLoopGroup.singleton
    }

    /// Loads the certificates here, because an event loop must not read files.
    private static func load(_ files: TLSFiles?, tracer: RaftTracer) -> Result<Certificates, RaftError>? {
        guard let files else { return nil }
        do throws(TransportError) {
            return .success(try Certificates(files, tracer: tracer))
        } catch {
            return .failure(RaftError(.configuration, error.message))
        }
    }

    deinit { withRouter { $0.close() } }

    // MARK: The state machine

    /// Returns the cluster's state machine with typed commands and queries. `type` must be the type that the cluster
    /// runs. To make sure of that, set ``RaftClientOptions/machine``.
    ///
    /// Commands are applied exactly once, in a client session. It opens with the first command and expires when it is
    /// no longer used. Keep the returned value: each call of this function opens another session, and a cluster has a
    /// limited number of them. To close a session earlier, use ``makeSession()``.
    public func machine<Machine: StateMachineCodec>(_ type: Machine.Type) -> some Replicated<Machine> {
        makeSession().machine(type)
    }

    /// Proposes an encoded command once, and returns its encoded output.
    public func propose(_ command: [UInt8]) async throws(RaftError) -> [UInt8] {
        try await perform(.propose(command)) { $0.bytes }
    }

    /// Proposes an encoded command once.
    /// - Returns: The encoded output, and the index in the log, or nil if the node does not report it.
    package func proposeForIndex(
        _ command: [UInt8]
    ) async throws(RaftError) -> (output: [UInt8], index: LogIndex?) {
        try await perform(.propose(command)) { response in response.bytes.map { ($0, response.index) } }
    }

    /// Returns the state machine's encoded answer to an encoded query.
    public func query(
        _ query: [UInt8], _ guarantee: ReadGuarantee = .linearizable
    ) async throws(RaftError) -> [UInt8] {
        try await perform(.query(query, guarantee)) { $0.bytes }
    }

    /// Returns `bytes` after a node has translated them between JSON and the state machine's own encoding.
    package func translate(
        _ bytes: [UInt8], _ translation: ClientRequest.Translation
    ) async throws(RaftError) -> [UInt8] {
        try await perform(.translate(bytes, translation)) { $0.bytes }
    }

    /// Returns an estimate of the log's time, from a member that is in contact with the leader (rule K3).
    public func logTime() async throws(RaftError) -> Duration {
        try await perform(.logTime(.stale(atMost: options.attemptTimeout))) { $0.time }
    }

    // MARK: Nodes

    /// Returns the name of the cluster that this client stays with; nil if it knows none yet, or is closed.
    package func clusterName() async -> String? {
        await withCheckedContinuation { continuation in
            if !withRouter({ continuation.resume(returning: $0.clusterName) }) { continuation.resume(returning: nil) }
        }
    }

    /// Closes all connections. In-flight calls fail with `closed`. Idempotent.
    public func close() async {
        isClosed.store(true, ordering: .relaxed)
        await withCheckedContinuation { continuation in
            eventLoop.execute { [router] in
                router.value.close()
                continuation.resume()
            }
        }
    }

    /// Returns a new number for a call or a stream.
    func makeID() -> UInt64 { nextID.wrappingAdd(1, ordering: .relaxed).oldValue }

    /// Runs `body` on the event loop. Returns false instead after `close`, when the event loop may no longer exist.
    @discardableResult
    func withRouter(_ body: @escaping @Sendable (ClientRouter) -> Void) -> Bool {
        guard !isClosed.load(ordering: .relaxed) else { return false }
        eventLoop.execute { [router] in body(router.value) }
        return true
    }

    /// - Parameter answeredBy: Gets the route of a successful answer, on the event loop, before this function returns.
    func perform<Value>(
        _ request: ClientRequest, timeout: Duration? = nil,
        answeredBy: (@Sendable (ClientConnection, ClientRoute) -> Void)? = nil, _ value: (ClientResponse) -> Value?
    ) async throws(RaftError) -> Value {
        var request = request
        let (span, trace) = startSpan(named: request.name)
        request.trace = trace
        let result = await send(request, timeout: timeout, answeredBy: answeredBy)
        if let span { end(span, result) }
        return try result.value(value)
    }

    /// Starts the span of a call if it is sampled, and returns it with the trace that its request carries.
    func startSpan(named name: @autoclosure () -> String) -> (span: OpenSpan?, trace: TraceContext?) {
        let parent = tracer.currentTrace ?? options.trace
        let span = tracer.startSpan(.call, in: parent, [.message(name())])
        return (span, span?.context ?? parent ?? (tracer.hasSpans ? .unsampled : nil))
    }

    func end(_ span: OpenSpan, _ result: Result<ClientResponse, RaftError>) {
        switch result {
        case .success: tracer.end(span, [.outcome("done")])
        case .failure(let error): tracer.fail(span, because: error.reasonForSpan, [.outcome("\(error.outcome)")])
        }
    }

    private func send(
        _ request: ClientRequest, timeout: Duration?, answeredBy: (@Sendable (ClientConnection, ClientRoute) -> Void)?
    ) async -> Result<ClientResponse, RaftError> {
        let id = makeID()
        let cancellation = CancellationFlag()
        return await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                eventLoop.execute { [router] in
                    if cancellation.isSet { return continuation.resume(returning: .failure(.cancelledBeforeSending)) }
                    router.value.start(id, request, timeout: timeout, answeredBy: answeredBy) {
                        continuation.resume(returning: $0)
                    }
                }
            }
        } onCancel: {
            // The call is cancelled whether the flag or the operation reaches the event loop first.
            cancellation.set()
            eventLoop.execute { [router] in router.value.cancel(id) }
        }
    }
}

extension Result<ClientResponse, RaftError> {
    /// Returns a part of the response, or throws if the call has failed or the response is of another kind.
    func value<Value>(_ part: (ClientResponse) -> Value?) throws(RaftError) -> Value {
        guard let value = part(try get()) else {
            throw RaftError(.protocolBroken, "unexpected answer from the node", outcome: .unknown)
        }
        return value
    }
}

/// A flag that is set when a task is cancelled.
private final class CancellationFlag: Sendable {
    private let flag = Atomic<Bool>(false)
    var isSet: Bool { flag.load(ordering: .acquiring) }
    func set() { flag.store(true, ordering: .releasing) }
}
