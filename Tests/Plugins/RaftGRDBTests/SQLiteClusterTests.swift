#if SQLite
import Foundation
import RaftGRDB
import RaftMemory
import RaftService
import RaftTracing
import TestHelpers
import Testing

@Suite("Nodes on SQLite", .timeLimit(.minutes(1)))
struct SQLiteClusterTests {
    private typealias Node = Raft<GRDBMachine<Scripts>>

    private let directory: TemporaryDirectory
    private let network = MemoryNetwork()
    private let items = "SELECT id, name FROM item ORDER BY id"

    init() throws { directory = try TemporaryDirectory() }

    private func store(_ id: NodeID) -> GRDBMachine<Scripts> {
        GRDBMachine(Scripts(), at: "\(directory.path)/\(id).db")
    }

    private func storage(_ folder: String) -> StorageProvider {
        var options = LMDBOptions()
        options.reserve = 0
        options.writeAheadLogBytes = 1 << 16
        return .lmdb(at: "\(directory.path)/\(folder)/data", options: options)
    }

    private func start(_ id: NodeID, in folder: String? = nil) async throws -> Node {
        var options = RaftOptions()
        options.logRetained = 0
        options.logPinned = 0
        return try await Raft.start(
            store(id), as: id, storage: storage(folder ?? "\(id)"), transport: .memory("\(id)", on: network),
            options: options, tracer: .silent)
    }

    /// Runs `body` with the only voter of a cluster.
    @discardableResult
    private func live<Value>(in folder: String? = nil, _ body: (Node) async throws -> Value) async throws -> Value {
        let node = try await start(1, in: folder)
        try await node.bootstrap([1: "memory:1"])
        try await node.wait(for: .role(.leader))
        let value = try await body(node)
        await node.shutdown()
        return value
    }

    private func insert(_ name: String) -> Scripts.Command {
        "INSERT INTO item (name) VALUES ('\(name)') RETURNING id"
    }

    @Test("A node continues after a restart, and an empty node joins with a copy and gets equal rows (C5, S11)")
    func restartAndJoin() async throws {
        try await live { node in
            _ = try await node.propose(insert("a"))
            try await node.compact()
            _ = try await node.propose(insert("b"))
        }
        try await live { (node) async throws in
            let other = try await start(2)
            try await node.change([.add(2, addresses: ["memory:2"], as: .learner)])
            #expect(await eventually { (try? await other.query(items)) == ["1 a", "2 b"] })
            #expect(await other.status().purgedIndex > .zero)
            let values = try await other.propose("UPDATE item SET value = random() RETURNING value")
            for member in [node, other] {
                #expect(try await member.read { try $0.texts("SELECT value FROM item") } == values)
            }
            await other.shutdown()
        }
    }

    @Test("Commands that roll the transaction back lose no other command of a batch (C7, C13)")
    func rollbacksInBatch() async throws {
        try await live { (node) async throws in
            let commands = (0..<60).map {
                Scripts.Command("INSERT OR ROLLBACK INTO item (name) VALUES (\($0 / 2))")
            }
            let refused = try await node.propose(batch: commands).map { (try? $0.get()) == nil }
            #expect(refused == (0..<60).map { $0 % 2 == 1 })
            #expect(try await node.query("SELECT count(*), max(id) FROM item") == ["30 30"])
        }
    }

    @Test("A timer in the database fires after a restart, and its output can be followed (K4)")
    func timer() async throws {
        try await live { _ = try await $0.propose("INSERT INTO alarm VALUES (1000)") }
        let reopened = store(1)
        _ = try reopened.open()
        #expect(reopened.nextTimer?.deadline == .seconds(1000))
        reopened.close()
        try await live { (node) async throws in
            var outputs = node.outputs.makeAsyncIterator()
            _ = try await node.propose("INSERT INTO alarm VALUES (0)")
            while let event = await outputs.next() {
                if case .output(["0"], _) = event { break }
            }
            #expect(try await node.query("SELECT * FROM alarm") == ["1000"])
        }
    }

    @Test("A backup and a recovery begin a new cluster that does not repeat ids (Q1)", arguments: [false, true])
    func newCluster(fromBackup: Bool) async throws {
        let file = directory.path + "/backup"
        let cluster = try await live { node in
            _ = try await node.propose(insert("a"))
            var bytes = Data()
            try await node.backup().write { bytes += $0 }
            try bytes.write(to: URL(filePath: file))
            _ = try await node.propose(insert("b"))
            return await node.status().cluster
        }
        let folder = fromBackup ? "new" : "1"
        var recovery = RaftRecovery(store(1), as: 1, storage: storage(folder))
        recovery.addresses = ["memory:1"]
        _ = try fromBackup ? recovery.restore(from: file) : recovery.recover(confirming: cluster.map { "\($0)" })
        #expect(!directory.contents.contains { $0.contains("temporary") })
        try await live(in: folder) { (node) async throws in
            _ = try await node.propose(insert("c"))
            #expect(try await node.query(items) == (fromBackup ? ["1 a", "1002 c"] : ["1 a", "2 b", "1003 c"]))
        }
    }

    @Test("A restore from a dump says to load the dump into a database first (Q1)")
    func restoringDump() throws {
        let file = directory.path + "/dump.sql"
        try Data("CREATE TABLE t (a);".utf8).write(to: URL(filePath: file))
        var recovery = RaftRecovery(store(1), as: 1, storage: storage("new"))
        recovery.addresses = ["memory:1"]
        let error = try #require(throws: StorageError.self) { try recovery.restore(from: file) }
        #expect(error.message.contains("load it into a new database"))
    }

    @Test("A state machine whose database is locked halts, and resumes by itself without losing the command (C13)")
    func locked() async throws {
        try await live { (node) async throws in
            _ = try await node.propose(insert("a"))
            var configuration = Configuration()
            configuration.allowsUnsafeTransactions = true
            let other = try DatabaseQueue(path: directory.path + "/1.db", configuration: configuration)
            try await other.writeWithoutTransaction { try $0.beginTransaction(.immediate) }
            _ = try? await node.propose(insert("b"))
            let halt = try await node.wait(for: RaftCondition("a halt") { $0.halt != nil }).halt
            #expect(halt?.isTemporary == true && halt?.reason.contains("database is locked") == true)
            try other.close()
            #expect(await eventually { (try? await node.query(items)) == ["1 a", "2 b"] })
        }
    }

    @Test("Eight reads that block delay no command and no other read, and keep their commit (C13)")
    func slowReads() async throws {
        try await live { (node) async throws in
            _ = try await node.propose(insert("a"))
            let gate = DispatchSemaphore(value: 0)
            let (entered, enter) = AsyncStream.makeStream(of: Void.self)
            let reads = (1...8).map { _ in
                Task {
                    try await node.read { db in
                        enter.yield()
                        gate.wait()
                        return try db.texts(items)
                    }
                }
            }
            for await _ in entered.prefix(8) {}
            #expect(try await node.propose(insert("b")) == ["2"])
            #expect(try await node.query(items) == ["1 a", "2 b"])
            for _ in reads { gate.signal() }
            for read in reads { #expect(try await read.value == ["1 a"]) }
        }
    }
}
#endif
