import RaftCore
import RaftMembership

/// An operator's change of the audit, which a leader proposes until it is committed.
///
/// The engine drops a proposal if the audit has changed meanwhile, and only the status shows that. So the status is
/// polled, and the change is reapplied to each audit that it shows.
struct AuditChange: Sendable {
    enum Progress {
        case committed
        /// Propose this audit, if there is one, and read the status again after ``AuditChange/pause``.
        case pending(proposal: StateAudit?)
    }

    static let pause = Duration.milliseconds(20)

    private let term: Term
    private let change: @Sendable (inout StateAudit, RaftStatus) -> Void
    private var proposed: (audit: StateAudit, isAppended: Bool)?
    private var attemptsLeft = 500

    /// - Parameter term: The term in which this node must lead.
    init(in term: Term, _ change: @escaping @Sendable (inout StateAudit, RaftStatus) -> Void) {
        self.term = term
        self.change = change
    }

    mutating func advance(with status: RaftStatus) throws(RaftError) -> Progress {
        let unknown = RaftError(.unknown, "the decision is not known to be committed: see raftctl status, and retry")
        guard status.role == .leader, status.term == term else {
            throw proposed == nil ? status.notLeaderError : unknown
        }
        guard attemptsLeft > 0 else { throw unknown }
        attemptsLeft -= 1
        var audit = status.membership.audit
        if proposed?.isAppended == true || proposed?.audit == audit {
            proposed?.isAppended = true
            return status.isMembershipCommitted ? .committed : .pending(proposal: nil)
        }
        change(&audit, status)
        proposed = (audit, false)
        return .pending(proposal: audit)
    }
}
