package import RaftMembership

/// A leader's decisions on diverged states: which are quarantined, repaired and released (rule H4).
///
/// They depend only on the configuration and the members' reports, so any leader continues the work of another.
package struct AuditPolicy: Sendable {
    /// The part of a member's report that concerns its state.
    package struct Evidence: Sendable {
        let status: RaftStatus
        let digests: [IndexedDigest]
        let executable: UInt32?

        /// - Parameters:
        ///   - digests: The latest digests, taken no earlier than the status.
        ///   - executable: A checksum of the executable; nil if it is unknown.
        package init(_ status: RaftStatus, digests: [IndexedDigest], executable: UInt32?) {
            self.status = status
            // A digest that is newer than the status may come from a snapshot which the status does not show yet.
            self.digests = digests.filter { $0.index <= status.appliedIndex }
            self.executable = executable
        }

        var copiedAt: LogIndex { status.copiedAt ?? .zero }

        func runsSameProgram(as other: Evidence) -> Bool {
            executable == other.executable && status.library == other.status.library
        }

        /// Returns whether a difference between the two states cannot be due to their programs.
        func mayRepair(_ other: Evidence) -> Bool { executable != nil && runsSameProgram(as: other) }
    }

    package enum Action: Hashable, Sendable {
        /// Record this audit in the configuration.
        case record(StateAudit)
        /// Begin a scrub, which raises no false alarm (rule C19).
        case compare
    }

    /// The least time between two automatic repairs of one member, in milliseconds.
    package static let repairInterval: UInt64 = 24 * 3_600_000
    /// The range of the backoff between comparisons that change nothing.
    private static let backoffs = Duration.seconds(5)...Duration.seconds(600)

    /// The audit under which the last comparison was requested, the time of that, and the wait after it.
    private var lastRequest: (audit: StateAudit, time: Duration, backoff: Duration)?

    package init() {}

    /// Returns the next action of a node; nil if there is none, or if it does not lead.
    /// - Parameters:
    ///   - now: The time on a steady clock.
    ///   - timeOfDay: The time in milliseconds since 1970.
    package mutating func decide(_ own: Evidence, others: [Evidence], now: Duration, timeOfDay: UInt64) -> Action? {
        guard own.status.role == .leader, own.status.isMembershipCommitted else { return nil }
        let members = Self.fullMembers(own, others: others)
        var membership = own.status.membership
        let audit = membership.audit
        for index in Set(members.flatMap { $0.digests.map(\.index) }).sorted() where index >= audit.decidedAt {
            guard let comparison = Comparison(at: index, of: members, in: membership) else { continue }
            membership.audit = comparison.nextAudit(at: timeOfDay)
        }
        // A node that was added again as a witness has no state left to compare.
        for var verdict in audit.verdicts where membership.kind(of: verdict.node) == .witness {
            verdict.phase = .released
            membership.audit.record(verdict)
        }
        guard membership.audit == audit else { return .record(membership.audit) }

        guard Self.needsComparison(own, members) else { return nil }
        var backoff = Self.backoffs.lowerBound
        if let last = lastRequest, last.audit == audit {
            guard now - last.time >= last.backoff else { return nil }
            backoff = min(last.backoff * 2, Self.backoffs.upperBound)
        }
        lastRequest = (audit, now, backoff)
        return .compare
    }

    /// Returns whether a node had the state of the majority at an entry.
    package static func isConfirmed(_ own: Evidence, at index: LogIndex, others: [Evidence]) -> Bool {
        let comparison = Comparison(at: index, of: fullMembers(own, others: others), in: own.status.membership)
        return comparison?.agrees(own.status.node) ?? false
    }

    /// Returns the reports of the present incarnations of the full members, in the order of their ids.
    private static func fullMembers(_ own: Evidence, others: [Evidence]) -> [Evidence] {
        let reports = [own] + others.filter { $0.status.cluster == own.status.cluster }
        return own.status.membership.members.filter { !$0.isWitness }.compactMap { record in
            reports.first { $0.status.member == record.member }
        }
    }

    /// Returns whether a comparison could release a repaired member, or make this leader a source for a repair.
    private static func needsComparison(_ own: Evidence, _ members: [Evidence]) -> Bool {
        let membership = own.status.membership
        let audit = membership.audit
        let voters = membership.voters.filter { membership.kind(of: $0) == .voter && !audit.isQuarantined($0) }
        let working = members.count { voters.contains($0.status.node) && $0.status.halt == nil }
        let isComputing = members.contains { $0.digests.contains(where: \.digest.isPending) }
        guard !own.status.isQuarantined, !audit.isUndecided, 2 * working > voters.count, !isComputing else {
            return false
        }
        guard members.allSatisfy({ $0.runsSameProgram(as: own) }) else { return false }
        return members.contains { member in
            guard let verdict = audit[member.status.node], verdict.phase == .repairing else { return false }
            if member.copiedAt >= verdict.repairFrom, member.status.halt == nil { return true }
            return !verdict.sources.contains(own.status.node) && own.mayRepair(member)
        }
    }
}

/// The digests at one entry, as far as they are known. Late ones may still add to the result.
private struct Comparison {
    let index: LogIndex
    let members: [AuditPolicy.Evidence]
    let membership: Membership
    let hashes: [NodeID: UInt64]
    /// Whether a member that reports may still get a digest.
    let isAwaited: Bool
    let tally: DigestTally

    /// Fails for a scrub by different programs, which may encode equal states differently (rule C19).
    init?(at index: LogIndex, of members: [AuditPolicy.Evidence], in membership: Membership) {
        let scrubbed = members.filter { $0.digests.contains { $0.index == index && $0.isScrub } }
        guard scrubbed.allSatisfy({ $0.runsSameProgram(as: scrubbed[0]) }) else { return nil }
        let digests = members.map { member in
            member.digests.first { $0.index == index }?.digest ?? member.status.reasonForNoDigest(at: index)
        }
        var hashes: [NodeID: UInt64] = [:]
        for case (let member, .value(let hash)) in zip(members, digests) {
            hashes[member.status.node] = hash
        }
        self.index = index
        self.members = members
        self.membership = membership
        self.hashes = hashes
        isAwaited = digests.contains(where: \.isPending)
        tally = DigestTally(hashes, in: membership) { node in members.first { $0.status.node == node }?.copiedAt }
    }

    func agrees(_ node: NodeID) -> Bool { tally.majority != nil && hashes[node] == tally.majority }

    /// Returns the audit with the results of this comparison. A second call with that audit changes nothing.
    func nextAudit(at time: UInt64) -> StateAudit {
        var audit = membership.audit
        if tally.majority != nil {
            let full = membership.members.filter { !$0.isWitness }.map(\.member.id)
            // A member that is missing now may be the one that disagreed.
            if audit.isUndecided, full.allSatisfy({ hashes[$0] != nil || audit.isQuarantined($0) }) {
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
                audit.record(verdict)
            }
            let isUnanimous = full.allSatisfy { agrees($0) || hashes[$0] == nil && !membership.isVoter($0) }
            // This is recorded only if it gives a member its voice, so that most scrubs append no configuration.
            let confirmsCopy = members.contains { $0.copiedAt > audit.unanimousAt && $0.copiedAt < index }
            if isUnanimous, confirmsCopy, !isAwaited, !audit.isUndecided {
                audit.unanimousAt = index
            }
        } else if tally.isSplit, !isAwaited {
            audit.isUndecided = true
        }
        // Equal states of such a state machine may never have equal digests, so the snapshot must suffice.
        for member in members where member.digests.contains(where: { $0.index == index && $0.isIncomparable == true }) {
            guard var verdict = audit[member.status.node], isRepaired(member, after: verdict) else { continue }
            verdict.phase = .released
            audit.record(verdict)
        }
        if audit != membership.audit {
            audit.decidedAt = index
        }
        return audit
    }

    /// Returns whether a member had installed the snapshot of its repair before this comparison.
    private func isRepaired(_ member: AuditPolicy.Evidence, after verdict: StateAudit.Verdict) -> Bool {
        verdict.phase == .repairing && member.copiedAt >= verdict.repairFrom && member.copiedAt < index
    }

    /// Returns the verdict on a member, given that there is a majority; nil if its state was never wrong.
    private func verdict(on member: AuditPolicy.Evidence, isUndecided: Bool, at time: UInt64) -> StateAudit.Verdict? {
        let node = member.status.node
        let audit = membership.audit
        let isWrong = hashes[node] != nil && !agrees(node)
        guard isWrong || audit.isQuarantined(node) else { return audit[node] }
        var verdict = audit[node] ?? StateAudit.Verdict(on: node, foundAt: index)
        if verdict.phase == .released {
            verdict.phase = .held
            verdict.foundAt = index
        }
        guard !isUndecided else { return verdict }

        let sources = members.filter { $0.mayRepair(member) }.map(\.status.node)
            .filter { agrees($0) && !audit.isQuarantined($0) }
        if verdict.phase == .repairing {
            if hashes[node] != nil, isRepaired(member, after: verdict) {
                verdict.phase = isWrong ? .held : .released
            } else {
                let earlier = verdict.sources.filter { membership.slot(of: $0) != nil }
                verdict.sources = Set(earlier + sources).sorted()
            }
        } else if agrees(node) {
            verdict.phase = .released
        } else if isWrong, !sources.isEmpty {
            // Repeated divergence is a bug or a bad host, and needs a person.
            let isTooSoon = verdict.repairTime > 0 && time < verdict.repairTime + AuditPolicy.repairInterval
            if !isTooSoon {
                verdict.beginRepair(from: sources, at: index, time: time)
            }
        }
        return verdict
    }
}
