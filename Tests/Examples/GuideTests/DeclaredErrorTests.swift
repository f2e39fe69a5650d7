import RaftCore
import RaftMembership
import RaftMemory
import RaftSimulation
import RaftTesting
import RaftTracing
import TestHelpers
import Testing

enum QuotaError: Error, Codable, Equatable {
    case unknownAccount(String)
    case exhausted
}

struct Quotas: StateMachine, Codable {
    private(set) var left = ["ada": 2]

    mutating func apply(_ account: String, at entry: EntryPosition) throws(QuotaError) -> Int {
        let calls = try answer(account)
        guard calls > 0 else { throw .exhausted }
        left[account] = calls - 1
        return calls - 1
    }

    func answer(_ account: String) throws(QuotaError) -> Int {
        guard let calls = left[account] else { throw .unknownAccount(account) }
        return calls
    }
}

private func status(ofCallBy account: String, in quotas: some Replicated<Quotas>) async -> Int {
    do {
        _ = try await quotas.propose(account)
        return 200
    } catch {
        switch error.refusal(as: QuotaError.self) {
        case .unknownAccount: return 404
        case .exhausted: return 429
        case nil: return 503
        }
    }
}

/// A state machine that declares `Thrown`, and throws it at a negative number.
private struct Declaring<Thrown: Error>: StateMachine {
    let error: Thrown

    func apply(_ number: Int, at entry: EntryPosition) throws(Thrown) -> Int { try answer(number) }

    func answer(_ number: Int) throws(Thrown) -> Int {
        guard number >= 0 else { throw error }
        return number
    }
}

/// A wrapper as release 0.1.0 allows it: its `catch` has a pattern, and its own types have obvious names.
private struct Forgiving<Wrapped: StateMachine>: StateMachine where Wrapped.Command == String, Wrapped.Output == Int {
    struct Failure: Error {}

    var wrapped: Wrapped

    mutating func apply(_ command: String, at entry: EntryPosition) throws -> Int {
        do { return try wrapped.apply(command, at: entry) } catch QuotaError.exhausted { return 0 }
    }
}

private protocol QuotaKeeper: StateMachine where Query == String, Answer == Int {}

extension Quotas: QuotaKeeper {}

/// The section "Refuse a command" of the guide "Writing a state machine".
@Suite("A declared Codable error is a refusal (C7)", .timeLimit(.minutes(1)))
struct DeclaredErrorTests {
    private struct NotCodable: Error {}

    /// Runs `body` with the members of a new cluster.
    private func withMembers<Machine: StateMachine>(
        _ ids: [NodeID], of machine: Machine, _ body: ([Raft<Machine>]) async throws -> Void
    ) async throws {
        let network = MemoryNetwork()
        var members: [Raft<Machine>] = []
        for id in ids {
            members.append(
                try await Raft.start(
                    machine, as: id, storage: .memory, transport: .memory("\(id)", on: network), tracer: .silent))
        }
        try await members[0].bootstrap(Dictionary(uniqueKeysWithValues: ids.map { ($0, "memory:\($0)") }))
        for member in members { try await member.waitForLeader() }
        try await body(members)
        for member in members { await member.shutdown() }
    }

    private func expectRefusals(from quotas: some Replicated<Quotas>, key: String) async {
        let expected = QuotaError.unknownAccount("bob")
        #expect(await status(ofCallBy: "bob", in: quotas) == 404)
        for _ in 0..<2 {
            let keyed = await #expect(throws: RaftError.self) { try await quotas.propose("bob", idempotencyKey: key) }
            #expect(keyed?.refusal(as: QuotaError.self) == expected)
        }
        let query = await #expect(throws: RaftError.self) { try await quotas.query("bob") }
        #expect(query?.refusal(as: QuotaError.self) == expected)
        let stream = await #expect(throws: RaftError.self) {
            for try await _ in quotas.stream("bob") { break }
        }
        #expect(stream?.refusal(as: QuotaError.self) == expected)

        let large = await #expect(throws: RaftError.self) {
            try await quotas.propose(String(repeating: "b", count: 1024))
        }
        #expect(large?.code == .refused)
        #expect(large?.refusal(as: QuotaError.self) == nil)
    }

    @Test("Commands, retries, queries and streams get its value on every member, unless it is too large")
    func members() async throws {
        try await withMembers([1, 2, 3], of: Quotas()) { members in
            var statuses: [Int] = []
            for (number, member) in members.enumerated() {
                await expectRefusals(from: member, key: "key \(number)")
                statuses.append(await status(ofCallBy: "ada", in: member))
            }
            #expect(statuses == [200, 200, 429])
        }
    }

    @Test("A TestCluster does the same")
    func testCluster() async {
        let quotas = TestCluster(Quotas())
        await expectRefusals(from: quotas, key: "key")
        #expect(await status(ofCallBy: "ada", in: quotas) == 200)
    }

    /// Expects that `error` refuses a query without a value, and halts the state machine at a command.
    private func expectHalt<Thrown: Error>(at error: Thrown) async throws {
        func check(_ node: some RaftNode<Declaring<Thrown>>) async {
            let query = await #expect(throws: RaftError.self) { try await node.query(-1) }
            #expect(query?.code == .refused)
            #expect(query?.refusal(as: QuotaError.self) == nil)
            let command = await #expect(throws: RaftError.self) { try await node.propose(-1) }
            #expect(command?.code == .unknown)
        }
        let cluster = TestCluster(Declaring(error: error))
        await check(cluster)
        #expect(cluster.failure?.code == .halted)
        try await withMembers([1], of: Declaring(error: error)) { members in
            await check(members[0])
            let next = await #expect(throws: RaftError.self) { try await members[0].propose(1) }
            #expect(next?.code == .halted)
        }
    }

    @Test("An error that may be local to one member halts a node and a TestCluster alike (C11)")
    func otherErrors() async throws {
        try await expectHalt(at: StorageError(.io, "the disk has failed"))
        try await expectHalt(at: NotCodable())
        try await expectHalt(at: QuotaError.exhausted as any Error)
    }

    @Test("A TestCluster applies a batch up to the command that halts it (C11)")
    func haltInBatch() async throws {
        let cluster = TestCluster(Declaring(error: NotCodable()))
        let results = try await cluster.propose(batch: [1, -1, 2])
        #expect(try results[0].get() == 1)
        for result in results[1...] {
            let error = #expect(throws: RaftError.self) { try result.get() }
            #expect(error?.code == .unknown)
        }
        #expect(cluster.status().appliedIndex == 1)
    }

    @Test("Generic code and existentials still see untyped errors, and a wrapper's own signature decides")
    func wrappers() async throws {
        let keeper: any QuotaKeeper = Quotas()
        #expect(try keeper.answer("ada") == 2)

        let cluster = TestCluster(Forgiving(wrapped: Quotas()))
        #expect(try await cluster.propose(batch: ["ada", "ada", "ada"]).map { try $0.get() } == [1, 0, 0])
        _ = try? await cluster.propose("bob")
        #expect(cluster.failure?.code == .halted)
    }

    /// A workload whose answers are the values of refusals.
    private struct Calls: Workload {
        func makeMachine() -> Quotas { Quotas() }
        func nextOperation(of client: Int, using random: inout SeededRandom) -> String { "ada" }
        func command(for account: String) -> String? { account }
        func answer(to account: String, output: Int) -> [QuotaError] { [] }
        func answer(to account: String, reading machine: Quotas) -> [QuotaError] { [] }

        func answer(to account: String, refusal: RaftError) -> [QuotaError]? {
            refusal.refusal(as: QuotaError.self).map { [$0] }
        }

        func check(_ history: [WorkloadRecord<String, [QuotaError]>]) {
            #expect(history.contains { $0.answer == [.exhausted] })
        }
    }

    @Test("The simulator passes it to the workload", .slow)
    func simulator() throws {
        _ = try Simulation(SimulationPlan(seed: 1), workload: Calls(), requirements: .short).run()
    }
}
