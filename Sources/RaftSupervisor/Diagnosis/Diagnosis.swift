package import RaftCore
package import RaftMembership

/// The health of a cluster and what is wrong with it, for `raftctl status` and the page for operators.
///
/// It is a pure function of one node's view. The level and the failure tolerance come from the leader's assessment.
/// Problems only explain that, or forecast a failure: they can lower the level, and never raise it (rule H6).
///
/// The supervisor never calls it. It is in this module because the simulator's operator follows its advice too, and the
/// simulator must not depend on the sockets of `RaftClient`.
package struct Diagnosis: Sendable {
    package enum Level: String, Sendable {
        /// The assessment is healthy, and no problem needs an operator.
        case healthy
        /// The cluster is writable, but not healthy.
        case degraded
        /// The cluster is not writable, as far as the node sees.
        case unavailable
    }

    /// A member of the configuration.
    package struct Row: Sendable {
        package let record: Membership.Record
        package var id: NodeID { record.member.id }
        package let role: RaftRole
        package let votes: Bool
        package let state: MemberState
        /// Its standing in the assessment; without a leader, that in its report.
        package let standing: Standing
        /// The time since its last message; nil if it is reachable.
        package let silence: Duration?
        package let report: MemberReport?
        /// The number of committed entries that it has not applied; nil without a report.
        package let lag: Int?
        /// Whether it lacks data that it had acknowledged, so that it does not count for a quorum (rule M10).
        let hasLostData: Bool
        /// The members that exchange no votes with it, because they remember a later run of it (rule M10).
        let doubters: [NodeID]
        /// A member that cannot connect to it at its recorded address; nil if there is none.
        let unreachableFrom: NodeID?

        /// Whether it stores only the commands that free space (rule D15).
        var isLowOnSpace: Bool { silence == nil && report?.status.isLowOnSpace == true && state != .diskFull }

        /// The committed entry that its state machine has yet to finish; nil if none is known.
        var pendingEntry: LogIndex? { lag ?? 0 > 0 ? report?.currentEntry : nil }
    }

    package private(set) var level = Level.unavailable
    /// One sentence with the level, the writes that fail, and the number of members that the cluster can lose.
    package private(set) var headline = ""
    /// The number of members that may fail at once, whichever they are, while writes continue; nil if the cluster is
    /// not writable.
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
    /// The nodes with the name of this cluster that answer the operator, and have no configuration.
    let emptyNodes: [NodeID]

    package var membership: Membership { authority.status.membership }
    package var assessment: Assessment { leader == nil ? Assessment() : authority.status.assessment }

    /// - Parameter endpoints: The status of further nodes that an operator takes for members of this cluster.
    package init(_ view: ClusterView, endpoints: [RaftStatus] = []) {
        self.view = view
        let own = view.own.status
        authority = view.leader ?? view.own
        namesakes = view.namesakes(including: endpoints)
        emptyNodes = endpoints.filter { $0.clusterName == own.clusterName && $0.membership.isEmpty }.map(\.node)
        let unavailable = "cluster \(own.clusterName) is unavailable, as far as node \(own.node) sees: \(splitSummary)"
        guard own.role != .removed, membership.slot(of: own.node) != nil else {
            let known = [Problem.missingData(own), Problem(discoveryOf: view.own)].compactMap { $0 }
            problems = (known.isEmpty ? [.notMember(own, view.deployment(of: own.node))] : known) + namesakeProblems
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

        let outage = assessment.isWritable ? nil : explainOutage()
        var found = namesakeProblems + [outage?.problem].compactMap { $0 }
        for row in members {
            let ofMember = problems(of: row)
            found += ofMember
            if let unexplained = problem(ofStanding: row, besides: ofMember) {
                found.append(unexplained)
            }
        }
        found += problemsOfCluster
        problems = Problem.Severity.allCases.flatMap { severity in found.filter { $0.severity == severity } }
        guard outage == nil, let leader else {
            headline = "\(unavailable)\(outage?.reason ?? "")"
            return
        }
        let count = assessment.canLose
        canLose = count
        level = assessment.isHealthy && problems.allSatisfy { $0.severity == .notice } ? .healthy : .degraded
        let reserve =
            count == 0 ? "cannot lose another member" : "can lose \(count) more member\(count == 1 ? "" : "s")"
        let zone = assessment.canLoseZone.map { $0 ? "; it can lose a zone" : "; it cannot lose a zone" } ?? ""
        headline =
            "cluster \(own.clusterName) is \(level.rawValue): \(splitSummary)\(failureSummary)node \(leader) leads, "
            + "and the cluster \(reserve)\(zone)"
    }

    /// The part of the headline that says which calls the leader's state rejects; empty if it reports none.
    ///
    /// A full state still commits entries, and only rejects them when they are applied. So the assessment, which rests
    /// on commits, calls such a cluster writable.
    private var failureSummary: String {
        let problem = view.leader?.problems.first { $0.source == .stateMachine && $0.severity == .critical }
        return problem.map { "\($0.message); " } ?? ""
    }

    private func row(of record: Membership.Record, _ report: MemberReport?, committed: LogIndex) -> Row {
        let id = record.member.id
        let votes = membership.isVoter(id)
        let peer = authority.status.peers.first { $0.id == id }
        let silence = authority.lost[id]
        var state = silence == nil ? report?.state ?? .unknown : .unreachable
        // A new member learns of its membership from the log.
        if state == .notMember { state = .lagging }
        let isCandidate = silence == nil && report?.status.role == .candidate
        let role: RaftRole = id == leader ? .leader : !votes ? .learner : isCandidate ? .candidate : .follower
        let isOtherIncarnation = report.map { $0.status.member != record.member && !knowsLaterMembers($0) } ?? false
        let standing = assessment.standings.first { $0.node == id } ?? report?.status.standing ?? Standing(of: id)
        let doubters = view.reports.filter { $0.withholdsVotesFrom?.contains(id) == true }.map(\.status.node).sorted()
        return Row(
            record: record, role: role, votes: votes, state: state, standing: standing, silence: silence,
            report: report,
            lag: report.map { max(0, committed - $0.status.appliedIndex) },
            hasLostData: peer?.state == "suspect" || isOtherIncarnation || !doubters.isEmpty, doubters: doubters,
            unreachableFrom: view.reports.first { $0.status.unreachableMembers.contains(id) }?.status.node)
    }

    /// Returns whether a member has a later configuration than the authority, whose records may then be outdated.
    func knowsLaterMembers(_ report: MemberReport) -> Bool {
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

    /// Whether a majority of the voters runs. It chooses between explanations, and promises nothing.
    var hasQuorum: Bool { spareVoters { $0.silence == nil && !$0.hasLostData } >= 0 }

    /// Returns whether a voter that the quorum lacks is silent only because it runs without its data.
    func isEmptied(_ row: Row) -> Bool { row.votes && row.silence != nil && emptyNodes.contains(row.id) && !hasQuorum }

    /// The running members, those with the newest logs first, if none of them can be elected; otherwise nil.
    ///
    /// No run of Raft leads there, but copies of data directories from different moments do. With the autopilot, each
    /// cold backup is of a node that has just given up its vote (rule M15).
    var unelectableMembers: [NodeID]? {
        let reports = members.filter { $0.silence == nil }.compactMap(\.report)
        let logs = reports.compactMap { report in report.lastEntry.map { (node: report.status.node, last: $0) } }
        guard leader == nil, logs.count == members.count(where: { $0.silence == nil }) else { return nil }
        let canOneWin = zip(reports.map(\.status), logs).contains { status, own in
            // Until its demotion is committed, a node still campaigns (rule V12).
            guard status.membership.isVoter(status.node) || !status.isMembershipCommitted else { return false }
            return status.membership.quorum.isSatisfied { slot in
                !logs.contains { $0.node == status.membership.members[slot].member.id && $0.last > own.last }
            }
        }
        return canOneWin ? nil : logs.sorted { ($1.last, $0.node) < ($0.last, $1.node) }.map(\.node)
    }

    /// The recovery from quorum loss that may lose writes. It is shown after all problems, whose remedies lose none.
    package var lastResort: (advice: String, command: String?)? {
        let guide = "follow “Quorum loss” in the guide “Quorum problems”. "
        guard !members.isEmpty else { return nil }
        if let nodes = unelectableMembers, nodes.count == members.count, let newest = nodes.first {
            return recovery("otherwise recover node \(newest), and " + guide, from: nodes, on: "stopped node \(newest)")
        }
        guard !hasQuorum, !view.reports.contains(where: knowsLaterMembers) else { return nil }
        let survivors = members.filter { $0.silence == nil && !$0.hasLostData }.map(\.id)
        let advice = "only if the missing nodes are lost for ever, " + guide
        return recovery(advice, from: survivors, on: "a stopped survivor")
    }

    private func recovery(_ advice: String, from survivors: [NodeID], on node: String)
        -> (advice: String, command: String?)
    {
        guard let deployment = survivors.first.map(view.deployment(of:)) else {
            return (advice + "No member that this node reaches has the data", nil)
        }
        guard deployment.manager != .embedded else {
            let command = "the command recover of the program that embeds the node (see runRaftCommand)"
            return (advice + "On \(node), \(command) shows what would be lost", nil)
        }
        let place = deployment.manager == .kubernetes ? "In another pod with the volume of \(node)" : "On \(node)"
        let command = "\(deployment.daemon) recover --config FILE" + survivors.map { " --survivor \($0)" }.joined()
        return (advice + "\(place), this shows what would be lost", command)
    }
}
