import RaftCore
import RaftMembership
import RaftPlatform
import RaftProcesses

/// The snapshots that nodes take during a measurement. For the store on disk, each is a sync.
struct SnapshotWatch: Sendable {
    /// The time in which a node finished a snapshot, in seconds from the start of the measurement.
    struct Span: Hashable, Sendable {
        var node: Int
        var start: Double
        var end: Double
    }

    /// The longest time to wait for the next snapshot, in seconds.
    private static let timeout = 300.0

    private(set) var spans: [Span] = []
    private var nodes: [Int: (newest: LogIndex, seenAt: Double)] = [:]

    /// The number of snapshots that every node has finished.
    var rounds: Int { nodes.keys.map { node in spans.count { $0.node == node } }.min() ?? 0 }

    /// Records the index of a node's newest snapshot. That of the first call does not count.
    mutating func observe(_ newest: LogIndex, of node: Int, at seconds: Double) {
        if let last = nodes[node], newest > last.newest {
            spans.append(Span(node: node, start: last.seenAt, end: seconds))
        }
        nodes[node] = (newest, seconds)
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
                watch.observe(try await cluster.wait(for: node).snapshotIndex, of: node, at: seconds)
            }
            if now >= schedule.plannedEnd, watch.rounds >= count, watch.rounds > roundsBefore { return watch.spans }
            for node in cluster.ids where seconds - (watch.spans.last { $0.node == node }?.end ?? 0) > timeout {
                throw BenchError("node \(node) took no snapshot in \(timeout.grouped) s: lower raft.snapshotEntries")
            }
            try await Task.sleep(for: .milliseconds(200))
        }
    }
}
