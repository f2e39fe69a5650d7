import Testing

@testable import raft_bench

@Suite("raft-bench measures latency correctly")
struct MeasuringTests {
    @Test("Operations of an open loop are planned at a constant rate")
    func plannedStarts() {
        var starts = PlannedStarts(from: 1000, rate: 4)
        #expect((0..<4).map { _ in starts.next() } == [1000, 250_001_000, 500_001_000, 750_001_000])
    }

    @Test("Quantiles of a histogram differ from the exact ones by less than 1.6 %")
    func quantiles() {
        let histograms = [LatencyHistogram(), LatencyHistogram()]
        for number in 1...1000 { histograms[number % 2].record(UInt64(number) * 1000) }
        let summary = LatencyHistogram.summary(of: histograms)
        #expect(summary.count == 1000)
        #expect((500_000...508_000).contains(summary.median))
        #expect((990_000...1_000_000).contains(summary.p99))
        #expect(summary.longest == 1_000_000)
    }

    @Test("A histogram without values has quantiles of zero")
    func empty() {
        #expect(
            LatencyHistogram.summary(of: [LatencyHistogram()])
                == LatencySummary(count: 0, median: 0, p99: 0, p999: 0, longest: 0))
    }
}
