import Testing

@testable import raft_bench

@Suite("raft-bench prints its results")
struct ResultTests {
    /// Returns the result of a run that took two seconds.
    private func run(operations: UInt64) -> BenchResult {
        let latency = LatencySummary(
            count: operations, median: operations * 1000, p99: 5_000_000, p999: 6_000_000, longest: 7_000_000)
        return BenchResult(
            parameters: BenchParameters(level: .processes, clients: 64),
            measurement: Measurement(
                latency: latency, seconds: 2, errors: 1, firstError: "refused",
                usage: Usage(processorSeconds: 1, residentBytes: nil, disk: nil)))
    }

    @Test("The row of a table shows the run with the median throughput, and the errors of all runs")
    func row() {
        let median = BenchTable.median(of: [2000, 4000, 3000].map { run(operations: $0) })
        #expect(BenchTable.row(median).hasSuffix("| 64 | 1,500 | 3,000 | 5,000 | 6,000 | 3 |"))
    }

    @Test("The JSON of a load has the fields that scripts read, and null for values that were not measured")
    func json() throws {
        let line = try run(operations: 2000).json.line()
        let fields = [
            #""ops_s":1000,"#, #""p50_us":2000,"#, #""p99_us":5000,"#, #""cpu_s":1,"#, #""fsyncs":null,"#,
            #""first_error":"refused","#,
        ]
        for field in fields { #expect(line.contains(field), "\(line)") }
    }

    @Test("The result of a scenario has the median, the lowest and the highest value, with a unit")
    func scenario() throws {
        let result = ScenarioResult(Scenario(.failover, of: BenchParameters()), values: [240, 180, 1300, 220])
        #expect(result.text.hasSuffix(": median 230 ms, lowest 180 ms, highest 1,300 ms"))
        #expect(try result.json.line().hasPrefix(#"{"highest_ms":1300,"lowest_ms":180,"ms":230,"workload":"#))
    }
}
