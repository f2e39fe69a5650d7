import RaftSimulation
import TestHelpers
import Testing

/// The guide "Simulating a state machine and a storage of your own".
@Suite("The article about simulating")
struct SimulatingArticleTests {
    @Test("Its examples run", .slow)
    func examples() throws {
        let plan = SimulationPlan(seed: 1)
        let simulation = try Simulation(plan, workload: RegisterWorkload(keys: 2), requirements: .short)
        let report = try simulation.run()  // or throws `SimulationFailure`: property, what was seen, the seed
        #expect(report.completedOperations >= 100)

        let onLogFiles = try Simulation(
            plan, workload: RegisterWorkload(keys: 2), requirements: .short,
            storage: { _, files in try LogFile(on: files) })
        #expect(try onLogFiles.run().completedOperations >= 100)
    }
}
