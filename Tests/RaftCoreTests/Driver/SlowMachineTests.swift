import RaftMembership
import Testing

@testable import RaftCore

@Suite("A slow state machine on the driver's queue")
struct SlowMachineTests {
    /// A state machine that takes a millisecond for each command.
    private struct Slow: StateMachine {
        let environment: ManualEnvironment
        var commands: [UInt8] = []
        var isInline: Bool { true }

        mutating func apply(_ command: UInt8) -> Int {
            environment.set(environment.now() + 1_000_000)
            commands.append(command)
            return commands.count
        }

        static func encodeCommand(_ command: UInt8, into bytes: inout [UInt8]) {
            bytes += [UInt8](repeating: command, count: 10_000)
        }
        static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> UInt8 { bytes.first ?? 0 }
    }

    @Test("Many slow commands do not block the driver, and are applied in order before later work (P6, C4)")
    func pauses() throws {
        let environment = ManualEnvironment()
        let reports = DriverBench.Outcomes<LogIndex>()
        let applier = MachineApplier(
            machine: Slow(environment: environment), applied: 0, serialQueue: environment.driver, isInline: true,
            storage: CountingStorage(), group: .first, clock: { environment.now().rawValue },
            report: { if case .input(.applied(let index)) = $0 { reports.append(.success(index)) } })
        var builder = EntryBatchBuilder(firstIndex: 1)
        for command in 1...100 as ClosedRange<UInt8> {
            builder.append(.command, term: 1, payload: try Slow.encoded(command))
        }
        let outputs = DriverBench.Outcomes<Int>()
        let last = Waiter(
            id: LogID(term: 1, index: 100),
            proposal: CallbackProposal<Int>(payload: []) { outputs.append($0.map(\.output)) })
        applier.submit(.apply(through: 100, entries: [builder.finish()], waiters: WaiterQueue([last])))
        applier.run()
        let machines = DriverBench.Outcomes<Slow>()
        applier.submit(.read(CallbackRead<Slow> { machines.append($0) }, .round))
        applier.run()
        #expect(machines.results.isEmpty && outputs.results.isEmpty)
        var turns = 1
        while environment.driver.alarm != nil {
            environment.driver.ring()
            turns += 1
        }
        #expect((4...10).contains(turns))
        #expect(reports.values.count == turns && reports.values == reports.values.sorted())
        #expect(reports.values.last == 100 && outputs.values == [100])
        #expect(machines.values.first?.commands == Array(1...100))
    }
}
