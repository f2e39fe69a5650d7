#if SQLite
import RaftPlatform
import RaftProcesses

/// The latency of small reads and writes while eight slow queries run on the leader.
struct SlowQueries: Sendable {
    let cluster: SQLCluster
    let runs: Int

    private static let count = 8

    /// Returns a row for the reads and one for the writes.
    func measure() async throws -> [TableRow] {
        let seconds = 1.5 * cluster.duration
        let steps = try await steps(taking: seconds)
        let phases = try await repeated(runs) {
            let before = try await others { try await $0.waitForPlannedEnd() }
            let during = try await others { _ in
                try await withThrowingTaskGroup(of: Void.self) { group in
                    for _ in 0..<Self.count { group.addTask { try await query(steps: steps) } }
                    try await group.waitForAll()
                }
            }
            return (before: before, during: during)
        }
        let name = "\(Self.count) queries of \(seconds.tenths) s at once: 99th percentile of other"
        let goal = TableRow.Goal.described("not delayed")
        return [
            TableRow(comparing: phases.map { ($0.before.reads, $0.during.reads) }, "\(name) reads", goal: goal),
            TableRow(comparing: phases.map { ($0.before.writes, $0.during.writes) }, "\(name) writes", goal: goal),
        ]
    }

    private func query(steps: Int) async throws {
        try await cluster.query(SQLCluster.counting(to: steps, "SELECT count(*) FROM number"))
    }

    /// Returns the number to which a query counts in this time if it runs alone.
    private func steps(taking seconds: Double) async throws -> Int {
        let sample = max(1, Int(seconds * 500_000))
        let times = try await repeated(3) {
            let start = MonotonicClock.nanoseconds()
            try await query(steps: sample)
            return Double(MonotonicClock.nanoseconds() - start) / 1e9
        }
        return Int(Double(sample) * seconds / times.median)
    }

    /// Measures reads and writes while `work` runs. They start at a constant rate, so that a pause counts fully.
    private func others(
        during work: (Schedule) async throws -> Void
    ) async throws -> (reads: Measurement, writes: Measurement) {
        let all = try await cluster.loaded.measure(
            [SQLCluster.lookups, SQLCluster.inserts].map { Load(clients: 64, requests: $0, rate: 200) },
            seconds: cluster.duration, during: work)
        return (all[0], all[1])
    }
}
#endif
