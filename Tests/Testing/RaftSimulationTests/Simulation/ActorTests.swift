import RaftCore
import RaftSimulation
import RaftTesting
import TestHelpers
import Testing

@Suite("A workload can have actors with timers, clocks and streams")
struct ActorTests {
    struct Counter: StateMachine, Codable {
        var total = 0

        mutating func apply(_ amount: Int, at entry: EntryPosition) throws -> Int {
            guard amount > 0 else { throw CommandRefused("not positive") }
            total += amount
            return total
        }

        func answer(_ question: Bool) -> Int { total }
    }

    /// A workload whose clients add 1 or are refused, and whose actors do what a test says.
    struct Counting: Workload {
        var begin: (SimulatedWorld<Counter>) -> Void
        var end: ([WorkloadRecord<Int, Int>]) -> Void = { _ in }

        func makeMachine() -> Counter { Counter() }
        func start(in world: SimulatedWorld<Counter>) { begin(world) }
        func nextOperation(of client: Int, using random: inout SeededRandom) -> Int { random.pick([1, 1, -1]) }
        func command(for amount: Int) -> Int? { amount }
        func answer(to amount: Int, output: Int) -> Int { output }
        func answer(to amount: Int, refusal: RaftError) -> Int? { -1 }
        func answer(to amount: Int, reading machine: Counter) -> Int { machine.total }
        func check(_ history: [WorkloadRecord<Int, Int>]) { end(history) }
    }

    private func run(_ workload: Counting, seconds: UInt64 = 1) throws -> SimulationReport {
        var plan = SimulationPlan(seed: 3, options: ClusterOptions())
        plan.clients = 1
        plan.thinkTime = 0...500_000_000
        plan.end = seconds * 1_000_000_000
        return try Simulation(plan, workload: workload, requirements: .short).run()
    }

    @Test("A stream goes on at other nodes and ends with the last state, which has the commands of actors too", .slow)
    func stream() throws {
        var applied = [0]
        var streamed = [0]
        var own = 0
        let workload = Counting { world in
            world.observeCommands { applied.append($0.machine.total) }
            let actor = world.makeActor()
            _ = actor.stream(true) { streamed.append((try? $0.get()) ?? -1) }
            func propose() {
                actor.propose(1000) { result in
                    if case .success = result { own += 1 }
                    if !world.isEnding { actor.after(.milliseconds(200), propose) }
                }
            }
            propose()
        } end: { history in
            #expect(history.contains { $0.answer == -1 })
        }
        #expect(try run(workload, seconds: 25).counts["streams resumed", default: 0] > 0)
        #expect(streamed == streamed.sorted() && streamed.last == applied.max())
        #expect(own > 0 && streamed[streamed.count - 1] >= 1000 * own)
    }

    @Test("A timer runs by its actor's clock, and waits while the actor is frozen")
    func timers() throws {
        var times: [Duration] = []
        _ = try run(
            Counting { world in
                let slow = world.makeActor(clockRate: 500...500)
                let frozen = world.makeActor()
                let start = world.fastestClock
                slow.after(.milliseconds(10)) { times.append(world.fastestClock - start) }
                frozen.freeze(for: .seconds(1))
                frozen.after(.zero) { times.append(.nanoseconds(world.now)) }
            })
        #expect(times.map { Int($0 / .milliseconds(1)) } == [20, 1000])
    }

    @Test("A workload can end the run with a property of its own, also in its last check", arguments: [false, true])
    func failure(isLate: Bool) {
        var world: SimulatedWorld<Counter>?
        let workload = Counting {
            world = $0
            if !isLate { $0.fail("own", "it is broken") }
        } end: { _ in
            world?.fail("own", "it is broken")
        }
        #expect(#expect(throws: SimulationFailure.self) { try run(workload) }?.property == "own")
    }
}
