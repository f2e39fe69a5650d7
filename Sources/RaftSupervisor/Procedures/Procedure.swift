import RaftCore
import RaftMembership

/// An operator's call that plans its steps from a survey of the members.
protocol Procedure: Sendable {
    /// Returns the next steps. They end with a reply, or with another survey, after which this is called again.
    mutating func plan(on view: ClusterView, at time: Supervisor.Time) throws(RaftError) -> [ProcedureStep]
}

/// One step of a call. The next begins when it has succeeded, and its error is that of the call.
enum ProcedureStep: Sendable {
    /// Wait for a survey that begins after this step.
    case survey
    /// Run a round of discovery, and bootstrap a cluster unless that finds a reason not to.
    case discover
    case pause(Duration)
    case changeAudit(AuditChange)
    /// Submit a request to the node. If this is the last step, its result is the reply.
    case submit(Supervisor.Request)
    case requireCommand(at: LogIndex)
    /// Carry out an effect that has no result.
    case perform(Supervisor.NodeAction)
    case reply(Supervisor.Reply)
}

/// The procedure that only returns the view.
struct Surveying: Procedure {
    func plan(on view: ClusterView, at time: Supervisor.Time) -> [ProcedureStep] { [.reply(.view(view))] }
}
