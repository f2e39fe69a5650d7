import RaftCore
import RaftMembership

// The advice for halted state machines (rule C11). One member cannot tell whether it or the command is the cause, and
// the remedy for the one destroys the cluster in the other case. Only the reports of the others show it.
extension Diagnosis {
    /// The halt of the members that answer, if they have all failed at the same command.
    var commonHalt: RaftStatus.Halt? {
        let halts = members.filter { $0.silence == nil }.compactMap(\.report).map(\.status.halt)
        // One report among several members does not show that the command is the cause.
        guard halts.count >= min(2, members.count), let first = halts.first ?? nil else { return nil }
        // A command that meets a bug of a library can make every member report corruption. On a sole member, the
        // disk is far more likely the cause.
        guard
            first.cause == .command || first.cause == .skip
                || first.cause == .corruption && authority.status.library != nil && halts.count > 1
        else {
            return nil
        }
        return halts.allSatisfy { $0?.cause == first.cause && $0?.index == first.index } ? first : nil
    }

    /// Returns the problem of a command that has halted every member.
    func problem(ofCommon halt: RaftStatus.Halt) -> Problem {
        let which = members.allSatisfy { $0.silence == nil && $0.report != nil } ? "all" : "all reachable"
        let message = "the state machines of \(which) members have halted before entry \(halt.index): \(halt.reason)"
        guard !membership.audit.skips.decided.contains(halt.index) else {
            return Problem(
                kind: .halted, severity: .critical, node: nil, message: message,
                advice: "the entry is skipped: restart each node, and keep its data",
                command: view.deployment(of: authority.status.node).restart ?? Problem.watch)
        }
        let advice =
            "the command is the cause, so keep the data of every member. Restart the nodes with more memory if they "
            + "lack it, or with a program that applies or refuses the command. Or save the state with raftctl "
            + "backup --stale FILE, and skip the entry"
        return Problem(
            kind: .halted, severity: .critical, node: nil, message: message,
            advice: membership.audit.skips.request.map(Self.advice(on:)) ?? advice,
            command: "raftctl skip-entry \(halt.index)")
    }

    private static func advice(on request: EntrySkips.Request) -> String {
        "a skip is undecided: complete it with raftctl skip-entry \(request.index), or add --cancel"
    }

    /// The problem of a cluster in which every member has halted because its disk is full; nil for any other.
    var commonDiskFullProblem: Problem? {
        guard members.allSatisfy({ $0.silence == nil && $0.report != nil }) else { return nil }
        let halts = members.map { $0.report?.status.halt }
        guard halts.allSatisfy({ $0?.cause == .diskFull }),
            let index = halts.compactMap({ $0?.index }).max()
        else { return nil }
        let remedy =
            "Enlarge the disks, or free space outside the data directories. The members resume by themselves. "
            + "If they have logged a file size limit, raise that instead, and restart them"
        let otherwise = [
            "If you cannot, move each data directory to a larger disk while its node is stopped",
            "Or reject the command that does not fit, which may also be a later one: raftctl skip-entry \(index)",
        ]
        return Problem(
            kind: .halted, severity: .critical, node: nil,
            message:
                "the state machines of all members have halted, because they have no space for entry \(index)",
            advice: "keep the data of every member, and follow the steps that raftctl status prints",
            command: "raftctl status", steps: [remedy] + otherwise)
    }

    /// The status of the member that has applied the most, and so knows best which library the cluster uses.
    var latest: RaftStatus {
        view.reports.map(\.status).filter { $0.libraryInUse != nil }.max { $0.appliedIndex < $1.appliedIndex }
            ?? authority.status
    }

    /// The problem of a cluster that rejects commands, because it is switching its library (rule C17).
    var librarySwitch: Problem? {
        guard let next = latest.nextLibrary, let used = latest.libraryInUse else { return nil }
        return Problem(
            kind: .version, severity: .critical, node: nil,
            message: "the cluster rejects commands while it switches from \(used) to \(next)",
            advice: "restart one voter with a program that has exactly \(next), and then the other members; or "
                + "cancel the switch",
            command: "raftctl switch-library --cancel")
    }

    /// Returns whether the library of a member has another fingerprint than the cluster has recorded (rule C17).
    private func hasOtherBuild(_ status: RaftStatus) -> Bool {
        latest.libraryFingerprintInUse != nil && latest.libraryFingerprintInUse != status.libraryFingerprint
    }

    /// Returns the advice for the halt of one member, and whether it ends with a restart.
    func remedy(for halt: RaftStatus.Halt, of status: RaftStatus) -> (advice: String, needsRestart: Bool) {
        if halt.isTemporary { return ("remove the cause; the state machine then resumes by itself", false) }
        if halt.cause == .divergence { return ("wait: it gets a snapshot from a healthy leader", false) }
        let skips = membership.audit.skips
        if let request = skips.request, request.index == halt.index { return (Self.advice(on: request), false) }
        if halt.cause == .skip { return ("wait: it resumes when it learns the decision from a leader", false) }
        if skips.decided.contains(halt.index) {
            return ("the entry is skipped: restart the node, and keep its data", true)
        }
        if halt.cause == .corruption { return (StorageError.adviceOnCorruptState, false) }
        if halt.cause == .release {
            let release = "the release that wrote this data, or one that can read it"
            return ("install \(release); then restart the node, and keep its data", true)
        }
        if halt.cause == .replay {
            let advice =
                "stop the rollout, and restart the node with the previous release and its data. If you are rolling "
                + "back a faulty release, and the other members work, move the node's data directory away instead, so "
                + "that it gets their state"
            return (advice, true)
        }
        if halt.cause == .library, let needed = latest.nextLibrary ?? latest.libraryInUse {
            if status.library == latest.libraryInUse, latest.nextLibrary == nil, hasOtherBuild(status) {
                let advice =
                    "restart the node with the build of \(needed) that the cluster uses, and keep its data. The same "
                    + "package can give other results on another architecture"
                return (advice, true)
            }
            guard status.library != needed else { return ("wait: it gets a snapshot from a healthy leader", false) }
            let advice =
                "restart the node with a program that has \(needed), and keep its data. The cluster changes its "
                + "library only with raftctl switch-library"
            return (advice, true)
        }
        let advice =
            "give the node more memory if it lacked that, or else install a program that can apply the entry; then "
            + "restart the node, and keep its data"
        guard halt.cause == .command else { return (advice, true) }
        guard view.reports.contains(where: { $0.status.appliedIndex >= halt.index }) else {
            let first = "no member has applied the entry: start those that are missing, and ask again"
            return ("\(first); if they are lost, see raftctl skip-entry --help. Else \(advice)", true)
        }
        return (advice + ". Only if its database is corrupt, move that away first: the node then gets a snapshot", true)
    }
}
