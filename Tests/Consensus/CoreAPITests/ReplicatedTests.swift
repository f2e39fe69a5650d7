import RaftCore
import RaftMembership
import RaftMemory
import RaftTracing
import TestHelpers
import Testing

/// Tests the behaviour that all implementations of `Replicated` share.
@Suite("A replicated state machine", .timeLimit(.minutes(2)))
struct ReplicatedTests {
    enum Mistake: Error, Codable, Equatable {
        case notPositive(Int)
        case emptyQuestion
    }

    struct Counter: StateMachine, Codable {
        private(set) var total = 0

        var isInline: Bool { true }

        mutating func apply(_ amount: Int, at entry: EntryPosition) throws -> Int {
            guard amount > 0 else { throw CommandRefused(Mistake.notPositive(amount)) }
            total += amount
            return total
        }

        func answer(_ question: String) throws -> Int {
            guard !question.isEmpty else { throw CommandRefused(Mistake.emptyQuestion) }
            guard question == "total" else { throw CommandRefused("\(question) is not known") }
            return total
        }

        /// Encodes every amount except zero.
        static func encodeCommand(_ amount: Int, into bytes: inout [UInt8]) throws {
            guard amount != 0 else { throw CommandRefused("zero changes nothing") }
            bytes.append(UInt8(bitPattern: Int8(amount)))
        }

        static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> Int {
            guard bytes.count == 1 else { throw CommandRefused("a command has one byte") }
            return Int(Int8(bitPattern: bytes[0]))
        }
    }

    /// A state machine whose negative commands need a version that is not in use.
    struct Planned: StateMachine, Codable {
        private(set) var total = 0

        static func traits(of amount: Int) -> CommandTraits { CommandTraits(version: amount < 0 ? 2 : 1) }

        mutating func apply(_ amount: Int, at entry: EntryPosition) throws -> Int {
            total += amount
            return total
        }

        func answer(_ question: String) throws -> Int { total }
    }

    @Test("No command of a batch is applied after one that needs a later version (C9, W1)")
    func noGapInBatch() async throws {
        let node = try await start(Planned())
        let outcomes = try await node.propose(batch: [1, -1, 10])
        #expect(outcomes.map { try? $0.get() } == [1, nil, nil])
        #expect(try await node.query("total") == 1)
        await node.shutdown()
    }

    /// Starts a cluster of one node.
    private func start<Machine: StateMachine>(_ machine: Machine) async throws -> Raft<Machine> {
        let node = try await Raft.start(
            machine, as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()), tracer: .silent)
        try await node.bootstrap([1: "memory:1"])
        try await node.wait(for: .role(.leader))
        return node
    }

    /// Starts a cluster of three nodes.
    private func startThree() async throws -> [Raft<Counter>] {
        let network = MemoryNetwork()
        var options = RaftOptions()
        // A busy host must cause no elections.
        options.electionTimeout = .seconds(1) ... .seconds(2)
        var nodes: [Raft<Counter>] = []
        for id in 1...3 as ClosedRange<UInt64> {
            nodes.append(
                try await Raft.start(
                    Counter(), as: NodeID(id), storage: .memory, transport: .memory("\(id)", on: network),
                    options: options, tracer: .silent))
        }
        try await nodes[0].bootstrap([1: "memory:1", 2: "memory:2", 3: "memory:3"])
        // Each node knows that it is a member.
        for node in nodes { try await node.wait(for: .applied(1)) }
        return nodes
    }

    /// Calls everything that `Replicated` has, on a counter with this total. Adds 8.
    private func use(_ counter: some Replicated<Counter>, total: Int = 0) async throws {
        #expect(try await counter.propose(5) == total + 5)
        #expect(try await counter.query("total", .stale) == total + 5, "a node reads its own write")
        #expect(try await counter.query("total") == total + 5)
        var totals = counter.stream("total").makeAsyncIterator()
        #expect(try await totals.next() == total + 5)

        let outcomes = try await counter.propose(batch: [1, -1, 2])
        #expect(outcomes.count == 3)
        #expect(try outcomes[0].get() == total + 6 && outcomes[2].get() == total + 8)
        let refusal = #expect(throws: RaftError.self) { try outcomes[1].get() }
        #expect(refusal?.code == .refused && refusal?.outcome == .committed && refusal?.message == "notPositive(-1)")
        #expect(refusal?.refusal(as: Mistake.self) == .notPositive(-1))

        let refused = await #expect(throws: RaftError.self) { try await counter.query("colour") }
        #expect(refused?.code == .refused && refused?.message == "colour is not known")
        let empty = await #expect(throws: RaftError.self) { try await counter.query("") }
        #expect(empty?.refusal(as: Mistake.self) == .emptyQuestion && refused?.refusal(as: Mistake.self) == nil)
        let unencodable = await #expect(throws: RaftError.self) { try await counter.propose(batch: [1, 0]) }
        #expect(unencodable?.code == .refused && unencodable?.outcome == .rejected)
        #expect(try await counter.propose(batch: []).isEmpty)
        #expect(try await counter.query("total") == total + 8)

        #expect(try await totals.next() == total + 8, "a slow reader gets the latest answer")
        let ended = await #expect(throws: RaftError.self) { for try await _ in counter.stream("") {} }
        #expect(ended?.refusal(as: Mistake.self) == .emptyQuestion)
    }

    @Test("Commands, batches and queries work alike on a typed node and on an encoded one (W1, C7)")
    func calls() async throws {
        let node = try await start(Counter())
        try await use(node)
        await node.shutdown()

        let inBytes = try await start(AnyStateMachine(Counter()))
        try await use(inBytes.machine(Counter.self))
        await inBytes.shutdown()
    }

    @Test("A codec is enough to call a cluster, without the state machine itself")
    func codecAlone() async throws {
        enum CounterCodec: StateMachineCodec {
            typealias Command = Int
            typealias Output = Int
            typealias Query = String
            typealias Answer = Int

            static func encodeCommand(_ amount: Int, into bytes: inout [UInt8]) throws {
                try Counter.encodeCommand(amount, into: &bytes)
            }
        }
        let node = try await start(AnyStateMachine(Counter()))
        let counter = node.machine(CounterCodec.self)
        #expect(try await counter.propose(5) == 5)
        #expect(try await counter.query("total") == 5)
        await node.shutdown()
    }

    @Test("Each of three nodes takes commands, batches and queries (W6, W7, R7)", .slow)
    func everyMember() async throws {
        let nodes = try await startThree()
        for (position, node) in nodes.enumerated() { try await use(node, total: 8 * position) }
        for node in nodes { await node.shutdown() }
    }

    @Test(
        "If the leader ends under load, callers of the other nodes see no error, and no command counts twice (W6, R3)",
        .slow)
    func leaderEnds() async throws {
        let nodes = try await startThree()
        var others: [Raft<Counter>] = []
        var leader: Raft<Counter>?
        for node in nodes {
            if await node.status().role == .leader { leader = node } else { others.append(node) }
        }
        try await withThrowingTaskGroup(of: Void.self) { group in
            for node in others {
                for _ in 0..<4 {
                    group.addTask {
                        for _ in 0..<50 {
                            _ = try await node.propose(1)
                            _ = try await node.query("total")
                        }
                    }
                }
            }
            _ = try await others[0].stream("total").first { $0 >= 50 }
            await leader?.shutdown()
            try await group.waitForAll()
        }
        for node in others { #expect(try await node.query("total") == others.count * 200) }
        for node in others { await node.shutdown() }
    }
}
