import RaftTracing
import Tracing

/// The encoder of `ExportTraceServiceRequest`, the body of a request.
///
/// The numbers of the fields are those of [opentelemetry-proto](https://github.com/open-telemetry/opentelemetry-proto).
enum ExportRequest {
    /// - Parameter resource: The attributes that describe the process, such as `service.name`.
    static func encode(_ spans: [FinishedSpan], resource attributes: [TraceField]) -> [UInt8] {
        var request = ProtobufWriter()
        request.write(1) { resourceSpans in
            resourceSpans.write(1) { resource in resource.write(1, attributes: attributes) }
            resourceSpans.write(2) { scopeSpans in
                scopeSpans.write(1) { scope in scope.write(1, string: "swift-raft") }
                for span in spans {
                    scopeSpans.write(2) { $0.writeFields(of: span) }
                }
            }
        }
        return request.bytes
    }
}

extension ProtobufWriter {
    /// Appends the fields of a `Span`.
    fileprivate mutating func writeFields(of span: FinishedSpan) {
        write(1, id: span.traceID)
        write(2, id: span.spanID)
        if let parent = span.parentSpanID {
            write(4, id: parent)
        }
        write(5, string: span.name)
        write(6, integer: span.spanKind.number)
        write(7, fixed64: span.start)
        write(8, fixed64: span.end)
        write(9, attributes: span.fields)
        for linked in span.linkedSpans {
            write(13) { link in
                link.write(1, id: linked.traceID)
                link.write(2, id: linked.spanID)
            }
        }
        if let failure = span.failure {
            let errorCode: Int64 = 2
            write(15) { status in
                status.write(2, string: failure)
                status.write(3, integer: errorCode)
            }
        }
        let sampledFlag: UInt32 = 1
        write(16, fixed32: sampledFlag)
    }

    /// Appends a repeated `KeyValue`.
    fileprivate mutating func write(_ field: UInt64, attributes: [TraceField]) {
        for attribute in attributes {
            write(field) { keyValue in
                keyValue.write(1, string: attribute.key)
                keyValue.write(2) { anyValue in
                    switch attribute.value {
                    case .bool(let value): anyValue.write(2, integer: value ? 1 : 0)
                    case .int(let value): anyValue.write(3, integer: value)
                    case .uint(let value): anyValue.write(3, integer: Int64(clamping: value))
                    default: anyValue.write(1, string: attribute.value.description)
                    }
                }
            }
        }
    }

    /// Appends the bytes of an id that is given in hexadecimal digits.
    private mutating func write(_ field: UInt64, id: String) {
        let digits = id.compactMap(\.hexDigitValue)
        let bytes = stride(from: 0, to: digits.count, by: 2).map { (high: Int) -> UInt8 in
            UInt8(digits[high] * 16 + digits[high + 1])
        }
        write(field, bytes: bytes)
    }
}

extension SpanKind {
    /// The value of `SpanKind` in `trace.proto`.
    fileprivate var number: Int64 {
        switch self {
        case .server: 2
        case .client: 3
        default: 1
        }
    }
}
