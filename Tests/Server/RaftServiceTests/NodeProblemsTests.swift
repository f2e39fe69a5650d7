import RaftFiles
import RaftMemory
import TestHelpers
import Testing

@testable import RaftService

@Suite("The problems of a node's plugins and memory", .timeLimit(.minutes(1)))
struct NodeProblemsTests {
    private struct Tank: StateMachine {
        var isInline = false
        var level = 0
        var limit: Int? = 100

        mutating func apply(_ level: Int, at entry: EntryPosition) -> Int { exchange(&self.level, with: level) }

        var metrics: [StateMachineMetric] {
            let problem = RaftProblem("the level is \(level)", advice: "drain it", severity: .critical)
            return [
                StateMachineMetric(
                    "tank_bytes", Double(level), meaning: "The level",
                    gauge: .init("level", limit: limit, isInMemory: true), problem: level > 100 ? problem : nil)
            ]
        }
    }

    private let sink = MemorySink()
    private var found = NodeProblems()

    private mutating func record(_ sample: NodeProblems.Sample, at second: Int = 0) {
        found.record(sample, at: .seconds(second), tracer: RaftTracer(sink: sink, level: .info))
    }

    @Test("A problem is logged once, also if its numbers change and it comes and goes")
    mutating func logged() {
        for second in 0...20 {
            record(.init(metrics: Tank(level: second.isMultiple(of: 2) ? 101 + second : 0).metrics), at: second)
        }
        record(.init(metrics: Tank().metrics), at: 29)
        #expect(found.problems.isEmpty && sink.events(of: .problemResolved).isEmpty)
        for second in [30, 31] { record(.init(metrics: Tank().metrics), at: second) }
        #expect(sink.events(of: .problemCritical).map(\.message) == ["the level is 101; drain it"])
        #expect(sink.events(of: .problemResolved).map(\.message) == ["no longer reported: the level is 121"])
    }

    @Test("The last answer of a busy state machine counts for ten seconds")
    mutating func busy() {
        record(.init(metrics: Tank(level: 101).metrics), at: 50)
        record(.init(), at: 59)
        #expect(found.problems.count == 1 && found.gauges.count == 1)
        record(.init(), at: 60)
        #expect(found.problems.isEmpty && found.gauges.isEmpty)
    }

    @Test("The report keeps the worst problems, and the report and the log are bounded")
    mutating func bounded() {
        let worst = RaftProblem(String(repeating: "x", count: 5000), advice: "act", severity: .critical)
        for round in 0..<50 {
            record(.init(gateways: (0..<9).map { RaftProblem("minor", advice: "\(round) \($0)") } + [worst]))
        }
        #expect(found.problems.map(\.message.count) == [1000, 5, 5, 5])
        #expect(sink.events(of: .problemWarning).count == 31)
    }

    @Test("Memory is a problem from nine tenths of any limit on")
    mutating func memory() {
        let cgroup = MemoryLimits.Usage(name: "its cgroup", used: 89, limit: 100)
        record(.init(memory: [cgroup]))
        #expect(found.problems.isEmpty)
        record(.init(memory: [cgroup, .init(name: "ulimit -d", used: 180, limit: 200)]))
        #expect(found.problems.map(\.message) == ["memory is near the limit of ulimit -d: 180B of 200B are used"])
    }

    @Test("The node warns once for each limit with which the state may outgrow the memory")
    mutating func growth() {
        record(.init(metrics: Tank(limit: nil).metrics))
        let steps: [(limit: Int?, warnings: Int)] = [(100, 0), (101, 1), (101, 1), (nil, 2)]
        for (limit, warnings) in steps {
            record(.init(metrics: Tank(limit: limit).metrics, memory: [.init(name: "ulimit -d", used: 1, limit: 200)]))
            record(.init())
            #expect(sink.events(of: .memoryInsufficient).count == warnings)
        }
    }

    @Test("A running node shows them in its report and its metrics", arguments: [false, true])
    func running(isInline: Bool) async throws {
        let raft = try await Raft.start(
            Tank(isInline: isInline), as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()),
            tracer: .silent)
        try await raft.bootstrap([1: "memory:1"])
        try await raft.wait(for: .role(.leader))
        let supervisor = SupervisorRunner(raft)
        let metrics = NodeMetrics(raft: raft, tracer: .silent, supervisor: supervisor)
        for (level, count) in [(101, 1), (7, 0)] {
            _ = try await raft.propose(level)
            #expect(
                try await eventually { try await supervisor.survey().own.gauges.first?.value == UInt64(level) })
            let problems = try await supervisor.survey().own.problems.filter { $0.source == .stateMachine }
            #expect(problems.count == count)
            let text = await metrics.texts.get()
            #expect(text.contains(#"raft_problems{source="stateMachine",severity="critical"} \#(count)"#))
        }
        supervisor.stop()
        await raft.shutdown()
    }
}
