import TestHelpers
import Testing

@testable import raft_bench

@Suite("raft-bench measures the cost of a write")
struct CostTests {
    /// Returns a run of two seconds with 1,000 operations on three nodes.
    private func run(readRatio: Double = 0) -> BenchResult {
        BenchResult(
            parameters: BenchParameters(level: .processes, keys: 10, readRatio: readRatio),
            measurement: Measurement(
                latency: LatencySummary(count: 1000, median: 1, p99: 1, p999: 1, longest: 1), seconds: 2,
                errors: 0, usage: Usage(processorSeconds: 0.5, disk: DiskCounters(writtenBytes: 1_800_000))))
    }

    @Test("An open schedule counts operations until it is closed")
    func schedule() {
        let schedule = Schedule(seconds: 0, isOpen: true)
        #expect(schedule.counts(.max - 1) && !schedule.counts(schedule.measureFrom - 1))
        schedule.close()
        let end = schedule.end
        schedule.close()
        #expect(schedule.end == end && schedule.counts(end) && !schedule.counts(end + 1))
    }

    @Test("The counters of a disk come from the line of its device")
    func diskCounters() {
        let text = """
             254       0 vda 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17
             259     257 nvme 1 2 3 4 5 6 70 8 9 10 11 12 13 14 15 160 17
            """
        #expect(DiskCounters(of: 0x11_0301, in: text) == DiskCounters(flushes: 160, writtenBytes: 70 * 512))
        #expect(DiskCounters(of: 0xFE01, in: text) == nil)
    }

    @Test("CPU time is given for each operation, and bytes to disk for each write and node")
    func costs() throws {
        let line = try run().json.line()
        for field in [#""cpu_us":500,"#, #""disk_bytes":600,"#, #""keys":10,"#] { #expect(line.contains(field)) }
        #expect(run(readRatio: 0.75).diskBytes == 2400)
        #expect(run(readRatio: 1).diskBytes == nil)
    }

    @Test("A load on real processes counts operations and their CPU time", .slow)
    func realProcesses() async throws {
        var load = BenchTable.durable(clients: 16, duration: 2)
        load.keys = 7
        let measurement = try await BenchRunner().run(load).measurement
        #expect(measurement.latency.count > 0)
        #expect(measurement.usage.processorSeconds > 0)
    }

    @Test("Steal time is a share of the time of all cores")
    func steal() throws {
        let before = try #require(HostTime(in: "cpu  10 0 10 70 0 0 0 10 5 0\ncpu0 1 1 1 1 1 1 1 1 1 1\n"))
        let after = try #require(HostTime(in: "cpu  60 0 20 80 5 0 0 35 40 0\n"))
        #expect(after.stealShare(since: before) == 0.25)
        #expect(before.stealShare(since: before) == 0)
        #expect(HostTime(in: "cpu 1 2 3") == nil && HostTime() != nil)
    }
}
