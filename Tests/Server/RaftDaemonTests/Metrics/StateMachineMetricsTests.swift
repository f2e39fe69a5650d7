import Dispatch
import MetricsTestKit
import RaftCore
import RaftMembership
import RaftMemory
import RaftService
import RaftTracing
import Testing

@Suite("A state machine publishes metrics of its own", .timeLimit(.minutes(1)))
struct StateMachineMetricsTests {
    /// Adds numbers. It hangs at a negative one until `gate` is signalled, and fails at zero.
    private struct Sum: StateMachine {
        struct Broken: Error {}

        var isInline = false
        let gate = DispatchSemaphore(value: 0)
        let hanging = AsyncStream.makeStream(of: Void.self)
        var total = 0
        var commands = 0

        mutating func apply(_ number: Int, at entry: EntryPosition) throws -> Int {
            guard number != 0 else { throw Broken() }
            if number < 0 {
                hanging.continuation.yield()
                gate.wait()
            }
            total += number
            commands += 1
            return total
        }

        var metrics: [StateMachineMetric] {
            [
                StateMachineMetric("sum_value", Double(total), meaning: "The sum"),
                StateMachineMetric("sum_commands_total", Double(commands), meaning: "Applied commands"),
            ]
        }
    }

    private func start(_ machine: Sum) async throws -> Raft<Sum> {
        let raft = try await Raft.start(
            machine, as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()), tracer: .silent)
        try await raft.bootstrap([1: "memory:1"])
        try await raft.wait(for: .role(.leader))
        return raft
    }

    @Test("They show the present state, in Prometheus' text and in swift-metrics", arguments: [false, true])
    func published(isInline: Bool) async throws {
        let raft = try await start(Sum(isInline: isInline))
        for number in [3, 4] { _ = try await raft.propose(number) }
        let text = PrometheusText.render(await raft.metrics())
        #expect(text.contains("\n# HELP sum_value The sum\n# TYPE sum_value gauge\nsum_value 7\n"))
        #expect(text.hasSuffix("\n# TYPE sum_commands_total counter\nsum_commands_total 2\n"))
        let backend = TestMetrics()
        await RaftMetricsExporter(raft, dimensions: [], factory: backend).export()
        #expect(try backend.expectRecorder("sum_value").lastValue == 7)
        #expect(try backend.expectCounter("sum_commands_total").totalValue == 2)
        await raft.shutdown()
        #expect(await raft.metrics().stateMachine == [])
    }

    @Test("A state machine that hangs or has halted does not hold back the metrics of its node")
    func hanging() async throws {
        let machine = Sum()
        let raft = try await start(machine)
        async let proposal = raft.propose(-2)
        for await _ in machine.hanging.stream { break }
        for _ in 0..<3 { #expect(await raft.metrics().stateMachine == []) }
        let waiting = await raft.status().queues.machine
        #expect(await raft.metrics().stateMachine == [])
        #expect(await raft.status().queues.machine == waiting)
        machine.gate.signal()
        #expect(try await proposal == -2)
        _ = try await raft.propose(1)
        #expect(await raft.metrics().stateMachine.map(\.value) == [-1, 2])
        await #expect(throws: RaftError.self) { try await raft.propose(0) }
        #expect(await raft.metrics().stateMachine == [])
        await raft.shutdown()
    }

    @Test("A wrong or repeated name does not spoil the report")
    func names() async throws {
        let raft = try await start(Sum())
        var metrics = await raft.metrics()
        await raft.shutdown()
        metrics.stateMachine = ["9 lives", "a.b", "a_b", "raft_term", ""].map {
            StateMachineMetric($0, 0.5, meaning: "Wrong")
        }
        let lines = PrometheusText.render(metrics).split(separator: "\n").filter { $0.hasSuffix(" 0.5") }
        #expect(lines == ["_9_lives 0.5", "a_b 0.5", "_ 0.5"])
    }
}
