import Glibc
import RaftPlatform

/// The resources that were used during a measurement.
struct Usage: Hashable, Sendable {
    /// The processor time of this process and its children, in seconds.
    var processorSeconds: Double
    var residentBytes: UInt64?
    /// The number of flushes of the disk by all processes, or nil if the system does not count them.
    var flushes: UInt64?

    /// Waits until the end of the schedule, and returns the resources that were used during the measured time.
    ///
    /// - Parameters:
    ///   - directory: A directory on the disk whose flushes are counted.
    ///   - children: Processes whose processor time is included.
    ///   - process: The process whose memory is measured.
    static func measure(
        _ schedule: Schedule, directory: WorkDirectory, children: [pid_t], memoryOf process: pid_t = getpid()
    ) async throws -> Usage {
        try await sleep(until: schedule.measureFrom)
        let processor = ProcessUsage.processorSeconds(withChildren: children)
        let flushes = directory.isUsed ? ProcessUsage.deviceFlushes(under: directory.path) : 0
        try await sleep(until: schedule.end)
        let flushesAfter = directory.isUsed ? ProcessUsage.deviceFlushes(under: directory.path) : 0
        return Usage(
            processorSeconds: ProcessUsage.processorSeconds(withChildren: children) - processor,
            residentBytes: ProcessUsage.residentBytes(of: process),
            flushes: flushes.flatMap { before in flushesAfter.map { $0 &- before } })
    }

    private static func sleep(until instant: UInt64) async throws {
        let now = MonotonicClock.nanoseconds()
        if instant > now { try await Task.sleep(for: .nanoseconds(Int64(instant - now))) }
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
}
