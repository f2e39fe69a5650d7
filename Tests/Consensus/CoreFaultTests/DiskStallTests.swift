@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Rule D5 on hung disks, and rule V16 on priorities in elections.
@Suite("Hung disks and priorities")
struct DiskStallTests {
    /// Returns a leader whose write of command 3 does not finish. These peers have stored the command.
    private static func hungLeader(
        storedBy peers: [UInt64] = [2, 3], _ options: RaftOptions = RaftOptions()
    ) throws -> TestEngine {
        var leader = try TestEngine(options: options)
        leader.lead(with: [2, 3])
        leader.receive(leader.matched(2, by: 2), from: 2)
        leader.receive(leader.matched(2, by: 3), from: 3)
        leader.propose([[1]])
        for peer in peers {
            leader.acknowledge(peer)
        }
        return leader
    }

    @Test("A leader with a stalled write transfers leadership, steps down without a write; calls are unknown (D5)")
    func stepsDown() throws {
        var leader = try Self.hungLeader()
        #expect(!leader.lead(milliseconds: 1900).abandons && leader.engine.role == .leader)
        let effects = leader.lead(milliseconds: 400)
        #expect(leader.engine.role == .follower)
        #expect(effects.abandons)
        #expect(effects.successors == [2], "node 2 holds everything")
        #expect(leader.writes.count == 1, "it needs no write to step down")
    }

    #if TestBuild
    private static let sharedStalls: [RuleCheck] = [
        // All disks pause for 3 s, and that of the leader resumes last.
        (
            .stepDownWithoutSuccessor,
            { options in
                var leader = try hungLeader(storedBy: [], options)
                var effects = leader.lead(milliseconds: 3000)
                effects += leader.acknowledge(2) + leader.acknowledge(3)
                effects += leader.lead(milliseconds: 500)
                effects += leader.persist() + leader.lead(milliseconds: 10_000)
                return leader.engine.role == .leader && !effects.abandons
            }
        ),
        // Each write takes 3 s for good, and the others are always a second ahead.
        (
            .stepDownWithoutSuccessor,
            { options in
                var leader = try hungLeader(storedBy: [], options)
                for _ in 0..<5 where leader.engine.role == .leader {
                    leader.lead(milliseconds: 2000)
                    leader.acknowledge(2)
                    leader.acknowledge(3)
                    leader.lead(milliseconds: 1000)
                    leader.persist()
                    leader.propose([[1]])
                }
                return leader.engine.role == .leader
            }
        ),
    ]

    @Test("A leader stays if the other disks stall with its own (D5)", arguments: sharedStalls.indices)
    func sharedStall(at position: Int) throws { try check(Self.sharedStalls[position]) }

    @Test("A leader that appends nothing steps down if its disk hangs in a read that its quorum needs (D5, P8)")
    func hungRead() throws {
        try check(
            (
                .skipDiskProbe,
                { options in
                    var leader = try TestEngine(log: [1, 1, 1, 1], options: options)
                    leader.answersReads = false
                    leader.lead()
                    leader.receive(leader.conflict(TestEngine.id(1, 1), by: 2), from: 2)
                    leader.receive(leader.conflict(TestEngine.id(1, 1), by: 3), from: 3)
                    // The probe follows after diskStall, and stays pending for five times as long.
                    leader.lead(milliseconds: 11_900)
                    let hasWaited = leader.engine.role == .leader && leader.writes.count == 1
                    leader.lead(milliseconds: 400)
                    return hasWaited && leader.engine.role == .follower
                }
            ))
    }
    #endif

    @Test("A leader steps down if the other disks resume and its own does not (D5)")
    func othersResume() throws {
        var leader = try Self.hungLeader(storedBy: [])
        leader.lead(milliseconds: 3000)
        leader.acknowledge(2)
        leader.acknowledge(3)
        #expect(leader.lead(milliseconds: 2200).successors == [2])
        #expect(leader.engine.role == .follower)
    }

    @Test("A leader steps down after five times diskStall, although no quorum has stored more (D5)")
    func longStall() throws {
        var leader = try Self.hungLeader(storedBy: [2])
        #expect(!leader.lead(milliseconds: 9900).abandons)
        #expect(leader.engine.role == .leader)
        #expect(leader.lead(milliseconds: 300).abandons)
        #expect(leader.engine.role == .follower)
    }

    @Test(
        "A leader stays if the voters that have stored more are no longer a quorum after a membership change (D5)",
        arguments: [false, true])
    func outpacedByFormerQuorum(isChanged: Bool) throws {
        var leader = try TestEngine.leader(1, TestEngine.five, with: [2, 3])
        leader.settle([4, 5])
        leader.propose([[1]])
        for peer in [2, 3, 4] as [UInt64] {
            leader.acknowledge(peer)
        }
        leader.lead(milliseconds: 1000)
        if isChanged {
            leader.change(.remove(4))
            try #require(leader.engine.membership.voters == [1, 2, 3, 5])
        }
        leader.lead(milliseconds: 3000)
        #expect(leader.engine.role == (isChanged ? .leader : .follower))
    }

    @Test("A node does not campaign while its disk hangs, and campaigns after the write has finished (D5)")
    func waits() throws {
        var leader = try Self.hungLeader()
        leader.lead(milliseconds: 2300)
        for _ in 0..<5 { #expect(leader.deadline().voteRequests.isEmpty) }
        leader.persist()
        var requests: [VoteRequest] = []
        for _ in 0..<2 { requests += leader.deadline().voteRequests }
        #expect(!requests.isEmpty)
    }

    @Test("A slow write that finishes in time changes nothing (D5)")
    func slowDisk() throws {
        var leader = try Self.hungLeader()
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
