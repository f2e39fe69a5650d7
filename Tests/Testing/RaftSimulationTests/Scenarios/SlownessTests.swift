import Glibc
import RaftCore
import RaftMembership
import RaftProof
import RaftSimulation
import TestHelpers
import Testing

/// Simulated clusters with parts that work, but slowly (rule P10), and leadership that moves by itself (rule T3).
@Suite("Slow parts and priorities in a simulated cluster")
struct SlownessTests {
    /// A running cluster, and the lines of its trace.
    private final class Story {
        private final class Lines { var all: [String] = [] }

        let cluster: SimulatedScenarioCluster
        private let lines = Lines()

        init(_ configure: (inout ClusterOptions) -> Void = { _ in }) async throws {
            var options = ClusterOptions()
            configure(&options)
            cluster = try SimulatedScenarioCluster(seed: 3, options: options) { [lines] in lines.all.append($0) }
            for node in cluster.nodes { try await cluster.start(node) }
        }

        func count(_ words: String) -> Int {
            lines.all.count { line in line.withCString { strstr($0, words) != nil } }
        }

        /// Writes a few times in each of these seconds.
        func write(seconds: UInt64) async throws {
            let end = cluster.now + seconds * 1_000_000_000
            while cluster.now < end {
                _ = try await cluster.perform(.put("key", "\(cluster.now)"), at: nil, as: 0)
                try cluster.pass(.milliseconds(200))
            }
        }
    }

    @Test("Round trips that prevent every election get one warning for each peer, which names the setting (P10)")
    func noLeader() async throws {
        let story = try await Story { $0.networkDelay = 160_000_000...160_000_000 }
        try story.cluster.pass(.seconds(10))
        #expect(story.count("leads term") == 0)
        #expect(story.count("take 320 ms, too long for an election timeout of 150 ms") == 6)
        #expect(story.count("set raft.election to 3300ms..6600ms") == 6)
    }

    @Test("With a long round trip, a write takes one round trip, and the leader warns (P10, P4)")
    func oneRoundTrip() async throws {
        let story = try await Story { $0.networkDelay = 125_000_000...125_000_000 }
        let cluster = story.cluster
        let leader = try await cluster.leader()
        try cluster.pass(.seconds(5))
        for number in 1...5 {
            let start = cluster.now
            #expect(try await cluster.perform(.put("key", "\(number)"), at: nil, as: Int(leader.rawValue) - 1) == .done)
            #expect(cluster.now - start < 300_000_000, "in simulated time")
        }
        #expect(story.count("too long for an election timeout") >= 2)
    }

    @Test("Pulses show that the disk of an idle follower is slow, and that it has recovered (H5, P10)", .slow)
    func idleDisk() async throws {
        let story = try await Story()
        let follower: NodeID = try await story.cluster.leader() == 1 ? 2 : 1
        try story.cluster.slowDisk(of: follower, by: .milliseconds(300))
        try story.cluster.pass(.seconds(18))
        #expect(story.count("the disk of node \(follower) is slow") == 1)
        try story.cluster.slowDisk(of: follower, by: .zero)
        try story.cluster.pass(.seconds(12))
        #expect(story.count("the disk of node \(follower) is no longer slow") == 1)
    }

    @Test(
        "A leader with a slow disk warns and transfers leadership, and regains its priority when fast (P10, T3)", .slow)
    func slowDisk() async throws {
        let story = try await Story { $0.priorities = [10, 0, 5] }
        let cluster = story.cluster
        try await story.write(seconds: 5)
        #expect(try await cluster.leader() == 1)
        #expect(story.count("slow") == 0)
        let before = story.count("transfers leadership")
        try cluster.slowDisk(of: 1, by: .milliseconds(300))
        try await story.write(seconds: 20)
        try cluster.pass(.seconds(15))
        #expect(try await cluster.leader() == 3)
        #expect(story.count("the disk of node 1 is slow") == 1 && story.count("transfers leadership") == before + 1)
        try cluster.slowDisk(of: 1, by: .zero)
        try await story.write(seconds: 12)
        #expect(try await cluster.leader() == 1)
        #expect(story.count("the disk of node 1 is no longer slow") == 1)
    }

    @Test(
        "Disks that pause together, and then stay slower than the election timeout, only slow writes down (D5, V18)",
        .slow, arguments: [(3, true), (12, false)])
    func sharedStorage(seconds: Int, keepsLeader: Bool) async throws {
        let story = try await Story()
        let cluster = story.cluster
        try await story.write(seconds: 2)
        let before = try #require(try await cluster.status(cluster.leader()))
        for node in cluster.nodes {
            try cluster.pauseDisk(of: node, for: .seconds(seconds))
            try cluster.slowDisk(of: node, by: .milliseconds(500))
        }
        try await story.write(seconds: 1)
        try cluster.pass(.seconds(seconds + 10))
        let after = try #require(try await cluster.status(cluster.leader()))
        #expect((after.term == before.term) == keepsLeader)
        try await story.write(seconds: 3)
        let last = try #require(try await cluster.status(cluster.leader()))
        #expect(last.term == after.term)
        #expect(last.commitIndex > after.commitIndex)
    }

    @Test("One late write causes no warning and no transfer (P10)")
    func oneLateWrite() async throws {
        let story = try await Story()
        let leader = try await story.cluster.leader()
        try story.cluster.slowDisk(of: leader, by: .milliseconds(900))
        _ = try await story.cluster.perform(.put("key", "value"), at: nil, as: 0)
        try story.cluster.slowDisk(of: leader, by: .zero)
        try story.cluster.pass(.seconds(10))
        #expect(story.count("is slow") == 0 && story.count("transfers leadership") == 0)
    }

    @Test("Leadership returns to the highest priority after a restart, but not after a caller's transfer (T3)", .slow)
    func returns() async throws {
        let story = try await Story { $0.priorities = [10, 0, 5] }
        let cluster = story.cluster
        try cluster.pass(.seconds(5))
        try await cluster.kill(1)
        try await story.write(seconds: 2)
        try await cluster.start(1)
        try await story.write(seconds: 12)
        #expect(try await cluster.leader() == 1)
        #expect(try await cluster.transferLeadership(to: 2) == .done)
        try await story.write(seconds: 12)
        #expect(try await cluster.leader() == 2)
    }

    @Test("A follower whose disk hangs warns, and so does its leader (P10)")
    func follower() async throws {
        let story = try await Story()
        let leader = try await story.cluster.leader()
        let follower = try #require(story.cluster.nodes.first { $0 != leader })
        try story.cluster.pass(.seconds(1))
        try story.cluster.slowDisk(of: follower, by: .seconds(60))
        try await story.write(seconds: 8)
        #expect(story.count("the disk of node \(follower) is slow") == 1)
        #expect(story.count("node \(follower) lacks entries that were committed") == 1)
    }

    @Test("A slow state machine gets a warning (P10)")
    func stateMachine() async throws {
        let story = try await Story { $0.applyDelay = 300_000_000...300_000_000 }
        try await story.write(seconds: 6)
        #expect(story.count("is slow: committed entries wait") == 3 && story.count("the disk of") == 0)
    }

    @Test("A host that pauses again and again gets a warning (P10)")
    func pauses() async throws {
        let story = try await Story()
        for _ in 0..<5 {
            try await story.cluster.pause(2)
            try story.cluster.pass(.milliseconds(700))
            try await story.cluster.resume(2)
            try story.cluster.pass(.seconds(1))
        }
        #expect(story.count("late: its host is overloaded or pauses") == 1)
    }
}
