import RaftMembership
import Testing

@testable import RaftCore
@testable import RaftSupervisor

@Suite("Diverged states on different architectures")
struct ArchitectureTests {
    private static let mixed = ["x86-64", "x86-64", "arm64"]
    private static let hint = "different architectures are a possible cause (arm64 on node 3; x86-64 on nodes 1, 2)"

    /// Returns the message of a problem among three voters, after `change` was applied to the report of each.
    private func message(
        of kind: Diagnosis.Problem.Kind, on architectures: [String?], after change: (inout MemberReport) -> Void
    ) throws -> String {
        let ids: [NodeID] = [1, 2, 3]
        let membership = try Membership(
            members: ids.map { .init(member: Member(id: $0, incarnation: 1), addresses: ["memory:\($0)"]) }, voters: ids
        )
        let reports = zip(ids, architectures).map { id, architecture in
            let role: RaftRole = id == 1 ? .leader : .follower
            var status = RaftStatus(member: Member(id: id, incarnation: 1), clusterName: "test", role: role, term: 1)
            status.membership = membership
            var report = MemberReport(status, state: .ready)
            report.architecture = architecture
            change(&report)
            return report
        }
        let diagnosis = Diagnosis(ClusterView(own: reports[0], others: Array(reports[1...])))
        return try #require(diagnosis.problems.first { $0.kind == kind }).message
    }

    @Test(
        "The status names the architectures if the diverged member is the only one with its own (H4)",
        arguments: [StateAudit.Verdict.Phase.held, .repairing, .released])
    func minority(phase: StateAudit.Verdict.Phase) throws {
        var verdict = StateAudit.Verdict(on: 3, foundAt: 5)
        verdict.phase = phase
        let text = try message(of: phase == .released ? .stateRepaired : .stateDiverged, on: Self.mixed) {
            $0.status.membership.audit.record(verdict)
        }
        #expect(text.hasSuffix(Self.hint))
    }

    @Test(
        "It does not if a voter with that architecture agrees with the majority, or if none is known to differ (H4)",
        arguments: [
            ["x86-64", "arm64", "arm64"], ["arm64", "arm64", "arm64"], [nil, nil, "arm64"], ["x86-64", "arm64", nil],
        ] as [[String?]])
    func otherCause(architectures: [String?]) throws {
        let text = try message(of: .stateDiverged, on: architectures) {
            $0.status.membership.audit.record(.init(on: 3, foundAt: 5))
        }
        #expect(text == "node 3 is quarantined, because its state has diverged at entry 5")
    }

    @Test("Without a majority, it names the architectures if any differ (H4)", arguments: [false, true])
    func undecided(isMixed: Bool) throws {
        let text = try message(of: .stateDiverged, on: isMixed ? Self.mixed : ["arm64", "arm64", "arm64"]) {
            $0.status.membership.audit.isUndecided = true
        }
        #expect(text.hasSuffix(isMixed ? Self.hint : "wrong answers"))
    }

    @Test(
        "For a command that only one of two members has refused, only these two count (C7)",
        arguments: [2, 3] as [NodeID])
    func refusal(refusedBy: NodeID) throws {
        let text = try message(of: .refusalsDiverged, on: Self.mixed) {
            $0.refusalDivergence = RefusalDivergence(index: 5, refusedBy: refusedBy, appliedBy: 1)
        }
        #expect(text.hasSuffix(refusedBy == 3 ? "(arm64 on node 3; x86-64 on node 1)" : "may have diverged"))
    }
}
