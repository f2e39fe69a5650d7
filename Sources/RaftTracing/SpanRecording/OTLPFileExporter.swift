import RaftPlatform

/// An exporter that appends spans to a file in OTLP's JSON format.
///
/// The OpenTelemetry collector can read the file with its `otlpjsonfilereceiver`. Several processes can write to the
/// same file. To rotate it, copy and truncate it, or rename it and call `reopen`.
///
/// A thread of the exporter writes the spans, so that a slow disk does not block the caller. If the queue, the disk or
/// the file is full, spans are dropped and counted, and reported with one ``RaftTracing/EventKind/recordsDropped``.
package final class OTLPFileExporter: SpanExporter {
    /// The maximum number of spans in a line. The collector rejects lines of more than one mebibyte.
    private static let maximumSpansPerLine = 256

    private let file: SpanFile
    private let writer: BoundedWriter<FinishedSpan>

    /// Opens the file, and creates it if it does not exist.
    ///
    /// - Parameters:
    ///   - path: The path of the file.
    ///   - resource: Fields that describe the process, such as `service.name`.
    ///   - warnings: The sink that receives a warning if spans are dropped.
    ///   - capacity: The maximum number of spans that wait to be written.
    ///   - maximumBytes: The maximum size of the file. Clients can cause traces, so the file must have a limit.
    /// - Throws: `SpanFileError` if the file cannot be opened.
    package init(
        path: String, resource: [TraceField], warnings: any TraceSink = FanOutSink([]), capacity: Int = 8192,
        maximumBytes: Int = 1 << 30
    ) throws(SpanFileError) {
        let file = try SpanFile(path: path, resource: resource, maximumBytes: maximumBytes)
        self.file = file
        writer = BoundedWriter(
            name: "raft-spans", capacity: capacity, batchSize: Self.maximumSpansPerLine,
            write: { file.append($0) ? 0 : $0.count },
            report: {
                warnings.record(
                    .recordsDropped(
                        $0,
                        because: "\(path) was too slow, or the disk is full, or the file has reached its limit of "
                            + "\(maximumBytes >> 20) MiB",
                        at: WallClock.nanoseconds()))
            })
    }

    package var droppedSpans: Int? { writer.totalDropped }

    package func export(_ span: FinishedSpan) { writer.add(span) }

    /// Opens the path again, after a rotation. It blocks on the disk. After an error the old file stays in use.
    package func reopen() throws(SpanFileError) { try file.reopen() }

    /// Waits up to one second until all spans are written.
    package func flush() { writer.flush(within: 1_000_000_000) }
}
