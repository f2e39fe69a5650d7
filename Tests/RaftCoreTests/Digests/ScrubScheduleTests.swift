import RaftClient
import RaftCore
import RaftMembership
import Testing

@testable import RaftService

@Suite("The schedule of scrubs")
struct ScrubScheduleTests {
    private static let hour: UInt64 = 3_600_000

    /// Returns the first hour at which a node begins a scrub; nil if it begins none in two days.
    /// - Parameter change: Changes the node's report. Its start is at hour 100 since 1970.
    private func firstScrub(interval: Duration = .seconds(86_400), _ change: (inout MemberReport) -> Void) -> UInt64? {
        let status = RaftStatus(member: Member(id: 1, incarnation: 1), clusterName: "demo", role: .leader, term: 1)
        var report = MemberReport(status, state: .ready)
        report.maintenance = MaintenanceTimes()
        change(&report)
        var schedule = ScrubSchedule(interval: interval, start: .zero)
        return (0..<48).first { hour in
            schedule.beginScrub(report, now: .seconds(3600 * hour), timeOfDay: (100 + hour) * Self.hour)
        }
    }

    @Test("A scrub is due a day after the last comparison or scrub, or an hour after the start if none is known (C19)")
    func due() {
        #expect(firstScrub { _ in } == 1)
        #expect(firstScrub { $0.maintenance?.verify = 90 * Self.hour } == 14)
        #expect(firstScrub { $0.maintenance?.scrub = 99 * Self.hour } == 23)
        // The clock was set back.
        #expect(firstScrub { $0.maintenance?.scrub = 9000 * Self.hour } == 1)
    }

    @Test("No scrub begins on a follower, during a snapshot transfer or a digest, or if scrubs are off (C19)")
    func notDue() {
        var peer = RaftStatus.Peer(id: 2, matchIndex: 0, state: "snapshot")
        peer.snapshot = RaftStatus.Transfer(index: 1, bytes: 2, acknowledgedBytes: 1)
        #expect(firstScrub { $0.status.peers = [peer] } == nil)
        #expect(firstScrub { $0.digests = [IndexedDigest(index: 1, digest: .pending(reason: ""))] } == nil)
        #expect(firstScrub { $0.status.role = .follower } == nil)
        #expect(firstScrub(interval: .zero) { _ in } == nil)
    }
}
