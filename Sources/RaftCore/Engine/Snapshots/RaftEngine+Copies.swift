import RaftMembership

// A state on disk is its own snapshot (rule S11). It is copied into a snapshot with a body only for a peer or a call.
// That copy, like one from the leader, is the newest snapshot until one that only names the state replaces it.
extension RaftEngine {
    /// Has the state copied for a peer that needs a snapshot. No other snapshot is taken meanwhile, so the log after
    /// the copy stays.
    mutating func awaitCopy(for slot: Int) {
        // A copy is expensive: it is not made for a peer that is silent, and after a failure not at once again.
        if isHeard(slot), takeSnapshot(withBody: true) {
            backOff(slot)
        } else {
            peers[slot].times.probeAgain = now + options.electionTimeout.upperBound
        }
        guard snapshots.taking != nil else { return }
        // A learner that waits for the copy is not stuck (D§4.2.1).
        peers[slot].times.advanced = now
        peers[slot].times.probeAgain = min(peers[slot].times.probeAgain, now + 16 * options.electionTimeout.upperBound)
    }

    /// Offers the newest snapshot to the peers that wait for a copy.
    mutating func offerCopy() {
        guard role == .leader, snapshots.newest?.isInState == false else { return }
        for slot in progress.indices where !peers[slot].isSuspect {
            guard peers[slot].mode == .snapshot || peers[slot].asksForCopy && isHeard(slot) else { continue }
            if !transfers.contains(where: { $0.member == peers[slot].member }) { offerSnapshot(to: slot) }
        }
    }

    /// Whether a copy of a state on disk takes room.
    var keepsCopy: Bool {
        snapshots.isStored && (snapshots.newest?.size ?? 0 > 0 || role == .leader && !transfers.isEmpty)
    }

    /// Sets the time for `removeUnusedCopy`.
    mutating func scheduleRemovalOfCopy() {
        if keepsCopy { times.snapshot = min(times.snapshot, now + 16 * options.electionTimeout.upperBound) }
    }

    /// Replaces the copy with a snapshot that names the state, unless a peer receives it or needs the log after it.
    /// That syncs the state first (rule C14).
    mutating func removeUnusedCopy() {
        var isUsed = false
        if role == .leader {
            let present = progress.indices.filter(isExpected).map { peers[$0] }
            leadership.transfers.removeAll { transfer in !present.contains { $0.member == transfer.member } }
            // After a long transfer, the peer may be further behind than the next snapshot would allow (rule S5).
            let isCatchingUp = present.contains {
                $0.matchIndex >= newestSnapshot && applySubmitted - $0.matchIndex > options.snapshotPinned / 2
            }
            isUsed = !transfers.isEmpty || isCatchingUp && halt == nil
        }
        if !isUsed {
            if halt?.isTemporary == true { removeCopyWhileHalted() } else { takeSnapshot() }
        }
        scheduleRemovalOfCopy()
    }

    /// Returns whether the log and a copy are kept for a peer. With a state on disk that lasts through a restart of the
    /// peer, because snapshots are frequent and a new copy is expensive, unless this node is short of room.
    func isExpected(_ slot: Int) -> Bool {
        let timeouts: UInt64 = snapshots.isStored && !isShort ? 128 : 1
        return peers[slot].times.wasHeard(within: timeouts * options.electionTimeout.upperBound, at: now)
    }

    /// Replaces the copy at its own position. It may take the very room that the state machine waits for (rule C13).
    private mutating func removeCopyWhileHalted() {
        guard var snapshot = snapshots.newest, snapshot.size > 0, appliedIndex >= snapshot.last.index,
            snapshots.taking == nil, snapshots.installing == nil, snapshots.naming == nil
        else { return }
        snapshot.size = 0
        snapshot.checksum = 0
        snapshot.isInState = true
        order(snapshot, bytes: snapshots.bytesAtLast)
    }
}
