package import RaftMembership

/// The snapshots of this node (§7): the newest one, the one being taken, and the one being received from the leader.
package struct SnapshotState: Hashable, Sendable {
    /// The newest snapshot. It covers the log at least up to the log's base.
    package internal(set) var newest: Snapshot? { didSet { failure = nil } }
    /// The reason why the last attempt to replace `newest` has failed; nil if none has. Only the status reads it.
    var failure: String?
    /// The last index of a snapshot whose record exists but whose body is lost; zero if there is none. Only a snapshot
    /// of this position or a later one can replace it.
    var lost = LogIndex.zero
    /// Whether the body of `newest` is missing or corrupt. A snapshot of the same position may then replace it.
    var isCorrupt = false
    /// The snapshot that is being taken. Only one is taken at a time.
    package internal(set) var taking: Taking?
    package internal(set) var receiving: Receiving? { didSet { hasIncoming = receiving != nil || installing != nil } }
    package internal(set) var installing: Installing? { didSet { hasIncoming = receiving != nil || installing != nil } }
    /// Whether a snapshot is being received or installed. Each applied batch asks, and must not copy either of them.
    private(set) var hasIncoming = false
    /// The number of the last `Effect.takeSnapshot` or `Effect.openSnapshotStream`.
    var lastOrder: UInt64 = 0
    /// Whether the state machine or the storage has reported that it does not support snapshots.
    var isImpossible = false
    /// Whether the state machine keeps its state on disk. Only a snapshot from the leader or a backup then has a
    /// body (rule S11).
    package var isStored = false
    /// The value of `EngineLog.appendedBytes` when the newest snapshot was taken, or a later attempt was made that has
    /// failed. For the policy by bytes.
    var bytesAtLast: UInt64 = 0
    /// The size of the log at earlier snapshots of an on-disk state.
    var sizes = LogSizes()
    /// The entry at which a working state machine has found corruption in its state; nil if it has not (rule C18).
    var corruptionFoundAt: LogIndex?
    /// The entry that a snapshot must cover, so that the halted state machine can continue after it.
    var neededThrough: LogIndex?
    /// The last finding for which a leader's snapshot had to wait until the state was set aside (rule H10).
    var deferredFor: LogIndex?
    var calls: [Call] = []
    /// The write that records the newest snapshot, while it is pending.
    var recordingWrite: WriteID?
    /// The number of the leader's attempt that carries the snapshot (rule P3).
    var attempt: UInt32 = 0
    private let placement = FixedPlacement()

    /// Whether entries may be applied. They must wait until the state machine has been told to restore a snapshot that
    /// is being installed (rule S2).
    var allowsApplying: Bool { installing?.isRestoring ?? true }

    package struct Taking: Hashable, Sendable {
        package let order: UInt64
        package let last: LogID
        var bytes: UInt64
    }

    /// A snapshot body that this node is receiving.
    package struct Receiving: Hashable, Sendable {
        package let snapshot: Snapshot
        /// The offset of the next chunk; nil until storage has reported how much of the body it already has.
        var accepted: UInt64?
        package internal(set) var written: UInt64 = 0
    }

    /// A complete and verified snapshot that is being installed (rule S2).
    package struct Installing: Hashable, Sendable {
        package let snapshot: Snapshot
        /// The transaction that stores the position, the configuration and the log.
        let write: WriteID
        /// Whether the transaction is durable and the state machine is being restored.
        package internal(set) var isRestoring = false
    }

    /// A call that waits for a snapshot that covers `through`.
    struct Call: Hashable, Sendable {
        let id: CallID
        let through: LogIndex
        let compacts: Bool
        /// The last entry that the compaction may remove; nil for no such limit.
        let notAfter: LogIndex?
        /// The write that records the snapshot; nil until it is submitted.
        private(set) var write: WriteID?
        /// The outcome once `write` is durable. The newest snapshot may then be a later one, which is not (rule D1).
        private(set) var outcome: CallOutcome?

        init(id: CallID, through: LogIndex, compacts: Bool, notAfter: LogIndex?) {
            self.id = id
            self.through = through
            self.compacts = compacts
            self.notAfter = notAfter
        }

        mutating func wait(for write: WriteID, thenReporting outcome: CallOutcome) {
            self.write = write
            self.outcome = outcome
        }

        func isServed(by snapshot: Snapshot) -> Bool { write == nil && through <= snapshot.last.index }
    }
}

/// The result of `Effect.takeSnapshot`.
package enum SnapshotResult: Hashable, Sendable {
    /// The snapshot's body is durable.
    case taken(Snapshot)
    case failed(String)
    /// The state machine or the storage does not support snapshots.
    case impossible(String)

    /// The reason why the snapshot was not taken; nil if it was taken.
    var failure: String? {
        switch self {
        case .taken: nil
        case .failed(let reason), .impossible(let reason): reason
        }
    }
}
