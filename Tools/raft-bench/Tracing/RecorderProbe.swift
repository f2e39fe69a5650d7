import RaftPlatform
import RaftTracing

/// A measurement of the time that an event takes in the flight recorder.
struct RecorderProbe: Sendable {
    /// The duration of each measurement in seconds.
    var seconds: Double

    /// Measures an event that reports an index, and one that reports a message, and prints the times.
    func run(_ output: OutputFormat) throws {
        guard RaftTracer.isCompiledIn(.trace) else {
            throw BenchError(
                "this build has no events of the level trace: build it without the traits MaxTraceLevel…", isUsage: true
            )
        }
        let tracer = try TraceParameters(sink: .raftd).tracer(of: 1).scoped(to: "core")
        let small = cost { tracer.trace(.entriesApplied, "applied to entry \($0)", fields: [.index($0)]) }
        let large = cost { number in
            tracer.trace(
                .messageReceived, "AppendEntries of node 2 in term 3",
                fields: [.message("AppendEntries"), .peer(2), .term(3), .index(number), .count(1)])
        }
        try output.show(
            "an event in the flight recorder takes \(small.tenths) ns with one field, \(large.tenths) ns with five",
            JSONResult(numbers: ["one_field_ns": small, "five_fields_ns": large]))
    }

    /// Returns the mean time of one call in nanoseconds.
    private func cost(_ body: (UInt64) -> Void) -> Double {
        let start = MonotonicClock.nanoseconds()
        var calls: UInt64 = 0
        while Double(MonotonicClock.nanoseconds() - start) < seconds * 1e9 {
            for number in calls..<calls + 1000 { body(number) }
            calls += 1000
        }
        return Double(MonotonicClock.nanoseconds() - start) / Double(calls)
    }
}
