package import RaftCore
package import RaftMembership

/// The health of a cluster and what is wrong with it, for `raftctl status` and the page for operators.
///
/// It is a pure function of one node's view. The leader's word counts where there is one, because only the members that
/// the leader reaches help to commit.
package struct Diagnosis: Sendable {
    package enum Level: String, Sendable {
        /// There is no problem that needs an operator.
        case healthy
        /// The cluster takes writes, but has such a problem.
        case degraded
        /// The cluster takes no writes, as far as the node sees.
        case unavailable
    }

    /// A member of the configuration.
    package struct Row: Sendable {
        package let record: Membership.Record
        package var id: NodeID { record.member.id }
        package let role: RaftRole
        package let votes: Bool
        package let state: MemberState
        /// The time since its last message; nil if it is reachable.
        package let silence: Duration?
        package let report: MemberReport?
        /// The number of committed entries that it has not applied; nil without a report.
        package let lag: Int?
        /// Whether it lacks data that it had acknowledged, so that it does not count for a quorum (rule M10).
        let hasLostData: Bool
        /// Whether the leader says that it does not get entries as they come.
        let isBehindLeader: Bool
        /// Whether the leader says that it may lack entries which a witness has (rule X4).
        let isOut: Bool
        /// A member that cannot connect to it at its recorded address; nil if there is none.
        let unreachableFrom: NodeID?

        /// Whether it helps to commit entries, now or when it has caught up.
        var stores: Bool {
            if let report, report.status.isDiskFull || report.isDiskStalled { return false }
            return silence == nil && state != .stopped && !hasLostData
        }

        /// The severity if it is behind. A learner delays no write, and is missed only if it is meant to vote.
        var severityOfDelay: Problem.Severity { votes || record.promoteWhenCaughtUp ? .warning : .notice }

        /// Whether it also has space for a state that grows (rule D15).
        var hasSpace: Bool { stores && report?.status.isLowOnSpace != true }
    }

    package private(set) var level = Level.unavailable
    /// One sentence with the level, and the number of members that the cluster can lose.
    package private(set) var headline = ""
    /// The number of members that may fail at once, whichever they are, while writes continue; nil if it takes none
    /// now.
    package private(set) var canLose: Int?
    /// The problems, the worst first.
    package private(set) var problems: [Problem] = []
    /// The members in the order of their ids. Empty if the node is not one of them.
    package private(set) var members: [Row] = []
    package private(set) var leader: NodeID?
    package let view: ClusterView
    /// The report that says who the members are, and which of them are reachable: the leader's, or else the node's own.
    package let authority: MemberReport

    /// The nodes that have the name of this cluster and another identity. Empty if the node has no identity.
    package let namesakes: [Namesake]

    package var membership: Membership { authority.status.membership }

    /// - Parameter endpoints: The status of further nodes that an operator takes for members of this cluster.
    package init(_ view: ClusterView, endpoints: [RaftStatus] = []) {
        self.view = view
        let own = view.own.status
        authority = view.leader ?? view.own
        namesakes = view.namesakes(including: endpoints)
        let unavailable = "cluster \(own.clusterName) is unavailable, as far as node \(own.node) sees: \(splitSummary)"
        guard own.role != .removed, membership.slot(of: own.node) != nil else {
            problems = [Problem(discoveryOf: view.own) ?? .notMember(own, view.deployment(of: own.node))]
            problems += namesakeProblems
            let needsBootstrap = view.own.discovery?.needsBootstrap == true
            headline = unavailable + (needsBootstrap ? "no node has data" : "it is not a member")
            return
        }
        let reports = Dictionary(view.reports.map { ($0.status.node, $0) }) { first, _ in first }
        // A leader that runs without `RaftService` sends no reports.
        let silentLeader = own.leader.flatMap { view.own.lost[$0.id] == nil && reports[$0.id] == nil ? $0.id : nil }
        leader = view.leader?.status.node ?? silentLeader
        let committed = view.leader?.status.commitIndex ?? view.reports.map(\.status.commitIndex).max() ?? .zero
        members = membership.members.map { row(of: $0, reports[$0.member.id], committed: committed) }
        members.sort { $0.id < $1.id }

        let outage = outage
        var found = namesakeProblems + [outage?.problem].compactMap { $0 }
        for row in members {
            let ofMember = problems(of: row)
            found += ofMember
            if let out = problem(ofOutVoter: row, besides: ofMember) {
                found.append(out)
            }
        }
        found += problemsOfCluster
        problems = Problem.Severity.allCases.flatMap { severity in found.filter { $0.severity == severity } }
        guard outage == nil, let leader else {
            headline = "\(unavailable)\(outage?.reason ?? "")"
            return
        }
        let count = tolerance
        canLose = count
        level = problems.contains { $0.severity != .notice } ? .degraded : .healthy
        let reserve =
            count == 0 ? "cannot lose another member" : "can lose \(count) more member\(count == 1 ? "" : "s")"
        headline =
            "cluster \(own.clusterName) is \(level.rawValue): \(splitSummary)node \(leader) leads, and the cluster "
            + reserve
    }

    private func row(of record: Membership.Record, _ report: MemberReport?, committed: LogIndex) -> Row {
        let id = record.member.id
        let votes = membership.isVoter(id)
        let peer = authority.status.peers.first { $0.id == id }
        let silence = authority.lost[id]
        var state = silence == nil ? report?.state ?? .unknown : .unreachable
        // A new member learns of its membership from the log.
        if state == .notMember { state = .lagging }
        // A node that has just started needs up to a second to find out that it has caught up.
        if state == .lagging, let status = report?.status, view.leader?.hasCommittedInTerm == true,
            status.appliedIndex >= status.commitIndex, peer?.matchIndex ?? status.commitIndex >= committed
        {
            state = .ready
        }
        let isCandidate = silence == nil && report?.status.role == .candidate
        let role: RaftRole =
            id == leader
            ? .leader : record.isWitness ? .witness : !votes ? .learner : isCandidate ? .candidate : .follower
        let isOtherIncarnation = report.map { $0.status.member != record.member && !knowsLaterMembers($0) } ?? false
        // The leader's state `halted` hides how it replicates.
        let isBehindLeader = peer.map {
            $0.snapshot != nil
                || (state == .halted ? $0.matchIndex < authority.status.purgedIndex : $0.state != "replicate")
        }
        return Row(
            record: record, role: role, votes: votes, state: state, silence: silence, report: report,
            lag: report.map { max(0, committed - $0.status.appliedIndex) },
            hasLostData: peer?.state == "suspect" || isOtherIncarnation || report?.status.mayHaveLostData == true,
            isBehindLeader: isBehindLeader ?? false,
            isOut: leader != nil && authority.status.outVoters.contains(id),
            unreachableFrom: view.reports.first { $0.status.unreachableMembers.contains(id) }?.status.node)
    }

    /// Returns whether a member has a later configuration than the authority, whose records may then be outdated.
    private func knowsLaterMembers(_ report: MemberReport) -> Bool {
        let theirs = report.status.membershipID
        let ours = authority.status.membershipID
        return view.leader == nil && (theirs.term, theirs.index) > (ours.term, ours.index)
    }

    // MARK: Quorums

    /// Returns the number of voters with a property beyond those that a quorum needs; negative if there are too few.
    /// A joint configuration needs a majority of the old voters and one of the new voters (§6).
    func spareVoters(_ isCounted: (Row) -> Bool) -> Int {
        let counted = Set(members.filter(isCounted).map(\.id))
        func spare(_ voters: [NodeID]) -> Int { voters.count(where: counted.contains) - (voters.count / 2 + 1) }
        return min(spare(membership.voters), membership.outgoingVoters.map(spare) ?? .max)
    }

    var hasQuorum: Bool { spareVoters { $0.silence == nil && !$0.hasLostData } >= 0 }

    /// Whether the leader accepts only commands that free space (rule D15).
    var isQuorumLowOnSpace: Bool { spareVoters(\.hasSpace) < 0 || outgrownVoter != nil }

    /// A voter that applies entries, and whose disk the state has outgrown.
    private var outgrownVoter: NodeID? {
        let applying = members.filter { $0.votes && $0.stores && !$0.isBehindLeader && $0.state != .halted }
        return applying.first { $0.report?.status.hasOutgrownDisk == true }?.id
    }

    /// The number of members that may fail. A voter that is behind does not count, because writes would wait for it;
    /// nor does one that is out, that the others cannot connect to, or whose data is corrupt. One voter must be left
    /// that can lead, which a witness and a node with a halted state machine cannot.
    private var tolerance: Int {
        func isCurrent(_ row: Row) -> Bool {
            guard row.hasSpace, !row.isOut, row.unreachableFrom == nil else { return false }
            if let report = row.report, report.isCorrupt || report.stateDiverged { return false }
            return [.unknown, .halted].contains(row.state) ? !row.isBehindLeader : row.state == .ready
        }
        let successors = members.count {
            isCurrent($0) && $0.state != .halted && !$0.record.isWitness && membership.voters.contains($0.id)
        }
        return max(0, min(spareVoters(isCurrent), successors - 1))
    }

    /// The recovery from quorum loss that may lose writes. It is shown after all problems, whose remedies lose none.
    package var lastResort: (advice: String, command: String?)? {
        guard !members.isEmpty, !view.reports.contains(where: knowsLaterMembers) else { return nil }
        let isWitnessAhead = witnessAhead != nil
        guard !hasQuorum || isWitnessAhead else { return nil }
        let loss = isWitnessAhead ? "That loses the acknowledged writes that only they have. " : ""
        let advice =
            "only if the missing nodes are lost for ever, follow “Quorum loss” in the guide "
            + "“Troubleshooting”. \(loss)"
        let survivors = members.filter { $0.silence == nil && !$0.hasLostData && !$0.record.isWitness }.map(\.id)
        guard let deployment = survivors.first.map(view.deployment(of:)) else {
            return (advice + "No member that this node reaches has the data", nil)
        }
        guard deployment.manager != .embedded else {
            let command = "the command recover of the program that embeds the node (RecoverableCommand)"
            return (advice + "On a stopped survivor, \(command) shows what would be lost", nil)
        }
        let place =
            deployment.manager == .kubernetes
            ? "In another pod with the volume of a stopped survivor" : "On a stopped survivor"
        let command = "\(deployment.daemon) recover --config FILE" + survivors.map { " --survivor \($0)" }.joined()
        return (advice + "\(place), this shows what would be lost", command)
    }

    /// The reason why the cluster takes no writes, with a problem unless that of a member says it all.
    private var outage: (reason: String, problem: Problem?)? {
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
            return ("the quorum is lost", .noQuorum(missing: missing))
        }
        if let problem = witnessAhead { return ("no node can be elected until a full member returns", problem) }
        guard let leader else { return ("no node leads", .noLeader) }
        if let awaited = membership.awaitedVoters {
            return ("it is new, and has \(membership.voters.count) of the \(awaited) voters that it needs", nil)
        }
        let status = view.leader?.status
        if status?.halt != nil { return ("the state machine of its leader, node \(leader), has halted", nil) }
        if status?.isDiskFull == true { return ("the disk of its leader, node \(leader), is full", nil) }
        if let problem = librarySwitch { return ("it is switching its library, and answers only reads", problem) }
        if spareVoters(\.stores) < 0 { return ("too few voters can store entries", nil) }
        if let id = outgrownVoter {
            return ("its state has outgrown the disk of node \(id), so it accepts only commands that free space", nil)
        }
        return isQuorumLowOnSpace
            ? ("too many voters are low on space, so it accepts only commands that free space", nil) : nil
    }
}
