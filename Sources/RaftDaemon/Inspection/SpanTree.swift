import RaftTracing

/// All spans of one trace, as a tree.
///
/// Each line shows a span: its start after the first span and its duration, in microseconds, then the node that
/// recorded it, its name and its fields. A span whose parent was not recorded is at the top level. Times come from the
/// clock of each host.
package struct SpanTree: Hashable, Sendable, CustomStringConvertible {
    package var trace: String
    package var spans: [WrittenSpan]

    /// Returns the traces of these spans, the earliest first.
    package static func all(of spans: [WrittenSpan]) -> [SpanTree] {
        Dictionary(grouping: spans, by: \.trace)
            .map { SpanTree(trace: $0.key, spans: $0.value.sorted { ($0.start, $0.span) < ($1.start, $1.span) }) }
            .sorted { ($0.spans.first?.start ?? 0, $0.trace) < ($1.spans.first?.start ?? 0, $1.trace) }
    }

    package var description: String {
        let begin = spans.map(\.start).min() ?? 0
        let known = Set(spans.map(\.span))
        var children: [String: [WrittenSpan]] = [:]
        var roots: [WrittenSpan] = []
        for span in spans {
            if let parent = span.parent, parent != span.span, known.contains(parent) {
                children[parent, default: []].append(span)
            } else {
                roots.append(span)
            }
        }
        let width = ColumnWidth.fitting(spans.map(\.service.count))
        var text = "trace \(trace.onOneLine), \(spans.count) spans\n"
        // Spans that are their own ancestors are not reachable from a root, so this loop always terminates.
        var waiting = roots.reversed().map { (span: $0, depth: 0) }
        while let (span, depth) = waiting.popLast() {
            let service = span.service + String(repeating: " ", count: max(0, width - span.service.count))
            var line = "\(service)  " + String(repeating: "  ", count: min(depth, Self.deepest)) + span.name
            if !span.fields.isEmpty { line += " " + span.fields.joined(separator: " ") }
            if span.links > 0 { line += " (and \(span.links) other traces)" }
            if let failure = span.failure { line += " failed: \(failure)" }
            let length = span.end - min(span.start, span.end)
            // The file can contain any text, including line breaks.
            text += "\(Self.column(span.start - begin)) \(Self.column(length)) µs  \(line.onOneLine)\n"
            waiting += (children.removeValue(forKey: span.span) ?? []).reversed().map { ($0, depth + 1) }
        }
        return text
    }

    /// The greatest indentation. Deeper spans are not indented further.
    private static let deepest = 32

    /// Returns the time in microseconds, with one decimal place and aligned to the right.
    private static func column(_ nanoseconds: UInt64) -> String {
        let tenths = nanoseconds / 100 + (nanoseconds % 100 < 50 ? 0 : 1)
        let text = "\(tenths / 10).\(tenths % 10)"
        return String(repeating: " ", count: max(0, 10 - text.count)) + text
    }
}
