internal import Synchronization

/// A sink that passes on a limited number of events per second, so that many events cannot fill the disk.
///
/// Each level has its own limit, so that frequent unimportant events do not displace important ones. Further events are
/// dropped and counted. The first event of a later second is preceded by a `raft.records.dropped`.
package final class LimitedSink: TraceSink {
    private struct Second {
        /// The seconds since 1970.
        var number: UInt64 = 0
        /// The number of events that were passed on, by level.
        var passed = Array(repeating: 0, count: TraceLevel.allCases.count)
        var dropped = 0
    }

    private let sink: any TraceSink
    private let limit: Int
    private let state = Mutex((second: Second(), totalDropped: 0))

    /// - Parameter limit: The maximum number of events per second and level.
    package init(_ sink: any TraceSink, limit: Int) {
        self.sink = sink
        self.limit = limit
    }

    package func record(_ event: TraceEvent) {
        let level = Int(event.level.rawValue)
        let (passes, dropped) = state.withLock { state in
            let number = event.time / 1_000_000_000
            var dropped = 0
            if number != state.second.number {
                dropped = state.second.dropped
                state.second = Second(number: number)
            }
            guard state.second.passed[level] < limit else {
                state.second.dropped += 1
                state.totalDropped += 1
                return (false, dropped)
            }
            state.second.passed[level] += 1
            return (true, dropped)
        }
        if dropped > 0 { report(dropped, at: event.time) }
        if passes { sink.record(event) }
    }

    private func report(_ count: Int, at time: UInt64) {
        sink.record(
            TraceEvent(
                level: EventKind.recordsDropped.level, kind: .recordsDropped,
                message: "\(count) trace records were dropped: there were more than \(limit) of one level per second",
                fields: [.count(count)], time: time))
    }

    package var droppedRecords: Int? { state.withLock { $0.totalDropped } + (sink.droppedRecords ?? 0) }

    package func flush() {
        let (dropped, second) = state.withLock { state in
            defer { state.second.dropped = 0 }
            return (state.second.dropped, state.second.number)
        }
        if dropped > 0 { report(dropped, at: second * 1_000_000_000) }
        sink.flush()
    }
}
