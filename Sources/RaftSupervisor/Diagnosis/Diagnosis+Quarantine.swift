import RaftCore
import RaftMembership

// The problems of states that have diverged (rule H4). They come from the configuration, so they outlive restarts.
extension Diagnosis {
    private static let guide = "see “Diverged states” in the guide “Data problems”"
    private static let choice = "back up and inspect each state, and choose the right one with raftctl verify --keep ID"

    var problemsOfAudit: [Problem] {
        let audit = membership.audit
        let found = audit.verdicts.filter { membership.kind(of: $0.node) != nil }.map(problem(of:))
        guard audit.isUndecided else { return found }
        // An old node that is corrupt looks just like a new release that is wrong.
        let isMixed = Set(view.reports.compactMap(\.status.executable)).count > 1
        let rollout = isMixed ? "pause the rollout and restart no node, because either release may be right. Then " : ""
        let undecided = Problem(
            kind: .stateDiverged, severity: .critical, node: nil,
            message: "the states of the members have diverged and none has a majority, so clients may get wrong answers"
                + architectureHint(among: members.map(\.id)),
            advice: "\(rollout)compare the states while all members run. If there is still no majority, "
                + "\(Self.choice). Until then, a voter that falls behind the log gets a snapshot only if the quorum "
                + "needs it, because that replaces its state: \(Self.guide)",
            command: "raftctl verify", remedy: .chooseState)
        return [undecided] + found
    }

    private func problem(of verdict: StateAudit.Verdict) -> Problem {
        let node = verdict.node
        let hint = architectureHint(for: verdict)
        guard verdict.phase != .released else {
            return Problem(
                kind: .stateRepaired, severity: .warning, node: node,
                message:
                    "the state of node \(node) had diverged at entry \(verdict.foundAt), and is equal again\(hint)",
                advice: "find the cause in its file diverged-*.backup, take a new backup, and then clear this "
                    + "warning: \(Self.guide)", command: "raftctl verify --clear", remedy: .clear)
        }
        let (advice, command, remedy) = remedy(for: verdict)
        return Problem(
            kind: .stateDiverged, severity: .critical, node: node,
            message: "node \(node) is quarantined, because its state has diverged at entry \(verdict.foundAt)\(hint)",
            advice: advice, command: command, remedy: remedy)
    }

    /// Returns a clause that names the architectures of some members as a possible cause; empty unless they differ.
    ///
    /// The same source code can compute other floating-point results on another architecture.
    func architectureHint(among nodes: [NodeID]) -> String {
        let known = members.compactMap { nodes.contains($0.id) ? $0.report : nil }
        let names = Set(known.compactMap(\.architecture)).sorted()
        guard names.count > 1 else { return "" }
        let groups = names.map { name in
            let ids = known.filter { $0.architecture == name }.map(\.status.node)
            return "\(name) on \(ids.count == 1 ? "node" : "nodes") \(Self.list(ids))"
        }
        return "; different architectures are a possible cause (\(groups.joined(separator: "; ")))"
    }

    private func architectureHint(for verdict: StateAudit.Verdict) -> String {
        guard let architecture = members.first(where: { $0.id == verdict.node })?.report?.architecture else {
            return ""
        }
        // A voter that has the same architecture and has not diverged points to another cause.
        let hasCounterexample = members.contains { row in
            row.votes && row.report?.architecture == architecture
                && !membership.audit.verdicts.contains { $0.node == row.id }
        }
        return hasCounterexample ? "" : architectureHint(among: members.map(\.id))
    }

    private func remedy(for verdict: StateAudit.Verdict) -> (advice: String, command: String, code: Problem.Remedy?) {
        if membership.audit.isUndecided {
            return ("no repair begins until a state is chosen", "raftctl verify", .chooseState)
        }
        if verdict.phase == .repairing {
            let sources = verdict.sources.map(\.description).joined(separator: " or ")
            guard let source = members.first(where: { verdict.sources.contains($0.id) && $0.silence == nil }) else {
                let advice = "its repair needs node \(sources): start it. If it is lost, restart another voter, and"
                return ("\(advice) choose its state with raftctl verify --keep ID", Problem.watch, .chooseState)
            }
            if let leader = authority.status.leader?.id, !verdict.sources.contains(leader) {
                let advice = "it is repaired only while node \(sources) leads, so transfer the leadership if this lasts"
                return (advice, "raftctl transfer-leader \(source.id)", .transferLeadership(to: source.id))
            }
            return ("wait: it is repaired with a snapshot while node \(sources) leads", Problem.watch, nil)
        }
        func status(of node: NodeID) -> RaftStatus? { view.reports.first { $0.status.node == node }?.status }
        let isAutomatic = DigestTally.isMajorityPossible(among: members.map(\.id), in: membership, status: status)
        if membership.audit.blames(status(of: verdict.node)?.executable ?? verdict.blamedRelease) {
            let result = isAutomatic ? "It is repaired once a majority agrees" : "Then \(Self.choice)"
            let advice =
                "it differs from the established release, so its own is suspected: stop the rollout, and roll this "
                + "node back, or start a corrected build. \(result)"
            return ("\(advice): \(Self.guide)", Problem.watch, .rollBack)
        }
        guard isAutomatic else {
            let advice = "too few independent voters are left for a majority, so \(Self.choice)"
            return ("\(advice): \(Self.guide)", "raftctl verify", .chooseState)
        }
        let running = members.filter { $0.silence == nil }.map(\.id)
        guard DigestTally.isMajorityPossible(among: running, in: membership, status: status) else {
            let advice = "its repair needs a majority, so start the voters that are offline. If they are lost"
            return ("\(advice), \(Self.choice): \(Self.guide)", Problem.watch, .chooseState)
        }
        let others = membership.members.map(\.member.id).filter { !membership.audit.isQuarantined($0) }.map(status)
        if let own = status(of: verdict.node), !others.contains(where: { $0?.mayRepair(own, under: verdict) ?? true }) {
            let advice = "its repair needs another member with the same executable and library: give it the leader's"
            return ("\(advice): \(Self.guide)", Problem.watch, .matchLeader)
        }
        guard verdict.repairTime == 0 || verdict.blamedRelease != nil else {
            let advice = "it was repaired within the last day, so find the cause before you allow another repair"
            return ("\(advice): \(Self.guide)", "raftctl verify --clear", .clear)
        }
        let advice = "its repair begins with the next comparison that has a majority"
        return ("\(advice): \(Self.guide)", "raftctl verify", .compare)
    }
}
