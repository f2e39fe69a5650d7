import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses

/// The reason why the cluster failed under attack, in one line.
struct FuzzFailure: Error, CustomStringConvertible {
    var description: String
    init(_ description: String) { self.description = description }
}

/// An attack on one protocol of a cluster.
struct FuzzRun {
    /// The maximum growth of a node's memory. For example, responses that are not read can need 64 MiB.
    private static let memoryLimit = 256 << 20
    /// The maximum number of new descriptors that a node opens, in addition to those of the attack's connections.
    private static let spareDescriptors = 64

    let attackedProtocol: FuzzedProtocol
    let cluster: ProcessCluster
    let duration: Duration
    let seed: UInt64

    private enum Part {
        case attacked(frames: Int)
        case served(VerifyingClient.Report)
        case watched(memory: Int)
    }

    /// Attacks the cluster and returns a summary in one line.
    ///
    /// - Throws: `FuzzFailure` if the cluster failed.
    func run() async throws -> String {
        let client = try cluster.client(timeout: .seconds(5))
        let verifier = VerifyingClient(client: client)
        // This waits until the cluster is formed.
        let first = try await verifier.run(until: .now + .seconds(1))
        var targets: [(node: RaftStatus, path: String)] = []
        for id in cluster.ids {
            targets.append((try await cluster.wait(for: id), cluster.socket(of: id, attackedProtocol)))
        }
        let term = try await client.status().term
        let before = try cluster.usage()

        let end = ContinuousClock.now + duration
        var frames = 0
        var memory = 0
        var report = first
        try await withThrowingTaskGroup(of: Part.self) { [targets] group in
            group.addTask {
                var attack = try Attack(on: attackedProtocol, targets: targets, seed: seed)
                return .attacked(frames: try await attack.run(until: end, asking: client))
            }
            group.addTask { .served(try await verifier.run(until: end, after: first)) }
            group.addTask { .watched(memory: try await watch(until: end, comparedTo: before)) }
            for try await part in group {
                switch part {
                case .attacked(let count): frames = count
                case .served(let served): report = served
                case .watched(let growth): memory = growth
                }
            }
        }

        try await verifier.checkAll(report)
        let termAfter = try await client.status().term
        // Peers can send a higher term, which nodes must accept (§5.1). Clients cannot change the term.
        guard attackedProtocol == .peer || termAfter == term else {
            throw FuzzFailure("the leader lost its leadership: the term was \(term) and is \(termAfter)")
        }
        try await waitForDescriptors(before)
        await client.close()
        return "\(frames) frames, \(report.writes) verified writes, the slowest in \(report.longestWait); "
            + "up to \(memory >> 20) MiB more memory; term \(term) to \(termAfter)"
    }

    /// Watches the processes until `end`, and returns the largest growth of a node's memory.
    private func watch(
        until end: ContinuousClock.Instant, comparedTo before: [ProcessCluster.Usage]
    ) async throws -> Int {
        var growth = 0
        while ContinuousClock.now < end {
            for (number, (usage, before)) in zip(try cluster.usage(), before).enumerated() {
                growth = max(growth, usage.memory - before.memory)
                guard usage.memory - before.memory <= Self.memoryLimit else {
                    throw FuzzFailure("node \(number + 1) uses \((usage.memory - before.memory) >> 20) MiB more memory")
                }
                let descriptors = usage.descriptors - before.descriptors
                guard descriptors <= Attack.connections + Self.spareDescriptors else {
                    throw FuzzFailure("node \(number + 1) has \(descriptors) more open descriptors")
                }
            }
            try await Task.sleep(for: .milliseconds(100))
        }
        return growth
    }

    /// Waits until the nodes have closed the connections of the attack. Throws if they do not.
    private func waitForDescriptors(_ before: [ProcessCluster.Usage]) async throws {
        let end = ContinuousClock.now + .seconds(20)
        while true {
            let more = zip(try cluster.usage(), before).map { $0.descriptors - $1.descriptors }.max() ?? 0
            if more < Attack.connections / 2 { return }
            guard ContinuousClock.now < end else {
                throw FuzzFailure(
                    "a node has \(more) more open descriptors than before, although no client is connected")
            }
            try await Task.sleep(for: .milliseconds(100))
        }
    }
}
