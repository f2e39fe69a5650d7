@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Rule D5 if the other voters cannot elect a leader: the leader waits for its hung disk.
@Suite("Hung disks without a possible successor")
struct LoneVoterTests {
    /// Returns the leader of `voters` while its disk hangs. The other voters have its last entry.
    private func hungLeader(of voters: [UInt64]) throws -> TestEngine {
        let others = voters.filter { $0 != 1 }
        var leader = try TestEngine.leader(1, TestEngine.membership(voters), with: others)
        leader.propose([[1]])
        for peer in others { leader.acknowledge(peer) }
        return leader
    }

    @Test(
        "A leader whose disk hangs leads on if the others are no majority without it (D5)",
        arguments: [[1], [1, 2]] as [[UInt64]])
    func leadsOn(voters: [UInt64]) throws {
        var leader = try hungLeader(of: voters)
        let term = leader.engine.term
        let effects = leader.lead(milliseconds: 2500)
        #expect(leader.engine.role == .leader && leader.engine.term == term)
        #expect(!effects.abandons && effects.timeoutNows.isEmpty)
        let stalls = effects.events.filter { if case .diskStalled(_, leadsOn: true) = $0 { true } else { false } }
        #expect(stalls.count == 1, "reported once, not with each heartbeat")
        // The command that waited for the disk is committed, and later no call ends as unknown.
        leader.persist()
        #expect(leader.engine.commitIndex == 3)
        #expect(!leader.lead(milliseconds: 20_000).abandons && leader.engine.role == .leader)
    }

    @Test("Calls wait for a hung disk for a limited time (D5, W1)")
    func callsEnd() throws {
        var leader = try hungLeader(of: [1])
        #expect(!leader.lead(milliseconds: 9_900).abandons)
        #expect(leader.lead(milliseconds: 300).abandons)
        // Later calls wait for the same time.
        leader.propose([[2]])
        #expect(!leader.lead(milliseconds: 7_500).abandons)
        #expect(leader.lead(milliseconds: 600).abandons)
        #expect(leader.engine.role == .leader)
    }

    @Test("The only voter still answers reads while its disk hangs (D5)")
    func reads() throws {
        var leader = try hungLeader(of: [1])
        leader.lead(milliseconds: 2500)
        #expect(leader.engine.leaseEnd == .distantFuture)
        let read = ReadID(rawValue: 1)
        #expect(leader.step(.readRequested(read, .linearizable)).readies == [read])
    }
}
