import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// A state machine on the driver's queue, which the driver calls directly.
@Suite("Direct calls of the applier")
struct ApplierTests {
    private let environment = ManualEnvironment()
    private let outputs = DriverBench.Outcomes<Int>()
    private let reads = DriverBench.Outcomes<ListMachine>()
    private let reports = DriverBench.Outcomes<LogIndex>()
    private let applier: Applier<ListMachine, Int>

    init() {
        applier = Self.applier(environment, reports, isInline: true)
        // With its first job, the applier asks the state machine whether it is durable.
        applier.submit(.beat)
        applier.run()
    }

    private static func applier(
        _ environment: ManualEnvironment, _ reports: DriverBench.Outcomes<LogIndex>, isInline: Bool,
        storage: CountingStorage = CountingStorage()
    ) -> Applier<ListMachine, Int> {
        Applier(
            ListMachine(isInline: isInline),
            in: ApplierContext(
                queue: environment.machine, isInline: isInline, storage: storage,
                report: { report in
                    switch report {
                    case .input(.applied(let index, _)): reports.append(.success(index))
                    case .input(.machineHalted(let halt)): reports.append(.failure(RaftError(.halted, "\(halt.index)")))
                    case .failure(let failure): reports.append(.failure(RaftError(.failed, failure.reason)))
                    default: break
                    }
                }))
    }

    private func batch(from index: LogIndex, _ commands: [UInt8]) -> EntryBatch {
        var builder = EntryBatchBuilder(firstIndex: index)
        for command in commands { builder.append(.command, term: 1, payload: [command]) }
        return builder.finish()
    }

    /// Returns a waiter for each entry from `index` on.
    private func waiters(from index: LogIndex, term: Term = 1, count: Int) -> WaiterQueue {
        var waiters = WaiterQueue()
        waiters.append(
            (0..<count).map { _ in CallbackProposal<Int>(payload: []) { [outputs] in outputs.append($0.map(\.output)) }
            },
            from: index, term: term)
        return waiters
    }

    private func read() { applier.submit(.read(CallbackRead<ListMachine> { [reads] in reads.append($0) }, .round)) }

    @Test("A batch is applied at once if no other work waits, and only its own waiters get results (C4, W3)")
    func atOnce() {
        var waiters = waiters(from: 1, count: 3)
        var isAtOnce = applier.apply(batch(from: 1, [5, 6]), &waiters)
        #expect(isAtOnce)
        #expect(outputs.values == [1, 2] && waiters.count == 1 && waiters.firstIndex == 3)
        isAtOnce = applier.apply(batch(from: 3, [7]), &waiters)
        #expect(isAtOnce)
        #expect(outputs.values == [1, 2, 3] && waiters.count == 0)
        #expect(reports.results.isEmpty)
    }

    @Test("An entry out of order stops the node, and is not applied (C4, K6)")
    func outOfOrder() {
        var waiters = WaiterQueue()
        let failure = #expect(throws: NodeFailure.self) { try applier.applyEntries(batch(from: 2, [5]), &waiters) }
        #expect(failure?.reason.contains("(rule C4)") == true)
        #expect(applier.state.applied == .zero)
    }

    @Test("A state machine sees the commands of a batch shortly before it applies them, and no other entries")
    func prefetch() {
        struct Prefetching: StateMachine {
            let shown: DriverBench.Outcomes<[UInt8]>
            var isInline: Bool { true }
            func apply(_ command: UInt8, at entry: EntryPosition) -> Int { shown.values.count }
            func _prefetch(encoded commands: UnsafeBufferPointer<UnsafeRawBufferPointer>) {
                shown.append(.success(Array(commands.joined())))
            }
            static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> UInt8 { bytes[0] }
        }
        let shown = DriverBench.Outcomes<[UInt8]>()
        let applier = Applier<Prefetching, Int>(
            Prefetching(shown: shown),
            in: ApplierContext(queue: environment.machine, isInline: true, storage: CountingStorage(), report: { _ in })
        )
        applier.submit(.beat)
        applier.run()
        var builder = EntryBatchBuilder(firstIndex: 1)
        builder.append(.noOp, term: 1, payload: [])
        for command in 1...40 as ClosedRange<UInt8> { builder.append(.command, term: 1, payload: [command]) }
        var waiters = waiters(from: 2, count: 40)
        _ = applier.apply(builder.finish(), &waiters)
        #expect(shown.values == [Array(1...31), Array(32...40)])
        #expect(outputs.values == Array(repeating: 1, count: 31) + Array(repeating: 2, count: 9))
    }

    @Test("A waiter does not succeed with another entry at its index (W3)")
    func otherTerm() {
        var waiters = waiters(from: 1, term: 2, count: 1)
        let isAtOnce = applier.apply(batch(from: 1, [5]), &waiters)
        #expect(isAtOnce)
        #expect(outputs.errors.map(\.code) == [.unknown])
    }

    @Test("Earlier work is done before a batch (C4)")
    func ordered() {
        var waiters = waiters(from: 1, count: 1)
        read()
        var isAtOnce = applier.apply(batch(from: 1, [5]), &waiters)
        #expect(!isAtOnce)
        #expect(reads.values.map(\.commands) == [[]])
        #expect(outputs.values == [1] && waiters.count == 0 && reports.values == [1])
        isAtOnce = applier.apply(batch(from: 2, [6]), &waiters)
        #expect(isAtOnce)
    }

    @Test(
        "If the applier fails, it halts before the entry, and every waiter of the batch gets a result (C7, C11, W1)"
    )
    func failure() {
        var waiters = waiters(from: 1, count: 4)
        var isAtOnce = applier.apply(batch(from: 1, [5, 254, 6]), &waiters)
        #expect(!isAtOnce)
        #expect(outputs.values == [1] && outputs.errors.map(\.outcome) == [.unknown, .unknown])
        #expect(reports.values == [1] && reports.errors.map(\.message) == ["2"])
        #expect(reports.errors.map(\.code) == [.halted])
        #expect(waiters.firstIndex == 4)
        isAtOnce = applier.apply(batch(from: 4, [7]), &waiters)
        #expect(!isAtOnce)
        #expect(outputs.values == [1] && outputs.results.count == 4)
    }

    @Test("If storage cannot read entries, the report says so, and does not blame the state machine")
    func unreadableEntries() {
        let storage = CountingStorage()
        storage.fail(StorageError(.io, "the disk is gone"))
        let applier = Self.applier(environment, reports, isInline: true, storage: storage)
        applier.submit(.apply(through: 3, entries: [], waiters: waiters(from: 3, count: 1)))
        applier.run()
        #expect(
            reports.errors.map(\.message)
                == ["storage failed: entries from 1 on could not be read: the disk is gone"])
        #expect(outputs.errors.map(\.code) == [.failed])
    }

    /// A state machine that fails at command 13 unless it is corrected.
    private struct Fragile: StateMachine, Codable {
        struct Defect: Error {}
        var isCorrected = false
        private(set) var total = 0
        var isInline: Bool { true }

        mutating func apply(_ command: Int, at entry: EntryPosition) throws -> Int {
            if command == 13, !isCorrected { throw Defect() }
            total += command
            return total
        }
    }

    @Test("A halted state machine takes no snapshot, and works again with a state that contains the entry (C11)")
    func restored() throws {
        let broken = SessionBench(Fragile())
        for command in [1, 13, 2] { _ = try broken.propose(command, nil) }
        #expect(broken.failures.map { $0.prefix(2) } == ["2:"])
        let views = DriverBench.Outcomes<Bool>()
        broken.applier.submit(
            .view { result in
                if case .success = result { views.append(.success(true)) } else { views.append(.success(false)) }
            })
        broken.applier.run()
        #expect(views.values == [false])

        let corrected = SessionBench(Fragile(isCorrected: true))
        for command in [1, 13, 2, 3] { _ = try corrected.propose(command, nil) }
        try broken.install(try corrected.view(), log: corrected.log)
        #expect(try broken.look().total == 19)
        #expect(try broken.propose(1, nil)?.get().output == 20)
    }

    @Test("The state machine halts before an entry at which three processes have crashed (C12)")
    func crashedAtEntry() throws {
        let broken = SessionBench(Adder(), crashes: .crashed(at: .applying(2)))
        let corrected = SessionBench(Adder())
        for command in 1...3 {
            _ = try broken.propose(command, nil)
            _ = try corrected.propose(command, nil)
        }
        let reason = "the process crashed 3 times while the state machine applied entry 2"
        #expect(broken.failures == ["2: \(reason), or was killed for lack of memory"])
        try broken.install(try corrected.view(), log: corrected.log)
        #expect(try broken.look().total == 6)
    }

    @Test(
        "The applier halts before a snapshot at which three processes have crashed, and restores a later one (C12)"
    )
    func crashedAtSnapshot() throws {
        let broken = SessionBench(Adder(), crashes: .crashed(at: .restoring(1)))
        let corrected = SessionBench(Adder())
        _ = try corrected.propose(1, nil)
        try broken.install(try corrected.view(), log: corrected.log)
        #expect(
            broken.failures == [
                "1: the process crashed 3 times while the state machine restored the snapshot at entry 1, or was "
                    + "killed for lack of memory"
            ])
        _ = try corrected.propose(2, nil)
        try broken.install(try corrected.view(), log: corrected.log)
        #expect(try broken.look().total == 3)
    }

    /// A state machine that records what the next start would find if the process crashed during a command.
    private struct Observer: StateMachine {
        let crashes: CrashCounter
        private(set) var found: [LogIndex] = []
        var isInline: Bool { true }

        mutating func apply(_ command: Int, at entry: EntryPosition) throws -> Int {
            let rest = crashes.copied()
            rest.start(program: 1)
            found.append(rest.lastCrash?.index ?? .zero)
            return command
        }
    }

    @Test("The crash counter has the index of a command only while the state machine applies it (C12)")
    func recorded() throws {
        let crashes = CrashCounter()
        crashes.start(program: 1)
        let bench = SessionBench(Observer(crashes: crashes), crashes: crashes)
        for command in 1...3 { _ = try bench.propose(command, nil) }
        #expect(try bench.look().found == [1, 2, 3])
        crashes.start(program: 1)
        #expect(crashes.lastCrash == nil)
    }

    @Test("A state machine with its own queue is never called on the driver's queue")
    func ownQueue() {
        let applier = Self.applier(environment, reports, isInline: false)
        var waiters = waiters(from: 1, count: 1)
        let isAtOnce = applier.apply(batch(from: 1, [5]), &waiters)
        #expect(!isAtOnce)
        #expect(outputs.results.isEmpty)
        environment.machine.run()
        #expect(outputs.values == [1] && reports.values == [1])
    }

    @Test("Waiters are removed in the order of their entries")
    func waiterQueue() {
        var queue = waiters(from: 1, count: 4)
        #expect(queue.remove(at: 2) == nil)
        #expect(queue.remove(at: 1)?.id.index == 1)
        #expect(queue.remove(through: 2).all.map(\.id.index) == [2])
        queue.append(waiters(from: 5, count: 2))
        #expect(queue.remove(after: 5).map(\.id.index) == [6])
        #expect(queue.count == 3 && queue.firstIndex == 3)
        #expect(queue.remove(through: 9).all.map(\.id.index) == [3, 4, 5])
        #expect(queue.count == 0)
    }
}
