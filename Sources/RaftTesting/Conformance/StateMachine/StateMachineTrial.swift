import RaftCore
import RaftMembership

/// One check of a state machine with one history of commands.
struct StateMachineTrial<Machine: StateMachine> {
    /// A command with its position in the log.
    struct Step: CustomStringConvertible {
        var entry: EntryPosition
        var command: Machine.Command
        var isTimer = false

        var description: String { "\(command)" }
    }

    let suite: StateMachineConformance<Machine>
    let property: ConformanceProperty
    /// The commands that are used, by their numbers in the history that the seed gives.
    let positions: [Int]
    private let seed: UInt64
    /// For choices other than the commands.
    var random: SeededRandom

    init(
        _ suite: StateMachineConformance<Machine>, _ property: ConformanceProperty, seed: UInt64, positions: [Int]
    ) {
        self.suite = suite
        self.property = property
        self.positions = positions
        self.seed = seed
        random = SeededRandom(seed: seed)
    }

    /// Makes the commands of the history. Each call makes new ones, so that sets in them have another order.
    func commands() -> [Machine.Command] {
        var random = SeededRandom(seed: seed)
        let all = (0..<suite.options.commands).map { _ in suite.command(&random) }
        return positions.map { all[$0] }
    }

    /// Makes the commands that can be encoded. Others are rejected before they reach the log.
    func loggedCommands() -> [Machine.Command] { commands().filter { (try? Machine.encoded($0)) != nil } }

    /// Makes the commands with their positions. A command has the same one on every state machine that applies it.
    func steps() -> [Step] {
        zip(positions, commands()).map { number, command in
            Step(entry: EntryPosition.ofCommand(number, version: Machine.version), command: command)
        }
    }

    /// Makes the steps whose commands can be encoded.
    func loggedSteps() -> [Step] { steps().filter { (try? Machine.encoded($0.command)) != nil } }

    /// - Parameter history: the operations that lead to the failure; nil for applying the commands.
    func failure(_ message: String, history: [String]? = nil) -> ConformanceFailure {
        ConformanceFailure(property, message, history: history ?? commands().map { "apply \($0)" })
    }

    /// Applies a command and returns a refusal as a value.
    @discardableResult
    func apply(_ step: Step, to machine: inout Machine) throws -> Machine.Outcome {
        do {
            return try machine.outcome(of: step.command, at: step.entry)
        } catch {
            throw failure(
                "\(step) threw an error that halts a node: \(error); to refuse the command, throw CommandRefused, "
                    + "or declare a Codable error type in the `throws` of `apply`")
        }
    }

    /// Makes a state machine that has applied `steps`.
    func machine(after steps: some Sequence<Step>) throws -> Machine {
        var machine = suite.make()
        for step in steps { _ = try apply(step, to: &machine) }
        return machine
    }

    /// Returns the bytes of the answer to an encoded query, or the text of the error.
    func answer(to query: [UInt8], from machine: Machine) -> Result<[UInt8], ErrorText> {
        Result {
            var answer: [UInt8] = []
            try query.withUnsafeBytes { _ = try machine._answer(encoded: $0, into: &answer, unlessSlow: false) }
            return answer
        }.mapError { ErrorText("\($0)") }
    }

    /// Returns the encoded queries.
    /// - Throws: `CheckSkipped` if there are none.
    func queries() throws -> [[UInt8]] {
        if Machine.Query.self == Never.self { throw CheckSkipped("the state machine answers no queries") }
        if suite.queries.isEmpty { throw CheckSkipped("the suite was given no queries") }
        return suite.queries
    }
}

extension EntryPosition {
    /// Returns the position of the command with this number in a history, counted from zero.
    static func ofCommand(_ number: Int, version: Int) -> EntryPosition {
        EntryPosition(index: LogIndex(UInt64(2 * number + 2)), version: version)
    }

    /// Returns the position before a command, which is free for an entry without one.
    static func beforeCommand(_ number: Int, version: Int) -> EntryPosition {
        EntryPosition(index: LogIndex(UInt64(2 * number + 1)), version: version)
    }
}

/// The text of an error, so that two errors can be compared.
struct ErrorText: Error, Hashable {
    let text: String
    init(_ text: String) { self.text = text }
}
