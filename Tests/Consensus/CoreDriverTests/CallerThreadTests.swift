@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Synchronization
import Testing

@Suite("Batches of tasks, and the threads of a state machine")
struct CallerThreadTests {
    /// The clock on which commands take their time.
    private final class Clock: Sendable {
        let environment = Mutex<ManualEnvironment?>(nil)
        /// Work that another thread does during the next command.
        let beforeCommand = Mutex<(@Sendable () -> Void)?>(nil)
    }

    /// A state machine whose command is its duration in milliseconds.
    private struct Worker: StateMachine {
        let clock: Clock
        var count = 0

        mutating func apply(_ milliseconds: UInt8, at entry: EntryPosition) -> Int {
            clock.environment.withLock { $0.map { $0.set($0.now() + UInt64(milliseconds) * 1_000_000) } }
            clock.beforeCommand.withLock { $0.take() }?()
            count += 1
            return count
        }

        static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> UInt8 { bytes[0] }
    }

    private let clock = Clock()
    private let bench: DriverBench
    private var environment: ManualEnvironment { bench.environment }

    /// Starts a single voter whose state machine has been quick.
    init() throws {
        bench = try DriverBench(commitsInstantly: true, machine: Worker(clock: clock))
        clock.environment.withLock { [bench] in $0 = bench.environment }
        bench.lead()
        post(0)
        bench.settle()
        try #require(bench.proposals.values == [1])
    }

    private func post(_ command: UInt8, times: Int = 1, by caller: Caller = .task) {
        for _ in 0..<times {
            let proposal = CallbackProposal<Int>(payload: [command]) { [proposals = bench.proposals] result in
                proposals.append(result.map(\.output))
            }
            bench.driver.mailbox.post(proposal: proposal, by: caller)
        }
    }

    /// Completes a batch of tasks, and returns before the job behind them has run.
    private func resume(tasks: Int) {
        post(0, times: tasks)
        environment.driver.run()
        environment.pool.runNext()
        environment.driver.run()
    }

    /// Runs the driver, and returns the number of entries that it has appended.
    private func append() -> Int {
        let before = bench.engine.log.last.index
        environment.driver.run()
        return bench.engine.log.last.index - before
    }

    /// Runs one command, and returns whether it was applied without the state machine's own queue.
    private func isAppliedInPool(_ command: UInt8) -> Bool {
        let before = bench.proposals.values.count
        post(command)
        environment.driver.run()
        environment.pool.run()
        defer { bench.settle() }
        return bench.proposals.values.count > before
    }

    // MARK: Gathering

    @Test("A lone caller does not wait for others (P12)")
    func loneCaller() {
        resume(tasks: 1)
        post(0)
        #expect(append() == 1)
    }

    @Test("Tasks that were resumed together make one batch again (P12)")
    func oneBatch() {
        resume(tasks: 8)
        post(0, times: 7)
        #expect(append() == 0)
        post(0)
        #expect(append() == 8)
    }

    @Test("Half of many tasks make a batch (P12)")
    func halves() {
        resume(tasks: 64)
        post(0, times: 31)
        #expect(append() == 0)
        post(0)
        #expect(append() == 32)
    }

    @Test("A call does not wait for tasks that have had their turn (P12)")
    func absentTasks() {
        resume(tasks: 8)
        post(0, times: 3)
        environment.pool.run()
        #expect(append() == 3)
    }

    @Test("A pool without a free thread delays a call only until the deadline (P12)")
    func busyPool() {
        resume(tasks: 8)
        post(0)
        let (before, start) = (bench.engine.log.last.index, environment.now())
        #expect(environment.driver.alarm == start + Gathering.timeout)
        bench.ring()
        #expect(bench.engine.log.last.index == before.next)
    }

    @Test("The call of a server never waits, and overtakes no earlier one (P12, W14)")
    func otherCaller() {
        resume(tasks: 8)
        post(0, times: 2)
        post(0, by: .other)
        #expect(append() == 3)
        bench.settle()
        #expect(bench.proposals.values == Array(1...12))
    }

    @Test("A request for the write lock overtakes no command that is gathered (P12, W13)")
    func writeLock() {
        resume(tasks: 8)
        post(0, times: 2)
        let ticket = WriteLockTicket(
            WriteLockOptions(), clock: bench.environment.readClock, wake: {}, completion: { _ in })
        bench.driver.mailbox.post(.writeLock(.requested(ticket)))
        #expect(append() == 2)
        ticket.release()
    }

    @Test("Submitted commands make one batch (P12)")
    func pipeline() {
        post(0, times: 100, by: .pipeline)
        #expect(append() == 0)
        environment.pool.run()
        #expect(append() == 100)
    }

    @Test("A shutdown completes the calls that are gathered (P12, W1)")
    func shutdown() {
        resume(tasks: 8)
        post(0, times: 2)
        #expect(bench.stop())
        #expect(bench.proposals.errors.map(\.outcome) == [.rejected, .rejected])
    }

    // MARK: Threads

    @Test("A quick state machine runs in the pool, and never on the driver's queue (P6, P13)")
    func quick() {
        post(0)
        environment.driver.run()
        #expect(bench.proposals.values == [1] && environment.machine.isIdle)
        environment.pool.run()
        #expect(bench.proposals.values == [1, 2])
    }

    @Test("The commands of a server run on the state machine's own queue (P13)")
    func server() {
        post(0, by: .other)
        environment.driver.run()
        #expect(environment.pool.isIdle && !environment.machine.isIdle)
    }

    @Test("A slow command holds a thread of the pool once, and leaves its batch to the own queue (P13)")
    func slowCommand() {
        post(50, times: 3)
        environment.driver.run()
        environment.pool.run()
        #expect(bench.proposals.values == [1, 2])
        bench.settle()
        #expect(bench.proposals.values == [1, 2, 3, 4])
        environment.pool.run()
        #expect(!isAppliedInPool(0))
    }

    @Test("A shutdown applies the rest of a batch that has left the pool (P13, W1)")
    func shutdownDuringSlowBatch() {
        post(50, times: 3)
        environment.driver.run()
        let applier = bench.driver.applyQueue.applier
        clock.beforeCommand.withLock { $0 = { applier.submit(.finish(savesCheckpoint: false) {}) } }
        environment.pool.run()
        environment.machine.run()
        #expect(bench.proposals.values == [1, 2, 3, 4])
    }

    @Test("The time slice in the pool is for all batches that wait (P13)")
    func severalBatches() {
        for _ in 0..<5 {
            post(4)
            environment.driver.run()
        }
        environment.pool.run()
        #expect(bench.proposals.values == [1, 2, 3, 4])
    }

    @Test("Commands of some milliseconds leave the pool, and quick ones return to it (P13)")
    func mediumCommands() {
        #expect((0..<5).map { _ in isAppliedInPool(4) } == [true, true, true, false, false])
        #expect((0..<200).map { _ in isAppliedInPool(0) }.last == true)
    }

    @Test("The state machine returns to its own queue if the pool has no free thread (P13)")
    func noThread() {
        post(0)
        environment.driver.run()
        bench.ring()
        bench.settle()
        #expect(bench.proposals.values == [1, 2])
        environment.pool.run()
        #expect(bench.proposals.values == [1, 2])
    }

    // MARK: Entries that nobody waits for

    private func makeBusyFollower(entries: Int) throws -> DriverBench {
        let follower = try DriverBench(TestEngine.three, commitsInstantly: true, isInline: false)
        for number in 0...entries {
            // The first request also commits the configuration, so it gets an interval of its own.
            if number == 1 {
                follower.environment.set(follower.environment.now() + PassThrottle.interval)
            }
            let previous = follower.engine.log.last
            var builder = EntryBatchBuilder(firstIndex: previous.index.next)
            builder.append(.command, term: 1, payload: [7])
            let request = AppendEntries(
                term: 1, attempt: 1, sequence: .init(previous.index.rawValue), previous: previous,
                leaderCommit: previous.index.next, entries: builder.finish())
            follower.receive(.appendEntries(request))
            follower.settle()
        }
        return follower
    }

    @Test("A busy follower applies its entries once in an interval (P13)")
    func throttle() throws {
        let follower = try makeBusyFollower(entries: 20)
        #expect(follower.engine.commitIndex - follower.engine.appliedIndex == 20 - PassThrottle.burst)
        #expect(follower.environment.driver.alarm == follower.environment.now() + PassThrottle.interval)
        follower.ring()
        follower.settle()
        #expect(follower.engine.appliedIndex == follower.engine.commitIndex)
    }

    @Test("A read on a busy follower sees all committed entries (P13, R8)")
    func readFlushes() throws {
        let follower = try makeBusyFollower(entries: 20)
        follower.read(.anyAge)
        follower.settle()
        #expect(follower.reads.values.map(\.commands.count) == [21])
    }
}
