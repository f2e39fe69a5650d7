import RaftCore
import RaftTesting
import Testing

@Suite("The conformance suites with a declared error")
struct DeclaredRefusalTests {
    enum Overdraft: Error, Codable { case overdrawn }

    struct Account: StateMachine, Codable {
        var checksFirst = true
        private(set) var balance = 0

        mutating func apply(_ amount: Int, at entry: EntryPosition) throws(Overdraft) -> Int {
            if checksFirst, balance + amount < 0 { throw .overdrawn }
            balance += amount
            guard balance >= 0 else { throw .overdrawn }
            return balance
        }
    }

    /// A stored state machine that declares the same error, and stores nothing.
    final class StoredAccount: StoredStateMachine {
        func apply(_ amount: Int, at entry: EntryPosition) throws(Overdraft) -> Int { throw .overdrawn }
        func answer(_ query: Int) throws(Overdraft) -> Int { throw .overdrawn }
        func open() -> [StateRecord] { [] }
        func commit(_ changes: [StateRecord]) {}
        func rollback() {}
        func sync() -> @Sendable () throws -> Void { {} }
        func install(_ source: SnapshotSource, records: [StateRecord]) {}
        func makeTemporary() -> StoredAccount { StoredAccount() }
        func close() {}
    }

    @Test("It is a refusal, and so must come before any change (C7)", arguments: [true, false])
    func inMemory(checksFirst: Bool) async {
        var options = StateMachineConformanceOptions()
        options.runs = 1
        options.commands = 30
        let report = await StateMachineConformance(
            options: options, make: { Account(checksFirst: checksFirst) },
            command: { Int.random(in: -9...3, using: &$0) }, state: { $0.balance }
        ).check(only: ["refusals", "refused-changes-nothing"])
        #expect(report.failures.map(\.property) == (checksFirst ? [] : [.refusedChangesNothing]))
    }

    @Test("That of a stored state machine is no refusal, because it may come from one member's disk (C7)")
    func stored() async {
        let cluster = TestCluster(StoredAccount())
        let query = await #expect(throws: RaftError.self) { try await cluster.query(1) }
        #expect(query?.code == .refused)
        #expect(query?.refusal(as: Overdraft.self) == nil)
        let command = await #expect(throws: RaftError.self) { try await cluster.propose(1) }
        #expect(command?.code == .halted)
    }
}
