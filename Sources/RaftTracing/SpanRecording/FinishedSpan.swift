/// A span that has ended.
package struct FinishedSpan: Sendable {
    package var name: String
    package var kind: SpanName.Kind
    /// The ids of the trace and of the span.
    package var context: TraceContext
    /// The id of the parent span, or nil for the first span of a trace.
    package var parent: UInt64?
    /// The start time in nanoseconds since 1970.
    package var start: UInt64
    /// The end time in nanoseconds since 1970, never before ``start``.
    package var end: UInt64
    package var fields: [TraceField]
    /// Other traces to which the span belongs.
    package var links: [TraceContext]
    /// The reason why the span failed, or nil if it did not.
    package var failure: String?

    package init(
        name: String, kind: SpanName.Kind, context: TraceContext, parent: UInt64?, start: UInt64, end: UInt64,
        fields: [TraceField] = [], links: [TraceContext] = [], failure: String? = nil
    ) {
        self.name = name
        self.kind = kind
        self.context = context
        self.parent = parent
        self.start = start
        self.end = max(start, end)
        self.fields = fields
        self.links = links
        self.failure = failure
    }
}
