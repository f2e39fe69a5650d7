import RaftCore
import RaftMembership

/// The digests at one entry, as far as they are known. Late ones may still add to the result.
struct Comparison {
    let index: LogIndex
    let members: [StateEvidence]
    let membership: Membership
    let tally: DigestTally
    /// The members that have read their whole state, but whose digests do not count.
    let exclusions: [NodeID: DigestExclusion]

    init(at index: LogIndex, of members: [StateEvidence], in membership: Membership) {
        let excluded: [NodeID: DigestExclusion] =
            membership.audit.excludedDigests(at: index, of: members.map { ($0.status, $0.digests) })
        var digests = excluded.mapValues(\.digest)
        for member in members where digests[member.node] == nil {
            // A member that is hung or far behind counts as offline, or it would delay the result forever.
            let isResponsive = member.status.keepsUp || member.status.probationFrom != nil
            digests[member.node] =
                member[index]?.digest ?? (isResponsive ? member.status.reasonForNoDigest(at: index) : nil)
        }
        self.index = index
        self.members = members
        self.membership = membership
        exclusions = excluded
        tally = DigestTally(digests, in: membership) { node in members.first { $0.node == node }?.status }
    }

    func agrees(_ node: NodeID) -> Bool { tally.accepted != nil && tally.hashes[node] == tally.accepted }

    /// The members whose digests count only in a retest, because there is a mismatch.
    var untested: [StateEvidence] { members.filter { exclusions[$0.node] == .untested } }

    /// Returns whether a member has a digest that no retest would make count.
    private func isIncomparable(_ node: NodeID) -> Bool { exclusions[node] != nil && exclusions[node] != .untested }

    /// Returns whether a member has taken part, and will never have a digest that counts.
    func hasFailed(_ member: StateEvidence) -> Bool {
        guard let digest = member[index]?.digest else { return false }
        return tally.hashes[member.node] == nil && !digest.isPending && digest != .replaced
    }

    /// Returns whether a node has the right state, or that of agreeing references; nil if this comparison does not tell
    /// (rule H7).
    func passesProbation(_ node: NodeID) -> Bool? {
        guard let hash = tally.hashes[node] else { return nil }
        if let majority = tally.majority { return hash == majority }
        return tally.references.count == 1 ? tally.references.contains(hash) : nil
    }

    /// Returns the audit with the results of this comparison. A second call with that audit changes nothing.
    func nextAudit(at time: UInt64) -> StateAudit {
        var audit = membership.audit
        if tally.accepted != nil {
            let ids = membership.members.map(\.member.id)
            // A member that is missing now may be the one that disagreed.
            if audit.isUndecided, ids.allSatisfy({ tally.hashes[$0] != nil || audit.isQuarantined($0) }) {
                audit.isUndecided = false
                // The states may agree only because a snapshot has replaced the right one, or because its member has
                // been removed. So a warning stays, and on every member: the state in doubt is the one that all have
                // now, and the member that has lost its own may leave.
                let hasRemoval = audit.verdicts.contains { $0.phase == .released && !ids.contains($0.node) }
                let hasCopy = members.contains { $0.copiedAt > audit.decidedAt && !audit.isQuarantined($0.node) }
                for member in members where (hasRemoval || hasCopy) && audit[member.status.node] == nil {
                    var verdict = StateAudit.Verdict(on: member.status.node, foundAt: audit.decidedAt)
                    verdict.phase = .released
                    audit.record(verdict)
                }
            }
            for member in members {
                guard let verdict = verdict(on: member, isUndecided: audit.isUndecided, at: time) else { continue }
                // Once it is out of quarantine, its later digest would count, and could leave a split undecided.
                if verdict.phase == .released, audit.isQuarantined(member.node), hasDivergedSince(member) { continue }
                record(verdict, in: &audit)
            }
            // A learner may be missing, unless it is quarantined: it may have the only state that does not come from a
            // snapshot.
            let isUnanimous = ids.allSatisfy {
                agrees($0) || tally.hashes[$0] == nil && !membership.isVoter($0) && !audit.isQuarantined($0)
            }
            // This is recorded only if it makes a member's digest count as independent, so that most scrubs append no
            // configuration.
            let confirmsSnapshot = members.contains { $0.copiedAt > audit.unanimousAt && $0.copiedAt < index }
            // One digest alone confirms nothing.
            if isUnanimous, tally.hashes.count > 1, confirmsSnapshot, !tally.hasPendingDigest, !audit.isUndecided {
                audit.unanimousAt = index
            }
        } else if tally.isSplit, !tally.hasPendingDigest {
            audit.isUndecided = true
            if tally.references.count > 1 {
                audit.hasSplitReferences = true
            }
        }
        for member in members where isIncomparable(member.node) {
            trustRepair(of: member, in: &audit)
        }
        if audit != membership.audit {
            audit.decidedAt = index
        }
        return audit
    }

    /// Returns whether a later digest of a member differs from that of a member outside quarantine.
    private func hasDivergedSince(_ member: StateEvidence) -> Bool {
        let trusted = members.filter { !membership.audit.isQuarantined($0.node) }
        return member.digests.contains { later in
            guard later.index > index, let hash = later.digest.hash else { return false }
            return trusted.compactMap { $0[later.index]?.digest.hash }.contains { $0 != hash }
        }
    }

    /// Records a verdict. No warning stays once the release that was to blame is gone, unless there was an earlier one.
    private func record(_ verdict: StateAudit.Verdict, in audit: inout StateAudit) {
        if verdict.phase == .released, verdict.blamedRelease != nil, verdict.repairTime == 0 {
            audit.removeVerdict(on: verdict.node)
        } else {
            audit.record(verdict)
        }
    }

    /// Releases a repaired member whose digest cannot be compared, because the snapshot is all the evidence there is.
    private func trustRepair(of member: StateEvidence, in audit: inout StateAudit) {
        guard var verdict = audit[member.node], isRepaired(member, after: verdict) else { return }
        verdict.phase = .released
        record(verdict, in: &audit)
        // No comparison could ever make a member a source if the digests of the state machine are not reproducible.
        guard exclusions[member.node] == .irreproducible else { return }
        for var other in audit.verdicts where other.phase == .repairing && other.repairFrom <= member.copiedAt {
            other.sources = Set(other.sources + [member.node]).sorted()
            audit.record(other)
        }
    }

    /// Returns whether a member had installed the snapshot of its repair before this comparison.
    private func isRepaired(_ member: StateEvidence, after verdict: StateAudit.Verdict) -> Bool {
        verdict.phase == .repairing && member.copiedAt >= verdict.repairFrom && member.copiedAt < index
    }

    /// Returns the verdict on a member, given that a digest is accepted; nil if its state was never wrong.
    private func verdict(on member: StateEvidence, isUndecided: Bool, at time: UInt64) -> StateAudit.Verdict? {
        let node = member.status.node
        let executable = member.status.executable
        let audit = membership.audit
        let isWrong = tally.hashes[node] != nil && !agrees(node)
        guard isWrong || audit.isQuarantined(node) else { return audit[node] }
        var verdict = audit[node] ?? StateAudit.Verdict(on: node, foundAt: index)
        let isOtherRelease = audit.isOtherRelease(executable)
        if !audit.isQuarantined(node) {
            verdict.phase = .held
            verdict.foundAt = index
            verdict.blamedRelease = isOtherRelease ? executable : member.status.hasInheritedState == true ? 0 : nil
        }
        guard !isUndecided else { return verdict }
        if isOtherRelease, verdict.blamedRelease == executable || audit.blames(executable) {
            // A repair would hide the fault of that release, and the rollout would go on. So would a state that agrees
            // again, because a catch-up snapshot or a later command has replaced the wrong value.
            verdict.phase = .held
            return verdict
        }

        let sources = members.filter { $0.status.mayRepair(member.status, under: verdict) }.map(\.status.node)
            .filter { agrees($0) && !audit.isQuarantined($0) }
        if verdict.phase == .repairing {
            if tally.hashes[node] != nil, isRepaired(member, after: verdict) {
                verdict.phase = isWrong ? .held : .released
                if isWrong, isOtherRelease {
                    // Only now is it known that this executable has not just inherited the wrong state.
                    verdict.blamedRelease = executable
                } else if isWrong, verdict.blamedRelease != nil {
                    // The rollback has not helped, so this repair counts towards the daily limit after all.
                    verdict.blamedRelease = nil
                    verdict.repairTime = time
                }
            } else if tally.majority != nil || verdict.sources.contains(where: agrees) {
                let earlier = verdict.sources.filter { membership.slot(of: $0) != nil }
                verdict.sources = Set(earlier + sources).sorted()
            }
        } else if agrees(node) {
            verdict.phase = .released
        } else if tally.majority == nil || sources.isEmpty {
            // The state that a repair would overwrite may be the only correct one.
            return verdict
        } else if verdict.blamedRelease != nil {
            // An executable halts if it cannot read what the blamed one has left. A corrupt state has no digest.
            if isWrong || member.status.halt != nil || isIncomparable(node) || hasFailed(member) {
                // This comparison may be older than a catch-up snapshot. That was no repair, because the other release
                // has applied entries to it.
                verdict.beginRepair(from: sources, at: max(index, member.copiedAt.next), time: verdict.repairTime)
            }
        } else if isWrong {
            // Repeated divergence is a bug or a bad host, and needs an operator.
            let isTooSoon = verdict.repairTime > 0 && time < verdict.repairTime + AuditPolicy.repairInterval
            if !isTooSoon {
                verdict.beginRepair(from: sources, at: index, time: time)
            }
        }
        return verdict
    }
}
