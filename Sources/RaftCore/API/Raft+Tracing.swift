import RaftTracing

extension Raft {
    /// Runs a call of a task within a span, which continues the task's trace.
    ///
    /// - Parameters:
    ///   - failure: Returns the reason if the value means a failure, else nil.
    ///   - body: Receives the context of the span; nil if nothing is recorded.
    func traced<Value>(
        _ name: SpanName, failure: (Value) -> String? = { _ in nil },
        body: (TraceContext?) async throws(RaftError) -> Value
    ) async throws(RaftError) -> Value {
        let tracer = driver.tracer
        guard tracer.hasSpans, let span = tracer.startSpan(name, in: tracer.currentTrace) else {
            return try await body(nil)
        }
        do {
            let value = try await body(span.context)
            if let failure = failure(value) {
                tracer.fail(span, because: failure, [.outcome("failed")])
            } else {
                tracer.end(span, [.outcome("done")])
            }
            return value
        } catch {
            tracer.fail(span, because: "\(error)", [.outcome("\(error.outcome)")])
            throw error
        }
    }
}
