import Synchronization

/// An exporter that keeps spans in memory, for tests. When it is full, it drops further spans.
package final class MemorySpanExporter: SpanExporter {
    private let capacity: Int
    private let exported = Mutex<[FinishedSpan]>([])

    package init(capacity: Int = 65_536) { self.capacity = capacity }

    /// The exported spans, in the order in which they ended.
    package var spans: [FinishedSpan] { exported.withLock { $0 } }

    package func export(_ span: FinishedSpan) {
        exported.withLock { if $0.count < capacity { $0.append(span) } }
    }

    package func flush() {}
}
