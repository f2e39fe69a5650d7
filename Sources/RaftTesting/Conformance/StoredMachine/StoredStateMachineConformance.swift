public import RaftCore
import RaftPlatform

/// Tests a state machine that keeps its state on disk: its transactions, readers, snapshots, crashes and corruption.
///
/// ```swift
/// var options = StoredStateMachineConformanceOptions()
/// options.recorder = .systemCalls
/// let suite = StoredStateMachineConformance(
///     options: options, make: { directory in GRDBMachine(Jobs(), at: directory + "/jobs.db") },
///     command: { random in .enqueue("job \(random.index(below: 9))") },
///     state: { db in try String.fetchAll(db, sql: "SELECT name FROM job ORDER BY id") })
/// try await suite.check().requireConformance()
/// ```
///
/// The suite makes a log of random commands, in which time passes, timers run, and the version rises from 1 to the
/// latest. It applies this log once with a commit after each entry. Every other run must give the same outputs, states,
/// answers, timers and digests. If the state machine makes copies, the suite reads only those, as a node does.
public struct StoredStateMachineConformance<Machine: StoredStateMachine>: Sendable {
    /// The number of commands, the recorder, and other settings.
    public var options: StoredStateMachineConformanceOptions
    let make: @Sendable (String) throws -> Machine
    let command: @Sendable (inout SeededRandom) -> Machine.Command
    let queries: [Machine.Query]
    let state: @Sendable (Machine.Reader) throws -> any Equatable & Sendable
    private var former: FormerStoredRelease?

    /// Creates the suite for a stored state machine.
    ///
    /// - Parameters:
    ///   - make: Makes a state machine that has all its files in a directory, and does not open it. The directory is
    ///     empty, or has the files of an earlier state machine.
    ///   - command: Makes a command of any kind that clients propose, including ones that are refused. It uses no other
    ///     source of randomness than the given one.
    ///   - queries: Queries of every kind.
    ///   - state: Returns everything that a reader can see. It may throw for a state that has no tables yet.
    public init<State: Equatable & Sendable>(
        options: StoredStateMachineConformanceOptions = StoredStateMachineConformanceOptions(),
        make: @escaping @Sendable (_ directory: String) throws -> Machine,
        command: @escaping @Sendable (inout SeededRandom) -> Machine.Command,
        queries: [Machine.Query] = [],
        state: @escaping @Sendable (Machine.Reader) throws -> State
    ) {
        self.options = options
        self.make = make
        self.command = command
        self.queries = queries
        self.state = { try state($0) }
    }

    /// Returns the same suite that also runs an earlier release of the state machine beside this one, as a rolling
    /// upgrade does (rule C10).
    ///
    /// Both must give the same outputs, answers and digests. Each opens the files and installs a snapshot of the other,
    /// which must change nothing. Keep the source of your last release in your tests, under another name.
    /// - Parameters:
    ///   - former: Makes a state machine of the earlier release, with the same file names in the directory.
    ///   - command: Makes a command of the former release, as its clients propose. Without it, the suite cannot find
    ///     a command, or a field of one, that this release has removed.
    public func upgrading<Former: StoredStateMachine>(
        from former: @escaping @Sendable (_ directory: String) throws -> Former,
        command: (@Sendable (inout SeededRandom) -> Former.Command)? = nil
    ) -> Self {
        var suite = self
        suite.former = FormerStoredRelease(codec: FormerCodec(Former.self, command: command), make: { try former($0) })
        return suite
    }

    /// All properties, in the order in which they are checked.
    package var properties: [ConformanceProperty] { checks.map(\.property) }

    /// Checks every property, and continues after a failure.
    /// - Parameter names: The names of the properties to check; nil for all.
    public func check(only names: [String]? = nil) async -> ConformanceReport {
        await ConformanceReport(
            of: "stored state machine", seed: options.seed, properties, basics: [.equalRuns, .reopening], only: names
        ) { property in
            if let check = checks.first(where: { $0.property == property }) { try await run(check) }
        }
    }

    /// Runs a check on a thread of its own. If a call of the state machine does not return, the thread is left behind.
    private func run(_ check: Check) async throws {
        let log = TrialLog()
        let result = Shared<Result<Void, any Error>?>(nil)
        WorkerThread {
            result.value = Result {
                try findShortestHistory(Array(0..<options.commands), attempts: 20) { positions in
                    try StoredMachineTrial(self, check.property, positions: positions, log: log).run(check.run)
                }
            }
        }.stop()
        while result.value == nil {
            let progress = log.progress
            guard await wait(atMost: options.timeout, for: { result.value != nil || log.progress != progress }) else {
                throw ConformanceFailure(
                    check.property, "the last step did not complete within \(options.timeout)", history: log.steps)
            }
        }
        try result.value?.get()
    }

    private typealias Check = (
        property: ConformanceProperty, run: @Sendable (StoredMachineTrial<Machine>) throws -> Void
    )

    private var checks: [Check] {
        var checks: [Check] = [
            (.transactions, { try $0.transactions() }),
            (.commandCodec, { try $0.commandCodec() }),
            (.decoding, { try $0.decoding(using: $0.random) }),
            (.equalRuns, { try $0.equalRuns() }),
            (.batchSizes, { try $0.batchSizes() }),
            (.refusedChangesNothing, { try $0.refusedChangesNothing() }),
            (.stateRecords, { try $0.stateRecords() }),
            (.reopening, { try $0.reopening() }),
            (.rollingBack, { try $0.rollingBack() }),
            (.installing, { try $0.installing() }),
            (.failedInstall, { try $0.failedInstall() }),
            (.viewsStay, { try $0.viewsStay() }),
            (.readersSeeCommits, { try $0.readersSeeCommits() }),
            (.readersStay, { try $0.readersStay() }),
            (.storedCopies, { try $0.storedCopies() }),
            (.waitingForSync, { try $0.waitingForSync() }),
            (.metrics, { try $0.metrics() }),
            (.temporaryMachine, { try $0.temporaryMachine() }),
            (.closingInUse, { try $0.closingInUse() }),
            (.powerCuts, { try $0.powerCuts() }),
            (.syncAfterKill, { try $0.syncAfterKill() }),
            (.stateOnFullDisk, { try $0.faults(isDiskFull: true) }),
            (.stateOnFailingDisk, { try $0.faults(isDiskFull: false) }),
            (.corruptState, { try $0.corruption() }),
            (.timersMoveOn, { try $0.timersMoveOn() }),
        ]
        if let former { checks.append((.rollingUpgrade, { try $0.rollingUpgrade(from: former) })) }
        return checks
    }
}

/// The options of a ``StoredStateMachineConformance``.
public struct StoredStateMachineConformanceOptions: Sendable {
    /// The seed of all random choices.
    public var seed: UInt64 = 1
    /// The number of commands in the log.
    public var commands = 30
    /// Records system calls, so that the suite can simulate power loss at each of them, and make each of them fail. The
    /// product `RaftCrashRecorder` has one: `.systemCalls`. Without a recorder these properties are skipped.
    public var recorder: CrashRecorder?
    /// Shell patterns for files whose content is meaningless after the process exits. The default is the shared memory
    /// of SQLite.
    public var scratchFiles = ["*-shm"]
    /// Whether the state machine detects corruption anywhere in its files. If not, that property is skipped.
    ///
    /// Without checksums, a node serves a corrupt value until a scrub compares the members (rule C19).
    public var hasChecksums = true
    /// The number of times that a bit in the files is flipped.
    public var corruptions = 100
    /// The maximum time that the suite waits for one step.
    public var timeout = Duration.seconds(60)

    public init() {}
}
