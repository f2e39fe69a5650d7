#if SQLite
import RaftCore
import RaftMemory
import RaftTesting
import RaftTracing
import TestHelpers
import Testing

@testable import RaftSQLite

@Suite("Random values in SQL")
struct RandomSQLTests {
    private static let schema = "CREATE TABLE t (a)"
    private static let draw = SQLStatement("INSERT INTO t VALUES (random()) RETURNING a")

    private static func entry(keyedBy seed: UInt64) -> EntryPosition {
        var random = SeededRandom(seed: seed)
        return EntryPosition(index: 7, randomKey: RandomKey(using: &random))
    }

    /// Applies a command as another member does, which has only its bytes.
    private func replay(_ command: SQLBatch, at entry: EntryPosition) throws -> Bench {
        var encoded: [UInt8] = []
        SQLiteMachine.encodeCommand(command, into: &encoded)
        let decoded = try encoded.withUnsafeBytes(SQLiteMachine.decodeCommand)
        #expect(decoded == command)
        let member = try Bench(Self.schema)
        _ = try member.machine.apply(decoded, at: entry)
        try member.machine.commit([])
        return member
    }

    private func stored(in bench: Bench) throws -> [[SQLValue]] {
        try bench.machine.withReader { try $0.query([SQLStatement("SELECT a FROM t")]) }[0].rows
    }

    /// Returns the first value of `random()` that follows from a key and a seed.
    private func expected(_ key: RandomKey?, seed: UInt64) throws -> [[SQLValue]] {
        var generator = try #require(key).randomNumberGenerator(seed: seed)
        return [[.integer(Int64(bitPattern: generator.next()))]]
    }

    /// Runs `draw` in the draft of a transaction, on a leader whose last entry is `last`.
    private func transaction(after last: EntryPosition) throws -> (command: SQLBatch, shown: [[SQLValue]]) {
        let leader = try Bench(Self.schema)
        leader.machine.advance(to: last)
        let draft = leader.machine.draft
        var writes = Draft.Writes(foreignKeys: nil)
        writes.begin(base: try draft.commandCount(), availableBytes: .max, key: draft.makeKey())
        let inputs = SQLTransaction.Inputs(ReplicatedConnection.State())
        let shown = try draft.write(Self.draw, with: inputs, to: &writes).result.rows
        return (writes.command, shown)
    }

    @Test("A command draws from the key of its entry (C23)", arguments: [1, 2] as [UInt64])
    func command(seed: UInt64) throws {
        let entry = Self.entry(keyedBy: seed)
        let member = try replay(SQLBatch([Self.draw], time: 0), at: entry)
        #expect(try stored(in: member) == expected(entry.randomKey, seed: 7))
    }

    @Test("A heavy command draws from the key of its draft (C21, C23)")
    func heavy() throws {
        let leader = try Bench(Self.schema)
        leader.machine.advance(to: Self.entry(keyedBy: 1))
        let command = try leader.machine.prepare(heavy: SQLBatch([Self.draw], time: 0), availableBytes: .max).command
        guard case .fits(_, let seed, let key) = command.draft else {
            Issue.record("the command does not fit")
            return
        }
        #expect(try stored(in: replay(command, at: Self.entry(keyedBy: 2))) == expected(key, seed: seed))
    }

    @Test("A transaction stores the values that its client has seen, which come from its own key (C23)")
    func keyedTransaction() throws {
        let (command, shown) = try transaction(after: Self.entry(keyedBy: 1))
        guard case .transaction(let transaction) = command.draft else {
            Issue.record("the command is no transaction")
            return
        }
        #expect(try shown == expected(transaction.key, seed: transaction.inputs[0].seed))
        #expect(try stored(in: replay(command, at: Self.entry(keyedBy: 2))) == shown)
    }

    @Test("Below feature level 2 a transaction has the format of 0.1.0, and conflicts if the level rises (C23, L13)")
    func unkeyedTransaction() throws {
        let (command, shown) = try transaction(after: EntryPosition(index: 6))
        var encoded: [UInt8] = []
        SQLiteMachine.encodeCommand(command, into: &encoded)
        #expect(encoded.first == 2)
        #expect(try stored(in: replay(command, at: EntryPosition(index: 7))) == shown)
        let refusal = #expect(throws: CommandRefused.self) { try replay(command, at: Self.entry(keyedBy: 1)) }
        #expect(refusal == CommandRefused(SQLError.conflict))
    }

    @Test("The first transaction of a running node has a key, and so commits (C23)")
    func firstTransaction() async throws {
        let directory = try TemporaryDirectory()
        let node = try await Raft.start(
            SQLiteMachine(at: directory.path + "/db"), as: 1, storage: .memory,
            transport: .memory("1", on: MemoryNetwork()), tracer: .silent)
        try await node.bootstrap([1: "memory:1"])
        _ = try await node.waitForLeader()
        let connection = ReplicatedConnection(to: node)
        let shown = try await connection.transaction { connection in
            _ = try await connection.execute(SQLStatement(Self.schema))
            return try await connection.execute(Self.draw).rows
        }
        #expect(try await connection.execute(SQLStatement("SELECT a FROM t")).rows == shown)
        await node.shutdown()
        withExtendedLifetime(directory) {}
    }
}
#endif
