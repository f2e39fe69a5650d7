public import RaftMembership

// Snapshots on request. `RaftOptions` says when a node takes them by itself.
extension Raft {
    /// Takes a snapshot of this node's applied state, and compacts the log according to the options.
    ///
    /// Any member can do this, and keeps serving meanwhile. If the newest snapshot already covers everything, its file
    /// is verified, and rewritten only if it is corrupt. A ``StoredStateMachine`` is only synced (rule S11).
    ///
    /// - Returns: The snapshot, once it is durable.
    /// - Throws: `RaftError` of code `snapshotFailed`.
    @discardableResult
    public func snapshot() async throws(RaftError) -> Snapshot { try await takeSnapshot(compacting: false).snapshot }

    /// Takes a snapshot, and removes all log entries that it covers.
    ///
    /// Entries that connected followers still need are retained (rule S5). If the newest snapshot already covers
    /// everything that is applied, no new one is taken.
    ///
    /// - Returns: The last entry that was removed from the log.
    /// - Throws: `RaftError` of code `snapshotFailed`.
    @discardableResult
    public func compact() async throws(RaftError) -> LogIndex { try await takeSnapshot(compacting: true).purged }

    /// Returns the newest snapshot, and the last entry that was removed from the log.
    /// - Parameter notAfter: The last entry that a compaction may remove, unless the disk is full.
    package func takeSnapshot(
        compacting: Bool, notAfter: LogIndex? = nil
    ) async throws(RaftError) -> (snapshot: Snapshot, purged: LogIndex) {
        try await submit { .snapshot(compacts: compacting, notAfter: notAfter, $0) }
    }

    /// Opens the body of a snapshot that this node has, for a backup.
    ///
    /// It stays readable as long as it is held, also when a newer snapshot takes its place. Blocks as long as a disk
    /// does, so do not call it on the driver's queue.
    ///
    /// - Throws: `StorageError`: `missing` when the node does not have it, or not any more.
    package func openBody(of snapshot: SnapshotID) throws -> any SnapshotReader {
        guard let store = host.storage.snapshots else {
            throw StorageError(.missing, "this storage does not support snapshots")
        }
        return try store.open(snapshot)
    }

    /// Reports that the body of a snapshot cannot be read, so that the node replaces it (rule D3).
    func reportCorruption(of snapshot: SnapshotID, _ error: any Error) {
        host.mailbox.post(.input(.snapshotCorrupt(snapshot, "\(error)")))
    }

    /// Creates a queue on which snapshot bodies are read for clients.
    func makeSnapshotQueue() -> any SerialQueue { host.environment.makeQueue(for: .snapshot) }

    /// The driver's queue, and the time on its clock.
    package var timedQueue: any TimedQueue { host.environment.driverQueue }
    package var now: Instant { host.environment.now() }
}
