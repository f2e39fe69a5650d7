/// A span that was read from a line of OTLP JSON.
package struct WrittenSpan: Hashable, Sendable {
    /// The trace id, as 32 hexadecimal digits.
    package var trace: String
    /// The span id, as 16 hexadecimal digits.
    package var span: String
    /// The id of the parent span; nil for the first span of a trace.
    package var parent: String?
    package var name: String
    /// The process that recorded the span, such as `raftd 2`.
    package var service: String
    /// The start time, in nanoseconds since 1970.
    package var start: UInt64
    package var end: UInt64
    /// The fields in order, such as `index=12`.
    package var fields: [String]
    /// The number of other traces that the span is linked to.
    package var links: Int
    package var failure: String?
}
