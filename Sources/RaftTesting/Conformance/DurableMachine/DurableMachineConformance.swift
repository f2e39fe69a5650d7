public import RaftCore
import RaftPlatform

/// Tests the files of a durable state machine: restarts, and crashes between and during transactions.
///
/// ```swift
/// let suite = DurableMachineConformance(
///     open: { directory in try Till(at: directory) },
///     command: { random in Int.random(in: 1...9, using: &random) }, state: { $0.cents })
/// try await suite.check().requireConformance()
/// ```
///
/// ``StateMachineConformance`` tests everything else. Power failures and failed calls need a recorder: link
/// `RaftCrashRecorder` into the test, and set `options.recorder` to `.systemCalls`.
public struct DurableMachineConformance<Machine: DurableStateMachine>: Sendable {
    /// The effort of the suite, and the recorder.
    public var options: StateMachineConformanceOptions
    let open: @Sendable (String) throws -> Machine
    let command: @Sendable (inout SeededRandom) -> Machine.Command
    /// Returns a function that compares another state machine with the present state of this one.
    let remember: @Sendable (Machine) -> (Machine) -> String?

    /// - Parameters:
    ///   - open: Opens the state machine in a directory, which exists. Called again for copies of it as a crash leaves
    ///     them.
    ///   - command: Makes a command of any kind that clients propose, from the given source of chance.
    ///   - state: Returns everything that can be seen of a state machine.
    public init<State: Equatable & SendableMetatype>(
        options: StateMachineConformanceOptions = StateMachineConformanceOptions(),
        open: @escaping @Sendable (_ directory: String) throws -> Machine,
        command: @escaping @Sendable (inout SeededRandom) -> Machine.Command,
        state: @escaping @Sendable (Machine) -> State
    ) {
        self.options = options
        self.open = open
        self.command = command
        remember = { machine in
            let expected = state(machine)
            return { other in
                let found = state(other)
                return found == expected ? nil : "the state is \(found) instead of \(expected)"
            }
        }
    }

    /// All properties, in the order in which they are checked.
    package var properties: [ConformanceProperty] { Self.checks.map(\.property) }

    /// Checks every property, and goes on after a failure.
    /// - Parameter names: The names of the properties to check; nil for all.
    public func check(only names: [String]? = nil) async -> ConformanceReport {
        let checks = Self.checks
        return await ConformanceReport(
            of: "durable state machine", seed: options.seed, properties, only: names
        ) { property in
            guard let check = checks.first(where: { $0.property == property }) else { return }
            // Files are slow, compared with the state machine.
            let steps = (0..<max(1, options.commands / 10)).flatMap { number in
                number % 3 == 2 ? [DurableMachineStep.apply(number), .save] : [.apply(number)]
            }
            try await WorkerThread.run {
                try findShortestHistory(steps, attempts: 100) { steps in
                    let trial = try DurableMachineTrial(self, property)
                    try check.run(trial, steps)
                }
            }
        }
    }

    private typealias Check = (
        property: ConformanceProperty,
        run: @Sendable (DurableMachineTrial<Machine>, [DurableMachineStep]) throws -> Void
    )

    private static var checks: [Check] {
        [
            (.newMachine, { trial, _ in try trial.newMachine() }),
            (.savedState, { trial, steps in try trial.savedState(steps) }),
            (.unsavedCommands, { trial, steps in try trial.unsavedCommands(steps) }),
            (.repeatedCommands, { trial, steps in try trial.repeatedCommands(steps) }),
            (.restoredCopy, { trial, steps in try trial.restoredCopy(steps) }),
            (.killedWhileSaving, { trial, steps in try trial.crashes(steps, isPowerLost: false) }),
            (.powerLostWhileSaving, { trial, steps in try trial.crashes(steps, isPowerLost: true) }),
            (.failedSave, { trial, steps in try trial.failedSave(steps) }),
        ]
    }
}

/// An operation in the history of a durable state machine.
enum DurableMachineStep: Sendable {
    /// Applies the command with this number.
    case apply(Int)
    /// Makes durable what was applied.
    case save
}
