public import Synchronization
public import Tracing

/// Records events and spans of a node.
///
/// ```swift
/// let tracer = RaftTracer(sink: StandardErrorSink(), level: .info, fields: [.cluster("demo"), .node(1)])
/// tracer.with(.node(1)).notice(.nodeStarted, "node 1 of cluster demo has started")
/// ```
///
/// Events below the level are skipped. Such a call costs one atomic load, and its message and fields are not created. A
/// ``FlightRecorder`` receives events of all levels, but events below the level have no message there.
///
/// A tracer is cheap to copy and can be used from any thread.
public struct RaftTracer: Sendable {
    @usableFromInline let scope: TracerScope
    let core: TracerCore
    let context: [TraceField]
    /// The fields of `context` that the flight recorder stores with each event. It stores the cluster and the node only
    /// once.
    private let recordedContext: [TraceField]

    private init(_ core: TracerCore, scope: TracerScope, context: [TraceField]) {
        self.core = core
        self.scope = scope
        self.context = context
        recordedContext = context.filter { $0.key != "raft.cluster" && $0.key != "raft.node" }
    }

    /// Creates a tracer.
    ///
    /// - Parameters:
    ///   - sink: The destination of events.
    ///   - level: The lowest level that the sink receives.
    ///   - fields: Fields that are added to each event.
    ///   - recorder: A flight recorder, which receives events of all levels.
    ///   - spans: A backend of swift-distributed-tracing. It must support the W3C header `traceparent`, because this is
    ///     how a trace reaches other nodes. By default, the one that the program has bootstrapped before this call.
    ///     Without a backend no spans are recorded.
    ///   - clock: Returns the time of an event in nanoseconds since 1970. By default, the time of day.
    public init(
        sink: any TraceSink, level: TraceLevel, fields: [TraceField] = [], recorder: FlightRecorder? = nil,
        spans: (any Tracing.Tracer)? = InstrumentationSystem.tracer, clock: (@Sendable () -> UInt64)? = nil
    ) {
        let source = spans.flatMap { $0 is NoOpTracer ? nil : SpanSource($0) }
        let core = TracerCore(sink: sink, recorder: recorder, spans: source, clock: clock)
        self.init(core, scope: core.scope("", level: level.rawValue), context: RaftTracer.merge(fields, over: []))
    }

    /// A tracer that records nothing. Its level cannot be changed.
    public static let silent: RaftTracer = {
        let core = TracerCore(sink: FanOutSink([]), recorder: nil, spans: nil, clock: nil)
        return RaftTracer(core, scope: core.scope("", level: TracerScope.off), context: [])
    }()

    /// Returns a tracer that adds these fields to each event. A field replaces an earlier one with the same key.
    ///
    /// The tracer has the same sink and level as this one.
    public func with(_ fields: TraceField...) -> RaftTracer {
        with(fields)
    }

    /// Returns a tracer that adds these fields to each event. A field replaces an earlier one with the same key.
    ///
    /// The tracer has the same sink and level as this one.
    public func with(_ fields: [TraceField]) -> RaftTracer {
        RaftTracer(core, scope: scope, context: RaftTracer.merge(fields, over: context))
    }

    /// Returns a tracer for a module. The module's level can be set with ``setLevel(_:of:)``.
    ///
    /// - Parameter module: A short name, such as `transport`. Tracers with the same module name share their level.
    public func scoped(to module: String) -> RaftTracer {
        guard core !== RaftTracer.silent.core else { return self }
        return RaftTracer(
            core, scope: core.scope(module, level: scope.level.load(ordering: .relaxed)), context: context)
    }

    /// A tracer with the spans of this one, which records no events.
    package var withoutEvents: RaftTracer { RaftTracer(core, scope: RaftTracer.silent.scope, context: context) }

    /// Returns a tracer whose events of this level no later change of levels hides, unless they are hidden already.
    package func keepingEnabled(_ level: TraceLevel) -> RaftTracer {
        guard isSinkEnabled(level) else { return self }
        let fixed = TracerScope(module: scope.module, level: level.rawValue, isRecorded: core.recorder != nil)
        return RaftTracer(core, scope: fixed, context: context)
    }

    /// Returns whether the sink or the flight recorder receives events of this level.
    @inlinable
    public func isEnabled(_ level: TraceLevel) -> Bool {
        level.rawValue >= scope.lowestEnabled.load(ordering: .relaxed)
    }

    /// Returns whether the sink receives events of this level. Only then are their messages created.
    @usableFromInline
    func isSinkEnabled(_ level: TraceLevel) -> Bool {
        level.rawValue >= scope.level.load(ordering: .relaxed)
    }

    /// Records an event whose fields are in an array. `Array.span` would need macOS 26.
    @usableFromInline
    func record(
        _ kind: EventKind, level: TraceLevel, message: String?, fields: [TraceField], file: String, line: UInt,
        function: String
    ) {
        fields.withUnsafeBufferPointer {
            record(kind, level: level, message: message, fields: $0.span, file: file, line: line, function: function)
        }
    }

    /// Records an event of an enabled level.
    ///
    /// - Parameter message: The message, or nil if the sink does not receive the event.
    @usableFromInline
    func record(
        _ kind: EventKind, level: TraceLevel, message: String?, fields: Swift.Span<TraceField>, file: String,
        line: UInt, function: String
    ) {
        assert(kind.level == level, "\(kind.name) has level \(kind.level) but was recorded with level \(level)")
        assert(
            fields.indices.allSatisfy { kind.allows(fields[$0].key) },
            "\(kind.name) was recorded with fields that it does not declare: \(fields.indices.map { fields[$0] })")
        let now = core.now()
        core.recorder?.record(
            kind, module: scope.module, message: message, context: recordedContext, fields: fields, at: now)
        guard let message else { return }
        core.sink.record(
            TraceEvent(
                level: level, kind: kind, message: message,
                fields: RaftTracer.merge(fields.indices.map { fields[$0] }, over: context), time: now, file: file,
                line: line, function: function))
    }

    /// Returns the fields of `earlier` and `later`. If a key occurs more than once, the last value is used.
    private static func merge(_ later: [TraceField], over earlier: [TraceField]) -> [TraceField] {
        if later.isEmpty { return earlier }
        var merged: [TraceField] = []
        merged.reserveCapacity(earlier.count + later.count)
        for field in earlier where !later.contains(where: { $0.key == field.key }) { merged.append(field) }
        for (position, field) in later.enumerated()
        where !later[(position + 1)...].contains(where: { $0.key == field.key }) {
            merged.append(field)
        }
        return merged
    }
}
