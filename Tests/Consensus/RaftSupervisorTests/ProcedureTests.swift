import RaftMembership
import Testing

@testable import RaftCore
@testable import RaftSupervisor

@Suite("The calls of operators")
struct ProcedureTests {
    /// The calls on node 1, which leads three voters whose states have diverged.
    private struct Leader {
        var calls = OperatorProcedures()
        var status = RaftStatus(member: Member(id: 1, incarnation: 1), clusterName: "test", role: .leader, term: 1)
        var now = Duration.zero
        private var effects: [Supervisor.Effect] = []
        private(set) var answers: [UInt64: Result<Supervisor.Reply, RaftError>] = [:]

        init() throws {
            let ids: [NodeID] = [1, 2, 3]
            status.membership = try Membership(
                members: ids.map { .init(member: Member(id: $0, incarnation: 1), addresses: ["memory:\($0)"]) },
                voters: ids)
            status.membership.audit.isUndecided = true
            status.membership.audit.decidedAt = 5
            status.isMembershipCommitted = true
        }

        var error: RaftError? { if case .failure(let error) = answers[1] { error } else { nil } }

        /// Lets `input` change the calls, and returns the names of the effects. The node appends each proposed audit.
        @discardableResult
        mutating func step(_ input: (inout OperatorProcedures, inout [Supervisor.Effect]) -> Void) -> [String] {
            input(&calls, &effects)
            return exchange(&effects, with: []).map { effect in
                switch effect {
                case .node(.proposeAudit(let audit, _)):
                    status.membership.audit = audit
                    return "propose"
                case .node(.audit(let action, _)): return "\(action)"
                case .node(.submit(let request, _)): return "\(request)"
                case .node(let action): return String("\(action)".prefix { $0 != "(" })
                case .answer(let id, let answer):
                    answers[id] = answer
                    return "answer"
                default: return "\(effect)"
                }
            }
        }

        mutating func begin(_ call: Supervisor.Call, as id: UInt64 = 1) {
            step { $0.begin(call, as: id, &$1, at: .zero) }
        }

        @discardableResult
        mutating func finishSurvey() -> [String] {
            let view = ClusterView(own: MemberReport(status, state: .ready), others: [])
            return step { $0.receive(view, &$1, at: Supervisor.Time(monotonic: .zero, timeOfDay: 1)) }
        }

        /// Answers the pending request for the status, and waits until the next one.
        @discardableResult
        mutating func poll() -> [String] {
            let effects = step { [status, now] in $0.receive(status, for: 1, &$1, at: now) }
            now += AuditChange.pause
            return effects + step { [now] in $0.advance(&$1, at: now) }
        }

        /// Runs `verify --keep 1` up to its compaction.
        mutating func keepUntilCompaction() -> [String] {
            begin(.keepState(of: 1))
            _ = calls.joinSurvey()
            return finishSurvey() + poll() + poll()
        }

        mutating func complete(_ result: Result<Supervisor.Reply, RaftError>) -> [String] {
            step { [now] in $0.complete(1, with: result, &$1, at: now) }
        }
    }

    @Test("A caller gets only a survey that has begun after its call")
    func freshSurvey() throws {
        var leader = try Leader()
        leader.begin(.survey, as: 1)
        leader.begin(.survey, as: 2)
        _ = leader.calls.joinSurvey()
        leader.begin(.survey, as: 3)
        leader.finishSurvey()
        #expect(leader.answers.keys.sorted() == [1, 2])
    }

    @Test("A chosen state is compacted before the decision is proposed, and trusted once that is committed (H4, H9)")
    func keeping() throws {
        var leader = try Leader()
        #expect(leader.keepUntilCompaction().suffix(2) == ["endProbation", "compact"])
        #expect(leader.status.membership.audit.isUndecided)
        #expect(leader.complete(.success(.done)) == ["readStatus"])
        leader.status.isMembershipCommitted = false
        #expect(leader.poll() + leader.poll() == ["propose", "readStatus", "readStatus"])
        leader.status.isMembershipCommitted = true
        #expect(leader.poll() == ["trustState", "answer"])
        #expect(leader.status.membership.audit.keeps(1, of: leader.status.membership))
    }

    @Test("The comparison before a choice is retried if the node is overloaded (H9)")
    func overloadedComparison() throws {
        var leader = try Leader()
        leader.status.membership.audit.isUndecided = false
        leader.status.membership.audit.record(.init(on: 3, foundAt: 5))
        leader.begin(.keepState(of: 1))
        _ = leader.calls.joinSurvey()
        #expect(leader.finishSurvey() == ["compare"])
        #expect(leader.complete(.failure(.tooManyCalls)).isEmpty)
        #expect(leader.step { $0.advance(&$1, at: .seconds(1)) } == ["compare"])
    }

    @Test("No state is replaced if the chosen one cannot be compacted (H4)")
    func failedCompaction() throws {
        var leader = try Leader()
        _ = leader.keepUntilCompaction()
        #expect(leader.complete(.failure(RaftError(.snapshotFailed, "the disk is full"))) == ["answer"])
        #expect(leader.error?.code == .snapshotFailed)
    }

    @Test(
        "A replaced state can be kept if the only voter with its own needs a snapshot (H4)",
        arguments: [false, true], [false, true])
    func onlyOriginal(isCorrupt: Bool, isBehind: Bool) throws {
        var own = MemberReport(try Leader().status, state: .ready)
        var original = own
        own.status.copiedAt = 6
        own.status.purgedIndex = 6
        original.status.member = Member(id: 2, incarnation: 1)
        original.status.lastIndex = isBehind ? 5 : 6
        original.isCorrupt = isCorrupt
        let view = ClusterView(own: own, others: [original])
        var keeping = StateKeeping(node: 1)
        let steps = try? keeping.plan(on: view, at: Supervisor.Time(monotonic: .zero, timeOfDay: 1))
        #expect((steps != nil) == (isCorrupt || isBehind))
    }

    @Test("A replaced state can be kept while all members outside quarantine agree (H4)")
    func replacedByEqual() throws {
        var own = MemberReport(try Leader().status, state: .ready)
        own.status.membership.audit.isUndecided = false
        own.status.membership.audit.record(.init(on: 3, foundAt: 5))
        var original = own
        own.status.copiedAt = 6
        original.status.member = Member(id: 2, incarnation: 1)
        let view = ClusterView(own: own, others: [original])
        var keeping = StateKeeping(node: 1)
        let steps = try keeping.plan(on: view, at: Supervisor.Time(monotonic: .zero, timeOfDay: 1))
        #expect(steps.count > 1)
    }

    @Test(
        "The status does not promise a repair whose majority needs a voter that is offline (H4)",
        arguments: [false, true])
    func offlineMajority(isOffline: Bool) throws {
        var own = MemberReport(try Leader().status, state: .ready)
        own.status.membership.audit.isUndecided = false
        own.status.membership.audit.record(.init(on: 3, foundAt: 5))
        own.lost[2] = isOffline ? .seconds(60) : nil
        let problem = Diagnosis(ClusterView(own: own, others: [])).problems.first { $0.kind == .stateDiverged }
        #expect(problem?.remedy == (isOffline ? .chooseState : .compare))
    }

    @Test("A call takes no further step after its operator has left (N3)")
    func cancellation() throws {
        var leader = try Leader()
        _ = leader.keepUntilCompaction()
        #expect(leader.step { $0.cancel(1, &$1) } == ["cancel", "answer"])
        #expect(leader.complete(.success(.done)).isEmpty)
        #expect(leader.calls.deadline == nil)
    }

    @Test("A decision is unknown if it does not commit, or if the leader changes", arguments: [false, true])
    func uncommitted(losesLeadership: Bool) throws {
        var leader = try Leader()
        leader.status.isMembershipCommitted = false
        leader.begin(.clearDivergence)
        _ = leader.calls.joinSurvey()
        leader.finishSurvey()
        leader.poll()
        leader.status.term = losesLeadership ? 2 : 1
        for _ in 0..<(losesLeadership ? 1 : 500) {
            leader.poll()
        }
        #expect(leader.error?.code == .unknown)
    }
}
