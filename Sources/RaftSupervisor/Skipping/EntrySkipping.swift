import RaftCore
import RaftMembership

/// The goal of a call of `raftctl skip-entry`.
package enum SkipGoal: String, Codable, Sendable {
    case skip
    /// Only collect the promises of the members.
    case prepare
    /// Release the members from their promises.
    case cancel
}

/// The procedure of `raftctl skip-entry`, which runs ``SkipPolicy`` on the leader (rule C22).
struct EntrySkipping: Procedure {
    private enum Stage {
        case starting
        /// The request was recorded, and the members' time for their promises begins with the next survey.
        case requested
        case collecting(deadline: Duration)
        /// The request was withdrawn: for this reason, or because the operator has cancelled it.
        case withdrawn(reason: String?)
    }

    /// The time that members have for their promises.
    private static let promiseTimeout = Duration.seconds(5)

    private let index: LogIndex
    private let goal: SkipGoal
    private let policy: SkipPolicy
    private var stage = Stage.starting
    private var needRestart: [NodeID] = []

    init(_ index: LogIndex, goal: SkipGoal, acceptsLoss: Bool) {
        self.index = index
        self.goal = goal
        policy = SkipPolicy(for: index, acceptsLoss: acceptsLoss)
    }

    mutating func plan(on view: ClusterView, at time: Supervisor.Time) throws(RaftError) -> [ProcedureStep] {
        let own = view.own.status
        let skips = own.membership.audit.skips
        switch stage {
        case .starting where own.role != .leader: throw own.notLeaderError
        case .starting where goal == .cancel:
            if let pending = skips.request?.index, pending != index {
                throw RaftError(.changeRejected, "the undecided skip is that of entry \(pending): name that one")
            }
            return withdraw(in: own.term, because: nil)
        case .starting, .requested:
            stage = .collecting(deadline: time.monotonic + Self.promiseTimeout)
            return steps(on: view, isOverdue: false)
        case .collecting(let deadline): return steps(on: view, isOverdue: time.monotonic >= deadline)
        case .withdrawn where skips.decided.contains(index):
            throw RaftError(.changeRejected, "entry \(index) is skipped already: propose its command again instead")
        case .withdrawn(let reason?):
            throw RaftError(.changeRejected, "entry \(index) is not skipped, because \(reason)")
        case .withdrawn(nil): return [.reply(.skipped(needRestart: []))]
        }
    }

    private mutating func steps(on view: ClusterView, isOverdue: Bool) -> [ProcedureStep] {
        let own = view.own.status
        switch policy.step(on: own, others: view.others.map(\.status), isOverdue: isOverdue) {
        case .request(let skips):
            stage = .requested
            return [.requireCommand(at: index), Self.record(skips, on: own), .survey]
        case .wait: return [.pause(.milliseconds(100)), .survey]
        case .decide(let skips):
            needRestart = view.reports.map(\.status).filter { $0.skipAnswer?.needsRestart == true }.map(\.node)
            return goal == .skip
                ? [Self.record(skips, on: own), .survey] : [.reply(.skipped(needRestart: needRestart))]
        case .done:
            // An earlier call may have appended the decision, which is then not known to be committed.
            guard own.isMembershipCommitted else { return [Self.record(own.membership.audit.skips, on: own), .survey] }
            return [.reply(.skipped(needRestart: needRestart))]
        case .reject(let reason): return withdraw(in: own.term, because: reason)
        }
    }

    /// Returns the step that commits `skips`, unless the skips or the members have changed since `seen`.
    private static func record(_ skips: EntrySkips, on seen: RaftStatus) -> ProcedureStep {
        let change = AuditChange(in: seen.term) { audit, status in
            guard audit.skips == seen.membership.audit.skips, status.membership.members == seen.membership.members
            else { return }
            audit.skips = skips
        }
        return .changeAudit(change)
    }

    private mutating func withdraw(in term: Term, because reason: String?) -> [ProcedureStep] {
        stage = .withdrawn(reason: reason)
        let change = AuditChange(in: term) { [index] audit, _ in
            guard audit.skips.request?.index == index else { return }
            audit.skips.request = nil
        }
        return [.changeAudit(change), .survey]
    }
}
