import RaftCore
import RaftMembership

/// One check of a state machine with one history of commands.
struct StateMachineTrial<Machine: StateMachine> {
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

    /// - Parameter history: the operations that lead to the failure; nil for applying the commands.
    func failure(_ message: String, history: [String]? = nil) -> ConformanceFailure {
        ConformanceFailure(property, message, history: history ?? commands().map { "apply \($0)" })
    }

    /// Applies a command and returns a refusal as a value.
    func apply(_ command: Machine.Command, to machine: inout Machine) throws -> Machine.Outcome {
        guard Machine.usesTime || machine.nextTimer == nil else {
            throw failure("the state machine has a timer, which never runs: add `static let usesTime = true`")
        }
        do {
            return try machine.outcome(of: command)
        } catch {
            throw failure("\(command) threw an error other than CommandRefused: \(error)")
        }
    }

    /// Makes a state machine that has applied `commands`.
    func machine(after commands: some Sequence<Machine.Command>) throws -> Machine {
        var machine = suite.make()
        for command in commands { _ = try apply(command, to: &machine) }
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

/// The text of an error, so that two errors can be compared.
struct ErrorText: Error, Hashable {
    let text: String
    init(_ text: String) { self.text = text }
}
