import RaftMembership

/// The urgency of writing or sending a snapshot, which determines how it is throttled (rule S12).
enum SnapshotUrgency {
    /// It only compacts the log. It is throttled, and written only in this node's round-robin slots.
    case routine
    /// A peer may be waiting for it. It is throttled, but not confined to this node's slots.
    case awaited
    /// A call waits for it, or the node needs it to free disk space or to repair itself. It is written at full speed.
    case urgent
}

// The engine's part of snapshot throttling (rule S12). `SnapshotThrottle` acts on these values; the engine itself does
// not.
extension RaftEngine {
    /// The length of a node's round-robin slot, in entries.
    static var entriesPerSnapshotSlot: UInt64 { 2048 }

    /// Whether this node may write a routine snapshot now. Each log index belongs to one voter, so nodes agree without
    /// messages, and none waits for a node that is down. Commits do not wait for the other members.
    var isInSnapshotSlot: Bool {
        let voters = membership.voters
        guard let rank = voters.firstIndex(of: member.id) else { return true }
        return log.last.index.rawValue / Self.entriesPerSnapshotSlot % UInt64(voters.count) == UInt64(rank)
    }

    var snapshotUrgency: SnapshotUrgency {
        let growth = snapshots.taking.map { log.appendedBytes - $0.bytes } ?? 0
        if !snapshots.calls.isEmpty || logSpace.isFull || growth >= logShare || snapshots.isCorrupt { return .urgent }
        // The leader's snapshot is restored by the worker that is still writing this one.
        if snapshots.installing != nil { return .urgent }
        // A peer that has lost its snapshot has no match, and waits for a newer one than the leader has (rule D3).
        let isAwaited =
            role == .leader
            && progress.indices.contains { slot in
                peers[slot].member != member && isRecentlyActive(slot)
                    && (peers[slot].mode == .snapshot || peers[slot].matchIndex == .zero)
            }
        return isAwaited ? .awaited : .routine
    }
}
