import RaftDaemon
import RaftKeyValue
import TestHelpers

extension RaftModule {
    /// The state machine of `raftd`.
    static let keyValue = machine("keyvalue") { _ in KeyValueMachine() }
}

/// The example settings from the documentation.
let exampleYAML = """
    cluster: demo                          # the name of the cluster
    node: { id: 1, data: /var/lib/raftd/1 }
    storage: { module: lmdb }              # lmdb, memory or the name of another module
    transport: { module: unix, listen: ["unix:/run/raftd/1.sock"] }
    clients: { listen: ["unix:/run/raftd/1.client.sock"] }
    machine: { module: keyvalue }
    members: ["1=unix:/run/raftd/1.sock", "2=unix:/run/raftd/2.sock", "3=unix:/run/raftd/3.sock"]
    bootstrap: true                        # form the cluster from these members if all of them are new (rule M9)
    raft: { heartbeat: 50ms, election: 150ms..300ms, snapshotEntries: 100000 }
    tracing: { sink: auto, level: info }   # auto: journald if stderr goes to journald, else stderr
    """

/// Returns the modules of raftd, followed by these.
func builtins(_ modules: RaftModule...) throws -> ModuleRegistry { try ModuleRegistry(modules: [.keyValue] + modules) }

func load(
    _ yaml: String?, settings: [String] = [], environment: [String: String] = [:], registry: ModuleRegistry? = nil
) throws -> NodeSettings {
    try NodeSettings(
        yaml: yaml, path: "node.yaml", settings: settings, environment: environment,
        registry: try registry ?? builtins())
}

/// Returns the error for settings that must be refused.
func problem(
    _ yaml: String?, settings: [String] = [], environment: [String: String] = [:]
) throws -> String {
    do {
        _ = try load(yaml, settings: settings, environment: environment)
        return "accepted"
    } catch let error as SettingsError {
        return error.description
    }
}

/// Runs `body` with a temporary directory.
func withTemporaryDirectory<Value>(_ body: (String) async throws -> Value) async throws -> Value {
    let directory = try TemporaryDirectory()
    defer { withExtendedLifetime(directory) {} }
    return try await body(directory.path)
}
