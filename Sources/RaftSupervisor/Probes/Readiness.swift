import RaftCore
import RaftMembership

/// Derives a node's readiness probes, and their reasons, from its standing (rule H6).
struct Readiness {
    /// The input of one readiness decision.
    struct Sample {
        var status: RaftStatus
        /// The latest status of the other members.
        var others: [RaftStatus] = []
        /// The entry that the state machine applies, or must apply next; nil while it restores a snapshot.
        var currentEntry: LogIndex?
        var snapshot: RaftStatus.Transfer?
        var isDiskStalled = false
        var isStateCorrupt = false
        var isStopping = false
        /// Whether discovery finds only empty nodes.
        var needsBootstrap = false
        /// The autopilot's bounds of the number of voters; nil if it is off.
        var autopilotVoters: ClosedRange<Int>?
        /// The other members whose settings enable the autopilot.
        var autopilotMembers: [NodeID] = []
    }

    /// A voter that has just stopped still has its standing, so a spare waits as long as a promotion (rule M13).
    private static let spareDelay = Duration.seconds(10)
    /// The timeout for a report on this node's address. Members that run without `RaftService` send none.
    private static let addressReportTimeout = Duration.seconds(5)

    private(set) var state = MemberState.notMember
    private(set) var probe = RaftProbe(isPassing: false, reason: "the node is starting")
    /// The probe that passes only if the node is ready and can replace another voter.
    private(set) var voterProbe = RaftProbe(isPassing: false, reason: "the node is starting")
    /// The time at which the node was first ready.
    private var firstReady: Duration?
    /// Whether the node votes, and the change that gave it its vote is complete.
    private var hasVote = false
    /// The time since which the node has been a spare.
    private var spareSince: Duration?
    /// Whether `voterProbe` has passed in this run. A rollout waits for that, so until then the probe also asks whether
    /// the next host may be stopped. Afterwards, the failure of one member must not make the others unready.
    private var hasPassedAsVoter = false

    /// - Parameter now: The time on any monotonic clock.
    mutating func record(_ sample: Sample, at now: Duration) {
        let status = sample.status
        var reason: String
        (state, reason) = classify(sample)
        if state == .ready, firstReady == nil {
            firstReady = now
        }
        // If all members lag behind one long command, or have a corrupt value, a load balancer must not drop them all.
        let isExempt = state == .lagging && (firstReady != nil && sample.lagsWithAllOthers || sample.isBeyondRepair)
        if isExempt {
            reason += ", but no member that serves is ahead of it"
        }
        probe = RaftProbe(isPassing: state == .ready || isExempt, reason: reason)
        updateVote(status)
        spareSince = !hasPassedAsVoter && probe.isPassing && sample.isSpare ? spareSince ?? now : nil
        voterProbe = probe
        if probe.isPassing, let obstacle = obstacleAsVoter(sample, at: now) {
            voterProbe = RaftProbe(isPassing: false, reason: "node \(status.node) \(obstacle)")
        }
        hasPassedAsVoter = hasPassedAsVoter || voterProbe.isPassing
    }

    /// Returns why a ready node cannot replace another voter; nil if it can.
    private func obstacleAsVoter(_ sample: Sample, at now: Duration) -> String? {
        let status = sample.status
        // Equal disks fill together, and clients must still reach a member to delete data (rule D15).
        let isExempt = status.isLowOnSpace && !status.assessment.standings.isEmpty && !status.assessment.isWritable
        guard isExempt || status.standing.stores && status.assessment.standing(of: status.node).stores else {
            return status.isLowOnSpace ? "is low on space" : "does not store new entries in time"
        }
        let isSpare = hasPassedAsVoter ? sample.autopilotVoters != nil : now - (spareSince ?? now) >= Self.spareDelay
        guard hasVote || isSpare else { return "does not vote" }
        if !hasPassedAsVoter, sample.awaitsTolerance {
            return "waits for the autopilot, because the cluster cannot lose a member yet"
        }
        // A node that has moved proves its standing over the connections that it opens itself (rule M8).
        let observers = sample.others.filter { status.role == .leader || $0.node == status.leader?.id }
        if observers.isEmpty {
            let isReportPending =
                status.membership.members.count > 1 && firstReady.map { now - $0 < Self.addressReportTimeout } == true
            if isReportPending { return "does not know yet whether its recorded address works" }
        } else if observers.allSatisfy({ $0.unreachableMembers.contains(status.node) }) {
            return "cannot be reached at its recorded address"
        }
        return status.assessment.unlinked.contains(status.node)
            ? "does not reach all voters that the leader reaches" : nil
    }

    /// Decides whether the node has its vote. Until a joint configuration is complete, the old voters need a majority
    /// of their own, so a new voter cannot replace one of them (§6).
    private mutating func updateVote(_ status: RaftStatus) {
        let membership = status.membership
        if !membership.isVoter(status.member) || !membership.voters.contains(status.node) {
            hasVote = false
        } else if membership.outgoingVoters?.contains(status.node) ?? status.isMembershipCommitted {
            hasVote = true
        }
    }

    /// Returns the node's state, and the reason. A known fault can only deny what the standing would grant.
    private func classify(_ sample: Sample) -> (MemberState, String) {
        let status = sample.status
        let node = "node \(status.node)"
        if sample.isStopping { return (.stopped, "\(node) is shutting down") }
        if status.failure != nil { return (.stopped, "\(node) has stopped") }
        if status.role == .removed { return (.notMember, "\(node) was removed from the cluster") }
        if status.pendingRestore != nil {
            return (.restoring, "\(node) was restored from a backup, and waits until its peers are empty")
        }
        if status.isQuarantined { return (.quarantined, "\(node) is quarantined, because its state has diverged") }
        // Without the reason, which may quote a command.
        if let halt = status.halt {
            return (.halted, "the state machine of \(node) has halted before entry \(halt.index)")
        }
        if status.isDiskFull { return (.diskFull, "\(node) has no space for entries") }
        // Nothing may be committed then, so that the node does not look behind.
        if sample.isDiskStalled { return (.diskStalled, "the disk of \(node) is stalled") }
        if let snapshot = sample.snapshot, snapshot.index > status.appliedIndex, status.leader != nil {
            let received = snapshot.acknowledgedBytes
            let size = snapshot.bytes
            return (.snapshot, "\(node) receives a snapshot: \(received) of \(size) bytes")
        }
        guard status.membership.slot(of: status.member) != nil else {
            let advice = "check the volumes, then restore a backup or bootstrap the cluster"
            let cause = sample.needsBootstrap ? ": no node has data; \(advice)" : ""
            return (.notMember, "\(node) is not yet a member of the cluster" + cause)
        }
        if let awaited = status.membership.awaitedVoters {
            let voters = status.membership.voters.count
            return (.forming, "the cluster of \(node) is new, and waits for \(awaited) voters; it has \(voters)")
        }
        guard let leader = status.leader?.id else { return (.noLeader, "\(node) knows no leader") }
        if status.isUnlinked == true {
            return (.unlinked, "node \(leader) takes no commands from \(node), because it cannot reach or hear it")
        }
        if status.probationFrom != nil {
            let cause =
                status.membership.audit.isUndecided
                ? ", and the states have diverged" : ", for as long as the members take to read their states"
            return (.lagging, "\(node) waits for the comparison of its release" + cause)
        }
        guard status.standing.serves else {
            if sample.isStateCorrupt { return (.lagging, "the state of \(node) is corrupt") }
            guard status.appliedIndex < status.commitIndex, let entry = sample.currentEntry else {
                return (.lagging, "\(node) has no recent proof that it keeps up")
            }
            return (.lagging, "\(node) has not applied entry \(entry) in time")
        }
        let role = leader == status.node ? "leads" : "is a \(status.role.rawValue) of node \(leader)"
        return (.ready, "\(node) \(role) in term \(status.term)")
    }
}

extension Readiness.Sample {
    /// Whether the node is busy with a committed entry, and no member that serves has applied more.
    ///
    /// The proofs of members expire at slightly different times, so one at the same entry may still claim to serve.
    fileprivate var lagsWithAllOthers: Bool {
        let standings = status.assessment.standings
        guard !standings.isEmpty, !isStateCorrupt, let currentEntry, currentEntry <= status.commitIndex else {
            return false
        }
        return standings.filter { $0.serves && $0.node != status.node }.allSatisfy { standing in
            others.contains { $0.node == standing.node && $0.appliedIndex < currentEntry }
        }
    }

    /// Whether the state is corrupt, and no member could repair it. The node still answers for the rest (rule C18).
    fileprivate var isBeyondRepair: Bool {
        let standings = status.assessment.standings
        return isStateCorrupt && !standings.isEmpty && !standings.contains(where: \.serves)
    }

    /// Whether the node is a fit learner that the autopilot does not need as a voter.
    fileprivate var isSpare: Bool {
        isSettled && learners.contains(status.node) && planner?.isSpare(status.node, among: learners) == true
    }

    /// Whether the cluster cannot lose a member, and a change by the autopilot may restore its failure tolerance.
    fileprivate var awaitsTolerance: Bool {
        guard status.assessment.canLose == 0, let planner else { return false }
        return !isSettled || planner.canRaiseTolerance(with: learners)
    }

    private var isSettled: Bool { status.isMembershipCommitted && !status.membership.isJoint }

    /// The learners that the autopilot may promote.
    private var learners: [NodeID] {
        (autopilotMembers + [status.node]).filter { status.membership.kind(of: $0) == .learner }.sorted()
    }

    /// The autopilot's planner on the leader's last assessment; nil without the autopilot or a leader.
    private var planner: VoterPlanner? {
        guard let autopilotVoters, let leader = status.leader?.id else { return nil }
        // The assessment has an empty standing for a member that has not reported.
        return VoterPlanner(
            status.membership, standings: status.assessment.standings.filter { $0 != Standing(of: $0.node) },
            leader: leader, bounds: autopilotVoters)
    }
}
