/// The events of several recordings, sorted by time.
///
/// The recordings can be of several nodes or of several processes of a node. An event that is in more than one
/// recording occurs only once. Events of different hosts can be in the wrong order if their clocks differ.
package struct MergedRecording: Sendable {
    /// An event and the process that recorded it.
    package struct Entry: Sendable {
        package var node: UInt64
        package var process: UInt32
        /// The time at which the recording started. In a container, only this distinguishes the processes of a node.
        package var started: UInt64
        package var event: FlightRecording.Event
    }

    /// The events, earliest first.
    package let entries: [Entry]
    /// For each node, the time of the last event of each process.
    let ends: [UInt64: [(run: ProcessRun, time: UInt64)]]

    /// A process of a node.
    struct ProcessRun: Hashable {
        var process: UInt32
        /// The time at which its recording started.
        var started: UInt64
    }

    package init(_ recordings: [FlightRecording]) {
        struct Key: Hashable {
            var node: UInt64
            var run: ProcessRun
            var number: UInt64
        }
        var seen: Set<Key> = []
        var entries: [Entry] = []
        var ends: [UInt64: [(run: ProcessRun, time: UInt64)]] = [:]
        for recording in recordings {
            let run = ProcessRun(process: recording.process, started: recording.started)
            for event in recording.events {
                let key = Key(node: recording.node, run: run, number: event.number)
                guard seen.insert(key).inserted else { continue }
                entries.append(
                    Entry(
                        node: recording.node, process: recording.process, started: recording.started, event: event))
            }
            if let last = recording.events.last {
                var known = ends[recording.node] ?? []
                known.removeAll { $0.run == run && $0.time <= last.time }
                if !known.contains(where: { $0.run == run }) { known.append((run, last.time)) }
                ends[recording.node] = known
            }
        }
        self.entries = entries.sorted {
            ($0.event.time, $0.node, $0.event.number) < ($1.event.time, $1.node, $1.event.number)
        }
        self.ends = ends
    }
}

extension MergedRecording.Entry {
    var run: MergedRecording.ProcessRun { MergedRecording.ProcessRun(process: process, started: started) }
}
