package import Tracing

// Spans (see `SpanSource`). There are none if no level is compiled in.
extension RaftTracer {
    /// Whether this tracer can record spans.
    package var hasSpans: Bool { RaftTracer.isCompiledIn(.critical) && core.spans != nil }

    /// The backend that gets this tracer's spans, or nil if none are recorded.
    package var spanBackend: (any Tracing.Tracer)? { hasSpans ? core.spans?.tracer : nil }

    /// The exporter of this tracer's spans, if they go to a file.
    package var spanFile: OTLPFileExporter? { (core.spans?.tracer as? SpanRecorder)?.exporter as? OTLPFileExporter }

    /// Starts a span with this tracer's cluster and node.
    ///
    /// - Parameters:
    ///   - parent: The span that causes this one, or nil to start a new trace.
    ///   - links: Other traces to which the span belongs.
    /// - Returns: The span, or nil if the trace is not sampled or spans are not recorded.
    package func startSpan(
        _ name: SpanName, in parent: TraceContext?, links: some Collection<TraceContext> = EmptyCollection(),
        _ fields: @autoclosure () -> [TraceField] = []
    ) -> OpenSpan? {
        guard RaftTracer.isCompiledIn(.critical), let spans = core.spans else { return nil }
        guard let span = spans.start(name, in: parent, links: links, at: core.now()) else { return nil }
        span.set(context + fields())
        return span
    }

    /// Ends a span now.
    package func end(_ span: OpenSpan, _ fields: [TraceField] = []) { span.end(at: core.now(), fields) }

    /// Ends a span now and marks it as failed.
    package func fail(_ span: OpenSpan, because reason: String, _ fields: [TraceField] = []) {
        span.fail(reason, at: core.now(), fields)
    }

    /// The trace context of the current task, or nil if it has none or spans are not recorded.
    package var currentTrace: TraceContext? {
        guard RaftTracer.isCompiledIn(.critical), let spans = core.spans else { return nil }
        return spans.current
    }
}

// Spans of plugins.
extension RaftTracer {
    /// Runs `body` within a span, if the current task or command belongs to a trace that is recorded.
    ///
    /// It never starts a trace. If `body` throws, the span fails with the type of the error, because the error's text
    /// may quote data of users. The trait `MaxTraceLevelNone` leaves only `body` in the program.
    /// - Parameters:
    ///   - name: A constant that starts with the name of the module or product, such as `shop.checkout`.
    ///   - fields: The fields of the span. They are created only if it is recorded.
    ///   - body: The work that the span covers.
    @inlinable
    public func withSpan<Value>(
        _ name: String, fields: @autoclosure () -> [TraceField] = [], _ body: () throws -> Value
    ) rethrows -> Value {
        #if MaxTraceLevelNone
        try body()
        #else
        try recordSpan(name, fields: fields, body)
        #endif
    }

    @usableFromInline
    func recordSpan<Value>(_ name: String, fields: () -> [TraceField], _ body: () throws -> Value) rethrows -> Value {
        guard let parent = currentTrace,
            let span = startSpan(SpanName(ofPlugin: name, kind: .internal), in: parent, fields())
        else { return try body() }
        do {
            let value = try withTrace(span.context, body)
            end(span)
            return value
        } catch {
            let kind = "\(type(of: error))"
            fail(span, because: kind, [TraceField("error.type", .string(kind))])
            throw error
        }
    }

    /// Makes `trace` the current one while `body` runs. Nil changes nothing.
    package func withTrace<Value>(_ trace: TraceContext?, _ body: () throws -> Value) rethrows -> Value {
        guard hasSpans, let trace, let spans = core.spans else { return try body() }
        return try ServiceContext.$current.withValue(spans.context(trace), operation: body)
    }

    /// Makes `trace` that of the current task while `body` runs.
    package func withTraceOfTask<Value: Sendable>(
        _ trace: TraceContext, _ body: @Sendable () async throws -> Value
    ) async rethrows -> Value {
        guard hasSpans, let spans = core.spans else { return try await body() }
        return try await ServiceContext.$current.withValue(spans.context(trace)) { try await body() }
    }
}
