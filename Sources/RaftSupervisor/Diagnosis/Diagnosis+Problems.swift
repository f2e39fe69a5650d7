package import RaftCore
package import RaftMembership

extension Diagnosis {
    /// A problem of the cluster or of a member, with its remedy.
    package struct Problem: Hashable, Sendable {
        package enum Kind: String, Sendable {
            case notWritable, notStoring, unlinked
            case notMember, noQuorum, noLeader, unreachable, noReport, stopped, halted, diskFull, diskLow
            case diskStalled, stateDiverged, stateRepaired, lostData, snapshot, lagging, changing, wrongAddress, version
            case refusalsDiverged, stateMachine, gateway, memory, corrupt, namesake, pendingRestore, standingBootstrap
            case transferAborted, notCompared, archiver, discovery, autopilot, host
        }

        /// The next action that the advice on a diverged state asks for, so that a program need not read its text.
        package enum Remedy: Hashable, Sendable {
            /// Run `raftctl verify`.
            case compare
            /// Choose a state with `raftctl verify --keep`, unless comparisons help.
            case chooseState
            /// Run `raftctl verify --clear`.
            case clear
            case transferLeadership(to: NodeID)
            /// Restart the problem's node with the earlier release, or with a corrected one.
            case rollBack
            /// Restart the problem's node with the executable and the library of the leader.
            case matchLeader
        }

        package typealias Severity = RaftProblem.Severity

        package let kind: Kind
        package let severity: Severity
        /// The node that has the problem; nil if it is one of the whole cluster.
        package let node: NodeID?
        package let message: String
        package fileprivate(set) var advice: String
        /// One line for a shell. People paste it, so its only texts from a node are names that `Deployment` checks.
        package fileprivate(set) var command: String
        /// The steps of a remedy that is more than one command. They are as safe to paste.
        package var steps: [String] = []
        /// Nil if the advice is to wait, or does not concern a diverged state.
        package var remedy: Remedy?
    }

    /// Returns the problems of one member.
    func problems(of row: Row) -> [Problem] {
        let id = row.id
        var found: [Problem] = []
        func add(_ kind: Problem.Kind, _ severity: Problem.Severity, saying: String, advice: String, run: String) {
            found.append(
                Problem(kind: kind, severity: severity, node: id, message: saying, advice: advice, command: run))
        }
        let deployment = view.deployment(of: id)
        let log = deployment.log ?? Problem.watch
        func addLostData() {
            add(
                .lostData, .warning, saying: "node \(id) has lost data, and does not count for the quorum",
                advice: "check that its disk is mounted; if its latest data still exists, stop it, and put that back. "
                    + "Otherwise wait: it gets the data from a leader", run: Problem.watch)
        }
        if let silence = row.silence {
            if let rejection = rejection(between: id, and: authority) { return [rejection] }
            guard !isEmptied(row) else {
                addLostData()
                return found
            }
            let time = Self.text(silence)
            guard row.report == nil else {
                add(
                    .unreachable, .warning, saying: "node \(id) runs, but the leader has not heard from it for \(time)",
                    advice: "check the network between the two, and the node's log", run: log)
                return found
            }
            let isManual = authority.autopilot == nil
            let removal = hasQuorum && isManual ? "; if it is lost for ever, use raftctl member remove \(id)" : ""
            add(
                .unreachable, .warning, saying: "node \(id) has not been heard from for \(time)",
                advice: "check the network, or \(deployment.start.advice)" + removal,
                run: deployment.start.command ?? Problem.watch)
            return found
        }
        if !row.doubters.isEmpty {
            let doubters = "node\(row.doubters.count == 1 ? "" : "s") \(Self.list(row.doubters))"
            add(
                .lostData, .warning,
                saying: "the data of node \(id) is older than it was, so it exchanges no votes with \(doubters)",
                advice:
                    "it votes again when it has caught up from a leader, which needs the other voters with their data. "
                    + "If that is lost for ever and there is no leader, recover the cluster",
                run: Problem.watch)
        } else if row.hasLostData {
            addLostData()
        } else if !row.votes, row.record.promoteWhenCaughtUp, row.record.member.incarnation.hasPredecessor {
            add(
                .lostData, .warning, saying: "node \(id) has returned without its data, and does not vote yet",
                advice: "check its disk; the leader promotes it once it serves", run: Problem.watch)
        }
        if let observer = row.unreachableFrom {
            add(
                .wrongAddress, .warning,
                saying: "node \(observer) cannot reach node \(id) at its recorded address, "
                    + row.record.addresses.joined(separator: ", "),
                advice:
                    "if it has moved, restart it with the new address in transport.advertise; if it has moved with a "
                    + "copy of its data, or without it, correct the address",
                run: "raftctl member address \(id)=ADDRESS")
        }
        let transferProblem = transferProblem(of: row)
        if let transferProblem { found.append(transferProblem) }
        guard let report = row.report else {
            let isCutOff = view.own.lost[id] != nil
            add(
                .noReport, isCutOff ? .warning : .notice,
                saying: "node \(id) takes part, but \(isCutOff ? "cannot be reached from" : "sends no report to") node "
                    + "\(view.own.status.node)",
                advice: "check the network between the two, and the node's log", run: log)
            return found
        }
        let status = report.status
        let compact = "raftctl --endpoint ADDRESS_OF_NODE_\(id) --no-follow compact-log"
        if let halt = status.halt, halt.cause != .divergence || !membership.audit.isQuarantined(id), commonHalt == nil,
            !(halt.cause == .corruption && isEveryStateCorrupt)
        {
            let (advice, needsRestart) = remedy(for: halt, of: status)
            add(
                .halted, .critical,
                saying: "the state machine of node \(id) has halted before entry \(halt.index): \(halt.reason)",
                advice: advice, run: needsRestart ? deployment.restart ?? Problem.watch : log)
            if needsRestart, row.votes, members.contains(where: \.standing.serves) {
                found.append(delayingRestart(found.removeLast()))
            }
        }
        if status.isDiskFull {
            add(
                .diskFull, .critical, saying: "node \(id) has no space for entries",
                advice: "free some disk space outside its data directory, or shorten its log; it resumes by itself. "
                    + "If it has logged a file size limit, raise that and restart it",
                run: compact)
        } else if status.isLowOnSpace {
            // A halted state machine would not reach the command that deletes.
            let deletion = status.halt == nil ? "delete data in small parts, " : ""
            let replacement = status.hasOutgrownDisk ? "replace the member, " : ""
            add(
                .diskLow, assessment.isWritable ? .warning : .critical,
                saying: "node \(id) is low on space: its disk has less than raft.diskReserve free, or its "
                    + "state needs more memory",
                advice: deletion + replacement + "grow its volume, or free some space outside its data directory",
                run: deployment.freeSpace)
        } else if let free = report.freeBytes, free < max(64 << 20, (report.usedBytes ?? 0) / 4) {
            // Not `compact-log`: it first writes a snapshot, which can fill the disk.
            add(
                .diskLow, .warning, saying: "the disk of node \(id) has only \(Self.text(bytes: free)) free",
                advice: "grow its volume, or free some space outside its data directory", run: deployment.freeSpace)
        }
        if report.isDiskStalled {
            add(
                .diskStalled, .critical, saying: "node \(id) cannot store entries, because its disk hangs",
                advice: "check the disk on its host; the node resumes by itself when the write completes",
                run: deployment.kernelLog)
        }
        found += reportedProblems(of: row)
        if report.isCorrupt, status.halt == nil, !isEveryStateCorrupt {
            add(
                .corrupt, .warning, saying: "node \(id) has corrupt data, and cannot take over until it is repaired",
                advice: "check its disk; the leader replaces the data", run: log)
        }
        let later = membership.members.map(\.member.id).filter { report.founders?.contains($0) == false }
        if !later.isEmpty {
            add(
                .standingBootstrap, .warning,
                saying: "node \(id) still bootstraps at each start, and its list of members lacks "
                    + "node\(later.count == 1 ? "" : "s") \(Self.list(later))",
                advice:
                    "with a replaced disk it could cause a split brain: remove bootstrap from its settings, or list "
                    + "all members there; then restart it",
                run: deployment.restart ?? Problem.watch)
            found.append(delayingRestart(found.removeLast()))
        }
        switch row.state {
        case .stopped:
            add(
                .stopped, status.failure == nil ? .warning : .critical,
                saying: status.failure.map { "node \(id) has stopped: \($0)" } ?? "node \(id) is shutting down",
                advice: "see its log, and start it again", run: log)
        case .noLeader where leader != nil:
            add(
                .noLeader, .warning, saying: "node \(id) does not hear the leader",
                advice: "wait a moment; then check the network between the two, and the node's log", run: log)
        case .unlinked:
            add(
                .unlinked, .warning, saying: "node \(id) does not serve: the leader takes no commands from it",
                advice: "check that the leader can connect to its recorded address, through all firewalls", run: log)
        default: break
        }
        return found
    }

    /// Returns the problem of a member that runs, and is silent only because a handshake shows a rollback (rule M10).
    private func rejection(between id: NodeID, and report: MemberReport) -> Problem? {
        let isRejected = report.rejects?.contains(id) == true
        guard isRejected || report.rejectedBy?.contains(id) == true else { return nil }
        let older = isRejected ? id : report.status.node
        let how = isRejected ? "node \(report.status.node) rejects it" : "rejects node \(older)"
        let slot = membership.slot(of: older)
        let advice =
            membership.quorum.isSatisfied { $0 != slot }
            ? "node \(older) rejoins by itself when the other voters have a leader. If its latest data still exists, "
                + "you can instead stop it, and put that back"
            : "node \(older) may be serving that data as the only voter: stop it. Put its latest data back, or "
                + "recover the cluster from a member that has the later writes"
        return Problem(
            kind: .lostData, severity: .warning, node: id,
            message: "node \(id) runs, but \(how): the data of node \(older) is older than it was", advice: advice,
            command: Problem.watch)
    }

    /// Returns the problems that a member reports as text. All members have the same state, so a problem of the state
    /// machine appears only once, in the words of the first member that has it.
    private func reportedProblems(of row: Row) -> [Problem] {
        func named(by row: Row) -> ArraySlice<ReportedProblem> {
            guard row.silence == nil, let report = row.report else { return [] }
            return report.problems.prefix(ReportedProblem.maximumCount * ReportedProblem.Source.allCases.count)
        }
        return named(by: row).compactMap { problem in
            let kind: Problem.Kind =
                switch problem.source {
                case .stateMachine: .stateMachine
                case .gateway: .gateway
                case .memory: .memory
                case .host: .host
                }
            let rows = kind == .stateMachine ? members.filter { named(by: $0).contains(where: problem.matches) } : [row]
            guard rows.first?.id == row.id else { return nil }
            return Problem(
                kind: kind, severity: problem.severity, node: rows.count == 1 ? row.id : nil,
                message: "node\(rows.count == 1 ? "" : "s") \(Self.list(rows.map(\.id))): \(problem.message)",
                advice: problem.advice, command: Problem.watch)
        }
    }

    /// The problems that concern no single member.
    var problemsOfCluster: [Problem] {
        var found = commonHalt.map { [problem(ofCommon: $0)] } ?? []
        if let problem = commonDiskFullProblem { found.append(problem) }
        if commonHalt == nil, isEveryStateCorrupt { found.append(problemOfCorruptStates) }
        found += problemsOfAudit + problemsOfScrub + problemsOfAutopilot
        if let failure = authority.archiver?.report.failure {
            found.append(
                Problem(
                    kind: .archiver, severity: .warning, node: nil, message: "the archiver is failing: \(failure)",
                    advice: "check its log and its disk; if it is no longer wanted, run raftctl archive --retire",
                    command: "raftctl archive DIR --verify"))
        }
        let status = authority.status
        if membership.isJoint || !status.isMembershipCommitted {
            let old = membership.outgoingVoters.map { " from \(Self.list($0))" } ?? ""
            found.append(
                Problem(
                    kind: .changing, severity: .notice, node: nil,
                    message: "the membership is changing\(old) to the voters \(Self.list(membership.voters))",
                    advice: "wait; another change is rejected until then", command: "raftctl member list"))
        }
        if let first = view.reports.compactMap(\.refusalDivergence).min(by: { $0.index < $1.index }) {
            found.append(
                Problem(
                    kind: .refusalsDiverged, severity: .critical, node: nil,
                    message: "node \(first.refusedBy) has refused the command of entry \(first.index), and node "
                        + "\(first.appliedBy) has applied it, so their states may have diverged"
                        + architectureHint(among: [first.refusedBy, first.appliedBy]),
                    advice: "stop an upgrade that is under way, and see “Diverged states” in the guide "
                        + "“Data problems”; a comparison that finds equal states clears this alarm",
                    command: "raftctl verify"))
        }
        if status.role == .leader, let problem = Problem.version(status, in: view) {
            found.append(status.holdsUpgrade ? problem : delayingRestart(problem))
        }
        return found
    }

    /// Returns a problem whose advice is a restart, without that command while the quorum needs each running voter.
    private func delayingRestart(_ problem: Problem) -> Problem {
        guard spareVoters(\.standing.stores) == 0, members.contains(where: { $0.votes && !$0.standing.stores }) else {
            return problem
        }
        var problem = problem
        problem.advice =
            "first bring back the other voters, because a restart now stops all writes; then " + problem.advice
        problem.command = Problem.watch
        return problem
    }

    // MARK: Text

    package static func list(_ ids: [NodeID]) -> String { ids.map { "\($0)" }.joined(separator: ", ") }

    /// Returns a rounded size, such as `512B`, `1.5MiB` or `80GiB`.
    package static func text(bytes: UInt64) -> String {
        let units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"]
        let power = max(0, 63 - bytes.leadingZeroBitCount) / 10
        let tenths = (UInt128(bytes) * 10) >> (10 * power)
        let fraction = tenths < 100 && !tenths.isMultiple(of: 10) ? ".\(tenths % 10)" : ""
        return "\(tenths / 10)\(fraction)\(units[power])"
    }

    /// Returns a rounded time, such as `300ms`, `42s` or `5h`.
    static func text(_ time: Duration) -> String {
        switch time.milliseconds {
        case ..<1000: "\(time.milliseconds)ms"
        case ..<120_000: "\(time.milliseconds / 1000)s"
        case ..<7_200_000: "\(time.milliseconds / 60_000)m"
        default: "\(time.milliseconds / 3_600_000)h"
        }
    }
}

extension Diagnosis.Problem {
    static let watch = "raftctl status --watch"
    private static let askAnother = "raftctl --endpoint ADDRESS_OF_ANOTHER_NODE status"

    static let noLeader = Self(
        kind: .noLeader, severity: .critical, node: nil, message: "a majority of the voters runs, but none leads",
        advice: "wait for the election; if it does not complete, the logs of the nodes say why", command: watch)

    /// - Parameter newest: The running member with the newest log.
    static func noCandidate(newest: NodeID, areAllRunning: Bool) -> Self {
        Self(
            kind: .noLeader, severity: .critical, node: nil,
            message: "each running member has given up its vote, or has an older log than the voters that it knows; "
                + "node \(newest) has the newest data",
            advice: areAllRunning
                ? "if the data directories are copies and the latest ones still exist, put those back"
                : "start the other members",
            command: watch)
    }

    static func noQuorum(missing: [NodeID]) -> Self {
        noQuorum(
            missing: missing,
            advice: "ask another member first, because this node may only be cut off. Then start the nodes that are "
                + "down; waiting loses no write",
            command: askAnother)
    }

    /// - Parameter running: The voters that are missing, all of which run.
    static func noQuorum(withoutDataOf running: [NodeID]) -> Self {
        noQuorum(
            missing: running,
            advice: "no voter is down, but too many have lost data: put their latest data back if it still exists",
            command: watch)
    }

    /// - Parameter node: A member that has a later configuration than the node that was asked.
    static func noQuorum(missing: [NodeID], asking node: NodeID) -> Self {
        noQuorum(
            missing: missing, advice: "ask node \(node), which knows of a later change of the membership",
            command: "raftctl --endpoint ADDRESS_OF_NODE_\(node) status")
    }

    private static func noQuorum(missing: [NodeID], advice: String, command: String) -> Self {
        Self(
            kind: .noQuorum, severity: .critical, node: nil,
            message: "there is no majority without node\(missing.count == 1 ? "" : "s") \(Diagnosis.list(missing))",
            advice: advice, command: command)
    }

    /// Returns the problem of a node that remembers its cluster, but is no member because it has lost data (rule M10);
    /// nil for any other. Its data may only be unmounted, and may be the last replica.
    static func missingData(_ status: RaftStatus) -> Self? {
        guard status.role != .removed, status.cluster != nil, status.member.incarnation.hasPredecessor else {
            return nil
        }
        return Self(
            kind: .lostData, severity: .critical, node: status.node,
            message: "node \(status.node) was a member of cluster \(status.clusterName), but its data is missing or "
                + "outdated",
            advice: "check that its disk is mounted; if its latest data still exists, stop it, and put that back. "
                + "Otherwise it gets the data from a leader. Do not bootstrap, and keep its mark; if no member has "
                + "data, see “No node has data” in the guide “Quorum problems”",
            command: askAnother)
    }

    static func notMember(_ status: RaftStatus, _ deployment: Deployment) -> Self {
        let id = status.node
        let wasRemoved = status.role == .removed
        let hasSurvivor = status.cluster != nil || !status.namesakes.isEmpty
        let way =
            hasSurvivor
            ? "that cluster exists, so do not bootstrap it. Its leader takes a former member back; to add a new one"
            : "if it had data, check that its disk is mounted. To form a new cluster, start all its first members and "
                + "run raftctl bootstrap; to join one that exists"
        return Self(
            kind: .notMember, severity: .critical, node: id,
            message: "node \(id) \(wasRemoved ? "was removed from" : "is not yet a member of") cluster "
                + status.clusterName,
            advice: wasRemoved ? "stop it, and ask a member" : way + ", send this to a member",
            command: wasRemoved ? deployment.disable ?? askAnother : "raftctl member add \(id)=ADDRESS")
    }

    /// Returns what keeps the cluster from using a later version or feature level; nil if nothing does.
    package static func version(_ status: RaftStatus, in view: ClusterView? = nil) -> Self? {
        let version = status.membership.machineVersion
        if let available = status.availableVersion {
            return Self(
                kind: .version, severity: .notice, node: nil,
                message: "the cluster holds version \(version) of the state machine, and all members know version "
                    + "\(available)",
                advice: "use it when you no longer want to go back", command: "raftctl raise-version")
        }
        if let available = status.availableFeatures {
            return Self(
                kind: .version, severity: .notice, node: nil,
                message: "the cluster holds feature level \(status.membership.versions.features) of the log, and all "
                    + "members know level \(available)",
                advice: "use it when you no longer want to go back", command: "raftctl raise-version")
        }
        guard let first = status.outdatedMembers.first else { return nil }
        return Self(
            kind: .version, severity: .notice, node: nil,
            message: "the cluster uses version \(version) of the state machine until these nodes are upgraded and "
                + "connected: \(Diagnosis.list(status.outdatedMembers))",
            advice: "install the new program, and restart one node after the other",
            command: view?.deployment(of: first).restart ?? watch)
    }
}

extension Incarnation {
    /// Whether the node's id had an earlier incarnation, whose data the node has lost (rule M11).
    fileprivate var hasPredecessor: Bool { rawValue >> 32 > 1 }
}
