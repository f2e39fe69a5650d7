import RaftCore
import RaftMembership
import RaftProof
import RaftSimulation
import TestHelpers
import Testing

/// Single scenarios on a simulated cluster that the test controls. All properties are checked after each step.
@Suite("Simulated clusters by hand")
struct ByHandTests {
    private static func started(
        _ seed: UInt64, _ options: ClusterOptions = ClusterOptions(), timeout: Duration = .seconds(20)
    ) async throws -> SimulatedScenarioCluster {
        let cluster = try SimulatedScenarioCluster(seed: seed, options: options, timeout: timeout)
        for node in cluster.nodes { try await cluster.start(node) }
        return cluster
    }

    private static func terms(of cluster: SimulatedScenarioCluster) async throws -> [Term] {
        var terms: [Term] = []
        for node in cluster.nodes {
            if let status = try await cluster.status(node) { terms.append(status.term) }
        }
        return terms
    }

    private static func part(_ one: NodeID, from other: NodeID, in cluster: SimulatedScenarioCluster) async throws {
        try await cluster.cut(from: one, to: other)
        try await cluster.cut(from: other, to: one)
    }

    // MARK: Elections

    @Test(
        "The leader stays the leader if it and one of two followers do not reach each other (V10)",
        arguments: 1...(isProving ? 10 : 2) as ClosedRange<UInt64>)
    func partedFromTheLeader(seed: UInt64) async throws { try await Self.partedFromTheLeader(seed, ClusterOptions()) }

    /// Tests a cluster without load. The follower that does not hear from the leader fulfils all conditions for an
    /// election, except that the other follower still hears from the leader.
    @Sendable
    private static func partedFromTheLeader(_ seed: UInt64, _ options: ClusterOptions) async throws {
        let cluster = try await started(seed, options)
        let leader = try await cluster.leader()
        let follower = try #require(cluster.nodes.last { $0 != leader })
        try cluster.pass(.seconds(2))
        let before = try await terms(of: cluster)
        try await part(leader, from: follower, in: cluster)
        for number in 1...20 {
            try cluster.pass(.milliseconds(500))
            #expect(try await cluster.perform(.put("key", "\(number)"), at: nil, as: 0) == .done)
        }
        #expect(try await terms(of: cluster) == before)
    }

    @Test(
        "If two of three nodes never reach each other, there is one election and no more (V10)",
        arguments: 1...(isProving ? 10 : 2) as ClosedRange<UInt64>)
    func partedFromTheStart(seed: UInt64) async throws {
        let cluster = try SimulatedScenarioCluster(seed: seed, options: ClusterOptions())
        try await Self.part(1, from: 2, in: cluster)
        for node in cluster.nodes { try await cluster.start(node) }
        _ = try await cluster.leader()
        try cluster.pass(.seconds(2))
        let settled = try await Self.terms(of: cluster).max()
        for number in 1...20 {
            #expect(try await cluster.perform(.put("key", "\(number)"), at: nil, as: 0) == .done)
            try cluster.pass(.milliseconds(500))
        }
        #expect(try await Self.terms(of: cluster).max() == settled)
    }

    @Test("Split votes end when five equal nodes start at the same moment (V11)", .slow)
    func splitVotesEnd() async throws {
        var options = ClusterOptions()
        options.nodes = 5
        // Messages take so long that another node nearly always starts an election before a vote arrives.
        options.networkDelay = 15_000_000...15_000_000
        options.diskDelay = 1_000_000...1_000_000
        options.raft.electionTimeout = .milliseconds(150) ... .milliseconds(190)
        var split = 0
        for seed in 1...40 as ClosedRange<UInt64> {
            let cluster = try await Self.started(seed, options, timeout: .seconds(3))
            let leader = try await cluster.leader()
            // The first election is that of term 2.
            if try await cluster.status(leader)?.term ?? 0 > 2 { split += 1 }
        }
        #expect(split >= 10, "votes were split in \(split) of 40 worlds")
    }

    // MARK: Slow disks and state machines

    @Test("Disks that take a second for a write cause no election while clients write (P6)")
    func slowDisks() async throws {
        let cluster = try await Self.started(5)
        _ = try await cluster.leader()
        for node in cluster.nodes { try cluster.slowDisk(of: node, by: .seconds(1)) }
        try await expectNoElection(cluster)
        for node in cluster.nodes { try cluster.slowDisk(of: node, by: .zero) }
        // Pending operations may take another second.
        try cluster.pass(.seconds(3))
        #expect(try await cluster.perform(.put("key", "value"), at: nil, as: 0) == .done)
    }

    @Test("State machines that take ten seconds cause no election while clients write (P6)")
    func slowMachines() async throws {
        var options = ClusterOptions()
        options.applyDelay = 10_000_000_000...10_000_000_000
        try await expectNoElection(try await Self.started(5, options))
    }

    /// Checks that no election happens while a client writes, for half a second. There are no reads, because they send
    /// extra heartbeats.
    private func expectNoElection(_ cluster: SimulatedScenarioCluster) async throws {
        let leader = try await cluster.leader()
        try cluster.pass(.seconds(1))
        let terms = try await Self.terms(of: cluster)
        for number in 1...40 { _ = try await cluster.perform(.put("key", "\(number)"), at: nil, as: 0) }
        #expect(try await Self.terms(of: cluster) == terms)
        let status = try #require(try await cluster.status(leader))
        #expect(status.commitIndex > 20 && status.appliedIndex > 2, "\(status)")
    }

    // MARK: Time

    @Test("A cluster works for a hundred simulated days (K1)", .enabled(if: isProving))
    func hundredDays() async throws {
        var options = ClusterOptions()
        options.raft.heartbeatInterval = .seconds(15 * 60)
        options.raft.electionTimeout = .seconds(30 * 60) ... .seconds(60 * 60)
        let cluster = try await Self.started(3, options)
        try cluster.pass(.seconds(86_400))
        let terms = try await Self.terms(of: cluster)
        for day in 1...100 {
            #expect(try await cluster.perform(.put("day", "\(day)"), at: nil, as: 0) == .done)
            try cluster.pass(.seconds(86_400))
        }
        #expect(cluster.now >= 100 * 86_400 * 1_000_000_000)
        #expect(try await Self.terms(of: cluster) == terms)
        for node in cluster.nodes { #expect(try await cluster.contents(of: node) == ["day": "100"]) }
    }

    // MARK: Formation

    @Test(
        "If a node is killed during a formation, there is one cluster, or none was reported as formed (M9)", .slow,
        arguments: isProving ? [1, 2, 3] : [2])
    func killedWhileForming(node: NodeID) async throws {
        let effects = try await Self.killedWhileForming(node, ClusterOptions())
        #expect(effects > 20)
    }

    /// Kills the node before each of its actions until the cluster is formed. Returns the number of actions.
    @discardableResult
    private static func killedWhileForming(_ victim: NodeID, _ options: ClusterOptions) async throws -> Int {
        var options = options
        options.isFormed = false
        options.loss = 50
        for effects in 0..<1000 {
            let cluster = try await started(UInt64(effects), options)
            try cluster.kill(victim, afterEffects: effects)
            var isKilled = false
            try await cluster.advance("the cluster is formed, or node \(victim) is killed") {
                isKilled = try await cluster.status(victim) == nil
                if isKilled { return true }
                return try await has(everybody: 2, in: cluster)
            }
            guard isKilled else { return effects }
            // The other nodes see it return immediately, or after they have stopped waiting for it.
            try cluster.pass(.milliseconds(effects % 3 * 500))
            try await cluster.start(victim)
            try await cluster.advance("all are of one cluster") { try await has(everybody: 2, in: cluster) }
            #expect(try await cluster.perform(.put("key", "\(effects)"), at: nil, as: 0) == .done)
            let written = try await cluster.status(cluster.leader())?.commitIndex ?? .zero
            try await cluster.advance("all hold the same") { try await has(everybody: written, in: cluster) }
            for node in cluster.nodes { #expect(try await cluster.contents(of: node) == ["key": "\(effects)"]) }
        }
        Issue.record("a formation does not end")
        return 1000
    }

    /// Returns whether every node has applied the log up to `index`.
    private static func has(everybody index: LogIndex, in cluster: SimulatedScenarioCluster) async throws -> Bool {
        for node in cluster.nodes {
            guard let status = try await cluster.status(node), status.appliedIndex >= index else { return false }
        }
        return true
    }

    // MARK: Mutations

    #if TestBuild
    static let planted: [(Mutation, @Sendable (ClusterOptions) async throws -> Void)] = [
        (.ignoreStickiness, { try await partedFromTheLeader(1, $0) }),
        (.announceBeforeDurable, { try await killedWhileForming(1, $0) }),
    ]

    @Test(
        "These tests detect rules that are broken on purpose (V9, V10, M9)", .enabled(if: Mutation.hasSwitches),
        arguments: planted.indices)
    func switches(position: Int) async throws {
        let (rule, story) = Self.planted[position]
        var options = ClusterOptions()
        options.raft.mutation = rule
        let failure = await #expect(throws: ScenarioFailure.self) { try await story(options) }
        #expect(failure?.kind == .property, "\(String(describing: failure))")
    }
    #endif
}
