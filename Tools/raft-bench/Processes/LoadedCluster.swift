import RaftClient
import RaftCore
import RaftProcesses

/// A running cluster of processes under load. The clients use the leader's client socket.
struct LoadedCluster: Sendable {
    let processes: ProcessCluster
    let parameters: BenchParameters
    let directory: WorkDirectory

    /// Runs `body` with a new cluster.
    /// - Parameters:
    ///   - settings: Further settings of each node, by key.
    ///   - spares: The number of nodes that can be added later.
    static func running<Value>(
        _ parameters: BenchParameters, settings: [String: String] = [:], spares: Int = 0,
        _ body: (LoadedCluster) async throws -> Value
    ) async throws -> Value {
        try parameters.validate()
        let directory = try WorkDirectory.make(isUsed: parameters.storage != .memory)
        defer { directory.remove() }
        return try await ProcessCluster.running(parameters, settings: settings, spares: spares, in: directory) {
            try await body(LoadedCluster(processes: $0, parameters: parameters, directory: directory))
        }
    }

    /// Writes to the keys in turn, with many clients.
    func fill(writes: Int) async throws {
        let leader = try await processes.settledLeader()
        try await processes.ensureCapacity(forValues: parameters.keys, of: parameters.size)
        // At most 16 MiB without an answer.
        let clients = min(1024, max(1, (16 << 20) / parameters.size))
        let load = Load(clients: clients, requests: .filling(parameters), count: writes, retries: true)
        let outcome = try await LoadGenerator.run(
            load, over: try await connect(), leader: leader, until: Schedule(seconds: 0, isOpen: true))
        guard outcome.latency.count == writes else {
            throw BenchError("cannot write the keys: \(outcome.firstError ?? "some writes were not answered")")
        }
    }

    /// Gives each key a value, and then measures the load of the parameters.
    func measure() async throws -> Measurement {
        try await fill(writes: parameters.keys)
        let leader = try await processes.settledLeader()
        let load = Load(clients: parameters.clients, requests: .random(parameters), rate: parameters.rate)
        let connections = try await connect()
        let schedule = Schedule(seconds: parameters.duration)
        async let running = LoadGenerator.run(load, over: connections, leader: leader, until: schedule)
        try await schedule.waitForWarmUp()
        let usage = try await Usage.measure(
            in: directory, children: try processes.ids.map { try processes.process($0).id },
            memoryOf: try processes.process(leader).id, during: schedule.waitForPlannedEnd)
        let outcome = try await running
        return Measurement(
            latency: outcome.latency, seconds: schedule.seconds, errors: outcome.errors, firstError: outcome.firstError,
            usage: usage)
    }

    private func connect() async throws -> LoadGenerator.Connections {
        try await LoadGenerator.connect(to: try processes.ids.map { try RaftAddress(processes.clientAddress($0)) })
    }
}
