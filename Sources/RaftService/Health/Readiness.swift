import RaftClient
import RaftCore
import RaftMembership

/// Decides whether a node is ready, from its states over time.
///
/// The lag is measured in time, because no number of entries suits both an idle cluster and a busy one. A node has
/// caught up when it applies within two seconds what the leader has committed, and is behind again when that takes
/// five. The gap between the two keeps the answer from flapping under load.
struct Readiness {
    /// One state of the node.
    struct Sample {
        var status: RaftStatus
        /// The highest index that the node has heard to be committed.
        var committed: LogIndex
        /// Whether the leader has confirmed that index. Heartbeats do not tell a node how far it is behind.
        var isConfirmed: Bool
        var snapshot: RaftStatus.Transfer?
        var isDiskStalled = false
        var isStopping = false
        /// Whether the other members cannot connect to the node at its recorded address.
        var isUnreachable = false
        /// Whether discovery finds only empty nodes.
        var needsBootstrap = false
        /// Whether the autopilot has its upper bound of voters and all respond, so that a learner gets no vote.
        var isSpare = false
    }

    private static let catchUpTime = Duration.seconds(2)
    private static let toleratedLag = Duration.seconds(5)
    /// A voter that has just stopped still counts as responding, so a spare waits as long as a promotion (rule M13).
    private static let spareTime = Duration.seconds(10)

    private(set) var state = MemberState.notMember
    private(set) var probe = RaftProbe(isPassing: false, reason: "the node is starting")
    /// The probe that passes only if the node is ready and can stand in for another voter.
    private(set) var voterProbe = RaftProbe(isPassing: false, reason: "the node is starting")
    private var isCaughtUp = false
    /// Whether the node votes, and the change that gave it its vote is complete.
    private var hasVote = false
    /// The time since which the node has been a spare.
    private var spareSince: Duration?
    /// A committed entry that the node has yet to apply, and when it learned of it.
    private var goal: (index: LogIndex, since: Duration)?
    /// The first and the last time of the present period with a leader. An election does not end it.
    private var led: (first: Duration, last: Duration)?

    /// - Parameter now: The time on any steady clock.
    mutating func record(_ sample: Sample, at now: Duration) {
        let status = sample.status
        // After a long time without a leader, the node does not know what it has missed.
        if let led, now - led.last > Self.toleratedLag {
            self.led = nil
            isCaughtUp = false
            goal = nil
        }
        if status.leader != nil {
            let first = led?.first ?? now
            led = (first, now)
            // A leader that runs without `RaftService` never confirms. By now its requests have brought the index.
            if sample.isConfirmed || isCaughtUp || now - first > Self.toleratedLag { follow(sample, at: now) }
        }
        let reason: String
        (state, reason) = judge(sample)
        if state == .snapshot { isCaughtUp = false }
        probe = RaftProbe(isPassing: state == .ready, reason: reason)
        updateVote(status)
        voterProbe = probe
        spareSince = sample.isSpare && state == .ready ? spareSince ?? now : nil
        let canStandIn = hasVote || now - (spareSince ?? now) >= Self.spareTime
        if state == .ready, !canStandIn || sample.isUnreachable {
            let reason = canStandIn ? "cannot be reached at its recorded address" : "does not vote"
            voterProbe = RaftProbe(isPassing: false, reason: "node \(status.node) \(reason)")
        }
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

    private mutating func follow(_ sample: Sample, at now: Duration) {
        let applied = sample.status.appliedIndex
        guard applied < sample.committed else {
            isCaughtUp = true
            goal = nil
            return
        }
        if let goal {
            guard applied >= goal.index else {
                if now - goal.since > Self.toleratedLag { isCaughtUp = false }
                // A wrong index in one report must not keep the node unready for ever (rule N6).
                return self.goal = (min(goal.index, sample.committed), goal.since)
            }
            if now - goal.since <= Self.catchUpTime { isCaughtUp = true }
        }
        goal = (sample.committed, now)
    }

    private func judge(_ sample: Sample) -> (MemberState, String) {
        let status = sample.status
        let node = "node \(status.node)"
        if sample.isStopping { return (.stopped, "\(node) is shutting down") }
        if status.failure != nil { return (.stopped, "\(node) has stopped") }
        if status.role == .removed { return (.notMember, "\(node) was removed from the cluster") }
        if status.pendingRestore != nil {
            return (.restoring, "\(node) was restored from a backup, and waits until its peers are empty")
        }
        // Without the reason, which may quote a command.
        if let halt = status.halt {
            return (.halted, "the state machine of \(node) has halted before entry \(halt.index)")
        }
        if status.isDiskFull { return (.diskFull, "the disk of \(node) is full") }
        // Nothing may be committed then, so that the node does not look behind.
        if sample.isDiskStalled { return (.diskStalled, "the disk of \(node) is stalled") }
        if let snapshot = sample.snapshot, snapshot.index > status.appliedIndex, status.leader != nil {
            let received = snapshot.acknowledgedBytes
            let size = snapshot.bytes
            return (.snapshot, "\(node) receives a snapshot: \(received) of \(size) bytes")
        }
        guard status.membership.slot(of: status.member) != nil else {
            let cause = sample.needsBootstrap ? ": no node has data; restore a backup, or bootstrap the cluster" : ""
            return (.notMember, "\(node) is not yet a member of the cluster" + cause)
        }
        if let awaited = status.membership.awaitedVoters {
            let voters = status.membership.voters.count
            return (.forming, "the cluster of \(node) is new, and waits for \(awaited) voters; it has \(voters)")
        }
        guard let leader = status.leader?.id else { return (.noLeader, "\(node) knows no leader") }
        guard isCaughtUp else {
            let lag = sample.committed - status.appliedIndex
            return (.lagging, "\(node) is catching up" + (lag > 0 ? ", and is \(lag) entries behind" : ""))
        }
        let role = leader == status.node ? "leads" : "is a \(status.role.rawValue) of node \(leader)"
        return (.ready, "\(node) \(role) in term \(status.term)")
    }
}
