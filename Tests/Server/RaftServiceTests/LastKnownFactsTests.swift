import RaftClient
import Testing

@testable import RaftService
@testable import RaftSupervisor

@Suite("The facts that a node remembers for operators")
struct LastKnownFactsTests {
    private func report(of node: NodeID, members: [NodeID] = [1, 2], backup: UInt64? = nil) throws -> MemberReport {
        let records = members.map {
            Membership.Record(member: Member(id: $0, incarnation: 1), addresses: ["unix:\($0)"])
        }
        var status = RaftStatus(member: Member(id: node, incarnation: 1), clusterName: "demo", role: .follower, term: 1)
        status.membership = try Membership(members: records, voters: members)
        var report = MemberReport(status, state: .ready)
        report.deployment = Deployment(of: node, .terminal)
        report.maintenance = MaintenanceTimes()
        report.maintenance?.backup = backup
        return report
    }

    @Test("The latest time of any member counts, unless it is in the future")
    func times() throws {
        var lastKnown = LastKnownFacts()
        lastKnown.record(snapshots: 0, backups: 1, at: 10)
        lastKnown.record(snapshots: 0, backups: 1, at: 20)
        #expect(lastKnown.times.snapshot == nil)
        for (reported, expected) in [(5, 10), (30, 30), (nil, 30), (.max, 30)] as [(UInt64?, UInt64)] {
            let view = ClusterView(own: try report(of: 1), others: [try report(of: 2, backup: reported)])
            let time = lastKnown.merge(view, at: 40).own.maintenance?.backup
            #expect(time == expected)
        }
    }

    @Test("The deployment of a silent member is kept until that member is removed")
    func deployments() throws {
        var lastKnown = LastKnownFacts()
        let views = [
            ClusterView(own: try report(of: 1), others: [try report(of: 2)]),
            ClusterView(own: try report(of: 1), others: []),
            ClusterView(own: try report(of: 1, members: [1]), others: []),
        ]
        let offline = views.map { lastKnown.merge($0, at: 0).offline }
        #expect(offline == [[], [Deployment(of: 2, .terminal)], []])
    }
}
