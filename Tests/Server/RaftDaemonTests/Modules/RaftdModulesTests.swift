import FoundationEssentials
import RaftCore
import RaftKeyValue
import RaftTracing
import RaftdModules
import TestHelpers
import Testing

@testable import RaftDaemon

@Suite("A daemon on the data of raftd", .timeLimit(.minutes(1)))
struct RaftdModulesTests {
    private let directory: TemporaryDirectory
    private var data: String { directory.path + "/data" }

    init() throws { directory = try TemporaryDirectory() }

    private func start(_ modules: [RaftModule]) async throws -> DaemonNode {
        let registry = try ModuleRegistry(modules: modules)
        let yaml = """
            node: { id: 1, data: \(data) }
            members: ["1=unix:\(directory.path)/s"]
            raft: { bootstrapDelay: 0s, logRetained: 0 }
            """
        return try await DaemonNode.start(
            configuration: try load(yaml, registry: registry), registry: registry, tracer: .silent)
    }

    /// Runs `raftd` until it has stored a key.
    private func writeKey(takesSnapshot: Bool) async throws {
        let node = try await start(RaftModule.raftd)
        try await node.raft.bootstrap([1: "unix:\(directory.path)/s"])
        try await node.raft.wait(for: .role(.leader))
        try await KeyValueStore(node.raft.node(KeyValueMachine.self)).put("colour", "red")
        if takesSnapshot {
            try await node.raft.compact()
        }
        await node.shutdown()
    }

    /// Returns the content of each file of the node; nil for a folder.
    ///
    /// Opening the storage alone writes to the files that are left out. The mark shows whether a start was committed.
    private func files() throws -> [String: Data?] {
        let paths = try FileManager.default.subpathsOfDirectory(atPath: directory.path)
            .filter { !["data/LOCK", "data/raft.mdb", "data/raft.journal"].contains($0) }  // check-words: allow
        return Dictionary(
            uniqueKeysWithValues: paths.map { ($0, FileManager.default.contents(atPath: directory.path + "/" + $0)) })
    }

    /// Returns the reason why a daemon does not start, and checks that it has changed nothing.
    private func rejection(of modules: [RaftModule]) async throws -> String {
        let before = try files()
        let error = await #expect(throws: StorageError.self) { try await start(modules).shutdown() }
        let after = try files()
        #expect(Set(before.keys).union(after.keys).filter { before[$0] != after[$0] } == [])
        #expect(error?.code == .foreign)
        return error?.message ?? ""
    }

    @Test("With the modules of raftd and another one, it has the keys")
    func takeover() async throws {
        try await writeKey(takesSnapshot: true)
        let node = try await start(RaftModule.raftd + [.sink("mine") { _ in MemorySink() }])
        try await node.raft.wait(for: .role(.leader))
        let item = try await KeyValueStore(node.raft.node(KeyValueMachine.self)).get("colour")
        #expect(item?.value == Array("red".utf8))
        await node.shutdown()
    }

    @Test("With the store in memory, it says so and changes nothing", arguments: [false, true])
    func inMemory(hasSnapshot: Bool) async throws {
        try await writeKey(takesSnapshot: hasSnapshot)
        let reason = try await rejection(of: [.machine("keyvalue") { _ in KeyValueMachine() }])
        #expect(reason.hasPrefix("\(data)/keyvalue holds a state on disk"))
    }

    @Test("With the store in memory under another name, it does not take the snapshot for lost (C15)")
    func inMemoryUnderOtherName() async throws {
        try await writeKey(takesSnapshot: true)
        let reason = try await rejection(of: [.machine("mine") { _ in KeyValueMachine() }])
        #expect(reason.hasPrefix("this node keeps its state on disk"))
    }

    #if SQLite
    @Test("With another state machine on disk, it says so and creates no database (C10)")
    func otherStateMachine() async throws {
        try await writeKey(takesSnapshot: false)
        #expect(try await rejection(of: [.sql]).hasPrefix("the cluster has the state machine"))
    }
    #endif

    @Test("A placeholder names the setting that chose it, and the trait")
    func placeholder() async throws {
        let module = RaftModule.machine("big") { context -> KeyValueMachine in throw context.error(lackingTrait: "Big")
        }
        let error = await #expect(throws: SettingsError.self) { try await start([module]) }
        #expect(
            error?.description == "machine.module: is big, which this raftd lacks: build it with --traits default,Big")
    }

    @Test("Checking the settings rejects a chosen placeholder", arguments: ["machine.module", "tracing.sink"])
    func checkedPlaceholder(key: String) throws {
        let placeholders: [RaftModule] = [
            .machine("big") { context -> KeyValueMachine in throw context.error(lackingTrait: "Big") },
            .sink("big") { throw $0.error(lackingTrait: "Big") },
        ]
        let registry = try ModuleRegistry(modules: RaftModule.raftd + placeholders.map { $0.lacking(trait: "Big") })
        let yaml = "{ node: { id: 1, data: \(data) }, members: ['1=unix:/s'] }"
        _ = try load(yaml, registry: registry)
        let error = #expect(throws: SettingsError.self) { try load(yaml, settings: ["\(key)=big"], registry: registry) }
        #expect(error?.key == key)
        #expect(error?.message.hasSuffix("--traits default,Big") == true)
    }
}
