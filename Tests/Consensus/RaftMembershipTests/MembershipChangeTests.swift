import RaftMembership
import Testing

@Suite("Membership changes")
struct MembershipChangeTests {
    static func membership(voters: [UInt64], learners: [UInt64] = []) throws -> Membership {
        try Membership(
            members: (voters + learners).map { id in
                Membership.Record(member: Member(id: NodeID(id), incarnation: 1), addresses: ["memory:\(id)"])
            },
            voters: voters.map { NodeID($0) })
    }

    /// Returns `start` and each configuration that follows it while `changes` are carried out. New members catch up at
    /// once.
    static func steps(
        from start: Membership, applying changes: [MembershipChange], incarnation: Incarnation = 1
    ) throws -> [Membership] {
        let goal = try start.goal(of: changes) { _ in incarnation }
        var steps = [start]
        while case .append(let next) = steps[steps.count - 1].step(toward: goal, isCaughtUp: { _ in true }) {
            steps.append(next)
            try #require(steps.count < 10, "the change does not end: \(steps)")
        }
        return steps
    }

    @Test("A lost voter is demoted, and is to be promoted again when it has caught up (M10)")
    func lostVoter() throws {
        let start = try Self.membership(voters: [1, 2, 3])
        let next = try #require(start.demoting(lost: 2)?.leavingJoint())
        #expect(next.voters == [1, 3])
        #expect(next.members.filter(\.promoteWhenCaughtUp).map(\.member.id) == [2])
    }

    @Test("A new voter is a learner first, then joins through a joint configuration, and votes (§6, D§4.2.1)")
    func add() throws {
        let steps = try Self.steps(
            from: Self.membership(voters: [1, 2, 3]), applying: [.add(4, addresses: ["memory:4"])])
        #expect(steps.count == 4)
        #expect(steps[1].voters == [1, 2, 3] && steps[1].kind(of: 4) == .learner && !steps[1].isJoint)
        #expect(steps[1].members[3].promoteWhenCaughtUp, "a later leader can complete the change")
        #expect(steps[2].voters == [1, 2, 3, 4] && steps[2].outgoingVoters == [1, 2, 3])
        #expect(steps[3].voters == [1, 2, 3, 4] && !steps[3].isJoint && !steps[3].members[3].promoteWhenCaughtUp)
    }

    @Test("All members can be replaced in one call; the old ones leave with the joint configuration (M3)")
    func replaceAll() throws {
        let steps = try Self.steps(
            from: Self.membership(voters: [1, 2, 3]),
            applying: [4, 5, 6].map { .add($0, addresses: ["memory:\($0)"]) } + [.setVoters([4, 5, 6])])
        #expect(steps.map(\.voters) == [[1, 2, 3], [1, 2, 3], [4, 5, 6], [4, 5, 6]])
        #expect(steps[2].outgoingVoters == [1, 2, 3] && steps[2].members.count == 6)
        #expect(steps[3].members.map(\.member.id) == [4, 5, 6])
        #expect(steps[3].highestIncarnations.map(\.id) == [1, 2, 3, 4, 5, 6], "former members are remembered (M7)")
    }

    @Test("A learner leaves at once, a voter through a joint configuration; a demoted voter stays as a learner")
    func leave() throws {
        let start = try Self.membership(voters: [1, 2, 3], learners: [4])
        #expect(try Self.steps(from: start, applying: [.remove(4)]).count == 2)
        let demoted = try Self.steps(from: start, applying: [.demote(3)])
        #expect(demoted.count == 3 && demoted[1].isJoint)
        #expect(demoted[2].kind(of: 3) == .learner && !demoted[2].members[2].staysAsLearner)
        let removed = try Self.steps(from: start, applying: [.remove(3)])
        #expect(removed.count == 3 && removed[2].kind(of: 3) == nil && removed[2].kind(of: 4) == .learner)
    }

    @Test("A change of address keeps the role, and a change of role keeps the address (M8)")
    func fields() throws {
        let start = try Self.membership(voters: [1, 2], learners: [3])
        let moved = try Self.steps(from: start, applying: [.setAddresses(2, ["tcp:127.0.0.1:7102"])])
        #expect(moved.count == 2 && moved[1].kind(of: 2) == .voter)
        #expect(moved[1].members[1].addresses == ["tcp:127.0.0.1:7102"])
        let promoted = try Self.steps(from: start, applying: [.promote(3)])
        #expect(try #require(promoted.last).members[2].addresses == ["memory:3"])
    }

    @Test("A voter with a new incarnation joins only after its former incarnation has left (M10)")
    func newIncarnationOfVoter() throws {
        let steps = try Self.steps(
            from: Self.membership(voters: [1, 2, 3]), applying: [.remove(3), .add(3, addresses: ["memory:3"])],
            incarnation: 7)
        #expect(steps.map(\.voters) == [[1, 2, 3], [1, 2], [1, 2], [1, 2], [1, 2, 3], [1, 2, 3]])
        #expect(steps.map(\.isJoint) == [false, true, false, false, true, false])
        #expect(steps[5].slot(of: Member(id: 3, incarnation: 7)) == 2)
    }

    @Test("A learner with a new incarnation replaces its former incarnation in one step (M10)")
    func newIncarnationOfLearner() throws {
        let steps = try Self.steps(
            from: Self.membership(voters: [1, 2], learners: [3]),
            applying: [.remove(3), .add(3, addresses: ["memory:3"], as: .learner)], incarnation: 7)
        #expect(steps.count == 2 && steps[1].slot(of: Member(id: 3, incarnation: 7)) == 2)
        #expect(steps[1].voters == [1, 2] && !steps[1].isJoint)
    }

    @Test("A change waits for learners that have not caught up, and appends nothing meanwhile (D§4.2.1)")
    func waits() throws {
        let start = try Self.membership(voters: [1, 2, 3], learners: [4, 5])
        let goal = try start.goal(of: [.promote(4), .promote(5)]) { _ in .unknown }
        #expect(start.step(toward: goal) { $0.id != 5 } == .wait(for: [5]))
    }

    @Test("A joint configuration is left before any other step (M3)")
    func finish() throws {
        let joint = try Membership(
            members: [1, 2, 3].map { Membership.Record(member: Member(id: $0, incarnation: 1), addresses: []) },
            voters: [1, 2], outgoingVoters: [1, 2, 3])
        let left = try #require(joint.leavingJoint())
        #expect(left.voters == [1, 2] && left.members.count == 2 && !left.isJoint)
        #expect(joint.step(toward: joint) { _ in false } == .append(left))
    }

    static let refused: [([MembershipChange], String)] = [
        ([.remove(9)], "node 9 is not a member: the members are 1, 2, 3"),
        ([.promote(2)], "node 2 is already a voter"),
        ([.demote(3)], "node 3 is not a voter"),
        ([.add(2, addresses: ["memory:2"])], "node 2 is already a member"),
        ([.add(0, addresses: ["memory:0"])], "node id 0 is not allowed: ids start at 1"),
        ([.add(4, addresses: [])], "node 4 needs 1 to 16 addresses, not 0"),
        (
            [.setAddresses(2, [String(repeating: "a", count: 1025)])],
            "an address of node 2 has 1025 bytes: more than 1024 are not allowed"
        ),
        ([.remove(1), .remove(2)], "no voter would be left: a configuration needs at least one"),
        ([.setVoters([])], "no voter would be left: a configuration needs at least one"),
        ([.setVoters([1, 1])], "node 1 is named twice"),
    ]

    @Test("An invalid change is refused with one line that says why (M5)", arguments: refused)
    func refusals(_ changes: [MembershipChange], _ reason: String) throws {
        let start = try Self.membership(voters: [1, 2], learners: [3])
        #expect(throws: MembershipChangeRejected(reason)) { try start.goal(of: changes) { _ in 1 } }
    }

    @Test("A change that would exceed 1024 node ids, including former members, is refused (M7)")
    func tooManyMembers() throws {
        let seen = (1...1024 as ClosedRange<UInt64>).map { Member(id: NodeID($0), incarnation: 1) }
        let start = try Membership(
            members: [Membership.Record(member: seen[0], addresses: [])], voters: [1], highestIncarnations: seen)
        #expect(throws: MembershipChangeRejected.self) {
            try start.goal(of: [.add(2000, addresses: ["memory:x"])]) { _ in 1 }
        }
        #expect(try start.goal(of: [.add(7, addresses: ["memory:x"])]) { _ in 2 }.voters == [1, 7])
    }

    @Test("A node with a lower incarnation than a former member of the same id is refused (M7)")
    func superseded() throws {
        let start = try Membership(
            members: [Membership.Record(member: Member(id: 1, incarnation: 1), addresses: [])], voters: [1],
            highestIncarnations: [Member(id: 2, incarnation: 5)])
        #expect(throws: MembershipChangeRejected.self) {
            try start.goal(of: [.add(2, addresses: ["memory:2"])]) { _ in 4 }
        }
        #expect(try start.goal(of: [.add(2, addresses: ["memory:2"])]) { _ in 5 }.voters == [1, 2])
    }
}
