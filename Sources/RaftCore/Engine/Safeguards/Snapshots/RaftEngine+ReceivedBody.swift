import RaftMembership

// An on-disk state is its own snapshot (rule S11). So the body of a snapshot from the leader, or from a backup, is
// useless once it is installed. A snapshot that names the state replaces it.
extension RaftEngine {
    /// Whether the newest snapshot of an on-disk state has a body.
    var hasSnapshotFile: Bool { snapshots.isStored && snapshots.newest?.size ?? 0 > 0 }

    /// Sets the time for the next attempt of `removeBody`.
    mutating func scheduleRemovalOfBody() {
        if hasSnapshotFile {
            times.snapshot = min(times.snapshot, now + 16 * options.electionTimeout.upperBound)
        }
    }

    /// Replaces the body with a snapshot that names the state. That syncs the state first (rule C14).
    mutating func removeBody() {
        guard hasSnapshotFile else { return }
        if halt?.isTemporary == true {
            removeBodyWhileHalted()
        } else {
            takeSnapshot()
        }
        scheduleRemovalOfBody()
    }

    /// Replaces the body at its own position. It may take the very space that the state machine waits for (rule C13).
    private mutating func removeBodyWhileHalted() {
        guard var snapshot = snapshots.newest, snapshot.size > 0, appliedIndex >= snapshot.last.index,
            snapshots.taking == nil, snapshots.installing == nil, snapshots.recordingWrite == nil
        else { return }
        snapshot.size = 0
        snapshot.checksum = 0
        snapshot.isInState = true
        orderSnapshot(snapshot, bytes: snapshots.bytesAtLast)
    }
}
