@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import RaftTracing
import Synchronization
import Testing

@Suite("Timers of a state machine")
struct TimerTests {
    final class Rings: Sendable {
        /// The log's time of each command of the timer.
        let times = Mutex<[Duration]>([])
        var all: [Duration] { times.withLock { $0 } }
    }

    /// Command N sets the timer to ring after N seconds. The timer's own command is 0.
    struct Alarm: StateMachine {
        let rings = Rings()
        var isInline = true
        /// Whether the timer's command leaves the deadline as it is, up to 200 times.
        var isStuck = false
        var deadline: Duration?

        var nextTimer: CommandTimer<UInt8>? { deadline.map { CommandTimer(at: $0, 0) } }

        mutating func apply(_ seconds: UInt8, at entry: EntryPosition) -> Int {
            let now = entry.time
            if seconds == 0 { rings.times.withLock { $0.append(now) } }
            if seconds > 0 {
                deadline = now + .seconds(seconds)
            } else if !isStuck || rings.all.count > 200 {
                deadline = nil
            }
            return Int(now.nanoseconds)
        }

        static func encodeCommand(_ command: UInt8, into bytes: inout [UInt8]) { bytes.append(command) }
        static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> UInt8 { bytes[0] }
    }

    /// Lets time pass, and returns the number of times that the driver's alarm rang, which is at most 1,000.
    @discardableResult
    private static func pass(_ bench: DriverBench, milliseconds: UInt64) -> Int {
        let end = bench.environment.now() + milliseconds * 1_000_000
        var count = 0
        while count < 1000, let alarm = bench.environment.driver.alarm, alarm <= end {
            bench.ring()
            bench.settle()
            count += 1
        }
        return count
    }

    @Test("A leader proposes the command once, exactly at the deadline (K4)", arguments: [true, false])
    func due(isInline: Bool) throws {
        let alarm = Alarm(isInline: isInline)
        let bench = try DriverBench(machine: alarm)
        bench.lead()
        bench.propose(3)
        bench.settle()
        let set = try #require(bench.proposals.values.first)
        let last = bench.engine.log.last.index
        Self.pass(bench, milliseconds: 10_000)
        #expect(alarm.rings.all == [.nanoseconds(set) + .seconds(3)])
        #expect(bench.engine.log.hasOnlyPulses(after: last.next, through: bench.engine.log.last.index))
    }

    @Test("A timer that is not due, and 1,000 idle readers of outputs, cost no wake-up and no write (K4)")
    func idle() throws {
        func cost(of machine: any StateMachine, readers: Int) throws -> [Int] {
            let bench = try DriverBench(machine: machine)
            let feed = try #require(bench.driver.applyQueue.outputs as? OutputFeed<Int>)
            let outputs = (0..<readers).map { _ in feed.subscribe() }
            bench.lead()
            bench.propose(200)
            bench.settle()
            return withExtendedLifetime(outputs) {
                [Self.pass(bench, milliseconds: 10_000), bench.storage.commits.count]
            }
        }
        #expect(try cost(of: Alarm(), readers: 1000) == cost(of: ListMachine(isInline: true), readers: 0))
    }

    @Test("Only one command of a timer is on its way at a time, and a follower proposes none (K4)")
    func oneAtATime() throws {
        let alarm = Alarm(deadline: .milliseconds(10))
        let bench = try DriverBench(TestEngine.three, machine: alarm)
        bench.lead()
        let last = bench.engine.log.last.index
        // No peer answers, so the leader steps down.
        Self.pass(bench, milliseconds: 5000)
        #expect(bench.engine.role != .leader)
        #expect(bench.engine.log.last.index == last.next && alarm.rings.all.isEmpty)
    }

    /// K4: a timer whose commands do not change its deadline is slowed down, and reported once.
    static func slowsDown(_ options: RaftOptions) throws -> Bool {
        let alarm = Alarm(isStuck: true)
        let sink = MemorySink()
        let bench = try DriverBench(options: options, tracer: RaftTracer(sink: sink, level: .warning), machine: alarm)
        bench.lead()
        bench.propose(1)
        bench.settle()
        pass(bench, milliseconds: 4500)
        return (101...104).contains(alarm.rings.all.count) && sink.events.map(\.kind) == [.timerStuck]
    }
}
