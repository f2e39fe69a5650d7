import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("A slow state machine")
struct SlowMachineTests {
    /// A state machine whose command of one byte is the number of milliseconds that it takes.
    private struct Slow: StateMachine {
        let environment: ManualEnvironment
        var count = 0

        mutating func apply(_ milliseconds: UInt8, at entry: EntryPosition) -> Int {
            environment.set(environment.now() + UInt64(milliseconds) * 1_000_000)
            count += 1
            return count
        }

        static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> UInt8 { bytes[0] }
    }

    private let environment = ManualEnvironment()
    private let reports = DriverBench.Outcomes<LogIndex>()
    private let outputs = DriverBench.Outcomes<Int>()

    private func makeApplier(isInline: Bool = true, storage: CountingStorage = CountingStorage())
        -> Applier<Slow, Int>
    {
        let applier = Applier(
            Slow(environment: environment),
            in: ApplierContext(
                queue: environment.driver, isInline: isInline, storage: storage,
                clock: { [environment] in environment.now().rawValue },
                report: { [reports] in if case .input(.applied(let index, _)) = $0 { reports.append(.success(index)) } }
            ))
        applier.submit(.beat)
        applier.run()
        return applier
    }

    private func batch(from first: LogIndex = 1, _ commands: [UInt8]) -> EntryBatch {
        var builder = EntryBatchBuilder(firstIndex: first)
        for command in commands { builder.append(.command, term: 1, payload: [command]) }
        return builder.finish()
    }

    private func waiter(at index: LogIndex) -> WaiterQueue {
        let proposal = CallbackProposal<Int>(payload: []) { [outputs] in outputs.append($0.map(\.output)) }
        return WaiterQueue([Waiter(id: LogID(term: 1, index: index), proposal: proposal)])
    }

    /// Runs `first` and then all timers. Returns the milliseconds of each time that the driver's queue was kept.
    private func turns(_ first: () -> Void) -> [UInt64] {
        func time(_ work: () -> Void) -> UInt64 {
            let start = environment.now()
            work()
            return (environment.now() - start) / 1_000_000
        }
        var turns = [time(first)]
        while environment.driver.alarm != nil { turns.append(time(environment.driver.ring)) }
        return turns.filter { $0 > 0 }
    }

    @Test("Small, slow commands do not block the driver, and are applied in order before later work (P6, C4)")
    func pauses() {
        let applier = makeApplier()
        let counts = DriverBench.Outcomes<Int>()
        var waiters = waiter(at: 100)
        let turns = turns {
            _ = applier.apply(batch(Array(repeating: 1, count: 100)), &waiters)
            applier.submit(.read(CallbackRead<Slow> { counts.append($0.map(\.count)) }, .round))
            applier.run()
            #expect(counts.results.isEmpty && outputs.results.isEmpty)
        }
        #expect(turns == Array(repeating: 10, count: 10))
        #expect(reports.values == reports.values.sorted() && reports.values.last == 100)
        #expect(outputs.values == [100] && counts.values == [100])
    }

    @Test("Slow commands in a row count together, also if each is a batch of its own (P6)")
    func singleCommands() {
        let applier = makeApplier()
        let turns = turns {
            for index in 1...6 as ClosedRange<UInt64> {
                var waiters = waiter(at: LogIndex(index))
                _ = applier.apply(batch(from: LogIndex(index), [9]), &waiters)
            }
        }
        #expect(turns == [18, 18, 18] && outputs.values == Array(1...6))
    }

    @Test("Slow commands with time between them cause no pause")
    func idle() {
        let applier = makeApplier()
        for index in 1...6 as ClosedRange<UInt64> {
            var waiters = WaiterQueue()
            let isAtOnce = applier.apply(batch(from: LogIndex(index), [9]), &waiters)
            #expect(isAtOnce)
            environment.set(environment.now() + 9_000_000)
        }
    }

    @Test("The entries that a start reads from storage do not block the driver either (P6)")
    func start() throws {
        let storage = CountingStorage()
        try storage.commit([StorageBatch(entries: batch(Array(repeating: 5, count: 10)))])
        let applier = makeApplier(storage: storage)
        applier.submit(.apply(through: 10, entries: [], waiters: WaiterQueue()))
        #expect(turns(applier.run) == Array(repeating: 10, count: 5) && reports.values.last == 10)
    }

    @Test("Many reads in a row do not block the driver (P6)")
    func reads() {
        let applier = makeApplier()
        for _ in 0..<30 {
            let read = CallbackRead<Slow> { [environment] _ in environment.set(environment.now() + 1_000_000) }
            applier.submit(.read(read, .round))
        }
        #expect(turns(applier.run) == [10, 10, 10])
    }

    @Test("A state machine on its own queue reports its progress during a long batch, and does not pause")
    func ownQueue() {
        let applier = makeApplier(isInline: false)
        applier.submit(.apply(through: 6, entries: [batch([5, 5, 5, 5, 5, 5])], waiters: WaiterQueue()))
        #expect(turns(applier.run) == [30] && reports.values == [2, 4, 6])
    }

    @Test("A shutdown during a pause gives the waiting commands one more turn, and ends the others as unknown (W1)")
    func shutdown() {
        let applier = makeApplier()
        var waiters = waiter(at: 2)
        waiters.append(waiter(at: 3))
        _ = applier.apply(batch([20, 20, 20]), &waiters)
        applier.submit(.finish(savesCheckpoint: true) {})
        applier.run()
        #expect(outputs.values == [2] && outputs.errors.map(\.code) == [.unknown])
    }
}
