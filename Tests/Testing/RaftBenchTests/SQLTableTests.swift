#if SQLite
import RaftProcesses
import Testing

@testable import raft_bench

@Suite("raft-bench measures replicated SQLite")
struct SQLTableTests {
    private func load(p99 milliseconds: UInt64, count: UInt64 = 100) -> Measurement {
        let time = milliseconds * 1_000_000
        return Measurement(
            latency: LatencySummary(count: count, median: time, p99: time, p999: time, longest: time), seconds: 1,
            errors: 0, usage: Usage(processorSeconds: 0))
    }

    @Test("The factor of a tail is the median of the runs, and a load that stood still misses its goal")
    func factor() {
        let runs = [(2, 4), (1, 9), (4, 10)].map { (before: load(p99: $0), during: load(p99: $1)) }
        #expect(TableRow(comparing: runs, "a case", goal: .atMost(3)).value == 2.5)
        let stopped = [(before: load(p99: 1), during: load(p99: 0, count: 0))]
        #expect(TableRow(comparing: stopped, "a case", goal: .atMost(3)).text.contains("MISSED"))
    }

    @Test("All files but those of the log count for the size on disk")
    func sizes() {
        let sizes = DatabaseFileSizes(files: [
            ("state.sqlite", 1000), ("state.sqlite-wal", 100), ("raft.mdb", 5000), ("raft.journal", 500),
            ("snapshot-00000000.building", 300), ("state.sqlite-recv", 100),
        ])
        #expect(sizes.overhead == 1.5 && sizes.copies == 400 && sizes.log == 5500)
    }

    @Test("The syncs are the sum of all events and intervals that perf has counted")
    func syncs() {
        let total = SyncCounter.total(
            in: """
                # started on Monday, at 9, or so, with a comment
                     0.100,<not counted>,,syscalls:sys_enter_fsync,0,100.00,,
                     0.200,3,,syscalls:sys_enter_fsync,51,100.00,,
                     0.200,40,,syscalls:sys_enter_fdatasync,51,100.00,,
                """)
        #expect(total.intervals == 2 && total.count == 43)
    }

    @Test("A tiny database of real processes is filled to its size, written to and restarted")
    func tiny() async throws {
        try await SQLCluster.running(duration: 0.05, spares: 0) { cluster in
            let database = try await LargeDatabase(filling: cluster, mebibytes: 1, runs: 1)
            let rows = try await database.underWrites() + [database.restart()]
            #expect(rows.allSatisfy { $0.value > 0 && $0.value.isFinite }, "\(rows.map(\.text))")
            let sizes = DatabaseFileSizes(in: cluster.processes.path("1"))
            #expect(sizes.database > 0 && sizes.database + sizes.other >= 1 << 20)
        }
    }
}
#endif
