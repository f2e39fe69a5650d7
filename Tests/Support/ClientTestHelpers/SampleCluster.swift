import RaftClient
import RaftCore
import RaftMembership

/// The reports of a cluster in which node 1 leads and all is well, until a test changes them.
struct SampleCluster: Sendable {
    private(set) var reports: [NodeID: MemberReport] = [:]
    /// Whether node 1 commits and admits commands, provided that a quorum stores.
    private var admitsWrites = true
    private let membership: Membership

    /// - Parameter returned: Former voters that are learners in their second incarnation.
    init(
        voters: [NodeID] = [1, 2, 3], old: [NodeID]? = nil, learners: [NodeID] = [], returned: [NodeID] = [],
        machine: String = ""
    ) throws {
        let records = Set(voters + (old ?? []) + learners).map { id in
            let member = Member(id: id, incarnation: Incarnation((returned.contains(id) ? 2 : 1) << 32))
            return Membership.Record(
                member: member, addresses: ["unix:\(id)"], promoteWhenCaughtUp: returned.contains(id))
        }
        var membership = try Membership(members: records, voters: voters, outgoingVoters: old)
        membership.versions.name = machine
        self.membership = membership
        for member in records.map(\.member) {
            let role: RaftRole = member.id == 1 ? .leader : .follower
            var status = RaftStatus(member: member, clusterName: "demo", role: role, term: 3)
            status.leader = LeaderHint(id: 1)
            status.membership = membership
            status.isMembershipCommitted = true
            status.commitIndex = 100
            status.appliedIndex = 100
            status.lastIndex = 100
            status.standing = Standing(of: member.id, stores: true, serves: true, reaches: records.map(\.member.id))
            reports[member.id] = MemberReport(status, state: .ready)
            reports[member.id]?.deployment = Deployment(of: member.id, .systemd, name: "raftd@\(member.id)")
        }
    }

    /// The cluster with an identity.
    var identified: Self {
        var copy = self
        for id in copy.reports.keys { copy.reports[id]?.status.cluster = ClusterID(high: 1, low: 1) }
        return copy
    }

    /// Returns the cluster without these nodes. If node 1 is among them, no node leads.
    func killing(_ ids: NodeID...) -> Self {
        var copy = self
        for id in ids { copy.reports[id] = nil }
        for id in copy.reports.keys {
            for lost in ids { copy.reports[id]?.lost[lost] = .seconds(42) }
            if ids.contains(1) { copy.reports[id]?.status.leader = nil }
            if ids.contains(1) { copy.reports[id]?.state = .noLeader }
        }
        return copy
    }

    /// Returns the cluster with other reports of these nodes; with none, if `change` sets nil.
    func with(_ ids: NodeID..., change: (inout MemberReport?) -> Void) -> Self {
        var copy = self
        for id in ids { change(&copy.reports[id]) }
        return copy
    }

    func behind(_ id: NodeID, _ state: MemberState = .lagging) -> Self {
        with(id) { report in
            report?.state = state
            report?.status.appliedIndex = 40
            report?.currentEntry = 41
        }
    }

    func halted(_ id: NodeID) -> Self {
        with(id) { report in
            report?.state = .halted
            report?.status.halt = RaftStatus.Halt(index: 7, reason: "a bug")
        }
    }

    /// Returns the cluster in which these nodes have halted before an entry, and no node has applied it.
    func failing(_ ids: NodeID..., at index: LogIndex = 7, cause: RaftStatus.Halt.Cause = .command) -> Self {
        var copy = self
        for id in copy.reports.keys { copy.reports[id]?.status.appliedIndex = 6 }
        for id in ids {
            copy.reports[id]?.state = .halted
            copy.reports[id]?.status.halt = RaftStatus.Halt(index: index, reason: "a bug", cause: cause)
        }
        return copy
    }

    func full(_ id: NodeID) -> Self {
        with(id) { report in
            report?.state = .diskFull
            report?.status.isDiskFull = true
        }
    }

    func lowOnSpace(_ id: NodeID) -> Self { with(id) { $0?.status.isLowOnSpace = true } }

    func stalled(_ id: NodeID) -> Self {
        with(id) { report in
            report?.state = .diskStalled
            report?.isDiskStalled = true
        }
    }

    /// The cluster whose leader rejects ordinary commands.
    var rejecting: Self {
        var copy = self
        copy.admitsWrites = false
        return copy
    }

    /// Returns the standing that a member with the faults in its report would prove to node 1.
    private func standing(of id: NodeID) -> Standing {
        let isSuspect = reports[1]?.status.peers.contains { $0.id == id && $0.state == "suspect" } == true
        guard reports[1]?.lost[id] == nil, !isSuspect else { return Standing(of: id) }
        guard let report = reports[id] else {
            return Standing(of: id, stores: true, serves: true, reaches: membership.voters)
        }
        guard membership.slot(of: report.status.member) != nil else { return Standing(of: id) }
        var standing = report.status.standing
        if [.stopped, .diskFull, .diskStalled, .snapshot].contains(report.state) || report.status.isLowOnSpace
            || report.isCorrupt
        {
            standing.stores = false
        }
        if report.state != .ready {
            standing.serves = false
        }
        return standing
    }

    private var assessment: Assessment {
        let standings = membership.members.map { standing(of: $0.member.id) }
        let commits = [membership.voters, membership.outgoingVoters ?? membership.voters].allSatisfy { voters in
            2 * voters.count { standing(of: $0).stores } > voters.count
        }
        return membership.assess(standings, leader: 1, acceptsWrites: admitsWrites && commits)
    }

    /// Returns the view of the node with the lowest id, or of another one.
    func view(of id: NodeID? = nil) -> ClusterView {
        var others = reports.values.sorted { $0.status.node < $1.status.node }
        for index in others.indices {
            let status = others[index].status
            others[index].status.standing = standing(of: status.node)
            others[index].status.assessment = status.leader == nil ? Assessment() : assessment
        }
        let own = others.remove(at: others.firstIndex { $0.status.node == id } ?? 0)
        return ClusterView(own: own, others: others)
    }
}
