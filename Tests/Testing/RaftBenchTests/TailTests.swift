import RaftCore
import RaftMembership
import TestHelpers
import Testing

@testable import raft_bench

@Suite("raft-bench measures tails and the cost of a write")
struct TailTests {
    /// Returns a run of two seconds with 1,000 operations on three nodes.
    private func run(keys: Int = 10, p99: UInt64 = 0, p999: UInt64 = 0, readRatio: Double = 0) -> BenchResult {
        BenchResult(
            parameters: BenchParameters(level: .processes, keys: keys, readRatio: readRatio),
            measurement: Measurement(
                latency: LatencySummary(count: 1000, median: 1, p99: p99, p999: p999, longest: p999), seconds: 2,
                errors: 0, usage: Usage(processorSeconds: 0.5, disk: DiskCounters(writtenBytes: 1_800_000))))
    }

    @Test("A snapshot ends between two looks, and a round needs every node")
    func snapshots() {
        var watch = SnapshotWatch()
        watch.observe(.zero, of: 2, at: 0)
        for (seconds, index) in [100 as UInt64, 100, 200, 200].enumerated() {
            watch.observe(LogIndex(index), of: 1, at: Double(seconds))
        }
        #expect(watch.spans == [SnapshotWatch.Span(node: 1, start: 1, end: 2)])
        #expect(watch.rounds == 0)
        watch.observe(LogIndex(200), of: 2, at: 5)
        #expect(watch.rounds == 1)
    }

    @Test("The timeline has the latencies of each interval in which an operation ended")
    func timeline() {
        var timeline = Timeline()
        for (latency, end) in [(10, 0), (30, 99), (20, 99), (50, 100), (70, 450)] as [(UInt64, UInt64)] {
            timeline.record(latency, endedAt: end * 1_000_000)
        }
        #expect(timeline.points.map(\.seconds) == [0, 0.1, 0.4])
        #expect(timeline.points.map(\.latency.median) == [20, 50, 70])
        #expect(timeline.points.map(\.latency.p99) == [30, 50, 70])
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

    @Test("Tails are given relative to the small state")
    func rows() {
        let row = LargeTable.tailRow(run(keys: 1000, p99: 400_000_000), against: run(p99: 5_000_000))
        #expect(row.text.contains("against 10 keys | 80 × | at most 2: MISSED |"))
    }

    @Test("Rows are measured in the order of their table, and an unknown name is refused")
    func names() throws {
        #expect(try LargeTable.Row.named(["transfer", "tail"]) == [.tail, .transfer])
        #expect(try LargeTable.Row.named([]) == LargeTable.Row.allCases)
        #expect(throws: BenchError.self) { try LargeTable.Row.named(["tails"]) }
    }

    @Test("A load goes on until each real node has written its snapshots", .slow)
    func realSnapshots() async throws {
        var load = BenchTable.durable(clients: 16, duration: 0.05)
        load.keys = 7
        load.snapshots = 2
        let result = try await LoadedCluster.empty(load, settings: ["raft.snapshotEntries": "50"]) {
            try await $0.measure()
        }
        #expect(result.snapshotRounds >= 2)
        #expect(result.measurement.timeline.reduce(0) { $0 + $1.latency.count } == result.measurement.latency.count)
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
