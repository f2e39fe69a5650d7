import Synchronization
public import Tracing

/// A simple backend for swift-distributed-tracing that samples requests and passes spans to a file or an exporter.
///
/// Use it if your program has no other backend. Trace contexts are passed in the W3C header `traceparent`. The process
/// that starts a trace decides whether it is recorded, and all other processes follow this decision.
public struct SpanRecorder: Tracing.Tracer, FlushableTracer {
    let exporter: any SpanExporter
    /// The sampling rate: `sampled` in `total` requests are recorded. `total` is never zero.
    private let rate: (sampled: UInt64, total: UInt64)
    private let random: @Sendable () -> UInt64

    /// Creates a recorder that appends spans to a file in OTLP's JSON format.
    ///
    /// The OpenTelemetry collector can read the file with its `otlpjsonfilereceiver`. Several processes can write to
    /// the same file. To rotate it, copy and truncate it. If the disk is too slow or full, or the file reaches 1 GiB,
    /// spans are dropped.
    ///
    /// - Parameters:
    ///   - path: The path of the file, which is created if it does not exist.
    ///   - resource: Fields that describe the process, such as `service.name`.
    ///   - oneIn: The sampling rate of requests without a trace context. For example, 1000 records one in 1000
    ///     requests, and 0 records none. Other spans, such as elections and snapshots, are rare and always recorded.
    ///   - warnings: The sink that receives a warning if spans are dropped.
    /// - Throws: A one-line error if the file cannot be opened.
    public init(
        file path: String, resource: [TraceField] = [], oneIn: Int, warnings: any TraceSink = FanOutSink([])
    ) throws {
        self.init(exporter: try OTLPFileExporter(path: path, resource: resource, warnings: warnings), oneIn: oneIn)
    }

    /// Creates a recorder that passes spans to an exporter.
    ///
    /// - Parameters:
    ///   - exporter: The destination of finished spans.
    ///   - oneIn: The sampling rate of requests without a trace context. For example, 1000 records one in 1000
    ///     requests, and 0 records none. Other spans, such as elections and snapshots, are rare and always recorded.
    ///   - random: Returns random numbers for ids and sampling. By default, those of the system.
    public init(exporter: any SpanExporter, oneIn: Int, random: (@Sendable () -> UInt64)? = nil) {
        self.init(exporter: exporter, rate: oneIn > 0 ? (1, UInt64(oneIn)) : (0, 1), random: random)
    }

    /// Creates a recorder that samples a share of the requests without a trace context, from 0 to 1.
    package init(exporter: any SpanExporter, ratio: Double, random: (@Sendable () -> UInt64)? = nil) {
        let total: UInt64 = 1 << 32
        let sampled = ratio > 0 ? UInt64(min(ratio, 1) * Double(total)) : 0
        self.init(exporter: exporter, rate: (sampled, total), random: random)
    }

    private init(exporter: any SpanExporter, rate: (sampled: UInt64, total: UInt64), random: (@Sendable () -> UInt64)?)
    {
        self.exporter = exporter
        self.rate = rate
        self.random = random ?? { UInt64.random(in: .min ... .max) }
    }

    public func startSpan<Instant: TracerInstant>(
        _ operationName: String, context: @autoclosure () -> ServiceContext, ofKind kind: SpanKind,
        at instant: @autoclosure () -> Instant, function: String, file fileID: String, line: UInt
    ) -> RecordedSpan {
        var context = context()
        let parent = context.trace
        guard parent?.isSampled ?? isSampled(operationName, kind), let trace = child(of: parent) else {
            context.trace = parent ?? .unsampled
            return RecordedSpan(operationName, context: context)
        }
        context.trace = trace
        return RecordedSpan(
            operationName, context: context, trace: trace, parent: parent?.span, kind: kind,
            start: instant().nanosecondsSinceEpoch, exporter: exporter)
    }

    public func forceFlush() { flush() }

    package func flush() { exporter.flush() }

    public func extract<Carrier, Extract: Extractor>(
        _ carrier: Carrier, into context: inout ServiceContext, using extractor: Extract
    ) where Extract.Carrier == Carrier {
        guard let text = extractor.extract(key: "traceparent", from: carrier),
            let trace = TraceContext(traceparent: text)
        else { return }
        context.trace = trace
    }

    public func inject<Carrier, Inject: Injector>(
        _ context: ServiceContext, into carrier: inout Carrier, using injector: Inject
    ) where Inject.Carrier == Carrier {
        guard let trace = context.trace else { return }
        injector.inject(trace.traceparent, forKey: "traceparent", into: &carrier)
    }

    /// Returns the context of a new span. Returns nil if a random id happens to be zero, which is not a valid id.
    private func child(of parent: TraceContext?) -> TraceContext? {
        TraceContext(
            traceHigh: parent?.traceHigh ?? random(), traceLow: parent?.traceLow ?? random(), span: random(),
            isSampled: true)
    }

    /// Returns whether to record a new trace that starts with this span.
    private func isSampled(_ name: String, _ kind: SpanKind) -> Bool {
        // The calls of gateways have names of their own.
        guard Self.requests.contains(name) || kind == .server && !name.hasPrefix("raft.") else { return true }
        return rate.sampled > 0 && (rate.sampled == rate.total || random() % rate.total < rate.sampled)
    }

    private static let requests = Set(SpanName.all.filter(\.isRequest).map(\.name))
}

extension ServiceContext {
    private enum TraceKey: ServiceContextKey {
        typealias Value = TraceContext
        static var nameOverride: String? { "traceparent" }
    }

    /// The trace context that `SpanRecorder` stored here, or nil if there is none.
    package var trace: TraceContext? {
        get { self[TraceKey.self] }
        set { self[TraceKey.self] = newValue }
    }
}
