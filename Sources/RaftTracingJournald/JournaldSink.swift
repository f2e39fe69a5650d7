internal import RaftPlatform
public import RaftTracing

/// A sink that writes events to journald as structured records.
///
/// A record has the fields `MESSAGE`, `MESSAGE_ID`, `PRIORITY`, `CODE_…` and `RAFT_…`. A thread of the sink writes the
/// records, so that a slow journald does not block the caller. If the queue is full, events are dropped and counted,
/// and later reported with one event `raft.records.dropped`.
///
/// Events go to a fallback sink if journald is unavailable, or if the package trait `Journald` is not enabled.
public final class JournaldSink: TraceSink {
    private let writer: BoundedWriter<TraceEvent>
    private let fallback: any TraceSink
    private let flushLimit: UInt64

    /// Creates a sink.
    ///
    /// - Parameters:
    ///   - identifier: The value of `SYSLOG_IDENTIFIER`, by which `journalctl -t` finds the records.
    ///   - fallback: The sink that receives events while journald is unavailable.
    ///   - capacity: The maximum number of events queued for journald.
    public convenience init(identifier: String, fallback: StandardErrorSink, capacity: Int = 4096) {
        self.init(
            identifier: identifier, fallback: fallback, capacity: capacity, flushLimit: 1_000_000_000,
            writer: SystemJournal())
    }

    /// - Parameter flushLimit: The maximum time that ``flush()`` waits, in nanoseconds.
    init(
        identifier: String, fallback: any TraceSink, capacity: Int, flushLimit: UInt64, writer: any JournalWriter
    ) {
        @Sendable func write(_ event: TraceEvent) {
            if !writer.write(JournalRecord(event, identifier: identifier)) { fallback.record(event) }
        }
        self.writer = BoundedWriter(
            name: "raft-journal", capacity: capacity,
            write: { events in
                for event in events { write(event) }
                return 0
            },
            report: { write(.recordsDropped($0, because: "journald was too slow", at: WallClock.nanoseconds())) })
        self.fallback = fallback
        self.flushLimit = flushLimit
    }

    /// Whether this build can write to journald, and journald's socket exists.
    public static var isAvailable: Bool {
        SystemJournal.isAvailable
    }

    /// Whether systemd sends the standard error of this process to the journal (`JOURNAL_STREAM`).
    package static var standardErrorIsJournal: Bool {
        isJournal(getenv("JOURNAL_STREAM").map { String(cString: $0) }, STDERR_FILENO)
    }

    /// Returns whether the descriptor is the stream that systemd connected to the journal, given as `DEVICE:INODE`.
    static func isJournal(_ stream: String?, _ descriptor: CInt) -> Bool {
        var status = stat()
        guard let stream, fstat(descriptor, &status) == 0 else { return false }
        return stream == "\(status.st_dev):\(status.st_ino)"
    }

    public var droppedRecords: Int? { writer.totalDropped + (fallback.droppedRecords ?? 0) }

    public func record(_ event: TraceEvent) { writer.add(event) }

    /// Waits until all events are written, but at most one second, so that a blocked journald does not block a
    /// shutdown.
    public func flush() {
        writer.flush(within: flushLimit)
        fallback.flush()
    }
}
