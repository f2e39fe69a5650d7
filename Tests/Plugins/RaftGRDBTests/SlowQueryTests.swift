#if SQLite
import RaftCore
import RaftGRDB
import RaftMemory
import RaftTesting
import RaftTracing
import TestHelpers
import Testing

@testable import RaftSQLite

@Suite("Slow and abandoned SQL queries", .timeLimit(.minutes(1)))
struct SlowQueryTests {
    private static let endless = "WITH n(i) AS (SELECT 'secret' UNION ALL SELECT i FROM n) SELECT count(*) FROM n"
    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    private func start<Machine: StateMachine>(_ machine: Machine) async throws -> Raft<Machine> {
        let raft = try await Raft.start(
            machine, as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()), tracer: .silent)
        try await raft.bootstrap([1: "memory:1"])
        try await raft.wait(for: .role(.leader))
        return raft
    }

    @Test("Slow queries are reported and limited, and stop when their task is cancelled (C13)")
    func slowQueries() async throws {
        var options = SQLiteMachine.Options()
        options.queryTimeout = .seconds(3600)
        options.slowQueries = SlowQueries.Limit(time: .zero, count: 2)
        let machine = SQLiteMachine(at: directory.path + "/state", options: options)
        let raft = try await start(machine)
        var tasks: [Task<SQLResult, any Error>] = []
        for severity in [RaftProblem.Severity.notice, .warning] {
            tasks.append(Task { try await raft.query(Self.endless) })
            #expect(await eventually { machine.health.problems.map(\.severity) == [severity] })
        }
        #expect(await eventually { machine.health.problems.contains { $0.message.contains("are rejected") } })
        let message = try #require(machine.health.problems.first).message
        #expect(message.hasPrefix("2 slow queries") && message.hasSuffix(Self.endless.replacing("'secret'", with: "?")))
        let rejected = await #expect(throws: RaftError.self) { try await raft.query(Self.endless) }
        #expect(rejected?.refusal(as: SQLError.self)?.code == .busy)

        for task in tasks {
            task.cancel()
            #expect(await #expect(throws: RaftError.self) { try await task.value }?.code == .cancelled)
        }
        // A cancelled call does not wait for its query to stop (W13).
        #expect(await eventually { machine.health.problems.isEmpty })
        #expect(try await raft.query("SELECT 1").rows == [[1]])
        await raft.shutdown()
        #expect(machine.metrics.filter { $0.name.hasPrefix("sqlite_slow") }.map(\.value) == [4, 1])
    }

    @Test("Cancelling a task interrupts its read with GRDB, also in a TestCluster (C13)", arguments: [false, true])
    func cancelledRead(isTestCluster: Bool) async throws {
        let machine = GRDBMachine(Scripts(), at: directory.path + "/state")
        let raft = isTestCluster ? nil : try await start(machine)
        let node: any RaftNode<GRDBMachine<Scripts>> = if let raft { raft } else { TestCluster(machine) }
        let (begun, signal) = AsyncStream.makeStream(of: Void.self)
        let task = Task { @Sendable [node] in
            try await node.read { db in
                signal.finish()
                return try db.texts(Self.endless)
            }
        }
        for await _ in begun {}
        task.cancel()
        #expect(await #expect(throws: RaftError.self) { try await task.value }?.code == .cancelled)
        #expect(try await node.query("SELECT 1") == ["1"])
        await raft?.shutdown()
    }
}
#endif
