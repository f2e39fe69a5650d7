/// A position in a trace that can be passed to other processes (W3C Trace Context, level 1).
///
/// A trace consists of everything that a request causes, on all nodes. A span is a part of it with a start and an end.
package struct TraceContext: Hashable, Sendable {
    /// The high 64 bits of the trace's id.
    package let traceHigh: UInt64
    /// The low 64 bits of the trace's id.
    package let traceLow: UInt64
    /// The id of the span, which is the parent of spans that it causes. Never zero.
    package let span: UInt64
    /// Whether spans of this trace are recorded. The process that starts a trace decides this.
    package let isSampled: Bool

    /// A context of a trace that is not recorded. It tells other processes not to start a new trace.
    package static let unsampled = TraceContext()

    private init() {
        traceHigh = 0
        traceLow = 1
        span = 1
        isSampled = false
    }

    /// Creates a context. Returns nil if the id of the trace or of the span is zero, which the standard does not allow.
    package init?(traceHigh: UInt64, traceLow: UInt64, span: UInt64, isSampled: Bool) {
        guard traceHigh | traceLow != 0, span != 0 else { return nil }
        self.traceHigh = traceHigh
        self.traceLow = traceLow
        self.span = span
        self.isSampled = isSampled
    }

    /// Creates a context from the value of a `traceparent` header, such as `00-TRACE-SPAN-FLAGS`. Returns nil for other
    /// text.
    ///
    /// Later versions of the header can have more fields, which are ignored.
    package init?(traceparent: some StringProtocol) {
        let bytes = Array(traceparent.utf8)
        let dash = UInt8(ascii: "-")
        guard bytes.count >= 55, bytes[2] == dash, bytes[35] == dash, bytes[52] == dash,
            let version = Self.number(bytes[0..<2]), version != 0xff,
            version == 0 ? bytes.count == 55 : bytes.count == 55 || bytes[55] == dash,
            let high = Self.number(bytes[3..<19]), let low = Self.number(bytes[19..<35]),
            let span = Self.number(bytes[36..<52]), let flags = Self.number(bytes[53..<55])
        else { return nil }
        self.init(traceHigh: high, traceLow: low, span: span, isSampled: flags & 1 == 1)
    }

    /// The value of a `traceparent` header.
    package var traceparent: String { "00-\(traceID)-\(spanID)-0\(isSampled ? 1 : 0)" }

    /// The id of the trace as 32 hexadecimal digits.
    package var traceID: String { Self.hexadecimal(traceHigh) + Self.hexadecimal(traceLow) }

    /// The id of the span as 16 hexadecimal digits.
    package var spanID: String { Self.hexadecimal(span) }

    /// Returns a context with another span of the same trace, or nil if `span` is zero.
    package func with(span: UInt64) -> TraceContext? {
        TraceContext(traceHigh: traceHigh, traceLow: traceLow, span: span, isSampled: isSampled)
    }

    private static func number(_ digits: ArraySlice<UInt8>) -> UInt64? {
        var number: UInt64 = 0
        for digit in digits {
            let value: UInt8
            switch digit {
            case UInt8(ascii: "0")...UInt8(ascii: "9"): value = digit - UInt8(ascii: "0")
            case UInt8(ascii: "a")...UInt8(ascii: "f"): value = digit - UInt8(ascii: "a") + 10
            default: return nil
            }
            number = number << 4 | UInt64(value)
        }
        return number
    }

    private static func hexadecimal(_ number: UInt64) -> String {
        let digits = String(number, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }
}

extension TraceContext: CustomStringConvertible {
    package var description: String { traceparent }
}
