/// A destination of finished spans.
///
/// Both methods can be called from several threads at the same time.
package protocol SpanExporter: Sendable {
    /// Writes a span, or adds it to a queue.
    ///
    /// This method must not block, because it is called on the threads of the Raft protocol. An exporter that is too
    /// slow drops spans and counts them.
    func export(_ span: FinishedSpan)

    /// Writes out all spans that are still in a queue. It must return after a limited time.
    func flush()
}
