import RaftCore
import RaftMembership

/// Acts on the digests in the members' reports: runs the ``AuditPolicy``, and has a diverged state set aside before its
/// repair (rule H4).
struct StateAuditor {
    private let machineName: String
    private var policy: AuditPolicy
    /// The last entry at which this node had the digest of the majority.
    private var lastConfirmed = LogIndex.zero
    /// The entry of the last finding for which this process sets its state aside.
    private var lastSetAside = LogIndex.zero
    /// The findings for which that has not completed. The first is in progress.
    private var settingAside: [LogIndex] = []
    private var hasIrreproducibleMismatch = false
    /// The finding that the node knows from a leader's snapshot, which waits until the state is set aside.
    var snapshotDeferredFor: LogIndex?

    init(machineName: String, scrubInterval: Duration) {
        self.machineName = machineName
        policy = AuditPolicy(scrubInterval: scrubInterval)
    }

    /// The warning that digests differ without proving anything; nil if they do not (rule C16).
    var problem: RaftProblem? {
        guard hasIrreproducibleMismatch else { return nil }
        return RaftProblem(
            "the states cannot be compared: the digests of the state machine \(machineName) differ, but are not "
                + "reproducible",
            advice: "sort the sets and dictionaries that its `encode(to:)` or its `SnapshotView` writes, and declare "
                + "`hasReproducibleDigest` in such a view")
    }

    /// Acts on a survey, and returns whether a new comparison has confirmed the state of this node.
    mutating func review(_ view: ClusterView, _ effects: inout [Supervisor.Effect], at time: Supervisor.Time) -> Bool {
        let status = view.own.status
        let audit = status.membership.audit
        let own = view.own.evidence
        let others = view.others.map(\.evidence)
        if let action = policy.decide(own, others: others, now: time.monotonic, timeOfDay: time.timeOfDay) {
            effects.append(.node(.audit(action, under: audit)))
        }
        hasIrreproducibleMismatch = AuditPolicy.hasIrreproducibleMismatch(own, others: others)
        // A rollout waits for the digests of all members.
        let isUrgent = ([own] + others).contains { $0.status.probationFrom != nil && !$0.status.isQuarantined }
        effects.append(.node(.setComparisonsUrgent(isUrgent)))
        let findings = [audit.finding(against: status.node), snapshotDeferredFor].compactMap { $0 }
        if let index = findings.max(), index > lastSetAside {
            lastSetAside = index
            settingAside.append(index)
            if settingAside.count == 1 {
                effects.append(.setStateAside(foundAt: index))
            }
        }
        let confirmed = view.own.digests.map(\.index).last {
            $0 > lastConfirmed && AuditPolicy.isConfirmed(own, at: $0, others: others)
        }
        guard let confirmed else { return false }
        lastConfirmed = confirmed
        effects.append(.node(.confirmRefusals(through: confirmed)))
        return true
    }

    /// Allows the repair of the state that was set aside, and continues with the next finding.
    mutating func finishSettingAside(_ effects: inout [Supervisor.Effect]) {
        effects.append(.node(.allowRepair(ofStateAt: settingAside.removeFirst())))
        if let next = settingAside.first {
            effects.append(.setStateAside(foundAt: next))
        }
    }
}

extension MemberReport {
    fileprivate var evidence: StateEvidence {
        StateEvidence(status, digests: digests, disputedEntry: refusalDivergence?.index)
    }
}
