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

    var operationsPerSecond: Double { Double(latency.count) / seconds }

    /// The CPU time of all nodes and clients for one operation, in microseconds.
    var processorMicroseconds: Double { usage.processorSeconds * 1e6 / Double(latency.count) }
}
