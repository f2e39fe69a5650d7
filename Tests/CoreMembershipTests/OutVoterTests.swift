import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Rule X4: which entries a witness gets, and when a full voter is out.
@Suite("Witnesses wait for full voters")
struct OutVoterTests {
    /// Returns a leader whose peers have the whole log.
    private static func leader(_ membership: Membership = Samples.threeWithWitness) throws -> TestEngine {
        let peers = membership.members.dropFirst().map(\.member.id.rawValue)
        var leader = try TestEngine.leader(1, membership, with: peers)
        leader.beat(peers)
        return leader
    }

    /// Appends a command, and makes it durable on the leader. Returns its index.
    @discardableResult
    private static func write(on leader: inout TestEngine) -> LogIndex {
        leader.propose([[1]])
        leader.persist()
        return leader.engine.log.last.index
    }

    /// Returns the last entry that a peer was sent.
    private static func sent(to peer: UInt64, by leader: TestEngine) -> LogIndex {
        leader.progress(of: peer).nextIndex.previous
    }

    @Test("A witness waits for the second full voter for an election timeout, and then no more (X4)")
    func pausesOnce() throws {
        var leader = try Self.leader()
        let first = Self.write(on: &leader)
        leader.beat([2, 3], times: 4)
        #expect(Self.sent(to: 3, by: leader) == first.previous)
        #expect(leader.engine.outVoters.isEmpty)
        let effects = leader.beat([2, 3], times: 4)
        #expect(Self.sent(to: 3, by: leader) == first)
        #expect(effects.heartbeats(to: 3).last?.outVoters == [2])
        let second = Self.write(on: &leader)
        #expect(Self.sent(to: 3, by: leader) == second)
    }

    @Test("A voter that keeps up again returns under steady writes, but only when it has what a witness has (X4)")
    func returns() throws {
        var leader = try Self.leader()
        let first = Self.write(on: &leader)
        leader.beat([2, 3], times: 8)
        let second = Self.write(on: &leader)
        // This round was too long, so the witness does not wait yet.
        leader.receive(leader.matched(first, by: 2), from: 2)
        let third = Self.write(on: &leader)
        #expect(Self.sent(to: 3, by: leader) == third)
        leader.receive(leader.matched(second, by: 2), from: 2)
        Self.write(on: &leader)
        #expect(Self.sent(to: 3, by: leader) == third)
        #expect(leader.engine.outVoters == [2])
        leader.receive(leader.matched(third, by: 2), from: 2)
        #expect(leader.engine.outVoters.isEmpty)
    }

    @Test("A quorum's worth of full voters is enough for a witness (X4)")
    func quorumOfFullVoters() throws {
        var leader = try Self.leader(Samples.membership([1, 2, 3, 4, 5], witnesses: [5]))
        let index = Self.write(on: &leader)
        leader.acknowledge(2)
        #expect(Self.sent(to: 5, by: leader) == index.previous)
        leader.acknowledge(3)
        #expect(Self.sent(to: 5, by: leader) == index)
    }

    @Test("In a joint configuration a witness waits for the full voters of each half (X4)")
    func joint() throws {
        var leader = try Self.leader(Samples.membership([1, 2, 3, 4, 5], witnesses: [5]))
        leader.change(.remove(2), .remove(3))
        leader.persist()
        try #require(leader.engine.membership.isJoint)
        let index = leader.engine.log.last.index
        for peer in [2, 3] as [UInt64] { leader.acknowledge(peer) }
        #expect(Self.sent(to: 5, by: leader) == index.previous)
        leader.acknowledge(4)
        #expect(Self.sent(to: 5, by: leader) == index)
    }

    @Test("A new leader's full voters are out until they have acknowledged its log, and only beside a witness (X4)")
    func newLeader() throws {
        var leader = try TestEngine(1, Samples.threeWithWitness)
        leader.lead(with: [3])
        #expect(leader.engine.outVoters == [2])
        leader.acknowledge(2)
        #expect(leader.engine.outVoters.isEmpty)
        leader = try TestEngine()
        leader.lead()
        #expect(leader.engine.outVoters.isEmpty)
    }

    @Test("A follower's status has the voters that its leader has published as out (X4)")
    func follower() throws {
        let bench = try DriverBench(Samples.threeWithWitness)
        bench.receive(
            .heartbeat(Heartbeat(term: 2, stream: 1, previous: .zero, leaderCommit: 0, round: 1, outVoters: [1])))
        bench.settle()
        #expect(bench.driver.status(at: bench.environment.now()).outVoters == [1])
    }
}
