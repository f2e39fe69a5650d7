import RaftCore
import RaftMembership

/// One check of a stored state machine with one log. A position is a number of entries that are applied.
final class StoredMachineTrial<Machine: StoredStateMachine>: CodecTrial {
    /// An entry of the log, with its outcome in the first run.
    struct Entry {
        var position: EntryPosition
        var command: Machine.Command?
        var outcome: Machine.Outcome?
    }

    let suite: StoredStateMachineConformance<Machine>
    let log: TrialLog
    var random: SeededRandom
    private(set) var entries: [Entry] = []
    /// The state of the first run at each position.
    private(set) var expected: [VisibleState] = []
    /// The deadline of a timer that its commands did not move.
    private(set) var stuckTimer: Duration?
    private let property: ConformanceProperty
    private let commands: [Machine.Command]
    private let scratch: ScratchDirectory
    private var directories = 0

    /// - Parameter positions: The commands that are used, by their numbers among those that the seed gives.
    init(
        _ suite: StoredStateMachineConformance<Machine>, _ property: ConformanceProperty, positions: [Int],
        log: TrialLog
    ) throws {
        self.suite = suite
        self.property = property
        self.log = log
        var random = SeededRandom(seed: suite.options.seed)
        let all = (0..<suite.options.commands).map { _ in suite.command(&random) }
        commands = positions.map { all[$0] }.filter { (try? Machine.encoded($0)) != nil }
        self.random = random
        scratch = try ScratchDirectory("machine")
    }

    /// Makes the log and the expected states, and then runs `check`.
    func run(_ check: (StoredMachineTrial) throws -> Void) throws {
        do {
            log.clear()
            if property != .commandCodec, property != .decoding { try runFirst() }
            log.clear()
            try check(self)
        } catch let error as FailedMachineCall {
            throw failure("\(error)")
        }
    }

    var decodings: Int { 200 }

    func loggedCommands() -> [Machine.Command] { commands }

    func failure(_ message: String, history: [String]? = nil) -> ConformanceFailure {
        ConformanceFailure(property, message, history: history ?? log.steps)
    }

    // MARK: The first run

    /// Makes the log as a leader does, and commits after each entry.
    private func runFirst() throws {
        let replica = try open()
        expected = [try replica.visibleState()]
        var time = Duration.zero
        var version = 1
        func append(_ command: Machine.Command?) throws {
            let logged = try command.map { command in
                try replica.call("decodeCommand") {
                    try Machine.encoded(command).withUnsafeBytes(Machine.decodeCommand)
                }
            }
            let position = EntryPosition(index: LogIndex(UInt64(entries.count + 1)), time: time, version: version)
            var entry = Entry(position: position, command: logged)
            entry.outcome = try replica.apply(entry)
            entries.append(entry)
            try replica.commit()
            expected.append(try replica.visibleState())
        }
        try append(nil)
        for (number, command) in commands.enumerated() {
            let isUpgrade = number == commands.count / 4
            if isUpgrade { version = Machine.version }
            if isUpgrade || random.chance(100) { try append(nil) }
            time += .milliseconds(1 << random.index(below: 15))
            var repeats = 0
            while stuckTimer == nil, let timer = replica.machine.nextTimer, timer.deadline <= time,
                repeats > 0 || random.chance(700)
            {
                try append(timer.command)
                repeats = replica.machine.nextTimer?.deadline == timer.deadline ? repeats + 1 : 0
                if repeats == 100 { stuckTimer = timer.deadline }
            }
            if Machine.traits(of: command).version <= version { try append(command) }
        }
    }

    // MARK: Parts of checks

    /// The position after the last entry.
    var end: Int { entries.count }

    /// Returns the version that is in use at a position.
    func version(at position: Int) -> Int { position == 0 ? 1 : entries[position - 1].position.version }

    /// Divides the entries between two positions into batches, and returns the position after each.
    func batches(from start: Int = 0, to end: Int) -> [Int] {
        (start..<end).map { $0 + 1 }.filter { $0 == end || random.chance(300) }
    }

    /// Makes a directory with these files, and returns its path.
    func makeDirectory(with files: DirectoryImage = DirectoryImage(directories: [], files: [:])) throws -> String {
        directories += 1
        let path = "\(scratch.path)/\(directories)"
        try files.without(suite.options.scratchFiles).write(to: path)
        return path
    }

    /// Opens a new state machine, and commits the entries up to a position.
    func open(at position: Int = 0) throws -> StoredReplica<Machine> {
        log.add("open a new state machine")
        let replica = try StoredReplica(self, in: makeDirectory())
        guard replica.records.isEmpty else { throw failure("a new state machine has records") }
        if position > 0 { try replica.commit(through: position) }
        return replica
    }

    /// Returns the snapshot of another state machine at a position.
    func snapshot(at position: Int) throws -> StoredSnapshot {
        try log.withoutSteps { try open(at: position).snapshot() }
    }
}

/// The bytes of a snapshot, and the position of its state.
struct StoredSnapshot {
    var position: Int
    var bytes: [UInt8]
}

/// The steps of a check so far. Another thread reads them if a step does not end.
final class TrialLog: Sendable {
    private let state = Shared((steps: [String](), progress: 0, isQuiet: false))

    var steps: [String] { state.value.steps }
    /// A number that grows with each step.
    var progress: Int { state.value.progress }

    func add(_ step: String) {
        state.change { state in
            state.progress += 1
            if !state.isQuiet { state.steps.append(step) }
        }
    }

    func clear() { state.change { $0.steps = [] } }

    /// Runs `body`, whose steps do not belong to the history.
    func withoutSteps<Value>(_ body: () throws -> Value) rethrows -> Value {
        let wasQuiet = state.value.isQuiet
        state.change { $0.isQuiet = true }
        defer { state.change { $0.isQuiet = wasQuiet } }
        return try body()
    }
}
