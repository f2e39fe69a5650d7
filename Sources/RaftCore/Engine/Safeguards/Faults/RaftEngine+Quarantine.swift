package import RaftMembership

// A member whose state was found wrong (rule H4). `AuditPolicy` decides that outside the engine.
//
// The member keeps applying entries, unlike a halted one. So its log is compacted, a later comparison can acquit it,
// and an operator can still choose its state. It is repaired like a corrupt state (rule C18).
extension RaftEngine {
    // MARK: The member

    /// Whether the configuration in effect says that the state of this node is wrong.
    package var isQuarantined: Bool { configurations.isQuarantined }

    /// The position of the last snapshot that this node has installed from a leader; zero if there was none.
    package var copiedAt: LogIndex { snapshots.newest?.copiedAt ?? .zero }

    /// The entry that a snapshot must cover to repair this node; nil unless it is ready for that repair.
    var awaitedRepair: LogIndex? {
        guard isQuarantined, let verdict = membership.audit[member.id], verdict.phase == .repairing,
            copiedAt < verdict.repairFrom, condition.stateSetAsideFor >= verdict.foundAt
        else { return nil }
        return verdict.repairFrom
    }

    /// Returns whether a catch-up snapshot must wait, because it would replace a disputed state that is not set aside.
    ///
    /// A member that is behind the leader's log learns of the dispute only from that snapshot. The leader retries.
    mutating func deferUntilStateIsSetAside(_ snapshot: Snapshot) -> Bool {
        guard log.last.index > .zero, halt == nil, !isStateCorrupt else { return false }
        let audits = [membership.audit, snapshot.configuration.membership.audit]
        guard let finding = audits.compactMap({ $0.finding(against: member.id) }).max(),
            finding > max(copiedAt, condition.stateSetAsideFor)
        else { return false }
        snapshots.deferredFor = finding
        return true
    }

    /// The number of entries that this node retains before its snapshot, because it cannot send that; nil for all.
    ///
    /// The member that should lead and repair it may need the entries first. Any follower may be the next leader.
    var entriesRetainedInQuarantine: Int? {
        guard isQuarantined, !logSpace.isFull, !isLowOnSpace else { return 0 }
        return role == .leader || awaitedRepair != nil ? nil : options.logPinned
    }

    // MARK: The leader

    /// Appends a configuration with another audit, if `previous` is still in effect and no other change is in progress.
    mutating func changeAudit(from previous: StateAudit, to audit: StateAudit) {
        guard role == .leader, commitIndex >= termStart, configurations.isSettled, !membership.isJoint,
            leaderTransfer == nil, !logSpace.isFull, membership.audit == previous, audit != previous
        else { return }
        var next = membership
        next.audit = audit
        if audit.verdicts.count > Membership.maximumMembers {
            next.audit.removeFormerMembers(of: membership)
        }
        append(next)
    }

    /// Cancels the snapshot transfers of this node's state, because it was found wrong.
    mutating func cancelSnapshotTransfersIfQuarantined() {
        guard isQuarantined else { return }
        leadership.transfers.removeAll { $0.phase != .catchingUp }
        // A peer that needed the snapshot only for its state can still get entries.
        for slot in progress.indices where peers[slot].mode == .snapshot {
            peers[slot].beginAttempt()
        }
    }

    /// Returns whether a voter that lacks compacted entries gets no snapshot, because no state has a majority, and its
    /// own may be the only right one. The cluster must still be able to commit, or no state could be chosen.
    func preservesState(of slot: Int) -> Bool {
        guard membership.audit.isUndecided, quorum.contains(slot), !peers[slot].asksForSnapshot else { return false }
        // Just after an election, the other voters have yet to answer.
        return now - times.elected < silenceBeforeReplacing || quorum.isSatisfied { $0 != slot && willStore($0) }
    }

    /// The time for which a voter may be silent, before the state of another is replaced to make up for it.
    private var silenceBeforeReplacing: UInt64 { 4 * options.electionTimeout.upperBound }

    /// Returns whether a voter stores entries, or will without a further snapshot transfer.
    ///
    /// A transfer that has begun counts, and so does a voter that has yet to prove that it keeps up. Otherwise all
    /// voters that are behind would lose their states, although one may be enough. A leader that cannot store hands
    /// over, and leaves the decision to its successor.
    private func willStore(_ slot: Int) -> Bool {
        guard slot != ownSlot else { return true }
        guard peers[slot].mode != .snapshot || transferIndex(slot) != nil else { return false }
        return !peers[slot].isSuspect && peers[slot].times.wasHeard(within: silenceBeforeReplacing, at: now)
            && eligibility(of: slot).canStoreDeletions
    }

    /// Returns whether this leader may now replace the state of a peer that asks for it.
    func mayRepair(_ slot: Int) -> Bool {
        let audit = membership.audit
        guard let verdict = audit[peers[slot].member.id], verdict.phase != .released else { return true }
        // A held state that has halted, for example because it is also corrupt, could never be compared again.
        guard verdict.phase == .repairing else { return peers[slot].isHalted }
        guard verdict.sources.contains(member.id), !audit.isUndecided else { return false }
        // A member stores no entries while it receives a snapshot, so members are repaired one after the other.
        let isAnotherServed = progress.indices.contains { other in
            other != slot && peers[other].asksForSnapshot && isResponsive(other) && transferIndex(other) != nil
        }
        return transferIndex(slot) != nil || !isAnotherServed
    }
}
