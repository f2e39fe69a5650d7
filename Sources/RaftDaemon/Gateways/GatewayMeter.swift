import RaftCore
import RaftPlatform
public import RaftTracing
import Synchronization

/// Counts, times and traces the calls of a gateway. The node publishes the results with its own metrics and spans.
///
/// ```swift
/// let call = client.meter.method("SET").begin(traceparent: header)
/// let isDone = await call.withTrace { await set(key, value) }
/// call.end(error: isDone ? nil : "UNAVAILABLE")
/// ```
///
/// Any thread may use it. Each event loop has a meter of its own, so that threads do not contend.
public final class GatewayMeter: Sendable {
    /// The counters of one kind of call. Cache it to avoid a lookup by name on each call.
    public final class Method: Sendable {
        fileprivate let name: String
        fileprivate let isTimed: Bool
        fileprivate let tracer: RaftTracer
        fileprivate let counts = Mutex(Counts())
        fileprivate let started = Atomic<UInt64>(0)
        private let gateway: String
        private let hasSpans: Bool

        fileprivate init(_ name: String, isTimed: Bool, of meter: GatewayMeter) {
            self.name = name
            self.isTimed = isTimed
            tracer = meter.tracer
            gateway = meter.gateway
            hasSpans = meter.hasSpans
        }

        /// Starts a call. You must call `end` on it exactly once.
        /// - Parameters:
        ///   - traceparent: The W3C header of the request. Without a valid one, the node decides whether to trace.
        ///   - system: The span's `rpc.system.name`, such as `grpc`. By default the name of the gateway.
        public func begin(traceparent: String? = nil, system: String? = nil) -> Call {
            started.wrappingAdd(1, ordering: .relaxed)
            let isTraced = RaftTracer.isCompiledIn(.critical) && hasSpans
            return Call(
                method: self, start: MonotonicClock.nanoseconds(),
                span: isTraced ? startSpan(in: traceparent, system: system ?? gateway) : nil)
        }

        private func startSpan(in traceparent: String?, system: String) -> CallSpan? {
            tracer.startSpan(
                SpanName(ofPlugin: name == GatewayMeter.other ? system : name, kind: .server),
                in: traceparent.flatMap { TraceContext(traceparent: $0) },
                [TraceField("rpc.system.name", .string(system)), TraceField("rpc.method", .string(name))]
            ).map { CallSpan($0) }
        }
    }

    /// A call in progress.
    public struct Call: Sendable {
        fileprivate let method: Method
        fileprivate let start: UInt64
        fileprivate let span: CallSpan?

        /// Whether the call has a span.
        public var isTraced: Bool { span != nil }

        /// Runs `body` within the call's trace, so that its commands and reads have spans if the call has one.
        public func withTrace<Value: Sendable>(_ body: @Sendable () async throws -> Value) async rethrows -> Value {
            try await method.tracer.withTraceOfTask(span?.open.context ?? .unsampled, body)
        }

        /// Counts the call, and ends its span.
        /// - Parameters:
        ///   - error: The protocol's code for the error, such as `UNAVAILABLE`; nil for a success. It is a label of a
        ///     metric, so use a constant. After 32 codes of a method, new ones count as `_OTHER`.
        ///   - isCausedByClient: Whether the error is the correct response to the request. If so, the span is not
        ///     marked as failed.
        public func end(error: String? = nil, isCausedByClient: Bool = false) {
            let duration = method.isTimed ? MonotonicClock.nanoseconds() &- start : nil
            method.counts.withLock { $0.record(duration, error: error) }
            guard RaftTracer.isCompiledIn(.critical), let span else { return }
            let status = TraceField("rpc.response.status_code", .string(error ?? "OK"))
            guard let error, !isCausedByClient else { return method.tracer.end(span.open, [status]) }
            method.tracer.fail(span.open, because: error, [status, TraceField("error.type", .string(error))])
        }
    }

    /// A span behind one reference, so that a call without one stays small.
    fileprivate final class CallSpan: Sendable {
        let open: OpenSpan
        init(_ open: OpenSpan) { self.open = open }
    }

    /// The calls of one method.
    struct Counts: Sendable {
        fileprivate(set) var started: UInt64 = 0
        /// The number of calls that have completed.
        private(set) var calls: UInt64 = 0
        private(set) var errors: [String: UInt64] = [:]
        private(set) var durations = RaftHistogram.durations

        mutating func record(_ nanoseconds: UInt64?, error: String?) {
            calls &+= 1
            if let nanoseconds { durations.record(nanoseconds) }
            guard let error else { return }
            let code = errors.count < 32 || errors[error] != nil ? error : GatewayMeter.other
            errors[code, default: 0] &+= 1
        }

        mutating func add(_ other: Counts) {
            started &+= other.started
            calls &+= other.calls
            errors.merge(other.errors) { $0 &+ $1 }
            durations.add(other.durations)
        }
    }

    /// OpenTelemetry's name for a method or an error that is not known.
    fileprivate static var other: String { "_OTHER" }

    let connections = Atomic<Int>(0)
    let watches = Atomic<Int>(0)
    let receivedBytes = Atomic<Int>(0)
    let sentBytes = Atomic<Int>(0)
    @usableFromInline let hasBackend: Bool
    private let gateway: String
    private let tracer: RaftTracer
    private let methods = Mutex<[String: Method]>([:])

    /// Creates a meter whose counts are not published, for tests of a gateway.
    public init(gateway: String = "test", tracer: RaftTracer = .silent) {
        self.gateway = gateway
        self.tracer = tracer
        hasBackend = tracer.hasSpans
    }

    /// Whether any call can have a span. With the trait `MaxTraceLevelNone` the compiler knows that none can.
    @inlinable public var hasSpans: Bool { RaftTracer.isCompiledIn(.critical) && hasBackend }

    /// Returns the counters of a method.
    /// - Parameters:
    ///   - name: A constant such as `etcdserverpb.KV/Put`, and never client-supplied text. Nil for a request that the
    ///     gateway does not know. That counts as `_OTHER`, and so do new names after the first 256.
    ///   - isTimed: False for calls that last as long as the client wants, such as streams. They have no latency.
    public func method(_ name: String?, isTimed: Bool = true) -> Method {
        methods.withLock { methods in
            if let name, let known = methods[name] { return known }
            let key = methods.count < 256 ? name ?? Self.other : Self.other
            let method = methods[key] ?? Method(key, isTimed: isTimed, of: self)
            methods[key] = method
            return method
        }
    }

    /// Changes the number of open watches, or of other subscriptions: by 1 when one opens, and by -1 when it closes.
    public func addWatches(_ count: Int) { watches.wrappingAdd(count, ordering: .relaxed) }

    /// Counts the bytes of a request.
    public func addReceived(bytes: Int) { receivedBytes.wrappingAdd(bytes, ordering: .relaxed) }

    /// Counts the bytes of a reply.
    public func addSent(bytes: Int) { sentBytes.wrappingAdd(bytes, ordering: .relaxed) }

    /// The counts by the name of their method.
    var counts: [String: Counts] {
        methods.withLock { $0 }.mapValues { method in
            var counts = method.counts.withLock { $0 }
            // Read last, so that it includes each call that has completed.
            counts.started = method.started.load(ordering: .relaxed)
            return counts
        }
    }
}
