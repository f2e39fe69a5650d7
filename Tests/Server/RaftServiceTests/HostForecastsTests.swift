import Testing

@testable import RaftService

@Suite("The forecasts of a node's host")
struct HostForecastsTests {
    /// Returns the seconds at which the warning begins or ends.
    /// - Parameter milliseconds: The duration of the one sync in a second; nil if there is none.
    private func changes(bytes: UInt64 = 100, milliseconds: (Int) -> UInt64?) -> [Int] {
        var syncs = SlowSyncs(electionTimeout: .milliseconds(150))
        var histogram = RaftHistogram.durations
        return (0..<60).filter { second in
            if let time = milliseconds(second) { histogram.record(time * 1_000_000) }
            let wasSlow = syncs.problem != nil
            syncs.record(histogram, bytes: bytes * histogram.count, at: .seconds(second))
            return wasSlow != (syncs.problem != nil)
        }
    }

    @Test("Slow syncs begin and end a warning after ten seconds, also if only pulses are written", arguments: [1, 5])
    func sustained(interval: Int) {
        #expect(changes { $0.isMultiple(of: interval) ? ($0 < 30 ? 100 : 2) : nil } == [10, 40])
    }

    @Test("Bursts of slow syncs, two single ones and large batches are no warning")
    func noAlarm() {
        #expect(changes { $0.isMultiple(of: 9) ? 2 : 900 }.isEmpty)
        #expect(changes { $0.isMultiple(of: 30) ? 900 : nil }.isEmpty)
        #expect(changes(bytes: 8 << 20) { _ in 100 }.isEmpty)
    }

    @Test("A few fast syncs do not end the warning")
    func noFlapping() {
        #expect(changes { $0 > 20 && $0.isMultiple(of: 2) ? 2 : 100 } == [10])
    }

    @Test(
        "Descriptors are a problem from nine tenths of the limit on, whichever are open",
        arguments: [(0..<880, false), (0..<900, true), (0..<1000, true), (50..<1000, true), (800..<1000, false)])
    func descriptors(open: Range<Int>, isProblem: Bool) {
        let problem = HostForecasts.descriptorProblem(limit: 1000) { open.contains(Int($0)) }
        #expect((problem != nil) == isProblem)
    }
}
