import RaftClient
import RaftCore
import RaftKeyValue
import RaftMembership
import RaftPlatform
import RaftProcesses

/// A run of a scenario on a cluster that was started for it.
struct ScenarioRun: Sendable {
    let scenario: Scenario
    let loaded: LoadedCluster

    private var cluster: ProcessCluster { loaded.processes }

    /// Returns the value of each repetition, in the unit of the scenario.
    func measure() async throws -> [Double] {
        switch scenario.kind {
        case .failover: try await failover()
        case .restart: try await restart()
        case .catchUp: try await catchUp()
        }
    }

    private func failover() async throws -> [Double] {
        var times: [Double] = []
        for _ in 0..<scenario.repetitions {
            let leader = try await cluster.settledLeader()
            let client = try self.client(of: cluster.ids, followsLeader: true)
            // With this write the client finds the leader.
            try await write(with: client)
            let start = MonotonicClock.nanoseconds()
            cluster.kill(leader)
            try await write(with: client)
            times.append(Self.milliseconds(since: start))
            await client.close()
            try cluster.start(leader)
        }
        return times
    }

    private func restart() async throws -> [Double] {
        let leader = try await cluster.settledLeader()
        let node = cluster.ids.first { $0 != leader } ?? leader
        try await loaded.fill(writes: scenario.cluster.keys)
        try await waitUntilApplied(try await lastIndex(of: leader), on: node)
        _ = try await takeSnapshot(on: node)
        try await loaded.fill(writes: scenario.entries)
        let last = try await lastIndex(of: leader)
        try await waitUntilApplied(last, on: node)
        var times: [Double] = []
        for _ in 0..<scenario.repetitions {
            cluster.kill(node)
            let start = MonotonicClock.nanoseconds()
            try cluster.start(node)
            try await waitUntilApplied(last, on: node)
            times.append(Self.milliseconds(since: start))
        }
        return times
    }

    private func catchUp() async throws -> [Double] {
        try await loaded.fill(writes: scenario.cluster.keys)
        let snapshot = try await takeSnapshot(on: try await cluster.settledLeader())
        // A state on disk has no snapshot file whose size could be used.
        let bytes = try await KeyValueStore(try client(of: cluster.ids, followsLeader: true)).status().bytes
        var rates: [Double] = []
        for spare in cluster.spares {
            try await cluster.startSpare(spare)
            let start = MonotonicClock.nanoseconds()
            try await cluster.addLearner(spare)
            try await wait(for: spare) { $0.snapshotIndex >= snapshot.last.index }
            // Bytes in a microsecond are megabytes in a second.
            rates.append(Double(bytes) / (Self.milliseconds(since: start) * 1000))
            try await cluster.discard(spare)
        }
        return rates
    }

    // MARK: Steps

    /// Writes until a write is acknowledged, for at most 30 seconds.
    private func write(with client: RaftClient) async throws {
        let value = [UInt8](repeating: UInt8(ascii: "v"), count: scenario.cluster.size)
        let command = try KeyValueCommand.put(key: Array("key".utf8), value: value).encoded()
        let deadline = ContinuousClock.now + .seconds(30)
        while true {
            do {
                _ = try await client.propose(command)
                return
            } catch {
                guard ContinuousClock.now < deadline else {
                    throw BenchError("no write was acknowledged within 30 seconds: \(error)")
                }
            }
        }
    }

    /// Takes a snapshot on a node, and removes the entries before it from the node's log.
    private func takeSnapshot(on node: Int) async throws -> SnapshotID {
        try await client(of: [node], followsLeader: false, timeout: .seconds(600))
            .takeSnapshot(compacting: true).snapshot.id
    }

    private func lastIndex(of node: Int) async throws -> LogIndex {
        try await cluster.wait(for: node).lastIndex
    }

    private func waitUntilApplied(_ index: LogIndex, on node: Int) async throws {
        try await wait(for: node) { $0.appliedIndex >= index }
    }

    /// Asks a node for its status every 5 ms until `condition` is true, for at most ten minutes.
    private func wait(for node: Int, until condition: (RaftStatus) -> Bool) async throws {
        let client = try self.client(of: [node], followsLeader: false)
        try await poll("node \(node) is ready", within: .seconds(600), pause: .milliseconds(5)) {
            try cluster.requireRunning(node)
            return (try? await client.status()).flatMap { condition($0) ? $0 : nil }
        }
    }

    /// Returns a client that retries after a millisecond, so that its pauses hardly count.
    private func client(
        of nodes: [Int], followsLeader: Bool, timeout: Duration = .seconds(1)
    ) throws -> RaftClient {
        var options = RaftClientOptions()
        options.timeout = timeout
        options.followsLeader = followsLeader
        options.initialBackoff = .milliseconds(1)
        options.maximumBackoff = .milliseconds(1)
        return try cluster.client(nodes, options: options)
    }

    private static func milliseconds(since start: UInt64) -> Double {
        Double(MonotonicClock.nanoseconds() - start) / 1e6
    }
}
