import RaftProof
import RaftSimulation
import RaftTesting
import TestHelpers
import Testing

@Suite("The state machines of the simulator")
struct SimulatorMachinesTests {
    @Test("The register state machine and the state machine of scenarios conform", .slow)
    func machinesOfTheSimulator() async throws {
        try await StateMachineConformance(
            make: { RegisterMachine() },
            command: { random in
                let key = UInt8(random.index(below: 5))
                let value = random.chance(200) ? nil : UInt64(random.index(below: 9))
                return random.chance(500)
                    ? .write(key: key, value: value)
                    : .compareAndSet(key: key, expected: value, new: UInt64(random.index(below: 9)))
            }, state: { $0.registers }
        ).check().requireConformance()
        try await StateMachineConformance(
            make: { ScenarioMachine() },
            command: { random in
                let key = "key \(random.index(below: 5))"
                let value = "\(random.index(below: 9))"
                switch random.index(below: 4) {
                case 0: return .get(key)
                case 1: return .delete(key)
                case 2: return .compareAndSet(key, expected: random.chance(300) ? nil : value, new: value)
                default: return .put(key, value)
                }
            }, state: { $0.values }
        ).check().requireConformance()
    }
}
