@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Rule R4: after a read was executed, the driver checks again whether its result is still valid.
@Suite("The second check of a read")
struct ReadGateTests {
    /// Returns a leader with a lease, whose state machine has its own queue.
    static func leader() throws -> DriverBench {
        let bench = try DriverBench(TestEngine.three, isInline: false)
        bench.lead()
        confirm(bench, promise: 1_000_000_000)
        return bench
    }

    static func confirm(_ bench: DriverBench, promise: UInt64) {
        let progress = bench.engine.progress[1]
        bench.receive(
            .heartbeatReply(
                HeartbeatReply(
                    term: bench.engine.term, attempt: progress.attempt, round: bench.engine.reads.round, hasMatch: true,
                    accepted: progress.matchIndex, matched: progress.matchIndex, promise: promise)))
        bench.settle()
    }

    @Test("A lease read is answered without a round while the lease is valid (R4)")
    func leased() throws {
        let bench = try Self.leader()
        _ = bench.transport.drainMessages()
        bench.read(.lease)
        bench.settle()
        #expect(bench.reads.values.count == 1 && bench.transport.drainMessages().isEmpty)
    }

    @Test("If the lease ends while a read is executed, the leader asks a quorum (R4)")
    func ended() throws {
        let bench = try Self.leader()
        bench.read(.lease)
        bench.environment.driver.run()
        // The lease ends before the state machine executes the read.
        bench.environment.set(bench.environment.now() + 1_000_000_000)
        _ = bench.transport.drainMessages()
        bench.settle()
        #expect(bench.reads.results.isEmpty)
        let rounds = bench.transport.drainMessages().compactMap { message -> UInt64? in
            if case .heartbeat(let beat) = message { beat.round } else { nil }
        }
        #expect(!rounds.isEmpty)
        Self.confirm(bench, promise: 0)
        #expect(bench.reads.values.count == 1)
    }

    @Test("A stale read that waits too long fails with the age of the data (R7)")
    func tooOld() throws {
        let bench = try Self.leader()
        bench.read(.stale(atMost: 500_000_000))
        bench.environment.driver.run()
        bench.environment.set(bench.environment.now() + 600_000_000)
        bench.settle()
        #expect(bench.reads.errors.map(\.code) == [.tooStale])
        #expect(bench.reads.errors.first?.message.contains("600 ms ago") == true)
    }

    @Test("A read that is executed while the node stops also ends (R3)")
    func stopped() throws {
        let bench = try Self.leader()
        bench.read(.lease)
        bench.environment.driver.run()
        bench.environment.set(bench.environment.now() + 1_000_000_000)
        #expect(bench.stop())
        #expect(bench.reads.results.count == 1)
    }
}
