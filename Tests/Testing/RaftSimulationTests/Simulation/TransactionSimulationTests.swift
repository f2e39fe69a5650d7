import RaftProof
import RaftSimulation
import TestHelpers
import Testing

/// A few short runs. `make prove` runs more with `raft-check simulate --workload transactions`.
@Suite("Transactions in the simulator")
struct TransactionSimulationTests {
    private func run(seed: UInt64, checksBase: Bool) throws -> SimulationReport {
        var plan = SimulationPlan(seed: seed, options: ClusterOptions())
        plan.clients = 2
        plan.leaseReaders = 0
        plan.thinkTime = 0...150_000_000
        plan.end = 10_000_000_000
        return try Simulation(plan, workload: TransactionWorkload(checksBase: checksBase)).run()
    }

    @Test("Transactions are strictly serializable under faults, and a holder of the lock never conflicts (P11)")
    func faults() throws {
        let situations = TransactionWorkload.Situation.allCases.filter { isProving || $0 != .leadershipLostWithLock }
        var missing = Set(situations.map(\.rawValue))
        for seed: UInt64 in 1...20 where !missing.isEmpty {
            missing.subtract(try run(seed: seed, checksBase: true).counts.keys)
        }
        #expect(missing.isEmpty)
    }

    @Test("Without the check of the base, transactions are not serializable (P11)")
    func withoutBase() {
        let failure = #expect(throws: SimulationFailure.self) {
            for seed: UInt64 in 1...20 { _ = try run(seed: seed, checksBase: false) }
        }
        #expect(failure?.property == "serializability")
    }
}
