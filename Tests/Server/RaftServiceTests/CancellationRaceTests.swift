import RaftCore
import RaftMembership
import RaftMemory
import RaftTracing
import Synchronization
import TestHelpers
import Testing

/// `make sanitize-thread` and `make sanitize-address` run this suite. Threads decide its races, so no seed replays it.
@Suite("Cancellation races with completion", .timeLimit(.minutes(5)))
struct CancellationRaceTests {
    /// An output on the heap, so that the sanitizers and the count notice if it is freed twice or never.
    private final class Receipt: Sendable {
        static let alive = Atomic(0)
        let number: Int

        init(_ number: Int) {
            self.number = number
            Self.alive.add(1, ordering: .relaxed)
        }

        deinit { Self.alive.subtract(1, ordering: .relaxed) }
    }

    private struct Ledger: StateMachine, Codable {
        private(set) var numbers: [Int] = []

        mutating func apply(_ number: Int, at entry: EntryPosition) -> Receipt {
            numbers.append(number)
            return Receipt(number)
        }
    }

    private enum Call: CaseIterable { case single, batch, keyed, locked, read, waitUntilStopped }

    private static let tasks = 4
    private static let rounds = 300
    private static let batchSize = 3

    @Test("A command is applied once and in its place, unless its cancelled call says `rejected` (W13, W6, W8)", .slow)
    func race() async throws {
        try await runCluster()
        #expect(await eventually { Receipt.alive.load(ordering: .relaxed) == 0 }, "outputs have leaked")
    }

    private func runCluster() async throws {
        // A learner forwards its commands, and no election can make an outcome unknown.
        let network = MemoryNetwork()
        var nodes: [Raft<Ledger>] = []
        for id: NodeID in [1, 2] {
            let transport = TransportProvider.memory("\(id)", on: network)
            nodes.append(
                try await Raft.start(Ledger(), as: id, storage: .memory, transport: transport, tracer: .silent))
        }
        try await nodes[0].bootstrap([1: "memory:1"])
        try await nodes[0].wait(for: .role(.leader))
        try await nodes[0].change([.add(2, addresses: ["memory:2"], as: .learner)])
        let learner = nodes[1]
        let isServing = await eventually { (try? await learner.propose(-1)) != nil }
        try #require(isServing)

        try await withThrowingTaskGroup { group in
            for task in 0..<Self.tasks {
                group.addTask { [nodes] in try await run(task, on: nodes[task % 2], isLeader: task % 2 == 0) }
            }
            try await group.waitForAll()
        }
        for node in nodes { await node.shutdown() }
    }

    /// Makes calls one after another, and compares the state with their outcomes.
    private func run(_ task: Int, on node: Raft<Ledger>, isLeader: Bool) async throws {
        let own = task * 1_000_000..<(task + 1) * 1_000_000
        var expected: [Int] = []
        for round in 0..<Self.rounds {
            let call = Call.allCases[round % Call.allCases.count]
            guard isLeader || call != .locked else { continue }
            let first = own.lowerBound + round * Self.batchSize
            let numbers = Array(first..<first + (call == .batch ? Self.batchSize : 1))
            let running = Task { try await make(call, with: numbers, on: node) }
            // The delays range from none to more than a call takes, so some cancellations meet the completion.
            let end = ContinuousClock.now + .microseconds(Int.random(in: 0..<1 << Int.random(in: 0...13)))
            while .now < end { await Task.yield() }
            running.cancel()
            var isSubmitted = true
            do {
                try await running.value
            } catch let error as RaftError where error.code == .cancelled {
                isSubmitted = error.outcome == .unknown
            }
            if isSubmitted, call != .read {
                expected += numbers
            }
        }
        expected.append(try await node.propose(own.upperBound - 1).number)
        let applied: [Int] = try await node.read { $0.numbers }
        #expect(applied.filter { own.contains($0) } == expected)
    }

    private func make(_ call: Call, with numbers: [Int], on node: Raft<Ledger>) async throws {
        let receipts: [Receipt]
        switch call {
        case .single: receipts = [try await node.propose(numbers[0])]
        case .batch: receipts = try await node.propose(batch: numbers).map { try $0.get() }
        case .keyed: receipts = [try await node.propose(numbers[0], idempotencyKey: "\(numbers[0])")]
        case .locked: receipts = [try await node.acquireWriteLock().propose(numbers[0], writtenBytes: 0)]
        case .read:
            let _: Int = try await node.read { $0.numbers.count }
            return
        case .waitUntilStopped:
            _ = try await node.waitUntilStopped()
            receipts = []
        }
        #expect(receipts.map(\.number) == numbers)
    }
}
