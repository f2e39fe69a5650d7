public import RaftCore
import RaftPlatform

/// Tests that a state machine is deterministic, has value semantics, and survives encoding and snapshots.
///
/// Each command has an index of its own. The suite also lets time pass, and runs the state machine's timers.
///
/// ```swift
/// let suite = StateMachineConformance(
///     make: { Counter() }, command: { random in Int.random(in: -9...9, using: &random) }, state: { $0.total })
/// try await suite.check().requireConformance()
/// ```
///
/// The suite compares state machines that were made separately. Sets and dictionaries that were made separately differ
/// in their order, so a state machine that depends on this order is found. Differences between processes, such as those
/// of `hashValue`, between processors, or between releases of Swift cannot be found in one process. A decoder that
/// crashes terminates the test process: this too is a finding.
///
/// For a state machine that keeps its state on disk, use ``StoredStateMachineConformance`` instead.
public struct StateMachineConformance<Machine: StateMachine>: Sendable {
    /// The number of commands, and other settings.
    public var options: StateMachineConformanceOptions
    /// Makes a state machine whose latest version is in use.
    let make: @Sendable () -> Machine
    /// Makes a state machine to which nothing was applied, not even a configuration.
    let makeFirst: @Sendable () -> Machine
    private var former: FormerRelease?
    let command: @Sendable (inout SeededRandom) -> Machine.Command
    let queries: [[UInt8]]
    /// Returns the difference between two state machines in words; nil if there is none.
    let difference: @Sendable (Machine, Machine) -> String?

    /// Creates the suite for a state machine.
    ///
    /// - Parameters:
    ///   - make: Makes a state machine to which nothing was applied.
    ///   - command: Makes a command of any kind that clients propose, including ones that are refused. It uses no other
    ///     source of randomness than the given one.
    ///   - queries: Queries of every kind. Without any, the properties of queries are skipped.
    ///   - state: Returns the entire observable state of a state machine.
    public init<State: Equatable & SendableMetatype>(
        options: StateMachineConformanceOptions = StateMachineConformanceOptions(),
        make: @escaping @Sendable () -> Machine,
        command: @escaping @Sendable (inout SeededRandom) -> Machine.Command,
        queries: [Machine.Query] = [],
        state: @escaping @Sendable (Machine) -> State
    ) {
        self.options = options
        makeFirst = make
        self.make = {
            var machine = make()
            machine.advance(to: EntryPosition(index: 1, version: Machine.version))
            return machine
        }
        self.command = command
        self.queries = queries.compactMap { query in
            var bytes: [UInt8] = []
            return (try? Machine.encodeQuery(query, into: &bytes)).map { bytes }
        }
        difference = { one, other in
            let first = state(one)
            let second = state(other)
            return first == second ? nil : "\(first) and \(second)"
        }
    }

    /// Returns the same suite that also runs an earlier release of the state machine beside this one, as a rolling
    /// upgrade does (rule C10).
    ///
    /// Both must give the same outputs and answers. Each restores the snapshots of the other, and the suite compares
    /// states and answers directly afterwards. Keep the source of your last release in your tests, under another name.
    /// - Parameters:
    ///   - former: Makes a state machine of the earlier release to which nothing was applied.
    ///   - command: Makes a command of the former release, as its clients propose. Without it, the suite cannot find
    ///     a command, or a field of one, that this release has removed.
    public func upgrading<Former: StateMachine>(
        from former: @escaping @Sendable () -> Former,
        command: (@Sendable (inout SeededRandom) -> Former.Command)? = nil
    ) -> Self {
        var suite = self
        suite.former = FormerRelease(codec: FormerCodec(Former.self, command: command), make: { former() })
        return suite
    }

    /// All properties, in the order in which they are checked.
    package var properties: [ConformanceProperty] { checks.map(\.property) }

    /// Checks every property, and continues after a failure.
    /// - Parameter names: The names of the properties to check; nil for all.
    public func check(only names: [String]? = nil) async -> ConformanceReport {
        let checks = checks
        return await ConformanceReport(
            of: "state machine", seed: options.seed, properties, basics: [.equalOutputs, .equalStates], only: names
        ) { property in
            guard let check = checks.first(where: { $0.property == property }) else { return }
            guard !(Machine.self is any StoredStateMachine.Type) else {
                throw ConformanceFailure(
                    property, "a stored state machine cannot be copied: test it with StoredStateMachineConformance")
            }
            try await WorkerThread.run {
                for run in 0..<options.runs {
                    try findShortestHistory(Array(0..<options.commands)) { positions in
                        var trial = StateMachineTrial(
                            self, property, seed: options.seed &+ UInt64(run), positions: positions)
                        try check.run(&trial)
                    }
                }
            }
        }
    }

    private typealias Check = (
        property: ConformanceProperty, run: @Sendable (inout StateMachineTrial<Machine>) throws -> Void
    )

    private var checks: [Check] {
        var checks: [Check] = [
            (.refusals, { try $0.refusals() }),
            (.commandCodec, { try $0.commandCodec() }),
            (.decoding, { try $0.decoding(using: $0.random) }),
            (.equalOutputs, { try $0.equalOutputs() }),
            (.equalStates, { try $0.equalStates() }),
            (.equalAnswers, { try $0.equalAnswers() }),
            (.throughTheLog, { try $0.throughTheLog() }),
            (.copiesStay, { try $0.copiesStay() }),
            (.originalsStay, { try $0.originalsStay() }),
            (.skipping, { try $0.skipping() }),
            (.refusedChangesNothing, { try $0.refusedChangesNothing() }),
            (.answers, { try $0.answers() }),
            (.queryDecoding, { try $0.queryDecoding() }),
            (.readersBeside, { try $0.readersBeside() }),
            (.metrics, { try $0.metrics() }),
            (.equalViews, { try $0.equalViews() }),
            (.viewsStay, { try $0.viewsStay() }),
            (.restoring, { try $0.restoring() }),
            (.equalDigests, { try $0.equalDigests() }),
            (.corruptViews, { try $0.corruptViews() }),
            (.timersMoveOn, { try $0.timersMoveOn() }),
            (.timersRepeated, { try $0.timersRepeated() }),
            (.equalTimers, { try $0.equalTimers() }),
        ]
        if Machine.self is any TracedStateMachine.Type {
            checks.append((.tracerChangesNothing, { try $0.tracerChangesNothing() }))
        }
        if let former {
            checks.append((.formerOutputs, { try $0.formerOutputs(of: former) }))
            checks.append((.formerSnapshots, { try $0.formerSnapshots(of: former) }))
        }
        return checks
    }
}

/// The options of a ``StateMachineConformance``.
public struct StateMachineConformanceOptions: Sendable {
    /// The seed of all random choices.
    public var seed: UInt64 = 1
    /// The number of random histories for each property.
    public var runs = 5
    /// The number of commands in each history.
    public var commands = 300
    /// The number of byte strings that are decoded for each history.
    package var decodings = 400

    public init() {}
}
