import FoundationEssentials
import RaftCore
import RaftMembership
import RaftMemory
import RaftStorageLMDB
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@Suite("The database of a state machine and the log of its node belong together", .timeLimit(.minutes(1)))
struct DurableNodeTests {
    private final class Database: Sendable {
        struct Content: Hashable {
            var numbers: [Int] = []
            var state = DurableState.initial
        }

        private let stored = Mutex(Content())
        var content: Content {
            get { stored.withLock { $0 } }
            set { stored.withLock { $0 = newValue } }
        }
    }

    /// A list of numbers. As with most databases, a snapshot shows only what was committed.
    private struct List: DurableStateMachine {
        let database: Database
        private(set) var numbers: [Int]

        init(_ database: Database) {
            self.database = database
            numbers = database.content.numbers
        }

        mutating func apply(_ number: Int) -> Int {
            numbers.append(number)
            return numbers.count
        }

        func recoverDurableState() -> DurableState? { database.content.state }
        mutating func makeDurable(_ state: DurableState) { database.content = .init(numbers: numbers, state: state) }
        func snapshot() -> (any SnapshotView)? { View(bytes: database.content.numbers.map { UInt8($0) }) }

        mutating func restore(from source: SnapshotSource) throws {
            numbers = try source.read(Int(source.remaining)).map { Int($0) }
        }

        struct View: SnapshotView {
            let bytes: [UInt8]
            func write(to sink: SnapshotSink) throws { try sink.write(bytes) }
        }
    }

    private let temporary: TemporaryDirectory
    private let database = Database()

    init() throws { temporary = try TemporaryDirectory() }

    private func storage(_ name: String) -> StorageProvider {
        var options = LMDBOptions()
        (options.reserve, options.writeAheadLogBytes) = (0, 1 << 16)
        return .lmdb(at: "\(temporary.path)/\(name)/data", options: options)
    }

    private func start(_ name: String = "node", tracer: RaftTracer = .silent) async throws -> Raft<List> {
        try await Raft.start(
            List(database), as: 1, storage: storage(name), transport: .memory("1", on: MemoryNetwork()), tracer: tracer)
    }

    /// Runs the only member of a cluster until it has applied `numbers`.
    private func live(
        _ name: String = "node", isNew: Bool = false, adding numbers: [Int],
        then body: (Raft<List>) async throws -> Void = { _ in }
    ) async throws {
        let node = try await start(name)
        if isNew { try await node.bootstrap([1: "memory:1"]) }
        try await node.wait(for: .role(.leader))
        for number in numbers { _ = try await node.propose(number) }
        try await body(node)
        await node.shutdown()
    }

    /// Returns the reason with which the node stops.
    private func refusal(isNew: Bool = false) async throws -> String {
        let sink = MemorySink()
        let node = try await start(tracer: RaftTracer(sink: sink, level: .error))
        if isNew {
            await #expect(throws: RaftError.self) { try await node.read(.stale) { $0.numbers } }
            _ = try? await node.bootstrap([1: "memory:1"])
        }
        try await node.wait(for: .role(.fenced))
        await #expect(throws: RaftError.self) { try await node.read(.linearizable) { $0.numbers } }
        await node.shutdown()
        return sink.events(of: .nodeFenced).first?.message ?? ""
    }

    private func recover() throws {
        let recovery = try ClusterRecovery(of: storage("node"), node: 1, cluster: "raft")
        defer { recovery.close() }
        let before = database.content
        defer { #expect(database.content == before) }
        try recovery.recover(List(database), as: .init(cluster: ClusterID(high: 3, low: 4), wallClock: .zero))
    }

    @Test("A node with the database of an earlier cluster serves nothing from it, and stops (C5)")
    func earlierCluster() async throws {
        try await live("earlier", isNew: true, adding: [1, 2, 3])
        let before = database.content
        #expect(try await refusal(isNew: true).contains("belongs to cluster"))
        #expect(try await refusal().contains("belongs to cluster"))
        #expect(throws: StorageError.self) { try recover() }
        #expect(database.content == before)
    }

    @Test("A voter whose log is older than its database stops, and a recovery keeps the database's state (C5, Q1)")
    func olderLog() async throws {
        let (files, path) = (FileManager.default, temporary.path)
        try await live(isNew: true, adding: [1])
        try files.copyItem(atPath: path + "/node", toPath: path + "/copy")
        try await live(adding: [2, 3, 4, 5])
        try files.removeItem(atPath: path + "/node")
        try files.moveItem(atPath: path + "/copy", toPath: path + "/node")
        #expect(try await refusal().contains("but the log of this node ends"))
        try recover()
        try await live(adding: [6])
        #expect(database.content.numbers == [1, 2, 3, 4, 5, 6])
    }

    @Test(
        "A recovery keeps the writes that the database lacks, and does not change it (Q1, C5)",
        arguments: [0, 1, 2, 3], [false, true])
    func recovery(databaseAge age: Int, isCompacted: Bool) async throws {
        var versions = [database.content]
        try await live(isNew: true, adding: [1])
        versions.append(database.content)
        try await live(adding: [2]) { node in if isCompacted { try await node.compact() } }
        versions.append(database.content)
        // The entries that are kept include a configuration of the old cluster.
        try await live(adding: [3]) { node in
            _ = try await node.change([.setAddresses(1, ["memory:1", "memory:one"])])
            _ = try await node.propose(4)
        }
        versions.append(database.content)
        database.content = versions[age]
        try recover()
        try await live(adding: [5])
        try await live(adding: [6])
        #expect(database.content.numbers == [1, 2, 3, 4, 5, 6])
    }
}
