import Foundation
import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform
import RaftProcesses

/// The snapshots that nodes write during a measurement.
///
/// It looks at the names of their files, so that the nodes have no work with it.
struct SnapshotWatch: Sendable {
    /// The time in which a node wrote a snapshot, in seconds from the start of the measurement.
    struct Span: Hashable, Sendable {
        var node: Int
        var start: Double
        var end: Double
        var bytes: UInt64
    }

    private struct Node {
        var newest: LogIndex
        /// The time at which the unfinished snapshot was first seen.
        var writingSince: Double?
    }

    /// The longest time to wait for the next snapshot, in seconds.
    private static let timeout = 300.0

    private(set) var spans: [Span] = []
    private var nodes: [Int: Node] = [:]

    /// The number of snapshots that every node has finished.
    var rounds: Int { nodes.keys.map { node in spans.count { $0.node == node } }.min() ?? 0 }

    /// Records which files a node has. A snapshot that is finished at the first call does not count.
    mutating func observe(_ files: [SnapshotFile], of node: Int, at seconds: Double) {
        let finished = files.compactMap { if case .finished(let id) = $0 { id } else { nil } }
        let newest = finished.max { $0.last.index < $1.last.index }
        var state = nodes[node] ?? Node(newest: newest?.last.index ?? .zero)
        if let newest, newest.last.index > state.newest {
            spans.append(Span(node: node, start: state.writingSince ?? seconds, end: seconds, bytes: newest.size))
            state = Node(newest: newest.last.index)
        }
        state.writingSince = files.contains(.building) ? state.writingSince ?? seconds : nil
        nodes[node] = state
    }

    /// Waits until the planned end of a schedule has passed, and each node has finished `count` snapshots.
    ///
    /// It returns just after the last node has finished one. So if loads follow each other on a cluster, each covers
    /// whole periods between snapshots.
    static func wait(for count: Int, of cluster: ProcessCluster, in schedule: Schedule) async throws -> [Span] {
        var watch = SnapshotWatch()
        while true {
            let now = MonotonicClock.nanoseconds()
            let roundsBefore = watch.rounds
            let seconds = schedule.seconds(until: now)
            for node in cluster.ids {
                try cluster.requireRunning(node)
                watch.observe(try files(in: cluster.path("\(node)")), of: node, at: seconds)
            }
            if now >= schedule.plannedEnd, watch.rounds >= count, watch.rounds > roundsBefore { return watch.spans }
            for node in cluster.ids where seconds - (watch.spans.last { $0.node == node }?.end ?? 0) > timeout {
                throw BenchError("node \(node) took no snapshot in \(timeout.grouped) s: lower raft.snapshotEntries")
            }
            try await Task.sleep(for: .milliseconds(20))
        }
    }

    /// Returns the files of snapshots in a data directory.
    private static func files(in directory: String) throws -> [SnapshotFile] {
        try FileManager.default.contentsOfDirectory(atPath: directory).compactMap { SnapshotFile(named: $0) }
    }
}
