import Testing

@testable import raft_bench

@Suite("raft-bench prints the median of several runs")
struct ResultTests {
    /// Returns the result of a run that took two seconds.
    private func run(operations: UInt64, limit: Limit = .unmeasured, rate: Double? = nil) -> BenchResult {
        let latency = LatencySummary(
            count: operations, median: operations * 1000, p99: 5_000_000, p999: 6_000_000, longest: 7_000_000)
        return BenchResult(
            parameters: BenchParameters(level: .processes, clients: 64, rate: rate),
            measurement: Measurement(
                latency: latency, seconds: 2, errors: 1, firstError: "refused",
                usage: Usage(processorSeconds: 1, residentBytes: nil, flushes: nil)),
            limit: limit)
    }

    @Test("The row of a load has the medians of throughput and latency, and all errors")
    func load() {
        let result = RepeatedResult("writes", runs: [2000, 4000, 3000].map { run(operations: $0) })
        #expect(result.markdown == "| writes | 64 | 1,500/s | 1,000/s | 2,000/s | 3,000 | 5,000 |  | 3 |")
        #expect(
            result.json == """
                {"workload":"writes","ops_s":1500.0,"lowest_ops_s":1000.0,"highest_ops_s":2000.0,"clients":64,\
                "p50_us":3000.0,"p99_us":5000.0,"ratio":null,"errors":3}
                """)
    }

    @Test("Only a load without a rate is compared with the limit of the host")
    func limit() {
        let limit = Limit(operationsPerSecond: 2000, parts: [Limit.Part(name: "cycle_us", value: .integer(1))])
        #expect(RepeatedResult("writes", runs: [run(operations: 2000, limit: limit)]).load?.ratio == 0.5)
        #expect(RepeatedResult("writes", runs: [run(operations: 2000, limit: limit, rate: 1000)]).load?.ratio == nil)
    }

    @Test("The result of a scenario has a unit, and no cells of a load")
    func scenario() {
        let result = RepeatedResult(workload: "leader killed", values: Spread([230, 180, 1300]), unit: .milliseconds)
        #expect(result.text == "leader killed: median 230 ms, lowest 180 ms, highest 1,300 ms")
        #expect(result.markdown == "| leader killed |  | 230 ms | 180 ms | 1,300 ms |  |  |  |  |")
        #expect(
            result.json == #"{"workload":"leader killed","ms":230.0,"lowest_ms":180.0,"highest_ms":1300.0}"#)
    }

    @Test("The line below the head of a table has a cell for each column")
    func head() {
        #expect(MarkdownTable.head(["a", "b"]) == "| a | b |\n|---|---|")
    }
}
