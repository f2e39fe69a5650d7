import RaftMembership

// A member gets a snapshot from the leader although its log has all entries: because its own state is corrupt
// (rule C18) or quarantined (rule H4), or because its state machine cannot apply them (rule C17).
extension RaftEngine {
    // MARK: The member

    /// Whether the state machine has found corruption in its state, and has installed no snapshot since.
    var isStateCorrupt: Bool { snapshots.corruptionFoundAt != nil }

    /// The entry that a snapshot must cover; nil if this node asks for none.
    var requestedSnapshot: LogIndex? {
        guard halt != nil || isStateCorrupt || isQuarantined, snapshots.installing == nil else { return nil }
        guard let halt else { return awaitedRepair ?? snapshots.corruptionFoundAt }
        // A command may have failed only because the state is wrong, and a release that was rolled back may have left a
        // snapshot which this one cannot read (H7).
        let mayBeDueToState = [.command, .release, .other].contains(halt.cause) && !halt.isTemporary
        guard halt.cause.awaitsSnapshot || mayBeDueToState && awaitedRepair != nil else {
            return snapshots.neededThrough.map { max($0, snapshots.lost) }
        }
        return max(halt.index, snapshots.lost, awaitedRepair ?? .zero)
    }

    /// The request in this node's replies to heartbeats.
    var requestToLeader: MemberRequest? {
        (halt == nil ? condition.request : nil) ?? requestedSnapshot.map { .snapshot(through: $0) }
    }

    /// Returns whether the halted state machine needs this snapshot, whether or not the log has its entries.
    func needsSnapshot(_ snapshot: Snapshot) -> Bool {
        guard halt != nil, let index = requestedSnapshot else { return false }
        return snapshot.last.index >= index && snapshot.last.index > newestSnapshot
    }

    /// Whether a corrupt or wrong state is still in use. It halts when the leader offers one that fits the disk.
    ///
    /// The state machine has passed that snapshot, and readers must never see it go back. So it then asks for another.
    var mustHaltForSnapshot: Bool { (isStateCorrupt || awaitedRepair != nil) && halt == nil }

    // MARK: The leader

    /// Takes the next step towards a snapshot that covers the entry at `index`. The peer gets entries until it is
    /// ready, because reading the state may fail.
    mutating func provideSnapshot(through index: LogIndex, to slot: Int) {
        guard halt == nil, !isStateCorrupt, !isQuarantined, peers[slot].mode == .replicate, mayRepair(slot) else {
            return
        }
        // In an idle cluster, the entry before which the peer has halted does not exist yet.
        if index == log.last.index.next, leaderTransfer == nil, !logSpace.isFull {
            return appendNoOp()
        }
        guard appliedIndex >= index else { return }
        if !canResumeSnapshotTransfer(to: slot, through: index) {
            guard now >= peers[slot].times.nextProbeAt else { return }
            beginSnapshotTransfer(to: slot, through: index)
            backOff(slot)
        }
        offerRequestedSnapshot(to: slot)
    }

    /// Offers the snapshot that a peer has asked for, if it is ready.
    mutating func offerRequestedSnapshot(to slot: Int) {
        guard let at = transferIndex(slot), transfers[at].phase != .opening else { return }
        // A snapshot beyond its log would replace the entries that a quarantined peer retains for the others (H4).
        let wouldReplaceLog = peers[slot].matchIndex < transfers[at].snapshot.last.index
        guard !wouldReplaceLog || !membership.audit.isQuarantined(peers[slot].member.id) else { return }
        offerSnapshot(to: slot)
    }
}
