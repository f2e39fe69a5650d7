import RaftCore
import RaftMembership
import RaftProof
import TestHelpers
import Testing

@testable import RaftSimulation

@Suite("Simulated clusters on narrow links", .slow)
struct BandwidthTests {
    /// One value takes a second on a link, which is several election timeouts.
    private static let valueBytes = 600_000

    private final class Bench {
        let cluster: SimulatedCluster<ScenarioMachine>
        let leader: SimulatedNode
        var follower: SimulatedNode { cluster.core.nodes[(leader.index + 1) % 3] }

        init(seed: UInt64, _ raft: RaftOptions = RaftOptions()) throws {
            var options = ClusterOptions()
            options.bandwidth = UInt64(valueBytes)
            // As on a connection, data arrives in order.
            options.networkDelay = 1_000_000...1_000_000
            options.raft = raft
            options.raft.maximumRequestBytes = valueBytes
            options.raft.snapshotChunkBytes = valueBytes / 4
            cluster = try SimulatedCluster(options, seed: seed) { ScenarioMachine() }
            try cluster.run(for: 2_000_000_000)
            leader = try #require(cluster.leader)
        }

        /// Writes large values one after the other, and returns the simulated seconds for each.
        func write(_ count: Int, at node: SimulatedNode) throws -> Double {
            let start = cluster.now
            for number in 0..<count {
                let succeeded = Answer<Bool>()
                let value = String(repeating: "v", count: valueBytes)
                var command: [UInt8] = []
                try ScenarioMachine.encodeCommand(.put("\(number)", value), into: &command)
                cluster.raft(node)?.propose(encoded: command) { succeeded.value = (try? $0.get()) != nil }
                try cluster.run(for: 60_000_000_000) { succeeded.value != nil }
                try #require(succeeded.value == true)
            }
            return Double(cluster.now - start) / 1e9 / Double(count)
        }
    }

    @Test(
        "Each large entry crosses a narrow link once, and the leader stays (P6, P9)",
        arguments: 1...(isProving ? 2 : 1) as ClosedRange<UInt64>)
    func entries(seed: UInt64) throws {
        let bench = try Bench(seed: seed)
        let term = bench.leader.seen.term
        #expect(try bench.write(6, at: bench.leader) < 1.2)
        #expect(bench.cluster.leader?.seen.term == term)
    }

    @Test("A large forwarded command crosses a narrow link once in each direction (P9, W6)")
    func forwarded() throws {
        let bench = try Bench(seed: 1)
        #expect(try bench.write(4, at: bench.follower) < 2.3)
    }

    @Test(
        "A follower catches up at the speed of its link, from the log or by a snapshot (P9, S6)",
        arguments: isProving ? [0, 4] : [4])
    func catchingUp(snapshotEntries: Int) throws {
        var raft = RaftOptions()
        raft.snapshotEntries = snapshotEntries
        raft.logRetained = 0
        let bench = try Bench(seed: 3, raft)
        let term = bench.leader.seen.term
        let follower = bench.follower
        bench.cluster.core.crash(follower)
        _ = try bench.write(8, at: bench.leader)
        bench.cluster.core.start(follower)
        #expect(try bench.cluster.run(for: 10_000_000_000) { follower.applied == bench.leader.applied })
        #expect(bench.cluster.leader?.seen.term == term)
    }

    @Test("Nothing is claimed that depends on a long snapshot transfer, until it has completed (H1, H2)")
    func claims() throws {
        var raft = RaftOptions()
        raft.snapshotEntries = 4
        raft.logRetained = 0
        raft.logPinned = 0
        let bench = try Bench(seed: 3, raft)
        let core = bench.cluster.core
        func claim(of node: SimulatedNode) -> HealthClaim? { HealthClaim(of: node, at: core.world.now) }
        core.crash(bench.follower)
        _ = try bench.write(8, at: bench.leader)
        core.start(bench.follower)
        try bench.cluster.run(for: 2_000_000_000)
        try #require(bench.follower.process?.driver?.engine.snapshots.receiving != nil)
        #expect(claim(of: bench.follower)?.standing.serves == false)
        #expect(claim(of: bench.leader)?.assessment.isWritable == true)
        #expect(claim(of: bench.leader)?.assessment.canLose == 0)

        core.crash(core.nodes[(bench.leader.index + 2) % 3])
        try bench.cluster.run(for: 1_500_000_000)
        #expect(claim(of: bench.leader)?.assessment.isWritable == false)
        try bench.cluster.run(for: 20_000_000_000)
        #expect(claim(of: bench.leader)?.assessment.isWritable == true)
        #expect(try bench.write(1, at: bench.leader) < 1.2)
    }
}
