import RaftCore
import RaftSimulation
import RaftTesting

/// The simulator's registers with bytes as outputs, as a daemon's state machine has them. Remote clients then use the
/// daemon's entry into the node.
struct EncodedRegisterWorkload: Workload {
    struct Machine: StateMachine {
        private(set) var registers = RegisterMachine()

        mutating func apply(_ command: RegisterMachine.Command, at entry: EntryPosition) -> [UInt8] {
            [registers.apply(command, at: entry) ? 1 : 0]
        }

        func snapshot() -> (any SnapshotView)? { registers.snapshot() }

        mutating func restore(from source: SnapshotSource) throws { try registers.restore(from: source) }

        static func encodeCommand(_ command: RegisterMachine.Command, into bytes: inout [UInt8]) {
            RegisterMachine.encodeCommand(command, into: &bytes)
        }

        static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> RegisterMachine.Command {
            try RegisterMachine.decodeCommand(bytes)
        }
    }

    typealias Operation = RegisterWorkload.Operation
    typealias Answer = RegisterWorkload.Answer

    var registers: RegisterWorkload

    func makeMachine() -> Machine { Machine() }

    mutating func nextOperation(of client: Int, using random: inout SeededRandom) -> Operation {
        registers.nextOperation(of: client, using: &random)
    }

    func command(for operation: Operation) -> RegisterMachine.Command? { registers.command(for: operation) }

    func answer(to operation: Operation, output: [UInt8]) -> Answer {
        registers.answer(to: operation, output: output == [1])
    }

    func answer(to operation: Operation, reading machine: Machine) -> Answer {
        registers.answer(to: operation, reading: machine.registers)
    }

    func check(_ history: [WorkloadRecord<Operation, Answer>]) throws { try registers.check(history) }
}
