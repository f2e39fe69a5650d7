import Foundation
import RaftFiles
import RaftPlatform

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

    /// Reads the spans in a file. Skips lines that are not OTLP, for example a line that was truncated by a full disk.
    /// - Returns: The spans, and the number of skipped lines.
    /// - Throws: `SpanReadingError` if the file cannot be read, or if no line is OTLP.
    package static func read(_ path: String) throws -> (spans: [WrittenSpan], unreadable: Int) {
        var data: [UInt8] = []
        do {
            let file = try StorageFile(named: path, O_RDONLY)
            while case let chunk = try file.read(at: nil, count: 1 << 20), !chunk.isEmpty { data += chunk }
        } catch {
            throw SpanReadingError(message: "\(error)")
        }
        let decoder = JSONDecoder()
        var spans: [WrittenSpan] = []
        var readable = 0
        var unreadable = 0
        for line in data.split(separator: UInt8(ascii: "\n")) {
            if let traces = try? decoder.decode(OTLPTraces.self, from: Data(line)) {
                spans += traces.spans
                readable += 1
            } else {
                unreadable += 1
            }
        }
        guard readable > 0 || unreadable == 0 else {
            throw SpanReadingError(message: "\(path) has no spans in OTLP JSON format")
        }
        return (spans, unreadable)
    }
}

/// The reason why spans cannot be shown, in one line.
package struct SpanReadingError: Error, Hashable, Sendable, CustomStringConvertible {
    package var message: String
    package var description: String { message }
    package init(message: String) { self.message = message }
}
