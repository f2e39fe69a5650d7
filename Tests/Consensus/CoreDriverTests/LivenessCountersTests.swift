import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Tests the counters while the test runs the queues. A part hangs if its queue does not run.
@Suite("Liveness counters")
struct LivenessCountersTests {
    private struct Counts: Equatable {
        var driver: UInt64
        var storage: UInt64
        var machine: UInt64

        init(_ liveness: LivenessCounters, driver: UInt64 = 0, storage: UInt64 = 0, machine: UInt64 = 0) {
            self.driver = liveness.driver + driver
            self.storage = liveness.storage + storage
            self.machine = liveness.machine + machine
        }
    }

    @Test("All parts of an idle node answer each ping", arguments: [true, false])
    func idle(_ isInline: Bool) throws {
        let bench = try DriverBench(isInline: isInline)
        bench.lead()
        let expected = Counts(bench.driver.host.liveness, driver: 2, storage: 2, machine: 2)
        for _ in 1...2 {
            bench.driver.mailbox.post(.beat)
            bench.settle()
        }
        #expect(Counts(bench.driver.host.liveness) == expected)
    }

    @Test("Only the part that hangs does not answer")
    func hanging() throws {
        let bench = try DriverBench(isInline: false)
        bench.lead()
        let liveness = bench.driver.host.liveness
        var expected = Counts(liveness)
        bench.driver.mailbox.post(.beat)
        #expect(Counts(liveness) == expected)
        bench.environment.driver.run()
        expected.driver += 1
        #expect(Counts(liveness) == expected)
        bench.environment.machine.run()
        expected.machine += 1
        #expect(Counts(liveness) == expected)
        bench.environment.storage.run()
        expected.storage += 1
        #expect(Counts(liveness) == expected)
    }

    @Test("A busy part counts its work, even if the ping still waits")
    func busy() throws {
        let bench = try DriverBench(isInline: false)
        bench.lead()
        let before = Counts(bench.driver.host.liveness)
        bench.propose(1, 2, 3)
        bench.settle()
        let after = Counts(bench.driver.host.liveness)
        #expect(bench.proposals.values == [1, 2, 3])
        #expect(after.driver == before.driver && after.storage > before.storage)
        #expect(after.machine == before.machine + 3)
    }

    @Test("A stopped node accepts pings, and answers none")
    func ended() throws {
        let bench = try DriverBench()
        #expect(bench.stop())
        let before = Counts(bench.driver.host.liveness)
        bench.driver.mailbox.post(.beat)
        bench.settle()
        #expect(Counts(bench.driver.host.liveness) == before)
    }
}
