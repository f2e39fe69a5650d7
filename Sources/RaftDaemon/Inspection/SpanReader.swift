import Foundation
import RaftCore
import RaftFiles
import RaftPlatform

/// Collects the spans of files in OTLP JSON, line by line and within bounds, because a file may be anything.
package struct SpanReader {
    /// The bounds of the input.
    package struct Limits {
        /// The size of a line. The OpenTelemetry collector accepts 1 MiB by default.
        package var lineBytes = 16 << 20
        /// The size of all lines with selected spans, which stay in memory.
        package var selectedBytes = 256 << 20
        /// The number of lines in a file that are not OTLP.
        package var skippedLines = 10_000

        package init() {}
    }

    private static let chunkBytes = 1 << 20

    /// The selected spans of all files so far.
    package private(set) var spans: [WrittenSpan] = []
    private var selectedBytes = 0
    private let trace: String?
    private let limits: Limits
    private let decoder = JSONDecoder()

    /// - Parameter trace: The id of the trace to select; nil for all.
    package init(trace: String? = nil, limits: Limits = Limits()) {
        self.trace = trace
        self.limits = limits
    }

    /// Adds the spans in a file. Skips lines that are not OTLP, for example a line that was truncated by a full disk.
    /// - Returns: The number of skipped lines.
    /// - Throws: `SpanReadingError` if the file cannot be read, exceeds a limit, or has no line of OTLP.
    package mutating func read(_ path: String) throws -> Int {
        var hasOTLP = false
        var skipped = 0
        try Self.forEachLine(in: path, atMost: limits.lineBytes) { line in
            guard let traces = try? decoder.decode(OTLPTraces.self, from: Data(line)) else {
                skipped += 1
                if skipped <= limits.skippedLines { return }
                throw SpanReadingError(message: "\(path) has over \(limits.skippedLines) lines that are not OTLP JSON")
            }
            hasOTLP = true
            try select(from: traces.spans, bytes: line.count)
        }
        guard hasOTLP || skipped == 0 else {
            throw SpanReadingError(message: "\(path) has no spans in OTLP JSON format")
        }
        return skipped
    }

    private mutating func select(from candidates: [WrittenSpan], bytes: Int) throws {
        let selected = candidates.filter { trace == nil || $0.trace == trace }
        guard !selected.isEmpty else { return }
        selectedBytes += bytes
        guard selectedBytes <= limits.selectedBytes else {
            throw SpanReadingError(
                message: "there are over \(ByteCountText(limits.selectedBytes)) of spans to show: select one trace "
                    + "with --trace, or pass a part of the file")
        }
        spans += selected
    }

    /// Calls `body` with each line of a file or a pipe that is not empty.
    private static func forEachLine(in path: String, atMost limit: Int, _ body: ([UInt8]) throws -> Void) throws {
        var line: [UInt8] = []
        do {
            let file = try StorageFile(named: path, O_RDONLY)
            while case let chunk = try file.read(at: nil, count: chunkBytes), !chunk.isEmpty {
                let parts = chunk.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
                for (position, part) in parts.enumerated() {
                    if position > 0, !line.isEmpty {
                        try body(line)
                        line = []
                    }
                    line += part
                    guard line.count <= limit else {
                        throw SpanReadingError(
                            message: "\(path) is not a file of spans: it has a line of over \(ByteCountText(limit))")
                    }
                }
            }
        } catch let error as StorageError {
            throw SpanReadingError(message: "\(error)")
        }
        if !line.isEmpty { try body(line) }
    }
}

/// The reason why spans cannot be shown, in one line.
package struct SpanReadingError: Error, Hashable, Sendable, CustomStringConvertible {
    package var message: String
    package var description: String { message }
    package init(message: String) { self.message = message }
}
