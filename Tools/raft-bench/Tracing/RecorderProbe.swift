import Glibc
import RaftTracing
import RaftPlatform

/// A measurement of the time that an event takes in the flight recorder.
///
/// For comparison it also measures a copy of 256 bytes, the size of an event, and a call of the clock.
struct RecorderProbe: Sendable {
    /// The duration of each measurement in seconds.
    var seconds: Double

    /// The results in nanoseconds.
    struct Result: Sendable {
        var copy: Double
        var clock: Double
        var events: [(recorder: String, event: String, cost: Double)]

        func text(_ output: OutputFormat) -> String {
            switch output {
            case .json:
                JSON.object(
                    [("copy_ns", .number(copy, 1)), ("clock_ns", .number(clock, 1))]
                        + events.map { ("\($0.recorder)_\($0.event)_ns", .number($0.cost, 1)) }
                ).text
            case .text:
                ([
                    "| recorder | event | ns | relative to a copy of 256 bytes (\(JSON.number(copy, 1).text) ns) "
                        + "| without the clock (\(JSON.number(clock, 1).text) ns) |",
                    "|---|---|---|---|---|",
                ]
                    + events.map {
                        "| \($0.recorder) | \($0.event) | \(JSON.number($0.cost, 1).text) "
                            + "| \(JSON.number($0.cost / copy, 1).text) | \(JSON.number($0.cost - clock, 1).text) |"
                    }).joined(separator: "\n")
            }
        }
    }

    func run() throws -> Result {
        guard RaftTracer.isCompiledIn(.trace) else {
            throw BenchError(
                "this build has no events of the level trace: build it without the traits MaxTraceLevel…", isUsage: true
            )
        }
        guard seconds >= 0.05, seconds <= 3600 else {
            throw BenchError("--duration must be between 0.05 and 3600 seconds", isUsage: true)
        }
        var result = Result(copy: copy(), clock: clock(), events: [])
        let directory = try NodeTracing.recorderDirectory()
        defer { directory.remove() }
        for (name, path) in [("memory", nil), ("file", "\(directory.path)/recording")] {
            let recorder = try FlightRecorder(events: NodeTracing.recorderEvents, cluster: "bench", node: 1, path: path)
            let tracer = RaftTracer(
                sink: FanOutSink([]), level: .critical, fields: [.cluster("bench"), .node(1)], recorder: recorder
            ).scoped(to: "core")
            result.events.append((name, "one field", oneField(tracer)))
            result.events.append((name, "five fields", fiveFields(tracer)))
        }
        return result
    }

    /// Returns the time of an event with one field, such as one that reports an index.
    private func oneField(_ tracer: RaftTracer) -> Double {
        cost { number in
            tracer.trace(.entriesApplied, "applied to entry \(number)", fields: [.index(number)])
        }
    }

    /// Returns the time of an event with five fields, such as one that reports a message.
    private func fiveFields(_ tracer: RaftTracer) -> Double {
        cost { number in
            tracer.trace(
                .messageReceived, "AppendEntries of node 2 in term 3",
                fields: [.message("AppendEntries"), .peer(2), .term(3), .index(number), .count(1)])
        }
    }

    private func clock() -> Double {
        var sum: UInt64 = 0
        let cost = cost { _ in sum &+= WallClock.nanoseconds() }
        // The sum is used, so that the compiler does not remove the calls.
        return sum == 0 ? 0 : cost
    }

    private func copy() -> Double {
        let size = 256
        let bytes = NodeTracing.recorderEvents * size
        let ring = UnsafeMutableRawPointer.allocate(byteCount: bytes, alignment: 64)
        let slot = UnsafeMutableRawPointer.allocate(byteCount: size, alignment: 64)
        defer {
            ring.deallocate()
            slot.deallocate()
        }
        ring.initializeMemory(as: UInt8.self, repeating: 0, count: bytes)
        slot.initializeMemory(as: UInt8.self, repeating: 1, count: size)
        return cost { number in
            let place = Int(number) % NodeTracing.recorderEvents * size
            slot.storeBytes(of: number, as: UInt64.self)
            memcpy(ring + place, slot, size)
        }
    }

    /// Returns the nanoseconds of one call, as the median of nine rounds.
    private func cost(_ body: (UInt64) -> Void) -> Double {
        let rounds = 9
        let block: UInt64 = 1000
        var costs: [Double] = []
        var number: UInt64 = 0
        for _ in 0..<rounds {
            let start = MonotonicClock.nanoseconds()
            let end = start + UInt64(seconds / Double(rounds) * 1e9)
            let first = number
            var now = start
            repeat {
                for _ in 0..<block {
                    body(number)
                    number += 1
                }
                now = MonotonicClock.nanoseconds()
            } while now < end
            costs.append(Double(now - start) / Double(number - first))
        }
        return costs.sorted()[rounds / 2]
    }
}
