import Logging
import RaftClient
import RaftMemory
import RaftService
import RaftTesting
import TestHelpers
import Testing

private struct Deposit: Codable {
    var amount: Int
    var at: Int
}

extension Deposit: RetryComparable {
    var withoutVolatileParts: Deposit { Deposit(amount: amount, at: 0) }
}

private struct Bank: StateMachine, Codable {
    private(set) var balance = 0

    mutating func apply(_ deposit: Deposit, at entry: EntryPosition) -> Int {
        balance += deposit.amount
        return balance
    }
}

private func deposit(_ amount: Int, key: String?, as user: String = "ada", in bank: some Replicated<Bank>) async throws
    -> Int
{
    let now = Int.random(in: 1...1_000_000)
    let balance = try await bank.propose(Deposit(amount: amount, at: now), idempotencyKey: key.map { "\(user)/\($0)" })
    return balance
}

@Suite("Retries with an idempotency key (W12)", .timeLimit(.minutes(1)))
struct RetryTests {
    private func check(_ bank: some Replicated<Bank>) async throws {
        #expect(try await deposit(5, key: "a", in: bank) == 5)
        #expect(try await deposit(5, key: nil, in: bank) == 10)
        #expect(try await deposit(5, key: "a", in: bank) == 5)
        #expect(try await deposit(5, key: "a", as: "bob", in: bank) == 15)
        let reused = await #expect(throws: RaftError.self) { try await deposit(6, key: "a", in: bank) }
        #expect(reused?.code == .idempotencyKeyReused && reused?.outcome == .rejected)
        let long = await #expect(throws: RaftError.self) {
            try await deposit(6, key: String(repeating: "a", count: 252), in: bank)
        }
        #expect(long?.message == "an idempotency key must have 1 to 255 bytes, not 256")
        #expect(try await deposit(0, key: String(repeating: "a", count: 251), in: bank) == 15)
    }

    @Test("A client and a node share the keys, also after a restart from a snapshot")
    func clientAndNode() async throws {
        let directory = try TemporaryDirectory()
        let address = "unix:\(directory.path)/admin.sock"
        func start() async throws -> Raft<Bank> {
            try await Raft.start(
                Bank(), as: 1, storage: .lmdb(at: "\(directory.path)/1"), transport: .memory("1", on: MemoryNetwork()),
                tracer: .silent)
        }
        let raft = try await start()
        let group = ServiceGroup(
            services: [RaftService(raft, bootstrap: [1: "memory:1"], admin: address)], logger: Logger(label: "test"))
        async let running: Void = group.run()
        try await raft.wait(for: .role(.leader))
        var options = RaftClientOptions()
        options.timeout = .seconds(50)
        let client = RaftClient(endpoints: [try RaftAddress(address)], options: options)
        try await check(client.machine(Bank.self))
        await client.close()
        _ = try await raft.compact()
        await group.triggerGracefulShutdown()
        try await running

        let restarted = try await start()
        try await restarted.waitForLeader()
        #expect(try await deposit(5, key: "a", in: restarted) == 5)
        #expect(try await deposit(1, key: "b", in: restarted) == 16)
        await restarted.shutdown()
    }

    @Test("A test cluster keeps keys like a real one, also when an answer is lost")
    func testCluster() async throws {
        let bank = TestCluster(Bank())
        try await check(bank)
        bank.failure = RaftError(.unknown, "the answer is lost")
        await #expect(throws: RaftError.self) { try await deposit(1, key: "b", in: bank) }
        bank.failure = nil
        #expect(try await deposit(1, key: "b", in: bank) == 16)
        bank.advance(by: .seconds(3601))
        #expect(try await deposit(1, key: "b", in: bank) == 17)
    }
}
