import FoundationEssentials
import RaftClient
import RaftCore
import RaftMembership
import Testing

@testable import RaftDaemon

@Suite("The history behind the page for operators")
struct ClusterHistoryTests {
    /// Three nodes as node 2 sees them.
    private struct Cluster {
        var history = ClusterHistory()
        var reports: [MemberReport] = []
        var seconds: UInt64 = 0

        init(name: String = "demo") throws {
            let members = (1...3).map { Member(id: NodeID($0), incarnation: 1) }
            let membership = try Membership(
                members: members.map { .init(member: $0, addresses: []) }, voters: [1, 2, 3])
            let standings = members.map { Standing(of: $0.id, stores: true, serves: true, reaches: [1, 2, 3]) }
            for (member, standing) in zip(members, standings) {
                var status = RaftStatus(member: member, clusterName: name, role: .follower, term: 0)
                status.membership = membership
                status.isMembershipCommitted = true
                status.membershipID = LogID(term: 1, index: 1)
                status.standing = standing
                status.assessment = membership.assess(standings, leader: 1, acceptsWrites: true)
                reports.append(MemberReport(status, state: .ready))
            }
            elect(0)
        }

        mutating func elect(_ leader: Int) {
            for at in reports.indices {
                reports[at].status.term = Term(reports[at].status.term.rawValue + 1)
                reports[at].status.role = at == leader ? .leader : .follower
                reports[at].commitTimes = at == leader ? RaftHistogram.durations.counts : []
            }
        }

        /// Records a view, and returns its new events.
        @discardableResult
        mutating func look(after pause: UInt64 = 1, without lost: [NodeID] = []) -> [String] {
            seconds += pause
            var seen = reports.filter { !lost.contains($0.status.node) }
            for at in seen.indices { for id in lost { seen[at].lost[id] = .seconds(1) } }
            let view = ClusterView(own: seen.remove(at: lost.contains(1) ? 0 : 1), others: seen)
            history.record(view, time: seconds * 1000, instant: .seconds(seconds))
            return history.events.filter { $0.time == seconds * 1000 }.map(\.message)
        }
    }

    @Test("A problem of the state begins with the first member that reports it, and ends with the last")
    func reportedProblem() throws {
        var cluster = try Cluster()
        for _ in 0..<3 { cluster.look() }
        let full = ReportedProblem(RaftProblem("full", advice: "delete"), of: .stateMachine)
        cluster.reports[2].problems = [full]
        #expect(cluster.look() == ["node 3: full"])
        cluster.reports[0].problems = [full]
        #expect(cluster.look() == [])
        for at in 0..<3 { cluster.reports[at].problems = [] }
        #expect(cluster.look() == ["no longer reported by nodes 1, 3: full"])
    }

    @Test("A follower has the writes and latencies of the leader, and the reads of all members")
    func samples() throws {
        var cluster = try Cluster()
        cluster.reports[2].reads = 1000
        cluster.look()
        cluster.reports[0].status.commitIndex = 500
        // The buckets up to 1 ms and up to 10 ms.
        cluster.reports[0].commitTimes[9] = 98
        cluster.reports[0].commitTimes[12] = 2
        // Node 3 was restarted.
        cluster.reports[0].reads = 20
        cluster.reports[1].reads = 40
        cluster.reports[2].reads = 0
        cluster.look(after: 2)
        // A pulse.
        cluster.reports[0].status.commitIndex = 501
        cluster.look()
        cluster.look(without: [1])
        let samples = cluster.history.samples
        #expect(samples.map(\.writes) == [250, 0, nil] && samples.map(\.reads) == [30, 0, 0])
        #expect(samples.map(\.commitMicroseconds?.median) == [755, nil, nil])
        #expect(samples[0].commitMicroseconds?.tail == 7500)
    }

    @Test("Each election, and the beginning and the end of each problem, is one event")
    func events() throws {
        var cluster = try Cluster()
        #expect(cluster.look() == ["node 2 has started", "node 1 leads in term 1", "the members are: voters 1, 2, 3"])
        cluster.reports[0].status.halt = RaftStatus.Halt(index: 1, reason: "a bug")
        #expect(cluster.look(after: 2) == ["the state machine of node 1 has halted before entry 1: a bug"])
        cluster.elect(2)
        // It is not known whether the halt has ended.
        #expect(cluster.look(without: [1]) == ["node 1 has not been heard from for 1s", "node 3 leads in term 2"])
        #expect(cluster.look(without: [1]) == [])
        cluster.reports[0].status.halt = nil
        #expect(cluster.look() == ["node 1 is reachable again", "the state machine of node 1 works again"])
        cluster.reports[0].installedSnapshots = 1
        #expect(cluster.look() == ["node 1 has installed a snapshot"])
    }

    @Test("One report with a wrong term and index does not hide later events (N6)")
    func wrongReport() throws {
        var cluster = try Cluster()
        cluster.look()
        let honest = cluster.reports[0]
        cluster.reports[0].status.term = 1_000_000
        cluster.reports[0].status.membershipID = LogID(term: 1, index: 1_000_000)
        #expect(cluster.look() == [])
        cluster.reports[0] = honest
        cluster.elect(2)
        for at in cluster.reports.indices { cluster.reports[at].status.membershipID = LogID(term: 2, index: 5) }
        #expect(cluster.look() == ["node 3 leads in term 2", "the members are: voters 1, 2, 3"])
    }

    @Test("It keeps only the latest samples and events")
    func bounds() throws {
        var cluster = try Cluster()
        for _ in 0..<650 {
            cluster.elect(0)
            cluster.look()
        }
        #expect(cluster.history.samples.map(\.time) == (51...650).map { $0 * 1000 })
        #expect(cluster.history.events.map(\.time) == (451...650).map { $0 * 1000 })
    }

    @Test("The document is valid JSON, whatever text the cluster has")
    func json() throws {
        struct Document: Decodable {
            struct Health: Decodable { let leader: Int? }
            let cluster: String
            let health: Health
            let history: [String: [Int?]]
        }
        let name = "\"\\\n\u{1}</script>\u{202E}é"
        var cluster = try Cluster(name: name)
        cluster.look()
        cluster.look(without: [1, 3])
        let document = try JSONDecoder().decode(Document.self, from: Data(try #require(cluster.history.json).utf8))
        #expect(document.cluster == name && document.health.leader == nil)
        #expect(document.history["time"] == [2000] && document.history["writes"] == [nil])
    }
}
