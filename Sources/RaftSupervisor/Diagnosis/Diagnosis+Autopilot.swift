import RaftCore
import RaftMembership

// The problems that discovery and the autopilot report as text (rules M13, N7).
extension Diagnosis {
    /// The condition that the leader's autopilot waits for, and the problems of the members' discovery.
    var problemsOfAutopilot: [Problem] {
        var found: [Problem] = []
        for problem in members.compactMap({ $0.report.flatMap(Problem.init(discoveryOf:)) })
        where !found.contains(where: { $0.advice == problem.advice }) {
            found.append(problem)
        }
        guard let autopilot = view.leader?.autopilot, let waiting = autopilot.waiting else { return found }
        let lacksVoters = membership.voters.count < autopilot.minimumVoters
        let severity: Problem.Severity = membership.awaitedVoters != nil ? .critical : lacksVoters ? .warning : .notice
        let bounds = "\(autopilot.minimumVoters) to \(autopilot.maximumVoters)"
        return found + [
            Problem(
                kind: .autopilot, severity: severity, node: nil, message: "autopilot: \(waiting)",
                advice: "it keeps \(bounds) voters by itself, as far as enough nodes run", command: Problem.watch)
        ]
    }
}

extension Diagnosis.Problem {
    /// Creates the problem that a node's discovery reports; nil if it reports none.
    init?(discoveryOf report: MemberReport) {
        guard let discovery = report.discovery, let problem = discovery.problem else { return nil }
        self.init(
            kind: .discovery, severity: problem.severity, node: report.status.node, message: problem.message,
            advice: problem.advice, command: discovery.needsBootstrap ? "raftctl bootstrap" : Self.watch)
    }
}
