import RaftCore
import RaftMembership
import RaftMemory
import RaftTracing
import Testing

@Suite("Random values on running nodes")
struct RandomDrawTests {
    /// Draws a number for each command.
    struct Draws: StateMachine, Codable {
        var numbers: [UInt64] = []

        mutating func apply(_ command: Int, at entry: EntryPosition) -> UInt64 {
            var generator = entry.randomNumberGenerator()
            let number: UInt64 = generator.next()
            numbers.append(number)
            return number
        }
    }

    private func start(on storage: MemoryStorage, isNew: Bool) async throws -> Raft<Draws> {
        let node = try await Raft.start(
            Draws(), as: 1, storage: StorageProvider { _ in storage }, transport: .memory("1", on: MemoryNetwork()),
            tracer: .silent)
        if isNew { try await node.bootstrap([1: "memory:1"]) }
        _ = try await node.waitForLeader()
        return node
    }

    @Test("The first commands of two clusters get different values (C23)")
    func twoClusters() async throws {
        var numbers: Set<UInt64> = []
        for _ in 0..<2 {
            let node = try await start(on: MemoryStorage(), isNew: true)
            numbers.insert(try await node.propose(0))
            await node.shutdown()
        }
        #expect(numbers.count == 2)
    }

    @Test("Entries after a snapshot replay to the same values, although their key is compacted (C23)")
    func replay() async throws {
        let storage = MemoryStorage()
        var node = try await start(on: storage, isNew: true)
        var numbers = [try await node.propose(0)]
        try await node.snapshot()
        _ = try await node.compact()
        numbers.append(try await node.propose(0))
        await node.shutdown()

        node = try await start(on: storage, isNew: false)
        #expect(try await node.read { $0.numbers } == numbers)
        await node.shutdown()
    }
}
