import RaftPlatform

/// The resources that were used during a measurement.
struct Usage: Hashable, Sendable {
    /// The CPU time of this process and its children, in seconds.
    var processorSeconds: Double
    var residentBytes: UInt64?
    /// The work of the disk for all processes, or nil if the system does not count it.
    var disk: DiskCounters?
    /// The share of the time in which the hypervisor has stopped this host, or nil if it was not measured.
    var steal: Double?

    /// Returns the resources that are used while `work` runs.
    ///
    /// - Parameters:
    ///   - directory: A directory on the disk whose work is counted.
    ///   - children: Processes whose CPU time is included.
    ///   - process: The process whose memory is measured.
    static func measure(
        in directory: WorkDirectory, children: [pid_t], memoryOf process: pid_t = getpid(),
        during work: () async throws -> Void
    ) async throws -> Usage {
        func disk() -> DiskCounters? { directory.isUsed ? DiskCounters(under: directory.path) : DiskCounters() }
        let processor = ProcessUsage.processorSeconds(withChildren: children)
        let diskBefore = disk()
        let host = HostTime()
        try await work()
        return Usage(
            processorSeconds: ProcessUsage.processorSeconds(withChildren: children) - processor,
            residentBytes: ProcessUsage.residentBytes(of: process), disk: diskBefore.flatMap { disk()?.since($0) },
            steal: host.flatMap { HostTime()?.stealShare(since: $0) })
    }
}

/// The result of a benchmark.
struct Measurement: Sendable {
    var latency: LatencySummary
    var seconds: Double
    var errors: Int
    var firstError: String?
    var usage: Usage
    /// The latency over time; empty unless the benchmark waits for snapshots.
    var timeline: [Timeline.Point] = []
    /// The snapshots that the nodes have finished; empty unless the benchmark waits for them.
    var snapshots: [SnapshotWatch.Span] = []

    var operationsPerSecond: Double { Double(latency.count) / seconds }

    /// The CPU time of all nodes and clients for one operation, in microseconds.
    var processorMicroseconds: Double { usage.processorSeconds * 1e6 / Double(latency.count) }

    /// The 99th percentile of the latency, in milliseconds.
    var p99Milliseconds: Double { Double(latency.p99) / 1e6 }

    /// The timeline and the snapshots as lists of numbers, by their names in JSON.
    var series: [String: [Double]] {
        guard !timeline.isEmpty else { return [:] }
        return [
            "time_s": timeline.map(\.seconds), "p50_us": timeline.map { Double($0.latency.median) / 1000 },
            "p99_us": timeline.map { Double($0.latency.p99) / 1000 },
            "snapshot_node": snapshots.map { Double($0.node) }, "snapshot_start_s": snapshots.map(\.start),
            "snapshot_end_s": snapshots.map(\.end),
        ]
    }
}
