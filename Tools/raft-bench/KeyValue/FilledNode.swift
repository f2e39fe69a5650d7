import RaftClient
import RaftCore
import RaftKeyValue
import RaftProcesses

/// A process of raftd with its default settings, alone in its cluster, whose store has values of 1 KB.
struct FilledNode: Sendable {
    static let parameters = BenchParameters(
        level: .processes, nodes: 1, storage: .lmdb, transport: .unix, size: 1024,
        tracing: TraceParameters(sink: .raftd))
    /// The prefix of the keys that `Load` writes.
    static let prefix = "key-"

    let keys: Int
    /// The store, over a connection that all users of this value share.
    let store: KeyValueStore
    private let loaded: LoadedCluster
    private var cluster: ProcessCluster { loaded.processes }
    private let process: Int32

    /// Waits until the only node of a filled cluster is idle.
    init(of loaded: LoadedCluster) async throws {
        self.loaded = loaded
        keys = loaded.parameters.keys
        process = try loaded.processes.process(1).id
        store = try loaded.processes.client().store
        try await waitUntilIdle()
    }

    /// Returns a client with a connection of its own.
    func connect() throws -> RaftClient { try cluster.client() }

    /// Writes to the keys in turn, with many clients.
    func write(_ count: Int) async throws { try await loaded.fill(writes: count) }

    /// Returns the latencies of clients that put small values, each one after another.
    func put(clients: Int, seconds: Double) async throws -> LatencySummary {
        var small = Self.parameters
        small.size = 16
        let load = Load(clients: clients, requests: .random(small))
        let outcome = try await loaded.run(load, on: 1, until: Schedule(seconds: seconds))
        if let error = outcome.firstError { throw BenchError("a put has failed: \(error)") }
        // On a busy host a very short load may end before its first put, and then has no result.
        if outcome.latency.count == 0, seconds < 1 { return try await put(clients: clients, seconds: 2 * seconds) }
        return outcome.latency
    }

    /// Waits until the node has ended its work in the background, such as a snapshot.
    func waitUntilIdle() async throws {
        var before = -1.0
        try await poll("the node is idle", within: .seconds(120), pause: .milliseconds(100)) {
            let now = ProcessUsage.processorSeconds(of: process)
            defer { before = now }
            return now == before ? true : nil
        }
    }

    /// Runs `work`, and returns by how many megabytes the node's memory has grown at its highest.
    ///
    /// Mapped files do not count, because the system can drop their pages.
    func growth(during work: () async throws -> Void) async throws -> Double {
        let memory = { @Sendable [process] in Double(ChildProcess.memory("RssAnon", of: process) ?? 0) }
        let before = memory()
        let highest = try await Peak.of(memory, every: .milliseconds(5), during: work)
        try cluster.requireRunning(1)
        return (max(before, highest) - before) / 1e6
    }
}
