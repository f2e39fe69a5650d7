import RaftCore
import RaftSimulation
import RaftTesting

/// The simulator's registers, where each command also sets a timer. With it, the simulator checks the log's time (rule
/// K3), and that timers run, but never before their deadlines (rule K4).
struct TimedRegisterWorkload: Workload {
    struct Machine: StateMachine {
        enum Command: Sendable {
            case register(RegisterMachine.Command)
            case ring(deadline: UInt64)
        }

        private(set) var registers = RegisterMachine()
        /// The deadlines in nanoseconds, the next one first.
        private var deadlines: [UInt64] = []
        /// Whether the command of a timer had a time before its deadline.
        private(set) var rangEarly = false

        var nextTimer: CommandTimer<Command>? {
            deadlines.first.map { CommandTimer(at: .nanoseconds($0), .ring(deadline: $0)) }
        }

        mutating func apply(_ command: Command, at entry: EntryPosition) -> Bool {
            let now = entry.time.nanoseconds
            switch command {
            case .register(let command):
                if deadlines.count < 4 {
                    deadlines = (deadlines + [now + entry.index.rawValue * 7919 % 1000 * 1_000_000]).sorted()
                }
                return registers.apply(command, at: entry)
            case .ring(let deadline):
                if now < deadline { rangEarly = true }
                deadlines.removeAll { $0 <= now }
                return false
            }
        }

        func snapshot() -> (any SnapshotView)? { View(machine: self) }

        private struct View: SnapshotView {
            let machine: Machine
            var hasReproducibleDigest: Bool { true }

            func write(to sink: SnapshotSink) throws {
                try sink.write(UInt8(machine.rangEarly ? 1 : 0))
                try sink.write(UInt8(machine.deadlines.count))
                for deadline in machine.deadlines { try sink.write(deadline) }
                try machine.registers.snapshot()?.write(to: sink)
            }
        }

        mutating func restore(from source: SnapshotSource) throws {
            rangEarly = try source.read(UInt8.self) == 1
            deadlines = try (0..<source.read(UInt8.self)).map { _ in try source.read(UInt64.self) }
            try registers.restore(from: source)
        }

        static func encodeCommand(_ command: Command, into bytes: inout [UInt8]) {
            switch command {
            case .register(let command): RegisterMachine.encodeCommand(command, into: &bytes)
            case .ring(let deadline): withUnsafeBytes(of: deadline) { bytes += $0 }
            }
        }

        static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> Command {
            if bytes.count == 8 { return .ring(deadline: bytes.loadUnaligned(as: UInt64.self)) }
            return .register(try RegisterMachine.decodeCommand(bytes))
        }
    }

    typealias Operation = RegisterWorkload.Operation
    typealias Answer = (register: RegisterWorkload.Answer, rangEarly: Bool)

    var registers: RegisterWorkload

    func makeMachine() -> Machine { Machine() }

    mutating func nextOperation(of client: Int, using random: inout SeededRandom) -> Operation {
        registers.nextOperation(of: client, using: &random)
    }

    func command(for operation: Operation) -> Machine.Command? {
        registers.command(for: operation).map { .register($0) }
    }

    func answer(to operation: Operation, output: Bool) -> Answer {
        (registers.answer(to: operation, output: output), false)
    }

    func answer(to operation: Operation, reading machine: Machine) -> Answer {
        (registers.answer(to: operation, reading: machine.registers), machine.rangEarly)
    }

    func check(_ history: [WorkloadRecord<Operation, Answer>]) throws {
        guard !history.contains(where: { $0.answer?.rangEarly == true }) else {
            throw CommandRefused("the command of a timer was proposed before its deadline (K4)")
        }
        try registers.check(history.map { $0.mapAnswer(\.register) })
    }
}
