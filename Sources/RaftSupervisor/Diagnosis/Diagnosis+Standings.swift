import RaftCore
import RaftMembership

// Explains what the assessment denies. Where no cause is known, the false field itself is the problem (rule H6).
extension Diagnosis {
    /// Returns the problem of a member whose standing is incomplete; nil if it is not, or if `known` has the cause.
    func problem(ofStanding row: Row, besides known: [Problem]) -> Problem? {
        let causes: [Problem.Kind] = [
            .unreachable, .noLeader, .stopped, .diskFull, .diskStalled, .lostData, .corrupt, .snapshot,
            .transferAborted,
        ]
        // Without a leader, no member can prove anything.
        guard !assessment.standings.isEmpty, !known.contains(where: { causes.contains($0.kind) }) else { return nil }
        func problem(_ kind: Problem.Kind, _ message: String, suspect: String) -> Problem {
            Problem(
                kind: kind, severity: .warning, node: row.id, message: message,
                advice: "wait; if this lasts, check \(suspect)", command: "raftctl status --verbose --watch")
        }
        let node = "node \(row.id)"
        let status = row.report?.status
        if !row.standing.stores, !row.isLowOnSpace {
            let entry = status.map { ": its log is flushed up to entry \($0.flushedIndex)" } ?? ""
            return problem(
                .notStoring, "\(node) does not store new entries in time\(entry)", suspect: "its disk and the network")
        }
        if !row.standing.serves, [.ready, .lagging, .unknown].contains(row.state) {
            if status?.probationFrom != nil, !membership.audit.isUndecided, membership.audit.blames(status?.executable)
            {
                return Problem(
                    kind: .lagging, severity: .warning, node: row.id,
                    message: "\(node) does not serve: its release has diverged on another node",
                    advice:
                        "stop the rollout, and roll this node back. Only if the release was not the cause, allow it",
                    command: "raftctl verify --clear", remedy: .rollBack)
            }
            if status?.probationFrom != nil, membership.audit.isUndecided {
                return Problem(
                    kind: .lagging, severity: .warning, node: row.id,
                    message: "\(node) does not serve: it is on probation, and the states have diverged",
                    advice: "it serves once it agrees with the established release, or a state is chosen",
                    command: "raftctl verify")
            }
            if status?.probationFrom != nil {
                return problem(
                    .lagging, "\(node) does not serve: it waits for the comparison of its release",
                    suspect: "whether the leader commits entries; a large state takes as long as raftctl verify")
            }
            let cause = row.pendingEntry.map { "it has not applied entry \($0), and is \(row.lag ?? 0) entries behind" }
            return problem(
                .lagging, "\(node) does not serve: \(cause ?? "it has no recent proof that it keeps up")",
                suspect: "whether a command takes long, or its state machine hangs")
        }
        guard assessment.unlinked.contains(row.id) else { return nil }
        let unreached = members.filter { other in
            let isLinked =
                row.standing.reaches.contains(other.id) && (!row.votes || other.standing.reaches.contains(row.id))
            return other.id != row.id && other.votes && other.standing.stores && !isLinked
        }
        let pairs = unreached.map { "nodes \(min($0.id, row.id)) and \(max($0.id, row.id))" }
        return problem(
            .unlinked, "\(pairs.joined(separator: ", and ")) do not reach each other",
            suspect: "the network, the firewalls and the certificates between them")
    }

    /// Returns the reason why the cluster is not writable, with a problem unless those of the members explain it.
    func explainOutage() -> (reason: String, problem: Problem?) {
        if let restore = view.own.status.pendingRestore {
            // Discovery and the namesakes explain the wait of a node that has no list of members.
            let problem = view.own.discovery == nil ? problem(of: restore) : nil
            return ("it was restored from a backup, and serves nothing yet", problem)
        }
        guard hasQuorum else {
            let missing = members.filter { $0.votes && ($0.silence != nil || $0.hasLostData) }.map(\.id)
            // A recovery from an outdated configuration could leave out the member with the latest writes.
            if let later = view.reports.first(where: knowsLaterMembers) {
                return ("the quorum is lost", .noQuorum(missing: missing, asking: later.status.node))
            }
            let isAnyDown = members.contains { $0.votes && $0.silence != nil && !isEmptied($0) }
            return ("the quorum is lost", isAnyDown ? .noQuorum(missing: missing) : .noQuorum(withoutDataOf: missing))
        }
        if let nodes = unelectableMembers, let newest = nodes.first {
            return ("no node can be elected", .noCandidate(newest: newest, areAllRunning: nodes.count == members.count))
        }
        guard let leader else { return ("no node leads", .noLeader) }
        if let awaited = membership.awaitedVoters {
            return ("it is new, and has \(membership.voters.count) of the \(awaited) voters that it needs", nil)
        }
        let status = view.leader?.status
        if status?.isQuarantined == true { return ("its leader, node \(leader), is quarantined", nil) }
        if status?.halt != nil { return ("the state machine of its leader, node \(leader), has halted", nil) }
        if status?.isDiskFull == true { return ("its leader, node \(leader), has no space for entries", nil) }
        if isEveryStateCorrupt { return ("no member has an intact state, so any call may fail", nil) }
        if let problem = librarySwitch { return ("it is switching its library, and answers only reads", problem) }
        if spareVoters({ $0.standing.stores || $0.isLowOnSpace }) < 0 {
            return ("too few voters can store entries", nil)
        }
        let onlyDeletes = "so it accepts only commands that free space"
        if let row = members.first(where: { $0.votes && $0.report?.status.hasOutgrownDisk == true }) {
            return ("its state has outgrown the disk of node \(row.id), \(onlyDeletes)", nil)
        }
        if spareVoters(\.standing.stores) < 0 { return ("too many voters are low on space, \(onlyDeletes)", nil) }
        if let row = members.first(where: { $0.id == leader }), !row.standing.serves {
            guard !members.contains(where: \.standing.serves), let entry = row.pendingEntry else {
                return ("its leader, node \(leader), does not serve", nil)
            }
            return ("all members lag, and its leader, node \(leader), is still applying entry \(entry)", nil)
        }
        let lock = status?.writeLock.map { ", and its write lock has been held for \(Self.text($0.heldFor))" } ?? ""
        let problem = Problem(
            kind: .notWritable, severity: .critical, node: nil,
            message: "node \(leader) does not admit commands or commit them in time\(lock)",
            advice: "wait; if this lasts, see the error of a write, and the log of the leader",
            command: view.deployment(of: leader).log ?? Problem.watch)
        return ("its leader, node \(leader), commits no writes", problem)
    }

    /// Whether a problem may be transient, because an election or a member's first proof is imminent.
    package var maySettle: Bool {
        problems.contains { [.noLeader, .notStoring, .lagging, .unlinked, .notWritable].contains($0.kind) }
    }
}
