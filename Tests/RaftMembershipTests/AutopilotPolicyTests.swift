import RaftMembership
import Testing

@Suite("The autopilot's policy")
struct AutopilotPolicyTests {
    /// A policy on node 1, and a cluster whose peers respond and are caught up unless a test says otherwise.
    private struct Leader {
        var policy: AutopilotPolicy
        var view: LeaderView
        var candidates: [DiscoveredNode] = []

        init(voters: [UInt64], learners: [UInt64] = [], witnesses: [UInt64] = [], bounds: ClosedRange<Int> = 3...5)
            throws
        {
            let membership = try MembershipChangeTests.membership(
                voters: voters, learners: learners, witnesses: witnesses)
            policy = AutopilotPolicy(AutopilotOptions(voters: bounds, deadAfter: .seconds(300)))
            view = LeaderView(
                time: .zero, term: 1, membership: membership, membershipID: .zero,
                peers: membership.members.dropFirst().map { LeaderView.Peer(member: $0.member) })
        }

        subscript(id: NodeID) -> LeaderView.Peer {
            get { view.peers.filter { $0.member.id == id }[0] }
            set { view.peers = view.peers.map { $0.member.id == id ? newValue : $0 } }
        }

        mutating func stop(_ ids: NodeID...) {
            for id in ids {
                self[id].responds = false
                self[id].isCaughtUp = false
            }
        }

        mutating func discover(_ id: NodeID, at address: String = "memory:new", usesAutopilot: Bool = true) {
            let member = Member(id: id, incarnation: 1)
            candidates.append(
                DiscoveredNode(member: member, cluster: nil, address: address, run: 1, usesAutopilot: usesAutopilot))
        }

        /// Decides now, and again after this time. Returns the second decision.
        mutating func decide(after seconds: Int = 0) -> AutopilotPolicy.Decision {
            _ = policy.decide(view, candidates: candidates)
            view.time += .seconds(seconds)
            for position in view.peers.indices where !view.peers[position].responds {
                view.peers[position].silence += .seconds(seconds)
            }
            return policy.decide(view, candidates: candidates)
        }

        mutating func change(after seconds: Int = 0) -> AutopilotPolicy.Change? {
            if case .change(let change) = decide(after: seconds) { change } else { nil }
        }

        mutating func wait(after seconds: Int = 0) -> String {
            if case .wait(let reason) = decide(after: seconds) { reason } else { "no wait" }
        }
    }

    @Test("A discovered node is added as a learner before any other change, if it enables the autopilot (M13)")
    func adds() throws {
        var leader = try Leader(voters: [1, 2, 3], learners: [4])
        leader.discover(2)
        leader.discover(5, usesAutopilot: false)
        #expect(leader.change(after: 10)?.changes == [.promote(4)])
        leader.discover(6)
        #expect(leader.change()?.changes == [.add(6, addresses: ["memory:new"], as: .learner)])
    }

    @Test("A learner is promoted once it has been caught up for 10 s without a break, under one leader (M13)")
    func promotes() throws {
        var leader = try Leader(voters: [1, 2, 3], learners: [4])
        #expect(leader.wait(after: 9) == "node 4 gets a vote if it stays caught up")
        leader[4].isCaughtUp = false
        #expect(leader.wait(after: 60).hasPrefix("node 4 gets a vote once it has caught up"))
        leader[4].isCaughtUp = true
        #expect(leader.change(after: 9) == nil)
        leader.view.term = 2
        #expect(leader.change(after: 9) == nil)
        #expect(leader.change(after: 1)?.changes == [.promote(4)])
    }

    @Test("No learner is promoted beyond the upper bound, or if its own settings lack the autopilot (M13)")
    func staysLearner() throws {
        var full = try Leader(voters: [1, 2, 3], learners: [4], bounds: 3...3)
        #expect(full.decide(after: 60) == .idle)
        var leader = try Leader(voters: [1, 2, 3], learners: [4])
        leader[4].usesAutopilot = false
        #expect(leader.decide(after: 60) == .idle)
    }

    @Test("Beside a silent voter a learner is not promoted, but replaces that voter after 10 s (M13)")
    func swaps() throws {
        var leader = try Leader(voters: [1, 2, 3], learners: [4])
        _ = leader.decide(after: 10)
        leader.stop(3)
        #expect(leader.wait(after: 9) == "node 4 replaces voter 3 if that stays silent")
        #expect(leader.change(after: 1)?.changes == [.promote(4), .demote(3)])
    }

    @Test("A dead learner is removed, and a dead voter only above the lower bound (M13)")
    func removes() throws {
        var leader = try Leader(voters: [1, 2, 3, 4])
        leader.stop(4)
        #expect(leader.wait(after: 299).hasPrefix("node 4 does not respond, and is removed"))
        #expect(leader.change(after: 1)?.changes == [.remove(4)])
        leader = try Leader(voters: [1, 2, 3], learners: [4])
        leader.stop(3, 4)
        #expect(leader.change(after: 300)?.changes == [.remove(4)])
        leader = try Leader(voters: [1, 2, 3])
        leader.stop(3)
        #expect(leader.wait(after: 300).hasSuffix("3 voters are required: start it, or a node to replace it"))
    }

    @Test("Repeated removals of a member back off, until it has caught up once (M13)")
    func repeatedRemovals() throws {
        var leader = try Leader(voters: [1, 2, 3], learners: [4])
        func expectRemoval(after seconds: Int) throws {
            leader.stop(4)
            #expect(leader.change(after: seconds - 1) == nil)
            #expect(leader.change(after: 1)?.changes == [.remove(4)])
            let before = leader.view
            leader.view.membership = try MembershipChangeTests.membership(voters: [1, 2, 3])
            leader.view.peers.removeLast()
            #expect(leader.decide() == .idle)
            leader.view = before
            leader[4].silence = .zero
        }
        for seconds in [300, 600, 1200] { try expectRemoval(after: seconds) }
        leader[4].responds = true
        leader[4].isCaughtUp = true
        #expect(leader.change(after: 0) == nil)
        try expectRemoval(after: 300)
    }

    @Test("A witness counts as a voter, and is never changed (M13)")
    func witnesses() throws {
        var leader = try Leader(voters: [1, 2], learners: [4], witnesses: [3], bounds: 1...3)
        #expect(leader.decide(after: 10) == .idle)
        leader.stop(3)
        #expect(leader.wait(after: 300).hasPrefix("witness 3 does not respond"))
    }

    @Test("Nothing changes during another change, or without a responding quorum (M13)")
    func unsettled() throws {
        var leader = try Leader(voters: [1, 2, 3, 4, 5])
        leader.stop(3, 4, 5)
        #expect(leader.wait(after: 300) == "no quorum of the voters responds")
        leader[3].responds = true
        leader.view.isSettled = false
        #expect(leader.wait().hasSuffix("is in progress"))
    }

    @Test("A failed change backs off from 2 s to a minute and shows its reason, while other changes proceed (M13)")
    func backoff() throws {
        var leader = try Leader(voters: [1, 2, 3])
        leader.discover(4)
        let first = leader.change()
        let failed = try #require(first)
        for seconds in [2, 4, 8, 16, 32, 60] {
            leader.policy.recordFailure(of: failed, reason: "it does not answer")
            #expect(leader.change(after: seconds - 1) == nil)
            #expect(leader.change(after: 1) == failed)
        }
        leader.policy.recordFailure(of: failed, reason: "it has an older release")
        #expect(leader.wait(after: 59).hasSuffix("will be retried: it has an older release"))
        leader.discover(5)
        #expect(leader.change()?.node == 5)
        #expect(leader.change(after: 1) == failed)
        // A change that has lost the race against another one is retried at once.
        leader.policy.recordFailure(of: failed, reason: "the membership has changed")
        leader.view.membershipID = LogID(term: 1, index: 9)
        #expect(leader.change() == failed)
    }

    @Test("No decision lowers the failure tolerance, whichever members are dead (M13)", arguments: 1...6 as ClosedRange)
    func tolerance(voters: UInt64) throws {
        for dead in 0..<1 << 6 {
            var leader = try Leader(voters: Array(1...voters), learners: Array(voters + 1...7), bounds: 2...5)
            for id: UInt64 in 2...7 where dead >> (id - 2) & 1 == 1 { leader.stop(NodeID(id)) }
            guard let change = leader.change(after: 300) else { continue }
            var after = leader.view
            after.membership = try after.membership.goal(of: change.changes) { _ in 1 }
            #expect(after.failureTolerance >= leader.view.failureTolerance, "\(change.reason)")
        }
    }

    @Test("Automatic ids are at least 2^32 and below 2^53", arguments: [0, 1 << 53 - 1 << 32 - 1, .max] as [UInt64])
    func automaticIDs(random: UInt64) {
        let id = NodeID.automatic(random: random)
        #expect(id.isAutomatic && id.rawValue >= 1 << 32 && id.rawValue < 1 << 53)
        #expect(!NodeID(1 << 32 - 1).isAutomatic)
    }

    @Test("A full table drops the automatic id that was removed first, and no configured id or member (M7)")
    func fullTable() throws {
        let base: UInt64 = 1 << 32
        let configured = (1...1021 as ClosedRange<UInt64>).map { Member(id: NodeID($0), incarnation: 1) }
        var membership = try Membership(
            members: [Membership.Record(member: configured[0], addresses: [])], voters: [1],
            highestIncarnations: configured)
        func apply(_ change: MembershipChange) throws {
            let goal = try membership.goal(of: [change], dropsAutomaticIDs: true) { _ in 1 }
            while case .append(let next) = membership.step(toward: goal, isCaughtUp: { _ in true }) {
                membership = next
            }
        }
        func add(_ id: UInt64) -> MembershipChange { .add(NodeID(base + id), addresses: ["memory:x"], as: .learner) }
        for change in [add(1), add(2), .remove(NodeID(base + 2)), add(3), .remove(NodeID(base + 1))] {
            try apply(change)
        }
        #expect(throws: MembershipChangeRejected.self) { try membership.goal(of: [add(4)]) { _ in 1 } }
        try apply(add(4))
        #expect(membership.highestIncarnations.dropFirst(1021).map { $0.id.rawValue - base } == [1, 3, 4])
        try apply(add(5))
        #expect(throws: MembershipChangeRejected.self) { try apply(add(6)) }
    }
}
