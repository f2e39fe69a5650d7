/// The encoder for spans in OTLP's JSON format (`TracesData` in `trace.proto` of opentelemetry-proto).
enum OTLPText {
    /// Returns the spans as one line of UTF-8.
    ///
    /// In this format, ids are hexadecimal and 64-bit numbers are strings.
    /// - Parameter resource: Fields that describe the process, such as `service.name`.
    static func line(_ spans: some Collection<FinishedSpan>, resource: [TraceField]) -> [UInt8] {
        var text = Text()
        text.bytes.reserveCapacity(512 * spans.count + 256)
        text.add("{\"resourceSpans\":[{\"resource\":{\"attributes\":")
        text.add(resource)
        text.add("},\"scopeSpans\":[{\"scope\":{\"name\":\"swift-raft\"},\"spans\":[")
        for (position, span) in spans.enumerated() {
            if position > 0 { text.add(",") }
            text.add(span)
        }
        text.add("]}]}]}\n")
        return text.bytes
    }

    private struct Text {
        var bytes: [UInt8] = []

        mutating func add(_ plain: String) { bytes.append(contentsOf: plain.utf8) }

        mutating func add(_ span: FinishedSpan) {
            add("{\"traceId\":\"\(span.context.traceID)\",\"spanId\":\"\(span.context.spanID)\"")
            if let parent = span.parentSpanID {
                add(",\"parentSpanId\":\"\(parent)\"")
            }
            // Bit 0 of the flags means that the trace is sampled.
            add(",\"flags\":1,\"name\":")
            addQuoted(span.name)
            add(",\"kind\":\(span.kind.number),\"startTimeUnixNano\":\"\(span.start)\"")
            add(",\"endTimeUnixNano\":\"\(span.end)\",\"attributes\":")
            add(span.fields)
            if !span.links.isEmpty {
                add(",\"links\":[")
                for (position, link) in span.links.enumerated() {
                    if position > 0 { add(",") }
                    add("{\"traceId\":\"\(link.traceID)\",\"spanId\":\"\(link.spanID)\"}")
                }
                add("]")
            }
            if let failure = span.failure {
                add(",\"status\":{\"code\":2,\"message\":")
                addQuoted(failure)
                add("}}")
            } else {
                add(",\"status\":{}}")
            }
        }

        mutating func add(_ fields: [TraceField]) {
            add("[")
            for (position, field) in fields.enumerated() {
                if position > 0 { add(",") }
                add("{\"key\":")
                addQuoted(field.key)
                add(",\"value\":{")
                switch field.value {
                case .int(let value): add("\"intValue\":\"\(value)\"")
                case .uint(let value): add("\"intValue\":\"\(Int64(clamping: value))\"")
                case .bool(let value): add("\"boolValue\":\(value)")
                case .string(let value):
                    add("\"stringValue\":")
                    addQuoted(value)
                }
                add("}}")
            }
            add("]")
        }

        mutating func addQuoted(_ text: String) {
            add("\"")
            EscapedText.append(text, .json, to: &bytes)
            add("\"")
        }
    }
}

extension SpanName.Kind {
    /// The value of `SpanKind` in `trace.proto`.
    fileprivate var number: Int {
        switch self {
        case .internal: 1
        case .server: 2
        case .client: 3
        }
    }
}
