import RaftCore
import RaftTesting
import Testing

@Suite("The conformance suite of state machines with timers")
struct BrokenTimerTests {
    enum Fault: CaseIterable { case staysDue, trustsTheTimer, losesTheDeadline }

    /// Command N holds something for N seconds. Command 0 is the timer's.
    struct Hold: StateMachine {
        let fault: Fault?
        var deadline: Duration?

        var nextTimer: CommandTimer<Int>? { deadline.map { CommandTimer(at: $0, 0) } }

        mutating func apply(_ seconds: Int, at entry: EntryPosition) {
            let now = entry.time
            if seconds > 0 {
                deadline = now + .seconds(seconds)
            } else if fault == .trustsTheTimer || fault != .staysDue && deadline ?? now <= now {
                deadline = nil
            }
        }

        struct View: SnapshotView {
            let deadline: Duration?
            func write(to sink: SnapshotSink) throws { try sink.encode(deadline) }
        }

        func snapshot() -> (any SnapshotView)? { View(deadline: fault == .losesTheDeadline ? nil : deadline) }

        mutating func restore(from source: SnapshotSource) throws { deadline = try source.decode() }
    }

    /// The property that each mistake breaks.
    static let properties: [ConformanceProperty] = [.timersMoveOn, .timersRepeated, .equalTimers]

    @Test(
        "Each mistake with a timer breaks its property (K3, K4)",
        arguments: zip(Fault.allCases, properties.map(\.name)))
    func found(fault: Fault, property: String) async throws {
        func check(_ fault: Fault?) async throws {
            var options = StateMachineConformanceOptions()
            options.runs = 1
            options.commands = 100
            let suite = StateMachineConformance(
                options: options, make: { Hold(fault: fault) }, command: { 1 + $0.index(below: 9) },
                state: { $0.deadline })
            try await suite.check(only: [property]).requireConformance()
        }
        try await check(nil)
        await #expect(throws: (any Error).self) { try await check(fault) }
    }

    @Test("A state machine gets the time in a test cluster without asking for it (K3)")
    func timeInTestCluster() async throws {
        struct Stopwatch: StateMachine {
            func apply(_ command: Int, at entry: EntryPosition) -> Int64 { entry.time.components.seconds }
        }
        let cluster = TestCluster(Stopwatch())
        cluster.advance(by: .seconds(5))
        #expect(try await cluster.propose(0) == 5)
    }
}
