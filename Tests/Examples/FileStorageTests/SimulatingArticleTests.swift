import RaftCore
import RaftSimulation
import RaftTesting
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

    /// A workload that never runs.
    private struct Unused<Machine: StateMachine>: Workload {
        let machine: Machine

        func makeMachine() -> Machine { machine }
        func nextOperation(of client: Int, using random: inout SeededRandom) -> Int { 0 }
        func command(for operation: Int) -> Machine.Command? { nil }
        func answer(to operation: Int, output: Machine.Output) -> Int { 0 }
        func answer(to operation: Int, reading machine: Machine) -> Int { 0 }
        func check(_ history: [WorkloadRecord<Int, Int>]) {}
    }

    @Test("A stored state machine is rejected with advice, also inside an AnyStateMachine")
    func storedMachine() {
        func rejection(of machine: some StateMachine) -> String? {
            #expect(throws: SimulationFailure.self) {
                try Simulation(SimulationPlan(seed: 1), workload: Unused(machine: machine))
            }?.what
        }
        let expected =
            "StoredList is a StoredStateMachine, whose files the simulator cannot crash: simulate a state machine in "
            + "memory with the same commands, and test the files with StoredStateMachineConformance"
        #expect(rejection(of: StoredList()) == expected)
        #expect(rejection(of: AnyStateMachine(StoredList())) == expected)
    }
}
