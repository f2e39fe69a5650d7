import RaftMembership
import Testing

@Suite("Assessing a cluster")
struct AssessmentTests {
    /// A cluster that node 1 leads, with faults.
    struct Cluster: Sendable {
        var voters: [NodeID] = [1, 2, 3]
        var outgoing: [NodeID]?
        var learners: [NodeID] = []
        var notStoring: [NodeID] = []
        var notServing: [NodeID] = []
        var silent: [NodeID] = []
        /// Pairs of a member, and a voter that it does not reach.
        var cuts: [[NodeID]] = []
        var zones: [NodeID: String] = [:]

        func assess(acceptsWrites: Bool = true) throws -> Assessment {
            let ids = Set(voters + (outgoing ?? []) + learners).sorted()
            let records = ids.map { Membership.Record(member: Member(id: $0, incarnation: 1), addresses: []) }
            let membership = try Membership(members: records, voters: voters, outgoingVoters: outgoing)
            let standings = ids.filter { !silent.contains($0) }.map { id in
                Standing(
                    of: id, stores: !notStoring.contains(id), serves: !notServing.contains(id),
                    reaches: ids.filter { $0 != id && membership.isVoter($0) && !cuts.contains([id, $0]) },
                    zone: zones[id])
            }
            return membership.assess(standings, leader: 1, acceptsWrites: acceptsWrites)
        }
    }

    private static let five: [NodeID] = [1, 2, 3, 4, 5]

    private static let sound: [(Cluster, Int)] = [
        (Cluster(voters: [1]), 0), (Cluster(voters: [1, 2]), 0), (Cluster(), 1), (Cluster(voters: five), 2),
        (Cluster(learners: [4, 5]), 1), (Cluster(voters: five, outgoing: [1, 2, 3]), 1),
    ]

    private static let sick: [(Cluster, Int)] = [
        (Cluster(silent: [3]), 0), (Cluster(notStoring: [3]), 0), (Cluster(notStoring: [1]), 0),
        (Cluster(notServing: [3]), 1), (Cluster(notServing: [2, 3]), 0), (Cluster(cuts: [[2, 3]]), 0),
        (Cluster(learners: [4], notServing: [4]), 1), (Cluster(voters: five, cuts: [[2, 3]]), 1),
        (Cluster(voters: five, notStoring: [2], cuts: [[2, 3]]), 1),
        (Cluster(voters: five, cuts: [[2, 3], [4, 5]]), 0),
        (Cluster(voters: [1, 4, 5], outgoing: [1, 2, 3], notStoring: [2]), 0),
    ]

    @Test("A cluster whose members have all proven themselves is healthy (H2)", arguments: sound)
    func healthy(cluster: Cluster, canLose: Int) throws {
        #expect(try cluster.assess().isHealthy)
        #expect(try cluster.assess().canLose == canLose)
    }

    @Test("Only voters that store and reach each other count, and one that serves must be left (H2)", arguments: sick)
    func degraded(cluster: Cluster, canLose: Int) throws {
        let assessment = try cluster.assess()
        #expect(assessment.isWritable)
        #expect(!assessment.isHealthy)
        #expect(assessment.canLose == canLose)
    }

    @Test("A cluster promises nothing unless its leader serves and accepts writes (H2)", arguments: [false, true])
    func unavailable(serves: Bool) throws {
        let assessment = try Cluster(notServing: serves ? [] : [1]).assess(acceptsWrites: !serves)
        #expect(!assessment.isWritable)
        #expect(!assessment.isHealthy)
        #expect(assessment.canLose == 0)
    }

    @Test("A cluster can lose a zone if the voters that are known to be elsewhere suffice (H2)")
    func zones() throws {
        let spread: [NodeID: String] = [1: "a", 2: "b", 3: "c", 4: "a", 5: "b"]
        #expect(try Cluster().assess().canLoseZone == nil)
        #expect(try Cluster(zones: spread).assess().canLoseZone == true)
        #expect(try Cluster(voters: Self.five, zones: spread).assess().canLoseZone == true)
        #expect(try Cluster(voters: [1, 2, 3, 4], zones: spread).assess().canLoseZone == false)
        #expect(try Cluster(notStoring: [3], zones: spread).assess().canLoseZone == false)
        #expect(try Cluster(zones: [1: "a", 2: "b"]).assess().canLoseZone == false)
    }

    @Test("A broken link counts against only one of its ends, and never against the leader (H2)")
    func unlinked() throws {
        #expect(try Cluster(cuts: [[2, 3]]).assess().unlinked == [3])
        #expect(try Cluster(cuts: [[1, 2]]).assess().unlinked == [2])
        #expect(try Cluster(notServing: [2], cuts: [[2, 3]]).assess().unlinked == [2])
        #expect(try Cluster(voters: Self.five, cuts: [[2, 3], [2, 4]]).assess().unlinked == [2])
        #expect(try Cluster(learners: [4], cuts: [[4, 2]]).assess().unlinked == [4])
    }
}
