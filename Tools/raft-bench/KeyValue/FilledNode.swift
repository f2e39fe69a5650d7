import NIOCore
import NIOPosix
import RaftClient
import RaftCore
import RaftKeyValue
import RaftProcesses

/// A process of raftd with its default settings, alone in its cluster, whose store has values of 1 KB.
struct FilledNode: Sendable {
    static let parameters = BenchParameters(
        level: .processes, nodes: 1, storage: .lmdb, transport: .unix, size: 1024,
        tracing: TraceParameters(sink: .raftd))
    /// The prefix of the keys that `LoadGenerator` writes.
    static let prefix = "key-"

    let keys: Int
    /// The store, over a connection that all users of this value share.
    let store: KeyValueStore
    private let cluster: ProcessCluster
    private let process: Int32

    /// Fills the only node of `cluster`.
    init(of cluster: ProcessCluster, keys: Int) async throws {
        self.cluster = cluster
        self.keys = keys
        process = try cluster.process(try await cluster.settledLeader()).id
        store = try cluster.client().store
        try await write(keys)
        try await waitUntilIdle()
    }

    /// Returns a client with a connection of its own.
    func connect() throws -> RaftClient { try cluster.client() }

    /// Writes to the keys in turn, with many clients.
    func write(_ count: Int) async throws {
        try await withConnections {
            try await LoadGenerator.fill($0, Self.parameters, keys: keys, writes: count, on: $0.eventLoop)
        }
    }

    /// Returns the latencies of clients that put small values, each one after another.
    func put(clients: Int, seconds: Double) async throws -> LatencySummary {
        var load = Self.parameters
        (load.clients, load.size) = (clients, 16)
        let (histogram, failures) = (LatencyHistogram(), Failures())
        try await withConnections {
            try await LoadGenerator.run(
                $0, parameters: load, schedule: Schedule(seconds: seconds), histogram: histogram, failures: failures,
                on: $0.eventLoop)
        }
        if let error = failures.first { throw BenchError("a put has failed: \(error)") }
        return LatencyHistogram.summary(of: [histogram])
    }

    private func withConnections(_ body: (LoadGenerator.Connections) async throws -> Void) async throws {
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let address = try RaftAddress(cluster.clientAddress(1))
        let connections = try await LoadGenerator.connect(to: address, count: 4, on: eventLoop)
        try await body(connections)
        try await LoadGenerator.close(connections, on: eventLoop)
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
        let memory = { @Sendable [process] in ChildProcess.memory("RssAnon", of: process) ?? 0 }
        let before = memory()
        let sampler = Task {
            var highest = before
            while (try? await Task.sleep(for: .milliseconds(5))) != nil { highest = max(highest, memory()) }
            return max(highest, memory())
        }
        do {
            defer { sampler.cancel() }
            try await work()
        }
        try cluster.requireRunning(1)
        return Double(await sampler.value - before) / 1e6
    }
}
