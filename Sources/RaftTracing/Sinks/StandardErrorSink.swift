internal import RaftPlatform
internal import Synchronization

/// A sink that writes each event as one line to standard error.
///
/// It never blocks. If the reader is too slow, events are dropped and counted, and later reported with one
/// ``TraceEvent/recordsDropped(_:because:at:)``. Each line is written with one `write(2)` of at most 4096 bytes, so
/// that the lines of several processes on the same pipe do not mix.
public final class StandardErrorSink: TraceSink {
    /// The state of the output. A thread holds its lock while it writes.
    private struct Output {
        /// The number of events that were dropped since the last report.
        var dropped = 0
        var totalDropped = 0
        /// Whether only a part of the last line was written, for example because the disk was full.
        var isLineIncomplete = false
    }

    private let format: TraceFormat
    private let descriptor: CInt
    /// Whether this sink opened the descriptor itself and must close it.
    private let ownsDescriptor: Bool
    private let output = Mutex(Output())

    /// Creates a sink.
    ///
    /// - Parameters:
    ///   - format: The format of the lines.
    ///   - descriptor: The file descriptor to write to, by default standard error. The sink does not close it.
    public init(format: TraceFormat = .text, descriptor: Int32 = 2) {
        self.format = format
        let own = Self.openNonBlocking(descriptor)
        ownsDescriptor = own != nil
        self.descriptor = own ?? descriptor
    }

    deinit { if ownsDescriptor { close(descriptor) } }

    /// Opens a terminal again in non-blocking mode, or returns nil for other descriptors.
    ///
    /// `poll(2)` reports that a terminal is writable even if there is not enough space for a whole line. The terminal
    /// is reopened because `O_NONBLOCK` would otherwise also apply to other writers.
    private static func openNonBlocking(_ descriptor: CInt) -> CInt? {
        guard isatty(descriptor) == 1, let path = Platform.path(toReopen: descriptor) else { return nil }
        let own = open(path, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC)
        return own >= 0 ? own : nil
    }

    public func record(_ event: TraceEvent) {
        let line = TraceLine(event, format)
        output.withLock { output in
            if output.dropped > 0 {
                let report = TraceEvent.recordsDropped(
                    output.dropped, because: "standard error was too slow", at: event.time)
                guard write(TraceLine(report, format), &output) else { return drop(&output) }
                output.dropped = 0
            }
            if !write(line, &output) { drop(&output) }
        }
    }

    private func drop(_ output: inout Output) {
        output.dropped += 1
        output.totalDropped += 1
    }

    public var droppedRecords: Int? { output.withLock { $0.totalDropped } }

    /// Does nothing, because events are written at once.
    public func flush() {}

    /// Writes a line if this is possible without waiting, and returns whether all of it was written.
    private func write(_ line: TraceLine, _ output: inout Output) -> Bool {
        var request = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
        // This also fails if nothing reads the pipe (a write would raise SIGPIPE) or if the descriptor is invalid.
        guard poll(&request, 1, 0) == 1, Platform.allowsWrite(events: request.revents) else { return false }
        let bytes = output.isLineIncomplete ? [UInt8(ascii: "\n")] + line.bytes : line.bytes
        let written = bytes.withUnsafeBytes { RaftPlatform.write(descriptor, $0.baseAddress, $0.count) }
        if written > 0 { output.isLineIncomplete = written < bytes.count }
        return written == bytes.count
    }
}
