import NIOCore
import NIOPosix
import RaftCore
import RaftTransportUnix
import Synchronization
import TestHelpers
import Testing

@Suite("The runtime environment on an event loop")
struct EnvironmentTests {
    final class ClosureJob: Job {
        private let body: @Sendable () -> Void
        init(_ body: @escaping @Sendable () -> Void) { self.body = body }
        func run() { body() }
    }

    @Test("Jobs run on the loop and in order, whichever thread schedules them")
    func order() async throws {
        let environment = EventLoopEnvironment()
        let seen = Mutex<[Int]>([])
        let serialQueue = environment.driverQueue
        for number in 0..<100 {
            serialQueue.schedule(
                ClosureJob {
                    #expect(environment.eventLoop.inEventLoop)
                    seen.withLock { $0.append(number) }
                    if number == 99 { serialQueue.schedule(ClosureJob { seen.withLock { $0.append(100) } }) }
                })
        }
        #expect(await eventually { seen.withLock { $0 } == Array(0...100) })
        serialQueue.stop()
        serialQueue.stop()
        serialQueue.schedule(ClosureJob { Issue.record("a stopped queue ran a job") })
    }

    @Test("An alarm fires once and not early; a new one replaces it, and the distant future cancels it")
    func alarms() async throws {
        let environment = EventLoopEnvironment()
        let serialQueue = environment.driverQueue
        let fired = Mutex<[String: Int]>([:])
        let alarm: @Sendable (String, Instant) -> ClosureJob = { name, earliest in
            ClosureJob {
                #expect(environment.now() >= earliest, "\(name) fired early")
                fired.withLock { $0[name, default: 0] += 1 }
            }
        }
        // This runs on the event loop, so that no timer fires between two of these calls.
        try await environment.eventLoop.submit {
            let now = environment.now()
            let later = now + 30_000_000
            let postponed = alarm("postponed", later)
            serialQueue.schedule(postponed, at: now)
            serialQueue.schedule(postponed, at: later)
            let advanced = alarm("advanced", now)
            serialQueue.schedule(advanced, at: now + 3_600_000_000_000)
            serialQueue.schedule(advanced, at: now + 1_000_000)
            let cancelled = alarm("cancelled", .distantFuture)
            serialQueue.schedule(cancelled, at: now)
            serialQueue.schedule(cancelled, at: .distantFuture)
            let overdue = alarm("overdue", .origin)
            serialQueue.schedule(overdue, at: .origin)
            let last = alarm("last", now + 60_000_000)
            serialQueue.schedule(last, at: now + 60_000_000)
        }.get()
        #expect(await eventually { fired.withLock { $0["last"] } == 1 })
        #expect(fired.withLock { $0 } == ["postponed": 1, "advanced": 1, "overdue": 1, "last": 1])
        serialQueue.stop()
    }

    @Test("Disks and state machines have their own threads, and a given event loop stays open")
    func serialQueues() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let environment = EventLoopEnvironment(eventLoop: group.next())
        let count = Atomic(0)
        for purpose in [QueuePurpose.storage, .machine] {
            let serialQueue = environment.makeQueue(for: purpose)
            serialQueue.schedule(
                ClosureJob {
                    #expect(!environment.eventLoop.inEventLoop)
                    count.wrappingAdd(1, ordering: .relaxed)
                })
            serialQueue.stop()
        }
        #expect(await eventually { count.load(ordering: .relaxed) == 2 })
        environment.driverQueue.stop()
        #expect(try await group.next().submit { 7 }.get() == 7)
        try await group.shutdownGracefully()
        #expect(environment.random() != environment.random())
    }
}
