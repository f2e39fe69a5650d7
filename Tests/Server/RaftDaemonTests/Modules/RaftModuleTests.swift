import RaftCore
import RaftDaemon
import RaftKeyValue
import RaftMemory
import RaftTracing
import Testing

@Suite("The modules of a daemon")
struct RaftModuleTests {
    private static let base = "node: { id: 1, data: /d }\nmembers: ['1=unix:/a']\n"

    /// A state machine that requires an even number of shards.
    private static let sharded = RaftModule.machine(
        "sharded", settings: [SettingKey("shards", .integer(in: 1...64), default: 4, summary: "Number of shards")]
    ) { _ in KeyValueMachine() }

    /// A storage in memory that requires a size.
    private static let limited = RaftModule.storage(
        "limited", settings: [SettingKey("pool", .bytes(in: 1...1 << 30), summary: "Bytes that it may hold")]
    ) { context in
        guard try context.bytes("pool") % 2 == 0 else { throw context.error("pool", "must be even") }
        return .memory
    }

    @Test("Built-in modules come before added ones")
    func listings() throws {
        #expect(
            try builtins().modules.map { "\($0.kind) \($0.name)" } == [
                "storage lmdb", "storage memory", "transport unix", "discovery static", "trace sink journald",
                "trace sink stderr",
                "trace sink json", "machine keyvalue",
            ])
    }

    @Test("The settings of a module are under its name in the file, the environment and --set")
    func settings() throws {
        let registry = try builtins(Self.sharded, Self.limited)
        let yaml = Self.base + "machine: { module: sharded, sharded: { shards: 8 } }"
        func shards(_ configuration: NodeSettings) throws -> Int {
            try configuration.settings.integer("machine.sharded.shards")
        }
        #expect(try shards(load(Self.base, registry: registry)) == 4)
        #expect(try shards(load(yaml, registry: registry)) == 8)
        #expect(try shards(load(yaml, environment: ["RAFTD_MACHINE_SHARDED_SHARDS": "16"], registry: registry)) == 16)
        #expect(try shards(load(yaml, settings: ["machine.sharded.shards=32"], registry: registry)) == 32)
        #expect(throws: SettingsError.self) { try load(yaml, settings: ["machine.shards=32"], registry: registry) }
    }

    @Test("A mistake in a module's settings is reported with file, line and column")
    func wrongSettings() throws {
        let registry = try builtins(Self.limited)
        func problem(_ storage: String) -> String? {
            #expect(throws: SettingsError.self) {
                try load(Self.base + "storage: { module: limited\(storage) }", registry: registry)
            }?.description
        }
        #expect(problem(", limited: { pool: 7 }") == "node.yaml:3:46: storage.limited.pool: must be even")
        #expect(problem("")?.hasPrefix("storage.limited.pool: is not given; accepted: a number of bytes") == true)
        #expect(problem(", limited: { size: 7 }")?.contains("unknown key storage.limited.size") == true)
    }

    @Test("A setting that a trace sink refuses is reported with file, line and column too")
    func refusedBySink() async throws {
        let registry = try builtins(
            .sink("odd", settings: [SettingKey("size", .integer(in: 1...9), summary: "A number")]) { context in
                throw context.error("size", "must be even")
            })
        let configuration = try load(Self.base + "tracing: { sink: odd, odd: { size: 7 } }", registry: registry)
        let error = await #expect(throws: SettingsError.self) {
            try await DaemonNode.start(configuration: configuration, registry: registry)
        }
        #expect(error?.description == "node.yaml:3:36: tracing.odd.size: must be even")
    }

    @Test("Modules may share names of settings, and modules of different kinds their own name")
    func sameSettings() throws {
        let setting = SettingKey("directory", .path, summary: "A directory")
        let registry = try builtins(
            .storage("file", settings: [setting]) { _ in .memory },
            .storage("archive", settings: [setting]) { _ in .memory },
            .machine("file", settings: [setting]) { _ in KeyValueMachine() })
        for name in ["storage.file.directory", "storage.archive.directory", "machine.file.directory"] {
            #expect(registry.table[name] != nil, "\(name)")
        }
    }

    @Test(
        "A module with an invalid name, or one that is in use, is refused",
        arguments: [
            ("json", "there are two trace sink modules json"), ("auto", "cannot be named auto"),
            ("", "is not a valid name"),
            ("a b", "is not a valid name"), ("a.b", "is not a valid name"),
            ("level", "cannot be both a setting and a module"),
        ])
    func names(name: String, reason: String) throws {
        let setting = SettingKey("size", .text, summary: "Something")
        let error = #expect(throws: DaemonError.self) {
            try builtins(.sink(name, settings: [setting]) { _ in MemorySink() })
        }
        #expect(error?.description.contains(reason) == true, "\(error?.description ?? "accepted")")
    }

    @Test("Two settings with the same environment variable are refused")
    func variables() throws {
        let settings = ["poolSize", "pool_size"].map { SettingKey($0, .text, summary: "Something") }
        #expect(throws: DaemonError.self) { try builtins(.storage("file", settings: settings) { _ in .memory }) }
    }

    @Test("The first state machine is the default, and a daemon without a state machine is refused")
    func defaultMachine() throws {
        let registry = try ModuleRegistry(daemon: "shards", modules: [Self.sharded, .keyValue])
        #expect(try load(Self.base, registry: registry).machineModule == "sharded")
        #expect(
            try load(Self.base, settings: ["machine.module=keyvalue"], registry: registry).machineModule == "keyvalue")
        let error = #expect(throws: DaemonError.self) { try ModuleRegistry(daemon: "empty", modules: []) }
        #expect(error?.description.contains("daemon empty has no state machine") == true)
    }

    @Test("The error for an unknown module lists the known ones")
    func unknown() throws {
        let error = #expect(throws: DaemonError.self) { try builtins().storage("rocks") }
        #expect(error?.description == "unknown storage module rocks; accepted: lmdb, memory")
    }
}

@Suite("The name of a daemon")
struct DaemonTests {
    private struct HTTPCounterDaemon: Daemon {
        static let modules: [RaftModule] = [.keyValue]
    }

    @Test("The name comes from the type of the daemon, and begins the names of its environment variables")
    func name() throws {
        #expect(HTTPCounterDaemon.name == "http-counter-daemon")
        #expect(["Raftd", "Counter2", "URL"].map(hyphenated) == ["raftd", "counter2", "url"])
        let registry = try ModuleRegistry(daemon: HTTPCounterDaemon.name, modules: HTTPCounterDaemon.modules)
        let configuration = try load(
            "node: { id: 1, data: /d }\nmembers: ['1=unix:/a']",
            environment: ["HTTP_COUNTER_DAEMON_RAFT_SNAPSHOT_ENTRIES": "7", "RAFTD_NONSENSE": "1"], registry: registry)
        #expect(configuration.settings.value("raft.snapshotEntries") == .integer(7))
        let error = #expect(throws: SettingsError.self) {
            try load(nil, environment: ["HTTP_COUNTER_DAEMON_ZZZZZZZZZ": "1"], registry: registry)
        }
        #expect(error?.message.contains("`http-counter-daemon plugins --keys`") == true)
    }
}
