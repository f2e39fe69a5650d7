import RaftMembership
import Testing

@Suite("The autopilot's policy")
struct AutopilotPolicyTests {
    enum Fault: CaseIterable {
        case silence, disk, stateMachine, links
    }

    /// A policy on node 1, and a cluster whose peers respond and are caught up unless a test says otherwise.
    private struct Leader {
        var policy: AutopilotPolicy
        var view: LeaderView
        var candidates: [DiscoveredNode] = []

        init(voters: [UInt64], learners: [UInt64] = [], bounds: ClosedRange<Int> = 3...5) throws {
            let membership = try MembershipChangeTests.membership(voters: voters, learners: learners)
            policy = AutopilotPolicy(AutopilotOptions(voters: bounds, deadAfter: .seconds(300)))
            view = LeaderView(
                time: .zero, term: 1, membership: membership, membershipID: .zero,
                peers: membership.members.dropFirst().map { LeaderView.Peer(member: $0.member) })
            view.standings = membership.members.map {
                Standing(of: $0.member.id, stores: true, serves: true, reaches: membership.voters)
            }
        }

        mutating func inflict(_ fault: Fault, on ids: NodeID...) {
            for (position, standing) in view.standings.enumerated() where ids.contains(standing.node) {
                switch fault {
                case .silence: stop(standing.node)
                case .disk: view.standings[position].stores = false
                case .stateMachine: view.standings[position].serves = false
                case .links: view.standings[position].reaches = [1]
                }
            }
        }

        /// Puts the members into zones, one letter for each.
        mutating func place(in zones: String) {
            for (position, zone) in zones.enumerated() {
                view.standings[position].zone = String(zone)
            }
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
        #expect(leader.wait(after: 9).hasPrefix("waiting for stableAfter before promoting node 4,"))
        leader[4].isCaughtUp = false
        #expect(leader.wait(after: 60) == "node 4 gets no vote while it is behind")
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

    @Test(
        "Beside an unfit voter a learner is not promoted, but replaces it after 10 s (M13)", arguments: Fault.allCases)
    func swaps(fault: Fault) throws {
        var leader = try Leader(voters: [1, 2, 3], learners: [4])
        _ = leader.decide(after: 10)
        leader.inflict(fault, on: 3)
        #expect(leader.wait(after: 9).contains("before promoting node 4 in place of node 3"))
        #expect(leader.change(after: 1)?.changes == [.promote(4), .demote(3)])
    }

    @Test("If one of two voters is unfit, a third is added, unless the upper bound forbids that (M13)")
    func thirdVoter() throws {
        func changes(_ bounds: ClosedRange<Int>) throws -> [MembershipChange]? {
            var leader = try Leader(voters: [1, 2], learners: [3], bounds: bounds)
            leader.inflict(.stateMachine, on: 2)
            return leader.change(after: 10)?.changes
        }
        #expect(try changes(3...5) == [.promote(3)])
        #expect(try changes(2...2) == [.promote(3), .demote(2)])
    }

    @Test("Above the lower bound, an unfit voter is demoted after 10 s (M13)", arguments: Fault.allCases)
    func demotes(fault: Fault) throws {
        var leader = try Leader(voters: [1, 2, 3, 4])
        leader.inflict(fault, on: 4)
        #expect(leader.change(after: 9) == nil)
        #expect(leader.change(after: 1)?.changes == [.demote(4)])
    }

    @Test("An unfit learner gets no vote (M13)", arguments: Fault.allCases)
    func unfitLearner(fault: Fault) throws {
        var leader = try Leader(voters: [1, 2, 3, 4], learners: [5])
        leader.inflict(fault, on: 5)
        #expect(leader.change(after: 60) == nil)
    }

    @Test(
        "A shared fault costs no responding voter its vote, nor the last one to recover (M13)",
        arguments: [1, 2] as [NodeID])
    func sharedFault(other: NodeID) throws {
        var leader = try Leader(voters: [1, 2, 3, 4], learners: [5], bounds: 3...4)
        let sound = leader.view.standings
        leader.inflict(.stateMachine, on: other, 3)
        #expect(leader.wait(after: 60).contains("the cause may be shared"))
        leader.view.standings = sound
        leader.inflict(.stateMachine, on: 3)
        #expect(leader.change(after: 9) == nil)
    }

    @Test("Hosts can be replaced while all disks are low on space (M13)")
    func largerDisks() throws {
        var leader = try Leader(voters: [1, 2, 3], learners: [4])
        leader.inflict(.disk, on: 1, 2, 3)
        #expect(leader.change(after: 10)?.changes == [.promote(4)])
        leader.stop(3)
        #expect(leader.change(after: 10)?.changes == [.promote(4), .demote(3)])
    }

    @Test("A stopping voter is swapped at once, for a learner in its zone that is not stopping (M13, M15)")
    func stopping() throws {
        var leader = try Leader(voters: [1, 2, 3], learners: [4, 5, 6])
        leader.place(in: "abcacc")
        leader.inflict(.disk, on: 3)
        leader[3].fitness.isStopping = true
        leader[5].fitness.isStopping = true
        #expect(leader.change()?.changes == [.promote(6), .demote(3)])
    }

    @Test("A swap prefers the zone with the fewest voters, and a zone that returns gets its vote back (M13)")
    func spreads() throws {
        var leader = try Leader(voters: [1, 2, 3], learners: [4, 5], bounds: 3...3)
        leader.place(in: "abcac")
        #expect(leader.decide(after: 10) == .idle)
        leader.place(in: "ababc")
        #expect(leader.change()?.changes == [.promote(5), .demote(3)])
        leader.place(in: "abcac")
        leader.stop(3)
        #expect(leader.change(after: 10)?.changes == [.promote(5), .demote(3)])
    }

    @Test("Three voters in three zones grow to five, and to four only for the lower bound (M13)")
    func growsInZones() throws {
        func changes(_ zones: String, _ bounds: ClosedRange<Int>) throws -> [MembershipChange]? {
            var leader = try Leader(voters: [1, 2, 3], learners: [4, 5], bounds: bounds)
            leader.place(in: zones)
            return leader.change(after: 10)?.changes
        }
        #expect(try changes("abcaa", 3...5) == nil)
        #expect(try changes("abcab", 3...5) == [.promote(4), .promote(5)])
        #expect(try changes("abcab", 4...4) == [.promote(4)])
    }

    @Test("A dead learner is removed unless it is a read replica, and a voter at the lower bound stays (M13)")
    func removes() throws {
        var leader = try Leader(voters: [1, 2, 3], learners: [4])
        leader.stop(4)
        #expect(leader.wait(after: 299).hasPrefix("node 4 does not respond, and is removed"))
        #expect(leader.change(after: 1)?.changes == [.remove(4)])
        leader.view.membership.setReadReplica(true, at: 3)
        #expect(leader.decide() == .idle)
        leader = try Leader(voters: [1, 2, 3], learners: [4])
        leader.stop(3, 4)
        #expect(leader.change(after: 300)?.changes == [.remove(4)])
        leader = try Leader(voters: [1, 2, 3])
        leader.stop(3)
        #expect(leader.wait(after: 300).hasPrefix("voter 3 does not respond, but its vote is needed"))
    }

    @Test("No voter is removed unless most voters store (M13)")
    func keepsOtherQuorum() throws {
        var leader = try Leader(voters: [1, 2, 3], bounds: 2...3)
        leader.inflict(.disk, on: 1)
        leader.stop(3)
        leader.view.standings[2] = Standing(of: 3)
        #expect(leader.change(after: 300) == nil)
    }

    @Test("No member is removed while no voter serves (M13)")
    func keepsLastState() throws {
        var leader = try Leader(voters: [1, 2, 3, 4], learners: [5])
        leader.inflict(.stateMachine, on: 1, 2, 3, 4)
        leader.stop(4, 5)
        #expect(leader.change(after: 300) == nil)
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

    @Test("Of two unfit voters, the one that responds is not demoted if the quorum would need the other (M13, Q1)")
    func unfitBesideSilent() throws {
        var leader = try Leader(voters: [1, 2, 3], bounds: 1...3)
        leader.inflict(.disk, on: 2)
        leader.inflict(.silence, on: 3)
        #expect(leader.change(after: 10)?.changes == [.demote(3)])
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

    @Test(
        "No decision lowers what the cluster can lose, whichever members are unfit (M13)",
        arguments: 3...5 as ClosedRange)
    func tolerance(voters: UInt64) throws {
        let faults: [Fault?] = [nil, .disk, .stateMachine, .links]
        for choice in 0..<256 {
            var leader = try Leader(voters: Array(1...voters), learners: Array(voters + 1...6), bounds: 2...5)
            for position in leader.view.standings.indices {
                leader.view.standings[position].reaches = [1, 2, 3, 4, 5, 6]
            }
            for digit in 0..<4 {
                guard let fault = faults[(choice >> (2 * digit)) & 3] else { continue }
                leader.inflict(fault, on: NodeID(UInt64(digit + 3)))
            }
            guard let change = leader.change(after: 10) else { continue }
            let view = leader.view
            let goal = try view.membership.goal(of: change.changes) { _ in 1 }
            let before = view.membership.assess(view.standings, leader: 1, acceptsWrites: true)
            let after = goal.assess(view.standings, leader: 1, acceptsWrites: true)
            #expect(after.canLose >= before.canLose, "\(choice): \(change.reason)")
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
