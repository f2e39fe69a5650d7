import RaftMembership
import Testing

@Suite("The change that relieves stopping voters")
struct HandoverTests {
    /// Returns the view of node 1.
    private func view(voters: [UInt64], learners: [UInt64] = [], stopping: [NodeID]) throws -> LeaderView {
        let membership = try MembershipChangeTests.membership(voters: voters, learners: learners)
        let peers = membership.members.dropFirst().map { record in
            var peer = LeaderView.Peer(member: record.member)
            peer.fitness.isStopping = stopping.contains(record.member.id)
            return peer
        }
        var view = LeaderView(time: .zero, term: 1, membership: membership, membershipID: .zero, peers: peers)
        view.fitness.isStopping = stopping.contains(1)
        return view
    }

    @Test("One change promotes the spares that keep running, and demotes down to the lower bound (M15)")
    func oneChange() throws {
        let view = try view(voters: [1, 2, 3, 4], learners: [5, 6], stopping: [1, 2, 3, 5])
        #expect(view.handover(minimumVoters: 3, spares: [5, 6]) == [.promote(6), .demote(1), .demote(2)])
        // Node 3 keeps its vote, but the joint configuration may need it.
        #expect(view.expectsHandover(ifStopping: 3, minimumVoters: 3))
    }

    @Test("No vote moves unless a quorum keeps storing (M15)")
    func noQuorum() throws {
        var view = try view(voters: [1, 2, 3, 4, 5], stopping: [3, 4, 5])
        #expect(!view.expectsHandover(ifStopping: 2, minimumVoters: 3))
        view.peers[0].fitness.stores = false
        #expect(view.handover(minimumVoters: 3, spares: []).isEmpty)
    }

    @Test("The only voter that serves gives its vote to a spare, or keeps it (M15)")
    func lastServing() throws {
        var view = try view(voters: [1, 2, 3, 4], learners: [5], stopping: [1])
        for position in 0..<3 {
            view.peers[position].fitness.serves = false
        }
        #expect(view.handover(minimumVoters: 3, spares: []).isEmpty)
        #expect(view.handover(minimumVoters: 3, spares: [5]) == [.promote(5), .demote(1)])
    }

    @Test("A leader keeps its vote if the other voters could not elect a leader without it (M15)")
    func brokenLinks() throws {
        var view = try view(voters: [1, 2, 3, 4], stopping: [1])
        view.standings = [
            Standing(of: 2, reaches: [1]), Standing(of: 3, reaches: [1, 2]), Standing(of: 4, reaches: [1]),
        ]
        #expect(view.handover(minimumVoters: 3, spares: []).isEmpty)
        view.standings[0].reaches = [1, 3]
        #expect(view.handover(minimumVoters: 3, spares: []) == [.demote(1)])
    }

    @Test("A voter waits for a spare, but not for a read replica (M15)", arguments: [true, false])
    func readReplica(usesAutopilot: Bool) throws {
        var view = try view(voters: [1, 2, 3], learners: [4], stopping: [])
        view.peers[2].usesAutopilot = usesAutopilot
        #expect(view.expectsHandover(ifStopping: 2, minimumVoters: 3) == usesAutopilot)
    }

    @Test("A voter does not wait for a spare whose disk is full (M15)")
    func fullSpare() throws {
        var view = try view(voters: [1, 2, 3], learners: [4], stopping: [])
        view.peers[2].faults = .fullDisk
        #expect(!view.expectsHandover(ifStopping: 2, minimumVoters: 3))
    }

    @Test("A spare waits until the leader knows that it is stopping (M15)", arguments: [true, false])
    func spare(isKnown: Bool) throws {
        let view = try view(voters: [1, 2, 3], learners: [4], stopping: isKnown ? [4] : [])
        #expect(view.expectsHandover(ifStopping: 4, minimumVoters: 3) != isKnown)
    }
}
