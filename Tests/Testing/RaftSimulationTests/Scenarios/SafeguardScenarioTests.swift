import RaftCore
import RaftMembership
import RaftMemory
import RaftProof
import TestHelpers
import Testing

@testable import RaftSimulation

/// Attacks on the safeguards. Each has lost data or stopped a cluster, with the former rule or with a simpler one.
@Suite("Safeguards in a simulated cluster")
struct SafeguardScenarioTests {
    private static func started(_ options: ClusterOptions = ClusterOptions()) async throws -> SimulatedScenarioCluster {
        let cluster = try SimulatedScenarioCluster(seed: 3, options: options)
        for node in cluster.nodes { try await cluster.start(node) }
        return cluster
    }

    /// Returns the leader and its two followers, once all have a first write.
    private static func roles(in cluster: SimulatedScenarioCluster) async throws -> (NodeID, NodeID, NodeID) {
        let leader = try await cluster.leader()
        try await put("old", at: leader, in: cluster)
        try cluster.pass(.seconds(1))
        let followers = cluster.nodes.filter { $0 != leader }
        return (leader, followers[0], followers[1])
    }

    private static func put(_ value: String, at node: NodeID, in cluster: SimulatedScenarioCluster) async throws {
        try #require(try await cluster.perform(.put("key", value), at: node, as: 0) == .done)
    }

    /// Takes a snapshot of a node's volume, and reboots the node, so that its peers see a later run.
    private static func snapshotAndReboot(_ id: NodeID, in cluster: SimulatedScenarioCluster) async throws
        -> SimulatedDisk.Copy
    {
        let node = try cluster.find(id)
        let copy = node.disk.makeCopy(mark: node.mark.stored)
        try await cluster.kill(id)
        try await cluster.start(id)
        try cluster.pass(.seconds(1))
        return copy
    }

    /// Waits until every node has this value. The simulator fails at once if a leader lacks a committed entry.
    private static func expectEverywhere(_ value: String, in cluster: SimulatedScenarioCluster) async throws {
        try cluster.pass(.seconds(10))
        for node in cluster.nodes {
            #expect(try await cluster.contents(of: node)["key"] == value)
        }
    }

    // MARK: Reverted volumes

    @Test("A reverted voter and a lagging one elect nobody until the leader returns (M10)")
    func revertedBesideLagging() async throws {
        let cluster = try await Self.started()
        let (leader, reverted, lagging) = try await Self.roles(in: cluster)
        let copy = try await Self.snapshotAndReboot(reverted, in: cluster)
        try await cluster.cut(from: leader, to: lagging)
        try await Self.put("new", at: leader, in: cluster)
        try await cluster.kill(leader)
        try await cluster.kill(reverted)
        cluster.core.restore(copy, on: try cluster.find(reverted))
        try await cluster.start(reverted)
        try cluster.pass(.seconds(5))
        #expect(cluster.core.nodes.allSatisfy { !$0.isLeader })

        try await cluster.heal()
        try await cluster.start(leader)
        try await Self.expectEverywhere("new", in: cluster)
        // The doubt has ended, so the two can do without the leader again.
        try await cluster.kill(leader)
        try await Self.put("later", at: try await cluster.leader(among: [reverted, lagging]), in: cluster)
    }

    @Test("No planned fault takes the data of one voter while the disk of a second doubts the third (M10)")
    func lossBesideDoubt() async throws {
        let cluster = try await Self.started()
        let (leader, reverted, doubter) = try await Self.roles(in: cluster)
        let copy = try await Self.snapshotAndReboot(reverted, in: cluster)
        try #require(cluster.core.hasQuorumWithout(try cluster.find(leader)))
        for id in [leader, reverted] { try await cluster.kill(id) }
        cluster.core.restore(copy, on: try cluster.find(reverted))
        try await cluster.start(reverted)
        try cluster.pass(.seconds(2))
        try await cluster.kill(doubter)
        try cluster.find(reverted).isRollbackPending = false
        #expect(try !cluster.core.hasQuorumWithout(cluster.find(leader)))
    }

    @Test("A lagging voter that has missed its own promotion elects no reverted one (M10)")
    func revertedBesideOutdated() async throws {
        var options = ClusterOptions()
        options.learners = 1
        let cluster = try await Self.started(options)
        let (leader, reverted, lagging) = try await Self.roles(in: cluster)
        let leading = try cluster.find(leader)
        leading.process?.driver?.submit(.change(ChangeRequest([.promote(lagging)])) { _ in })
        try cluster.core.world.run(for: 1_000_000_000) { leading.process?.driver?.engine.membership.isJoint == true }
        try await cluster.cut(from: leader, to: lagging)
        try cluster.pass(.seconds(1))
        let copy = try await Self.snapshotAndReboot(reverted, in: cluster)
        try await Self.put("new", at: leader, in: cluster)
        try await cluster.kill(leader)
        try await cluster.kill(reverted)
        cluster.core.restore(copy, on: try cluster.find(reverted))
        try await cluster.start(reverted)
        try cluster.pass(.seconds(5))
        #expect(try !cluster.find(reverted).isLeader)
    }

    @Test("A reverted voter does not help to elect a second leader of a term (M10, V3)")
    func revertedVote() async throws {
        let cluster = try await Self.started()
        let (first, reverted, isolated) = try await Self.roles(in: cluster)
        let copy = try await Self.snapshotAndReboot(reverted, in: cluster)
        cluster.core.isolate(try cluster.find(isolated))
        try await cluster.kill(first)
        try await cluster.start(first)
        try cluster.pass(.seconds(2))
        try await Self.put("new", at: try await cluster.leader(among: [first, reverted]), in: cluster)
        try await cluster.kill(first)
        try await cluster.kill(reverted)
        cluster.core.restore(copy, on: try cluster.find(reverted))
        try await cluster.heal()
        try await cluster.start(reverted)
        try cluster.pass(.seconds(5))
        #expect(cluster.core.nodes.allSatisfy { !$0.isLeader })

        try await cluster.start(first)
        try await Self.expectEverywhere("new", in: cluster)
    }

    @Test(
        "Two reverted voters learn from the intact one that they lack committed entries, also from afar (M10, V19)",
        arguments: [0, 40_000_000] as [UInt64])
    func revertedPair(delay: UInt64) async throws {
        let cluster = try await Self.started()
        let (intact, second, third) = try await Self.roles(in: cluster)
        var copies: [NodeID: SimulatedDisk.Copy] = [:]
        for id in [second, third] {
            copies[id] = try await Self.snapshotAndReboot(id, in: cluster)
        }
        try await Self.put("new", at: intact, in: cluster)
        for id in [second, third] {
            try await cluster.kill(id)
            cluster.core.restore(try #require(copies[id]), on: try cluster.find(id))
        }
        try cluster.pass(.seconds(1))
        for id in [second, third] {
            cluster.core.network.slow(try cluster.find(intact).index, try cluster.find(id).index, by: delay)
            try await cluster.start(id)
        }
        try await Self.expectEverywhere("new", in: cluster)
    }

    @Test(
        "A voter that was down still knows what a reverted one had, whether or not that has rebooted (M10)",
        arguments: [false, true], [false, true])
    func revertedBesideReturning(reboots: Bool, startsTwice: Bool) async throws {
        let cluster = try await Self.started()
        let (leader, reverted, lagging) = try await Self.roles(in: cluster)
        let node = try cluster.find(reverted)
        let copy =
            reboots
            ? try await Self.snapshotAndReboot(reverted, in: cluster) : node.disk.makeCopy(mark: node.mark.stored)
        try await Self.put("later", at: leader, in: cluster)
        try cluster.pass(.seconds(1))
        try await cluster.kill(lagging)
        try await Self.put("new", at: leader, in: cluster)
        try await cluster.kill(leader)
        try await cluster.kill(reverted)
        cluster.core.restore(copy, on: node)
        try await cluster.start(reverted)
        if startsTwice {
            try await cluster.kill(reverted)
            try await cluster.start(reverted)
        }
        try await cluster.start(lagging)
        try cluster.pass(.seconds(5))
        #expect(cluster.core.nodes.allSatisfy { !$0.isLeader })

        try await cluster.start(leader)
        try await Self.expectEverywhere("new", in: cluster)
    }

    /// Restores two volumes from before an election and `change`, and lets the two write in the term of that election.
    /// - Returns: The intact node, which is down.
    private static func outvote(
        in cluster: SimulatedScenarioCluster, after change: (_ leader: NodeID) async throws -> Void
    ) async throws -> SimulatedNode {
        let (intact, second, third) = try await roles(in: cluster)
        let pair = try [second, third].map(cluster.find)
        let copies = pair.map { $0.disk.makeCopy(mark: $0.mark.stored) }
        try await cluster.kill(intact)
        let leader = try await cluster.leader(among: [second, third])
        try await cluster.start(intact)
        try await change(leader)
        try cluster.pass(.seconds(30))
        for id in cluster.nodes { try await cluster.kill(id) }
        cluster.core.world.fork()
        for (node, copy) in zip(pair, copies) {
            cluster.core.restore(copy, on: node)
            try await cluster.start(node.id)
        }
        try await put("other", at: try await cluster.leader(among: [second, third]), in: cluster)
        return try cluster.find(intact)
    }

    @Test("The only node with an acknowledged write keeps it beside two reverted voters that lead (M10, L2)")
    func outvoted() async throws {
        let cluster = try await Self.started()
        let intact = try await Self.outvote(in: cluster) { try await Self.put("new", at: $0, in: cluster) }
        let log = intact.disk.image.terms
        try await cluster.start(intact.id)
        try cluster.pass(.seconds(10))
        #expect(cluster.core.world.coverage[.outvoted] == 1)
        // Its log is the longer one, so the other voter would elect it.
        try await cluster.kill(try await cluster.leader(among: cluster.nodes.filter { $0 != intact.id }))
        try cluster.pass(.seconds(10))
        #expect(intact.disk.image.terms == log)
        #expect(!intact.isUp)
    }

    @Test(
        "A node that is elected by two reverted voters mixes none of their entries with its own (M10)",
        arguments: [false, true])
    func electedByRevertedPair(isStored: Bool) async throws {
        var options = ClusterOptions()
        options.isStored = isStored
        let cluster = try await Self.started(options)
        let intact = try await Self.outvote(in: cluster) { try await Self.put("new", at: $0, in: cluster) }
        let pair = cluster.core.nodes.filter { $0 !== intact }
        try await Self.put("other", at: try await cluster.leader(among: pair.map(\.id)), in: cluster)
        for node in pair { try await cluster.kill(node.id) }
        try #require(pair.allSatisfy { $0.disk.image.last.term == intact.disk.image.last.term })
        for id in cluster.nodes { try await cluster.start(id) }
        try await cluster.advance("all have the intact node's state") {
            pair.allSatisfy { $0.disk.image.last >= intact.disk.image.last } && intact.isLeader
        }
        try cluster.pass(.seconds(1))
        for id in cluster.nodes {
            #expect(try await cluster.contents(of: id)["key"] == "new")
        }
    }

    @Test(
        "A node rejoins two reverted voters that have lost only empty entries, and skips none of their writes (M10)",
        arguments: [false, true])
    func outvotedWhileIdle(isStored: Bool) async throws {
        var options = ClusterOptions()
        options.isStored = isStored
        let cluster = try await Self.started(options)
        let intact = try await Self.outvote(in: cluster) { _ in }
        try await cluster.start(intact.id)
        try cluster.pass(.seconds(10))
        try await Self.expectEverywhere("other", in: cluster)
        try await cluster.kill(intact.id)
        try await cluster.start(intact.id)
        #expect(intact.process?.driver?.engine.log.corruption == nil)
        try await Self.expectEverywhere("other", in: cluster)
        #expect(cluster.core.world.coverage[.outvoted] == 1)
    }

    // MARK: Learners

    @Test("A learner behind a slow link gets no vote while it cannot keep up, and the change ends (P7)")
    func slowLearner() async throws {
        var options = ClusterOptions()
        options.spares = 1
        let cluster = try await Self.started(options)
        let leader = try await cluster.leader()
        cluster.core.network.slow(try cluster.find(leader).index, try cluster.find(4).index, by: 200_000_000)
        try await cluster.start(4)
        let process = try #require(try cluster.find(leader).process)
        let result = Answer<Bool>()
        let request = ChangeRequest([.add(4, addresses: [cluster.address(of: 4)])])
        cluster.core.change(request, on: process, driver: try #require(process.driver)) {
            result.value = (try? $0.get()) != nil
        }
        try await cluster.advance("the change ends") {
            try await Self.put("\(cluster.now)", at: leader, in: cluster)
            return result.value != nil
        }
        #expect(result.value == false)
        #expect(cluster.core.properties.committedConfiguration.membership.kind(of: 4) == .learner)
    }

    // MARK: Hosts that cannot open connections

    @Test("A leader that cannot connect to its followers hands over, and they serve (T3, W9)")
    func leaderCannotDial() async throws {
        let cluster = try await Self.started()
        let (leader, _, _) = try await Self.roles(in: cluster)
        try Self.breakDialling(of: [leader], in: cluster)
        try cluster.pass(.seconds(10))
        #expect(try await cluster.leader() != leader)
        #expect(
            cluster.core.nodes.allSatisfy { HealthClaim(of: $0, at: cluster.core.world.now)?.standing.serves == true })
    }

    @Test("Leadership stays if no host can open connections (T3)")
    func nobodyCanDial() async throws {
        let cluster = try await Self.started()
        _ = try await Self.roles(in: cluster)
        let before = try await cluster.leadersByTerm()
        try Self.breakDialling(of: cluster.nodes, in: cluster)
        try cluster.pass(.seconds(20))
        #expect(try await cluster.leadersByTerm() == before)
    }

    /// Closes the connections of these nodes. Only their peers can open them again.
    private static func breakDialling(of ids: [NodeID], in cluster: SimulatedScenarioCluster) throws {
        for node in try ids.map(cluster.find) {
            node.canDial = false
            for peer in cluster.nodes where peer != node.id {
                node.process?.receiver?.disconnected(peer)
            }
        }
        cluster.core.reconnect()
    }
}
