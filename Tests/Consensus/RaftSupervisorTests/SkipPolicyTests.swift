import RaftMembership
import Testing

@testable import RaftCore
@testable import RaftSupervisor

@Suite("The steps towards skipping an entry")
struct SkipPolicyTests {
    private static let request = EntrySkips.Request(for: 7, madeAt: 9)

    /// Returns the kind of the next step in a cluster whose three members have halted before entry 7 and promised.
    /// - Parameter change: Changes the status of node 3; nil if it does not answer.
    private func step(
        for index: LogIndex = 7, isRequested: Bool = true, acceptsLoss: Bool = false, isOverdue: Bool = true,
        _ change: (inout RaftStatus?) -> Void = { _ in }
    ) throws -> String {
        let ids: [NodeID] = [1, 2, 3]
        let members = ids.map { Member(id: $0, incarnation: Incarnation(1)) }
        var membership = try Membership(
            members: members.map { Membership.Record(member: $0, addresses: ["memory:\($0.id)"]) }, voters: ids)
        membership.audit.skips.request = isRequested ? Self.request : nil
        let statuses = members.map { member in
            var status = RaftStatus(member: member, clusterName: "test", role: .follower, term: 1)
            status.membership = membership
            status.membershipID = LogID(term: 1, index: 10)
            status.flushedIndex = 10
            status.halt = RaftStatus.Halt(index: 7, reason: "", cause: .command)
            status.skipAnswer = SkipAnswer(request: Self.request)
            return status
        }
        var third = statuses.last
        change(&third)
        let policy = SkipPolicy(for: index, acceptsLoss: acceptsLoss)
        let step = policy.step(on: statuses[0], others: [statuses[1], third].compactMap { $0 }, isOverdue: isOverdue)
        return String("\(step)".prefix { $0 != "(" })
    }

    @Test("Only an entry before which a member has halted is requested, and one at a time (C22)")
    func requests() throws {
        #expect(try step(isRequested: false) == "request")
        #expect(try step(for: 8, isRequested: false) == "reject")
        #expect(try step(for: 8, isRequested: false) { $0?.halt?.cause = .diskFull } == "request")
        #expect(try step(for: 8) == "reject")
    }

    @Test("The decision waits for a durable promise of each member's present incarnation, for this request (C22)")
    func promises() throws {
        #expect(try step() == "decide")
        #expect(try step(isOverdue: false) { $0?.flushedIndex = 9 } == "wait")
        #expect(try step(isOverdue: false) { $0?.member.incarnation = Incarnation(2) } == "wait")
        let earlier = SkipAnswer(request: EntrySkips.Request(for: 7, madeAt: 7))
        #expect(try step(isOverdue: false) { $0?.skipAnswer = earlier } == "wait")
    }

    @Test("An entry that a member has applied is never skipped (C22)")
    func applied() throws {
        #expect(try step(acceptsLoss: true) { $0?.appliedIndex = 7 } == "reject")
        #expect(try step(acceptsLoss: true) { $0?.snapshotIndex = 7 } == "reject")
        #expect(try step(acceptsLoss: true) { $0?.skipAnswer?.isApplied = true } == "reject")
    }

    @Test("An entry that may have been acknowledged needs the operator's consent (C22)", arguments: [false, true])
    func loss(isAccepted: Bool) throws {
        let expected = isAccepted ? "decide" : "reject"
        #expect(try step(acceptsLoss: isAccepted) { $0 = nil } == expected)
        #expect(try step(acceptsLoss: isAccepted) { $0?.skipAnswer?.wasApplied = true } == expected)
        #expect(try step(acceptsLoss: isAccepted, isOverdue: false) { $0 = nil } == "wait")
    }

    @Test("A node remembers the highest entry that any earlier program has applied (C22)")
    func earlierProcesses() {
        let crashes = CrashCounter()
        crashes.recordApplied(through: 9)
        crashes.start(program: 1)
        crashes.recordApplied(through: 6)
        crashes.start(program: 2)
        #expect(crashes.appliedEarlier == 9)
        crashes.begin(.applying(12))
        crashes.start(program: 2)
        #expect(crashes.appliedEarlier == 11)
    }
}
