import RaftCore
package import RaftMembership

/// The decisions on the members' states: when they are compared, which release is established, and which states are
/// quarantined, repaired and released (rules C19, H4, H7).
///
/// They depend only on the configuration and the members' reports, so any leader continues the work of another. Other
/// nodes decide only on their own probation.
package struct AuditPolicy: Sendable {
    package enum Action: Hashable, Sendable {
        /// Record this audit in the configuration.
        case record(StateAudit)
        /// Begin a scrub, which raises no false alarm (rule C19).
        case compare
        /// Begin a comparison that also tests whether the digests are reproducible (rule C16).
        case retest
        /// Let this node serve, also after a restart with the same executable, because it has agreed in a comparison.
        case passProbation
        /// Let this process serve, because it cannot be compared.
        case endProbation
        /// Let the state that this node has inherited from another executable count in comparisons.
        case trustState
        /// Take a snapshot, so that this node keeps the state that a repair has spared.
        case takeSnapshot
    }

    /// The minimum interval between two automatic repairs of one member, in milliseconds.
    package static let repairInterval: UInt64 = 24 * 3_600_000
    /// The range of the backoff between comparisons that change nothing.
    private static let backoffs = Duration.seconds(5)...Duration.seconds(600)
    /// The timeouts of a probation without progress: with a reference online, and with only offline voters.
    ///
    /// The first is generous, because a rollout causes elections and late reports, which must not let a release pass.
    private static let probationTimeouts = (stalled: Duration.seconds(30), offline: Duration.seconds(5))

    /// The reason for a comparison that is not a scheduled one.
    private struct ComparisonReason: Equatable {
        var audit: StateAudit
        var term: Term
        /// The members to compare, each with the start of its probation, or zero.
        var members: [NodeID: LogIndex]
    }

    /// The progress of a probation that has no result yet. Each change restarts its timeout.
    private struct ProbationProgress: Equatable {
        /// Whether a voter that is a reference, or may be one, is known to run.
        var isReferenceOnline: Bool
        /// The digests that are being computed, with their progress.
        var digests: [IndexedDigest]
    }

    private var scrubs: ScrubSchedule
    /// The time of the first decision.
    private var start: Duration?
    /// The reason for the last request, its time, and the backoff after it.
    private var lastRequest: (reason: ComparisonReason, time: Duration, backoff: Duration)?
    /// The entry of the mismatch for which a retest was last requested, and the time of that.
    private var lastRetest: (mismatch: LogIndex, time: Duration)?
    private var probationProgress: (progress: ProbationProgress, since: Duration)?
    /// Whether this node has seen a mismatch during its probation, which then has no timeout.
    private var hasSeenMismatch = false
    /// The entry of the last repair for which this node has requested a snapshot of its own.
    private var lastSnapshotRequest = LogIndex.zero

    /// Creates the policy of one process.
    /// - Parameter scrubInterval: The value of `RaftOptions.scrubInterval`.
    package init(scrubInterval: Duration = .zero) { scrubs = ScrubSchedule(longestInterval: scrubInterval) }

    /// Returns the next action of a node; nil if there is none.
    /// - Parameters:
    ///   - now: The time on a monotonic clock.
    ///   - timeOfDay: The time in milliseconds since 1970.
    package mutating func decide(
        _ own: StateEvidence, others: [StateEvidence], now: Duration, timeOfDay: UInt64
    ) -> Action? {
        let start = self.start ?? now
        self.start = start
        scrubs.observe(own, at: now)
        if own.status.hasInheritedState == true, own.status.keepsUp, let last = own.digests.last {
            let comparison = Self.comparison(at: last.index, own, others: others)
            if comparison.agrees(own.node), comparison.tally.confirmsInheritedState { return .trustState }
        }
        if requestsSnapshot(own.status) { return .takeSnapshot }
        guard own.status.role == .leader || own.status.probationFrom != nil else { return nil }
        let members = Self.memberReports(own, others: others)
        if let end = endOfProbation(own, members, at: now) { return end }
        guard own.status.role == .leader, own.status.isMembershipCommitted else { return nil }

        var membership = own.status.membership
        let audit = membership.audit
        // While there is one executable, its record is not urgent, and would compete with the forming of the cluster.
        let isMixed = members.contains { $0.status.executable != own.status.executable }
        if audit.establishedRelease != nil || isMixed || now - start >= ScrubSchedule.shortestInterval {
            membership.audit.establishedRelease = Self.establishedRelease(of: members, in: membership)
        }
        var mismatch: LogIndex?
        for index in Set(members.flatMap { $0.digests.map(\.index) }).sorted() where index >= audit.decidedAt {
            let comparison = Comparison(at: index, of: members, in: membership)
            membership.audit = comparison.nextAudit(at: timeOfDay)
            if Self.lacksRetest(comparison) {
                mismatch = index
            }
        }
        guard membership.audit == audit else { return .record(membership.audit) }
        if let mismatch, !own.isComputing, requestsRetest(of: mismatch, at: now) { return .retest }
        if requestsComparison(own, members, at: now) { return .compare }
        return scrubs.beginScrub(own, members, at: now) ? .compare : nil
    }

    /// Returns whether a node had the state of most voters at an entry.
    package static func isConfirmed(_ own: StateEvidence, at index: LogIndex, others: [StateEvidence]) -> Bool {
        let comparison = comparison(at: index, own, others: others)
        return comparison.agrees(own.node) && comparison.tally.isAcceptedByMost
    }

    /// Returns whether a node's last comparison with another member has found a mismatch that proves nothing.
    package static func hasIrreproducibleMismatch(_ own: StateEvidence, others: [StateEvidence]) -> Bool {
        let last = own.digests.last { result in
            result.isReproducible != nil && others.contains { $0[result.index]?.digest.hash != nil }
        }
        guard let last, last.isReproducible == false else { return false }
        return comparison(at: last.index, own, others: others).exclusions[own.node] == .irreproducible
    }

    private static func comparison(at index: LogIndex, _ own: StateEvidence, others: [StateEvidence]) -> Comparison {
        Comparison(at: index, of: memberReports(own, others: others), in: own.status.membership)
    }

    /// Returns the reports of the current incarnations of the members, in the order of their ids.
    private static func memberReports(_ own: StateEvidence, others: [StateEvidence]) -> [StateEvidence] {
        let reports = [own] + others.filter { $0.status.cluster == own.status.cluster }
        return own.status.membership.members.compactMap { record in
            reports.first { $0.status.member == record.member }
        }
    }

    /// Returns the voters that are not quarantined.
    private static func trustedVoters(of membership: Membership) -> [NodeID] {
        membership.members.map(\.member.id).filter { membership.isVoter($0) && !membership.audit.isQuarantined($0) }
    }

    /// Returns the references that can compute a digest; see ``DigestTally``.
    private static func references(among members: [StateEvidence], in membership: Membership) -> [StateEvidence] {
        let voters = trustedVoters(of: membership)
        return members.filter {
            voters.contains($0.node) && $0.status.isEstablished(under: membership.audit) && $0.status.halt == nil
        }
    }

    /// Returns whether a member outside quarantine takes a snapshot, because another one is repaired for a divergence.
    ///
    /// The entries before that repair have led to diverged states. So a restart that replays them may not lead to this
    /// one again (rule H9).
    private mutating func requestsSnapshot(_ status: RaftStatus) -> Bool {
        let repairs = status.membership.audit.verdicts.filter { $0.repairTime > 0 }
        guard let index = repairs.map(\.repairFrom).max(), index > max(status.snapshotIndex, lastSnapshotRequest),
            status.appliedIndex >= index, status.keepsUp
        else { return false }
        lastSnapshotRequest = index
        return true
    }

    // MARK: Releases

    /// Returns the recorded release while a voter may still run it, and otherwise that of most voters.
    private static func establishedRelease(of members: [StateEvidence], in membership: Membership) -> UInt32? {
        let audit = membership.audit
        let voters = trustedVoters(of: membership)
        let reports = members.map(\.status).filter { voters.contains($0.node) }
        // A voter that has halted with the new release is about to be rolled back.
        let upgraded = members.filter {
            voters.contains($0.node) && audit.isOtherRelease($0.status.executable) && $0.status.keepsUp
        }
        let isSuperseded = upgraded.count == voters.count && !audit.isUndecided && haveAgreed(upgraded, in: membership)
        guard audit.establishedRelease == nil || isSuperseded else { return audit.establishedRelease }
        let notHalted = reports.filter { $0.halt == nil }
        let serving = notHalted.filter(\.keepsUp)
        let candidates = (serving.isEmpty ? notHalted : serving).compactMap(\.executable)
        func votes(for executable: UInt32) -> Int { candidates.count { $0 == executable } }
        return candidates.max { votes(for: $0) < votes(for: $1) } ?? audit.establishedRelease
    }

    /// Returns whether the last comparison of all these voters has completed, and has found no divergence.
    ///
    /// The last voter to be upgraded may have the only right state, which the others would outvote once their release
    /// is established.
    private static func haveAgreed(_ voters: [StateEvidence], in membership: Membership) -> Bool {
        guard voters.count > 1 else { return true }
        let common = voters[0].digests.last { digest in voters.allSatisfy { $0[digest.index] != nil } }
        guard let common, !voters.contains(where: { $0[common.index]?.wasAborted == true }) else { return false }
        let tally = Comparison(at: common.index, of: voters, in: membership).tally
        return !tally.hasPendingDigest && !tally.isSplit
    }

    /// Returns the action that ends the probation of a node; nil while it must wait.
    private mutating func endOfProbation(_ own: StateEvidence, _ members: [StateEvidence], at now: Duration) -> Action?
    {
        let previous = probationProgress.take()
        guard let from = own.status.probationFrom, own.status.leader != nil else { return nil }
        let membership = own.status.membership
        // No comparison counts the digest of a node that is no member. That is no failure, because it may be added.
        guard membership.slot(of: own.status.member) != nil else { return nil }
        let references = Self.references(among: members, in: membership).filter { $0.node != own.node }
        // Without its report, a voter may well be a reference.
        let unreported = Self.trustedVoters(of: membership).filter { voter in !members.contains { $0.node == voter } }
        // With no reference there is nothing to wait for, and references that disagree must not block their fix.
        if references.isEmpty && unreported.isEmpty || membership.audit.hasSplitReferences == true {
            return .endProbation
        }
        // This node may agree only because it has started from a later snapshot than the one that has diverged.
        guard !membership.audit.blames(own.status.executable) else { return nil }

        let comparisons = own.digests.filter { $0.index > from }.map {
            Comparison(at: $0.index, of: members, in: membership)
        }
        // A node that has diverged waits for its verdict or for an operator, however long that takes.
        for comparison in comparisons.reversed() where comparison.tally.hashes[own.node] != nil {
            if let passes = comparison.passesProbation(own.node) { return passes ? .passProbation : nil }
            // An established release that disagrees with itself must not block its fix.
            if comparison.tally.references.count > 1, !comparison.tally.hasPendingDigest { return .endProbation }
        }
        if let last = comparisons.last, !last.tally.hasPendingDigest {
            let haveReferencesFailed = !references.isEmpty && references.allSatisfy(last.hasFailed)
            // A reference that has missed the retest would have failed it too, and no timeout ends the wait for it.
            let isIrreproducible = references.contains { last.exclusions[$0.node] == .irreproducible }
            if last.hasFailed(own) || haveReferencesFailed || isIrreproducible { return .endProbation }
        }
        // The retest may take long. This is remembered, because reports drop old digests and members go offline.
        if comparisons.contains(where: { !$0.untested.isEmpty }) {
            hasSeenMismatch = true
        }
        guard !hasSeenMismatch else { return nil }

        let isOnline = !references.isEmpty || unreported.contains { own.status.assessment.standing(of: $0).stores }
        let pending = isOnline ? ([own] + references).flatMap(\.digests).filter(\.digest.isPending) : []
        let progress = ProbationProgress(isReferenceOnline: isOnline, digests: pending)
        let since = previous.flatMap { $0.progress == progress ? $0.since : nil } ?? now
        probationProgress = (progress, since)
        let timeout = isOnline ? Self.probationTimeouts.stalled : Self.probationTimeouts.offline
        return now - since >= timeout ? .endProbation : nil
    }

    // MARK: Unscheduled comparisons

    /// Returns whether a member with an untested digest in a mismatch neither has a later retest, nor will reach one.
    private static func lacksRetest(_ comparison: Comparison) -> Bool {
        let retests = comparison.members.flatMap(\.digests).filter { $0.isRetest == true }.map(\.index)
        return comparison.untested.contains { member in
            !retests.contains { $0 > comparison.index && (member[$0] != nil || $0 > member.status.appliedIndex) }
        }
    }

    /// Returns whether to request the retest of a mismatch now. A request that was lost is retried after a backoff.
    private mutating func requestsRetest(of mismatch: LogIndex, at now: Duration) -> Bool {
        if let last = lastRetest, last.mismatch == mismatch, now - last.time < Self.backoffs.lowerBound { return false }
        lastRetest = (mismatch, now)
        return true
    }

    /// Returns whether a member needs a comparison now. A request for the same reason is retried only after a backoff.
    private mutating func requestsComparison(_ own: StateEvidence, _ members: [StateEvidence], at now: Duration) -> Bool
    {
        let audit = own.status.membership.audit
        let voters = Self.trustedVoters(of: own.status.membership)
        let notHalted = members.count { voters.contains($0.node) && $0.status.halt == nil }
        let canRelease = !audit.isUndecided && 2 * notHalted > voters.count && !members.contains(where: \.isComputing)
        let references = Self.references(among: members, in: own.status.membership)
        var reason = ComparisonReason(audit: audit, term: own.status.term, members: [:])
        for member in members {
            let isNeeded =
                audit.isQuarantined(member.node)
                ? canRelease && Self.advancesQuarantine(of: member, leader: own)
                : Self.isUntested(member, beside: references, under: audit)
            if isNeeded {
                reason.members[member.node] = member.status.probationFrom ?? .zero
            }
        }
        guard !reason.members.isEmpty, !own.status.isQuarantined, !own.isComputing else { return false }
        // A probation would expire during the usual backoff, if the request was lost.
        var backoff = reason.members.values.contains { $0 > .zero } ? .seconds(1) : Self.backoffs.lowerBound
        if let last = lastRequest, last.reason == reason {
            guard now - last.time >= last.backoff else { return false }
            backoff = min(last.backoff * 2, Self.backoffs.upperBound)
        }
        lastRequest = (reason, now, backoff)
        return true
    }

    /// Returns whether a member has yet to be compared: for its release, also if its probation has expired, or because
    /// it has seen a command that not all members have refused.
    private static func isUntested(_ member: StateEvidence, beside references: [StateEvidence], under audit: StateAudit)
        -> Bool
    {
        let last = member.lastCompared
        if let from = member.status.probationFrom {
            // A reference loses its digests when it restarts.
            let isUnanswered = references.allSatisfy { $0[last] == nil && $0.status.appliedIndex >= last }
            return (last <= from || isUnanswered && !references.isEmpty) && member.status.halt == nil
        }
        let isNew = !member.status.isEstablished(under: audit) && member.digests.isEmpty
        return member.status.keepsUp && (isNew || last < member.disputedEntry ?? .zero)
    }

    /// Returns whether a comparison could release a member, begin its repair, or make the leader a source for that.
    private static func advancesQuarantine(of member: StateEvidence, leader: StateEvidence) -> Bool {
        guard let verdict = leader.status.membership.audit[member.node] else { return false }
        guard verdict.phase == .repairing else {
            return verdict.blamedRelease != nil && verdict.blamedRelease != member.status.executable
        }
        if member.copiedAt >= verdict.repairFrom, member.status.halt == nil { return true }
        return !verdict.sources.contains(leader.node) && leader.status.mayRepair(member.status, under: verdict)
    }
}
