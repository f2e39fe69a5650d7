import Synchronization
public import Tracing

/// A span of a ``SpanRecorder``. If its trace is not sampled, it records nothing and only passes on its context.
@_documentation(visibility: internal)
public final class RecordedSpan: Tracing.Span {
    /// The maximum number of fields, and of links, that a span keeps.
    static let maximumFields = 64

    private struct State {
        var name: String
        var attributes: SpanAttributes = [:]
        var links: [TraceContext] = []
        var failure: String?
        var hasEnded = false
    }

    public let context: ServiceContext
    private let trace: TraceContext?
    private let parent: UInt64?
    private let kind: SpanKind
    private let start: UInt64
    private let exporter: (any SpanExporter)?
    private let state: Mutex<State>

    /// - Parameters:
    ///   - trace: The ids of the trace and of this span, or nil if the trace is not sampled.
    ///   - exporter: The exporter that receives the span when it ends, or nil if the trace is not sampled.
    init(
        _ name: String, context: ServiceContext, trace: TraceContext? = nil, parent: UInt64? = nil,
        kind: SpanKind = .internal, start: UInt64 = 0, exporter: (any SpanExporter)? = nil
    ) {
        self.context = context
        self.trace = trace
        self.parent = parent
        self.kind = kind
        self.start = start
        self.exporter = exporter
        state = Mutex(State(name: name))
    }

    public var operationName: String {
        get { state.withLock { $0.name } }
        set { state.withLock { $0.name = newValue } }
    }

    public var attributes: SpanAttributes {
        get { state.withLock { $0.attributes } }
        set { if isRecording { state.withLock { $0.attributes = newValue } } }
    }

    public var isRecording: Bool { exporter != nil && state.withLock { !$0.hasEnded } }

    public func setStatus(_ status: SpanStatus) {
        state.withLock { state in
            switch status.code {
            case .ok: state.failure = nil
            case .error: state.failure = status.message ?? "failed"
            }
        }
    }

    /// Does nothing, because a node records its events with its tracer.
    public func addEvent(_ event: SpanEvent) {}

    public func recordError<Instant: TracerInstant>(
        _ error: any Error, attributes: SpanAttributes, at instant: @autoclosure () -> Instant
    ) {
        state.withLock { $0.failure = "\(error)" }
    }

    public func addLink(_ link: SpanLink) {
        guard isRecording, let trace = link.context.trace else { return }
        state.withLock { if $0.links.count < Self.maximumFields { $0.links.append(trace) } }
    }

    public func end<Instant: TracerInstant>(at instant: @autoclosure () -> Instant) {
        guard let exporter, let trace else { return }
        let ended = state.withLock { state -> State? in
            guard !state.hasEnded else { return nil }
            state.hasEnded = true
            return state
        }
        guard let ended else { return }
        exporter.export(
            FinishedSpan(
                name: ended.name, kind: kind.recorded, context: trace, parent: parent, start: start,
                end: instant().nanosecondsSinceEpoch, fields: ended.attributes.fields, links: ended.links,
                failure: ended.failure))
    }
}

extension SpanKind {
    fileprivate var recorded: SpanName.Kind {
        switch self {
        case .client, .producer: .client
        case .server, .consumer: .server
        default: .internal
        }
    }
}

extension SpanAttributes {
    /// The attributes as fields, sorted by key, so that equal spans have equal text.
    fileprivate var fields: [TraceField] {
        var fields: [TraceField] = []
        forEach { key, value in
            guard fields.count < RecordedSpan.maximumFields else { return }
            let text: TraceValue
            switch value.toSpanAttribute() {
            case .int32(let number): text = .int(Int64(number))
            case .int64(let number): text = .int(number)
            case .bool(let flag): text = .bool(flag)
            case .string(let string): text = .string(string)
            case .double(let number): text = .string("\(number)")
            case .stringConvertible(let value): text = .string("\(value)")
            case let other: text = .string("\(other)")
            }
            fields.append(TraceField(key, text))
        }
        return fields.sorted { $0.key < $1.key }
    }
}
