import NIOPosix
import RaftClient
import RaftCore
import RaftKeyValue
import RaftMembership
import RaftPlatform

/// A run of a scenario on a cluster that was started for it.
struct ScenarioRun: Sendable {
    let scenario: Scenario
    private(set) var cluster: ProcessCluster

    /// Returns the value of each repetition, in the unit of the scenario.
    mutating func measure() async throws -> [Double] {
        switch scenario.kind {
        case .failover: try await failover()
        case .restart: try await restart()
        case .catchUp: try await catchUp()
        }
    }

    private mutating func failover() async throws -> [Double] {
        var times: [Double] = []
        for _ in 0..<scenario.repetitions {
            let leader = try await cluster.leader()
            let client = try Self.client(of: cluster.nodes, followsLeader: true)
            // With this write the client finds the leader.
            try await write(with: client)
            let start = MonotonicClock.nanoseconds()
            cluster.crash(leader)
            try await write(with: client)
            times.append(Self.milliseconds(since: start))
            await client.close()
            _ = try cluster.restart(leader)
        }
        return times
    }

    private mutating func restart() async throws -> [Double] {
        let leader = try await cluster.leader()
        var node = cluster.nodes.first { $0.id != leader.id } ?? leader
        try await fill(through: leader, writes: scenario.keys)
        try await waitUntilApplied(try await lastIndex(of: leader), on: node)
        _ = try await takeSnapshot(on: node)
        try await fill(through: leader, writes: scenario.entries)
        let last = try await lastIndex(of: leader)
        try await waitUntilApplied(last, on: node)
        var times: [Double] = []
        for _ in 0..<scenario.repetitions {
            cluster.crash(node)
            let start = MonotonicClock.nanoseconds()
            node = try cluster.restart(node)
            try await waitUntilApplied(last, on: node)
            times.append(Self.milliseconds(since: start))
        }
        return times
    }

    private mutating func catchUp() async throws -> [Double] {
        var rates: [Double] = []
        for _ in 0..<scenario.repetitions {
            let leader = try await cluster.leader()
            let stopped = cluster.nodes.first { $0.id != leader.id } ?? leader
            cluster.crash(stopped)
            try await fill(through: leader, writes: scenario.keys)
            // The other nodes take a snapshot too, so that their logs do not grow with each repetition.
            for node in cluster.nodes where node.id != leader.id { _ = try await takeSnapshot(on: node) }
            let snapshot = try await takeSnapshot(on: leader)
            let follower = try cluster.restart(stopped)
            // Measure from the first bytes on, because the start of the process does not count.
            var received: UInt64 = 0
            try await wait(for: leader) { status in
                guard let peer = status.peers.first(where: { $0.id == NodeID(follower.id) }) else { return false }
                received = peer.snapshot?.acknowledgedBytes ?? 0
                return received > 0 || peer.matchIndex >= snapshot.last.index
            }
            let start = MonotonicClock.nanoseconds()
            guard received > 0, received < snapshot.size else {
                throw BenchError("the snapshot is too small to measure its transfer: use more --keys", isUsage: true)
            }
            try await wait(for: follower) { $0.snapshotIndex >= snapshot.last.index }
            // Bytes in a microsecond are megabytes in a second.
            rates.append(Double(snapshot.size - received) / (Self.milliseconds(since: start) * 1000))
            try await waitUntilApplied(snapshot.last.index, on: follower)
        }
        return rates
    }

    // MARK: Steps

    /// Writes to the keys in turn, with many clients.
    private func fill(through leader: NodeProcess, writes: Int) async throws {
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let connections = try await LoadGenerator.connect(
            to: try RaftAddress(leader.clientAddress), count: 4, on: eventLoop)
        try await LoadGenerator.fill(
            connections, scenario.cluster, keys: scenario.keys, writes: writes, on: eventLoop)
        try await LoadGenerator.close(connections, on: eventLoop)
    }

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
    private func takeSnapshot(on node: NodeProcess) async throws -> SnapshotID {
        let client = try Self.client(of: [node], followsLeader: false, timeout: .seconds(600))
        let snapshot = try await client.snapshot(compacting: true).snapshot
        await client.close()
        return snapshot
    }

    private func lastIndex(of node: NodeProcess) async throws -> LogIndex {
        let client = try Self.client(of: [node], followsLeader: false)
        let index = try await client.status().lastIndex
        await client.close()
        return index
    }

    private func waitUntilApplied(_ index: LogIndex, on node: NodeProcess) async throws {
        try await wait(for: node) { $0.appliedIndex >= index }
    }

    /// Asks a node for its status each millisecond until `condition` is true, for at most ten minutes.
    private func wait(for node: NodeProcess, until condition: (RaftStatus) -> Bool) async throws {
        let client = try Self.client(of: [node], followsLeader: false)
        let deadline = ContinuousClock.now + .seconds(600)
        while ContinuousClock.now < deadline {
            if let line = node.lastLineIfEnded { throw BenchError("node \(node.id) has ended: \(line)") }
            if let status = try? await client.status(), condition(status) {
                await client.close()
                return
            }
            try await Task.sleep(for: .milliseconds(1))
        }
        throw BenchError("node \(node.id) was not ready within 10 minutes")
    }

    /// Returns a client that tries again after a millisecond, so that its pauses hardly count.
    private static func client(
        of nodes: [NodeProcess], followsLeader: Bool, timeout: Duration = .seconds(1)
    ) throws -> RaftClient {
        var options = RaftClientOptions()
        options.timeout = timeout
        options.followsLeader = followsLeader
        options.pause = .milliseconds(1)
        options.maximumPause = .milliseconds(1)
        return RaftClient(endpoints: try nodes.map { try RaftAddress($0.clientAddress) }, options: options)
    }

    private static func milliseconds(since start: UInt64) -> Double {
        Double(MonotonicClock.nanoseconds() - start) / 1e6
    }
}
