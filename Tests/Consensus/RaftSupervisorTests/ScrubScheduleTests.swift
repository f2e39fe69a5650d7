import RaftMembership
import Testing

@testable import RaftCore
@testable import RaftSupervisor

@Suite("The schedule of scrubs")
struct ScrubScheduleTests {
    /// Returns the second at which a leader begins a scrub; nil if it begins none within the longest interval.
    /// - Parameter milliseconds: The duration of each member's last scrub, at entry 5; nil if it has had none.
    private func nextScrub(after milliseconds: [UInt64?], interval: Int = 600, _ change: (inout RaftStatus) -> Void)
        -> Int?
    {
        var status = RaftStatus(member: Member(id: 1, incarnation: 1), clusterName: "demo", role: .leader, term: 1)
        status.standing.serves = true
        status.appliedIndex = 9
        status.lastChange = 6
        change(&status)
        let members = milliseconds.map { duration in
            var digest = IndexedDigest(index: 5, digest: .value(hash: 1))
            digest.format = 0
            digest.microseconds = duration.map { $0 * 1000 }
            return StateEvidence(status, digests: duration == nil ? [] : [digest])
        }
        var schedule = ScrubSchedule(longestInterval: .seconds(interval))
        schedule.observe(members[0], at: .zero)
        return (0...600).first { schedule.beginScrub(members[0], members, at: .seconds($0)) }
    }

    @Test(
        "A scrub is due 10 s after the start, and then after a thousand times its duration, within bounds (C19)",
        arguments: [([nil], 10), ([1], 10), ([70], 70), ([9000], 600), ([9000, 70, 800], 70)] as [([UInt64?], Int)])
    func due(milliseconds: [UInt64?], second: Int) {
        #expect(nextScrub(after: milliseconds) { _ in } == second)
    }

    @Test("An unchanged state waits for the longest interval, unless a member has restarted (C19)")
    func unchanged() {
        #expect(nextScrub(after: [1, 1]) { $0.lastChange = 5 } == 600)
        #expect(nextScrub(after: [1, nil]) { $0.lastChange = 5 } == 10)
    }

    @Test("No scrub begins during a snapshot transfer, on a leader that does not serve, or if scrubs are off (C19)")
    func notDue() {
        var peer = RaftStatus.Peer(id: 2, matchIndex: 0, state: "snapshot")
        peer.snapshot = RaftStatus.Transfer(index: 1, bytes: 2, acknowledgedBytes: 1)
        #expect(nextScrub(after: [1]) { $0.peers = [peer] } == nil)
        #expect(nextScrub(after: [1]) { $0.standing.serves = false } == nil)
        #expect(nextScrub(after: [nil], interval: 0) { _ in } == nil)
    }
}
