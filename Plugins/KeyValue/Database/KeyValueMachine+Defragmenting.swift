extension KeyValueMachine {
    /// Returns an operation that removes all compacted values from this node's files, such as overwritten secrets.
    ///
    /// Garbage collection leaves up to a third of the bytes dead. This rewrites each segment that has any dead row, one
    /// at a time, while the node serves. The Raft log, backups and other members are not changed. For a store in memory
    /// it does nothing.
    ///
    /// The operation does not retain this copy of the state, whose files could not be freed otherwise. It throws
    /// `StorageError` if the disk is full, a file is corrupt, or the last compaction cannot complete without a quorum.
    public func defragmentation() -> @Sendable () async throws -> Void {
        { [checkpointer, compactedRevision] in
            guard let checkpointer = checkpointer?.checkpointer else { return }
            try await withCheckedThrowingContinuation { continuation in
                checkpointer.defragment(through: compactedRevision) { continuation.resume(with: $0) }
            }
        }
    }
}
