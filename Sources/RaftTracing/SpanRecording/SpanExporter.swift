/// A destination of finished spans. Implement this protocol to send spans to another system.
///
/// All methods can be called from several threads at the same time.
public protocol SpanExporter: Sendable {
    /// Writes a span, or adds it to a queue.
    ///
    /// This method must not block, because it is called on the threads of the Raft protocol. An exporter that is too
    /// slow drops spans and counts them.
    func export(_ span: FinishedSpan)

    /// Writes out all spans that are still in a queue. Called at shutdown, possibly more than once. It must return
    /// within a bounded time.
    func flush()

    /// The number of spans that this exporter has dropped, or nil if it does not count them. Default: nil.
    ///
    /// A node publishes it as the metric `raft_spans_dropped_total`.
    var droppedSpans: Int? { get }

    /// The share of requests without a trace context that this exporter asks for, from 0 to 1. Default: nil.
    ///
    /// A daemon uses it if `tracing.sampleOneIn` is not set.
    var samplingRatio: Double? { get }
}

extension SpanExporter {
    public var droppedSpans: Int? { nil }
    public var samplingRatio: Double? { nil }
}
