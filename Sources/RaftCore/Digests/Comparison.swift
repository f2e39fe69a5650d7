import RaftMembership

/// The digests at one entry, as far as they are known. Late ones may still add to the result.
struct Comparison {
    let index: LogIndex
    let members: [StateEvidence]
    let membership: Membership
    let hashes: [NodeID: UInt64]
    /// Whether a member that reports may still get a digest.
    let isAwaited: Bool
    /// Whether members that are not quarantined disagree.
    let isSplit: Bool
    /// The digest of the right state; nil if that is not known.
    let majority: UInt64?

    init(at index: LogIndex, of members: [StateEvidence], in membership: Membership) {
        let audit = membership.audit
        let incomparable = audit.incomparableDigests(at: index, of: members.map { ($0.status, $0.digests) })
        var hashes: [NodeID: UInt64] = [:]
        var awaited: [NodeID] = []
        for member in members where incomparable[member.node] == nil {
            switch member[index]?.digest ?? member.status.reasonForNoDigest(at: index) {
            case .value(let hash): hashes[member.node] = hash
            case .pending: awaited.append(member.node)
            case .missing: break
            }
        }
        let tally = DigestTally(hashes, in: membership) { node in members.first { $0.node == node }?.status }
        // One digest of the established release decides only if no second one is about to contradict it.
        let established = members.filter { tally.deciders.contains($0.node) }
        let isPremature =
            tally.isSplit && established.count { hashes[$0.node] != nil } < 2
            && established.contains { awaited.contains($0.node) && $0.status.keepsUp }
        self.index = index
        self.members = members
        self.membership = membership
        self.hashes = hashes
        isAwaited = !awaited.isEmpty
        isSplit = tally.isSplit
        majority = isPremature ? nil : tally.majority
    }

    func agrees(_ node: NodeID) -> Bool { majority != nil && hashes[node] == majority }

    /// Returns the audit with the results of this comparison. A second call with that audit changes nothing.
    func nextAudit(at time: UInt64) -> StateAudit {
        var audit = membership.audit
        if majority != nil {
            let ids = membership.members.map(\.member.id)
            // A member that is missing now may be the one that disagreed.
            if audit.isUndecided, ids.allSatisfy({ hashes[$0] != nil || audit.isQuarantined($0) }) {
                audit.isUndecided = false
                // The states may agree only because a snapshot has replaced the right one, so a warning stays.
                for member in members where member.copiedAt > audit.decidedAt && audit[member.status.node] == nil {
                    var verdict = StateAudit.Verdict(on: member.status.node, foundAt: audit.decidedAt)
                    verdict.phase = .released
                    audit.record(verdict)
                }
            }
            for member in members {
                guard let verdict = verdict(on: member, isUndecided: audit.isUndecided, at: time) else { continue }
                record(verdict, on: member, in: &audit)
            }
            let isUnanimous = ids.allSatisfy { agrees($0) || hashes[$0] == nil && !membership.isVoter($0) }
            // This is recorded only if it gives a member its voice, so that most scrubs append no configuration.
            let confirmsCopy = members.contains { $0.copiedAt > audit.unanimousAt && $0.copiedAt < index }
            if isUnanimous, confirmsCopy, !isAwaited, !audit.isUndecided {
                audit.unanimousAt = index
            }
        } else if isSplit, !isAwaited {
            audit.isUndecided = true
        }
        for member in members where member[index]?.isIncomparable == true {
            trustRepair(of: member, in: &audit)
        }
        if audit != membership.audit {
            audit.decidedAt = index
        }
        return audit
    }

    /// Records a verdict. No warning stays once the release that was to blame is gone, unless there was an earlier one.
    private func record(_ verdict: StateAudit.Verdict, on member: StateEvidence, in audit: inout StateAudit) {
        if verdict.phase == .released, verdict.blamedRelease != nil, verdict.repairTime == 0 {
            audit.removeVerdict(on: member.node)
        } else {
            audit.record(verdict)
        }
    }

    /// Releases a repaired member whose digest is not reproducible, and lets it repair the others.
    ///
    /// Equal states of such a state machine may never have equal digests, so the snapshot must suffice.
    private func trustRepair(of member: StateEvidence, in audit: inout StateAudit) {
        guard var verdict = audit[member.node], isRepaired(member, after: verdict) else { return }
        verdict.phase = .released
        record(verdict, on: member, in: &audit)
        for var other in audit.verdicts where other.phase == .repairing && other.repairFrom <= member.copiedAt {
            other.sources = Set(other.sources + [member.node]).sorted()
            audit.record(other)
        }
    }

    /// Returns whether a member had installed the snapshot of its repair before this comparison.
    private func isRepaired(_ member: StateEvidence, after verdict: StateAudit.Verdict) -> Bool {
        verdict.phase == .repairing && member.copiedAt >= verdict.repairFrom && member.copiedAt < index
    }

    /// Returns the verdict on a member, given that there is a majority; nil if its state was never wrong.
    private func verdict(on member: StateEvidence, isUndecided: Bool, at time: UInt64) -> StateAudit.Verdict? {
        let node = member.status.node
        let audit = membership.audit
        let isWrong = hashes[node] != nil && !agrees(node)
        guard isWrong || audit.isQuarantined(node) else { return audit[node] }
        var verdict = audit[node] ?? StateAudit.Verdict(on: node, foundAt: index)
        let isOtherRelease = audit.isOtherRelease(member.status.executable)
        if !audit.isQuarantined(node) {
            verdict.phase = .held
            verdict.foundAt = index
            verdict.blamedRelease = member.status.hasInheritedState == true ? 0 : nil
        }
        // Earlier digests are evaluated again and again, and must not undo an operator's pardon.
        if isWrong, isOtherRelease, !audit.isQuarantined(node) || index == member.lastCompared {
            verdict.blamedRelease = member.status.executable
        }
        guard !isUndecided else { return verdict }

        let sources = members.filter { $0.mayRepair(member) }.map(\.status.node)
            .filter { agrees($0) && !audit.isQuarantined($0) }
        if verdict.phase == .repairing {
            if hashes[node] != nil, isRepaired(member, after: verdict) {
                verdict.phase = isWrong ? .held : .released
                if isWrong, !isOtherRelease, verdict.blamedRelease != nil {
                    // The rollback has not helped, so this repair counts towards the daily limit after all.
                    verdict.blamedRelease = nil
                    verdict.repairTime = time
                }
            } else {
                let earlier = verdict.sources.filter { membership.slot(of: $0) != nil }
                verdict.sources = Set(earlier + sources).sorted()
            }
        } else if agrees(node), !audit.blames(member.status.executable) {
            verdict.phase = .released
        } else if isOtherRelease || sources.isEmpty {
            // A repair would hide the fault of that release, and the rollout would go on. So would a state that agrees
            // again, because a catch-up snapshot or a later command has replaced the wrong value.
            return verdict
        } else if verdict.blamedRelease != nil {
            // The established release halts if it cannot read what the other one has left.
            if isWrong || member.status.halt != nil {
                // This comparison may be older than a catch-up snapshot. That was no repair, because the other release
                // has applied entries to it.
                verdict.beginRepair(from: sources, at: max(index, member.copiedAt.next), time: verdict.repairTime)
            }
        } else if isWrong {
            // Repeated divergence is a bug or a bad host, and needs a person.
            let isTooSoon = verdict.repairTime > 0 && time < verdict.repairTime + AuditPolicy.repairInterval
            if !isTooSoon {
                verdict.beginRepair(from: sources, at: index, time: time)
            }
        }
        return verdict
    }
}
