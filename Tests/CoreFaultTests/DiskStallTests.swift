@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Rule D5 on hung disks, and rule V16 on priorities in elections.
@Suite("Hung disks and priorities")
struct DiskStallTests {
    /// Returns a leader whose write of command 3 does not finish. Peer 2 has the command.
    private func hungLeader() throws -> TestEngine {
        var leader = try TestEngine()
        leader.lead(with: [2, 3])
        leader.receive(leader.matched(2, by: 2), from: 2)
        leader.receive(leader.matched(2, by: 3), from: 3)
        leader.propose([[1]])
        leader.receive(leader.matched(3, by: 2), from: 2)
        return leader
    }

    @Test("A leader with a stalled write transfers leadership, steps down without a write; calls are unknown (D5)")
    func stepsDown() throws {
        var leader = try hungLeader()
        #expect(!leader.lead(milliseconds: 1900).abandons && leader.engine.role == .leader)
        let effects = leader.lead(milliseconds: 400)
        #expect(leader.engine.role == .follower)
        #expect(effects.abandons)
        #expect(effects.successors == [2], "node 2 holds everything")
        #expect(leader.writes.count == 1, "it needs no write to step down")
    }

    @Test("A node does not campaign while its disk hangs, and campaigns after the write has finished (D5)")
    func waits() throws {
        var leader = try hungLeader()
        leader.lead(milliseconds: 2300)
        for _ in 0..<5 { #expect(leader.deadline().voteRequests.isEmpty) }
        leader.persist()
        var requests: [VoteRequest] = []
        for _ in 0..<2 { requests += leader.deadline().voteRequests }
        #expect(!requests.isEmpty)
    }

    @Test("A slow write that finishes in time changes nothing (D5)")
    func slowDisk() throws {
        var leader = try hungLeader()
        for _ in 0..<5 {
            #expect(!leader.lead(milliseconds: 1900).abandons)
            leader.persist()
            leader.propose([[1]])
        }
        #expect(leader.engine.role == .leader)
    }

    @Test("A node with a low priority waits longer to campaign, until its fourth campaign (V16)")
    func priority() throws {
        var options = RaftOptions()
        options.electionPriority = 0
        let range = EngineOptions(options).electionTimeout
        var waits: [UInt64] = []
        var node = try TestEngine(options: options)
        for _ in 0..<6 {
            waits.append(node.engine.nextDeadline - node.now)
            node.deadline()
        }
        for (campaign, wait) in waits.enumerated() {
            let extra = range.upperBound * UInt64(3 - min(3, campaign)) / 3
            #expect((range.lowerBound + extra...range.upperBound + extra).contains(wait), "campaign \(campaign)")
        }
    }

    @Test("A voter never refuses a vote because of a priority (V16)")
    func granting() throws {
        var options = RaftOptions()
        options.electionPriority = 10
        var voter = try TestEngine(options: options)
        voter.receive(
            .voteRequest(VoteRequest(term: 2, round: 1, isPreVote: false, last: TestEngine.id(1, 1))), from: 3)
        #expect(voter.persist().voteReplies.map(\.isGranted) == [true])
    }
}
