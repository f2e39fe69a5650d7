import RaftCore
import RaftMembership
import RaftProof
import RaftTesting
import TestHelpers
import Testing

@testable import RaftSimulation

@Suite("Graceful stops with the autopilot")
struct GracefulStopTests {
    private static let seeds: ClosedRange<UInt64> = 1...(isProving ? 20 : 1)

    /// Returns a cluster that began with the voters 1 to 3, and has come to rest.
    private func started(nodes: Int, voters: ClosedRange<Int>, seed: UInt64) async throws -> SimulatedScenarioCluster {
        var options = ClusterOptions()
        options.nodes = nodes
        options.learners = nodes - 3
        options.enableAutopilot(voters: voters, deadAfter: .seconds(300))
        let cluster = try SimulatedScenarioCluster(seed: seed, options: options)
        for node in cluster.nodes { try await cluster.start(node) }
        _ = try await cluster.leader()
        try cluster.pass(.seconds(4))
        try #require(cluster.membership.voters.count == min(nodes, voters.upperBound))
        return cluster
    }

    @Test(
        "Three old voters that stop together hand over to three new nodes, and stay members (M15)", .slow,
        arguments: [3, 5],
        seeds)
    func replacingAll(maximum: Int, seed: UInt64) async throws {
        let cluster = try await started(nodes: 6, voters: 3...maximum, seed: seed)
        #expect(try cluster.stop([1, 2, 3], every: .milliseconds((seed - 1) * 20)) == [])
        #expect(cluster.membership.voters == [4, 5, 6])
        #expect(!cluster.membership.isJoint)
        #expect(cluster.nodes.count == 6)
        #expect(cluster.cluster.leader != nil)
    }

    @Test(
        "One of three nodes waits for nothing but a leadership transfer, and keeps its vote (M15)",
        arguments: [true, false])
    func plainRestart(leads: Bool) async throws {
        let cluster = try await started(nodes: 3, voters: 3...5, seed: 1)
        let leader = try await cluster.leader()
        let node = try #require(cluster.nodes.first { ($0 == leader) == leads })
        let start = cluster.now
        #expect(try cluster.stop([node]) == [])
        #expect(cluster.now - start < (leads ? 50_000_000 : 1_000_000))
        #expect(cluster.membership.voters == [1, 2, 3])
    }

    @Test("A stopping leader stays until its successor is elected, which may need its vote (M15)")
    func votingForSuccessor() async throws {
        let cluster = try await started(nodes: 3, voters: 3...5, seed: 1)
        let leader = try await cluster.leader()
        for node in cluster.nodes { try cluster.slowDisk(of: node, by: .milliseconds(30)) }
        #expect(try cluster.stop([leader]) == [])
        #expect(cluster.cluster.leader != nil)
    }

    @Test("A stopping voter waits through an election for its demotion (M15)", arguments: seeds)
    func election(seed: UInt64) async throws {
        let cluster = try await started(nodes: 5, voters: 3...5, seed: seed)
        let leader = try await cluster.leader()
        let node = try #require(cluster.nodes.first { $0 != leader })
        try await cluster.kill(leader)
        #expect(try cluster.stop([node]) == [])
        #expect(cluster.membership.kind(of: node) == .learner)
    }

    @Test("If the spare never gets fit, a leader still transfers its leadership, and exits with its vote (M15)")
    func unfitSpare() async throws {
        let cluster = try await started(nodes: 4, voters: 3...3, seed: 1)
        try cluster.find(4).hungQueues = [.machine]
        try cluster.pass(.seconds(16))
        let leader = try await cluster.leader()
        #expect(try cluster.stop([leader]) == ["no other member has taken over the vote"])
        #expect(cluster.cluster.leader != nil)
    }

    @Test(
        "A cluster resumes after all nodes have stopped, at once or in any order (M15)", .slow,
        arguments: [0, 100, 1000],
        seeds)
    func stoppingAll(milliseconds: Int, seed: UInt64) async throws {
        let cluster = try await started(nodes: 6, voters: 3...5, seed: seed)
        #expect(try await cluster.perform(.put("key", "value"), at: nil, as: 0) == .done)
        var random = SeededRandom(seed: seed)
        _ = try cluster.stop(cluster.nodes.shuffled(using: &random), every: .milliseconds(milliseconds))
        for node in cluster.nodes { try await cluster.start(node) }
        try cluster.pass(.seconds(3))
        #expect(try await cluster.contents(of: nil)["key"] == "value")
    }
}

extension SimulatedScenarioCluster {
    fileprivate var membership: Membership { core.properties.committedConfiguration.membership }

    /// Stops nodes gracefully, and returns the failures of their handovers when all have exited.
    fileprivate func stop(_ ids: [NodeID], every pause: Duration = .zero) throws -> [String] {
        let failures = Answer<[String]>()
        let stopping = try ids.map(find)
        for node in stopping {
            node.process?.driver?.handOver(within: 5_000_000_000) { [core] failure in
                if let failure {
                    failures.value = (failures.value ?? []) + [failure]
                }
                core.world.after(0) { core.crash(node) }
            }
            try pass(pause)
        }
        let haveExited = try run(for: 6_000_000_000) { !stopping.contains(where: \.isUp) }
        try #require(haveExited)
        return failures.value ?? []
    }
}
