#if TestBuild
@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

@Suite("Mutations of the applier")
struct SwitchTests {
    static let rules: [RuleCheck] = [
        (.succeedByIndex, otherTerm),
        (.readHalted, halted),
        (.forgetCrashes, crashed),
    ]

    @Test("A rule holds unbroken (C11, C12, W3)", arguments: rules.indices)
    func caught(at position: Int) throws { try check(Self.rules[position]) }

    /// W3: a proposal does not succeed with another leader's entry at its index.
    static func otherTerm(_ options: RaftOptions) throws -> Bool {
        let outcomes = DriverBench.Outcomes<Int>()
        let applier = Applier(
            ListMachine(isInline: true),
            in: ApplierContext(
                queue: ManualQueue(), isInline: true, storage: CountingStorage(), options: EngineOptions(options),
                report: { _ in }))
        let waiter = Waiter(
            id: LogID(term: 1, index: 1),
            proposal: CallbackProposal<Int>(payload: [1]) { outcomes.append($0.map(\.output)) })
        applier.submit(.apply(through: 1, entries: [Samples.batch([2])], waiters: WaiterQueue([waiter])))
        applier.run()
        return outcomes.values.isEmpty && outcomes.errors.count == 1
    }

    /// C11: a state machine that has halted answers no read.
    static func halted(_ options: RaftOptions) throws -> Bool {
        let reads = DriverBench.Outcomes<ListMachine>()
        let applier = Applier(
            ListMachine(isInline: true),
            in: ApplierContext(
                queue: ManualQueue(), isInline: true, storage: CountingStorage(), options: EngineOptions(options),
                report: { _ in }))
        var builder = EntryBatchBuilder(firstIndex: 1)
        builder.append(.command, term: 1, payload: [254])
        applier.submit(.apply(through: 1, entries: [builder.finish()], waiters: WaiterQueue()))
        applier.submit(.read(CallbackRead<ListMachine> { reads.append($0) }, .round))
        applier.run()
        return reads.results.isEmpty
    }

    /// C12: the state machine halts before an entry at which three processes have crashed.
    static func crashed(_ options: RaftOptions) throws -> Bool {
        let bench = SessionBench(Adder(), options: options, crashes: .crashed(at: .applying(1)))
        _ = try bench.propose(1, nil)
        return bench.failures.count == 1
    }
}
#endif
