import RaftPlatform
import RaftTracing

/// A bounded queue in front of a trace sink that may block. A separate thread writes the events.
final class QueuedSink: TraceSink {
    /// Writes the events. An element without an event flushes the sink.
    private let writer: BoundedWriter<TraceEvent?>
    private let sink: any TraceSink

    init(_ sink: any TraceSink, name: String) {
        self.sink = sink
        writer = BoundedWriter(
            name: "raft-trace", capacity: 4096,
            write: { events in
                for event in events {
                    if let event { sink.record(event) } else { sink.flush() }
                }
                return 0
            },
            report: {
                sink.record(
                    .recordsDropped($0, because: "the trace sink \(name) was too slow", at: WallClock.nanoseconds()))
            })
    }

    var droppedRecords: Int? { writer.totalDropped + (sink.droppedRecords ?? 0) }

    func record(_ event: TraceEvent) { writer.add(event) }

    /// Waits until all earlier events are written and the sink is flushed, for one second at most, so that a blocked
    /// sink does not delay a shutdown.
    func flush() {
        // The flush of the sink needs a place in the queue.
        writer.flush(within: 500_000_000)
        writer.add(nil)
        writer.flush(within: 500_000_000)
    }
}
