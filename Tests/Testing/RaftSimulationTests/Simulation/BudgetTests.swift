import RaftCore
import TestHelpers
import Testing

@testable import RaftSimulation

/// Tests data loss that is too much for a cluster (M10).
@Suite("More corruption than a cluster tolerates", .slow)
struct BudgetTests {
    /// Simulates three voters and two learners. The disks of these nodes, by index, are emptied one after the other.
    private func run(emptying nodes: [Int]) throws -> SimulationReport {
        var options = ClusterOptions()
        options.nodes = 5
        options.learners = 2
        var plan = SimulationPlan(seed: 1, options: options)
        plan.isOverBudget = true
        plan.faults = nodes.enumerated().map { position, node in
            PlannedFault(
                number: position, at: 2_000_000_000 + UInt64(position), kind: .wipe, node: node, other: 0,
                span: 1_000_000_000, salt: 0)
        }
        plan.end = 10_000_000_000
        return try Simulation(plan, workload: RegisterWorkload(keys: 2), requirements: .short).run()
    }

    @Test("If the remaining nodes are a quorum of the voters, they converge and serve, however few they are")
    func enoughLeft() throws {
        let report = try run(emptying: [0, 3, 4])
        #expect(report.coverage[.healthKept] == 1)
        #expect(report.coverage[.newIncarnation] >= 3)
    }

    @Test("If the remaining nodes are not a quorum, they violate no property, and their calls end")
    func tooFewLeft() throws {
        let report = try run(emptying: [0, 1])
        #expect(report.counts[PhaseException.lostQuorum.rawValue] == 2, "in phases 2 and 3")
        #expect(report.coverage[.newIncarnation] >= 2)
    }
}
