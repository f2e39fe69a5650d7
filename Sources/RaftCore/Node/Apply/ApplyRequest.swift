import RaftMembership

/// A request from the driver to the applier. Requests run in order.
enum ApplyRequest: Sendable {
    /// Apply the entries up to `through`. If `entries` is empty, they are read from storage.
    case apply(through: LogIndex, entries: [EntryBatch], waiters: WaiterQueue)
    /// Read the current state of the state machine. The proof is checked again when the read runs (rule R4).
    case read(StateMachineRead, ReadProof)
    /// Pass a view of the current state to the closure; nil if the state machine does not support snapshots.
    case view(@Sendable (Result<StateView?, any Error>) -> Void)
    /// Complete the call with a view of an on-disk state, for a backup.
    indirect case backupView(BackupViewRequest)
    /// Begin to sync an on-disk state, which must have this entry.
    case sync(through: LogIndex, @Sendable (StateSync) -> Void)
    /// Restore a snapshot into a copy of the state machine, on another queue. Later requests wait for it.
    case restore(Snapshot, @Sendable (Restoration) -> Void)
    /// Replace the state machine with the restored copy. The closure gets the old state machine and releases it.
    case restored(Restoration, @Sendable (Restoration) -> Void)
    /// Halt before this snapshot, because the state machine could not read it, for this reason.
    case unreadable(Snapshot, any Error)
    /// Retry restoring this snapshot later, because the on-disk state could not be written.
    case notStored(Snapshot, any Error)
    /// Continue or halt after the replay was compared with the checkpoint of the previous program (rule C20).
    case replayChecked(reasonToHalt: String?)
    /// Pass the command of the state machine's timer to the closure, if it is due at this time of the log.
    case timer(at: UInt64, Term, @Sendable (Proposal) -> Void)
    /// Complete the call with the metrics of the state machine. Does not wait for a snapshot.
    case measure(MetricsRequest)
    /// Find out whether an on-disk state is low on space or corrupt. Does not wait for a snapshot.
    case measureDisk
    /// Pass the command with which an on-disk state frees space to the closure, if it has one now (rule D15).
    case freeSpace(Term, @Sendable (Proposal) -> Void)
    /// Halt if the state is corrupt or quarantined, so that a snapshot can replace it.
    case haltForCorruption
    /// Obey these skips from now on. Does not wait for a snapshot.
    indirect case skips(SkipOrders)
    /// Tell the readers of outputs that they must read the state again.
    case publishGap
    /// Report that the applier is alive.
    case beat
    /// Continue after a pause: for other work on the driver's queue, or for a disk that was full.
    case goOn
    /// Call the closure after all other requests. This is the last request.
    case finish(savesCheckpoint: Bool, @Sendable () -> Void)

    var isRead: Bool { if case .read = self { true } else { false } }

    /// Whether commands follow from the request, now or as the rest of a batch that has paused.
    var appliesEntries: Bool {
        switch self {
        case .apply, .goOn: true
        default: false
        }
    }

    /// The number of calls that the request completes; nil if it may block, and so needs the applier's own thread.
    var quickCalls: Int? {
        switch self {
        case .apply(_, let entries, let waiters): entries.isEmpty ? nil : waiters.count
        case .read(let read, _): read.isOfTask ? 1 : nil
        default: nil
        }
    }
}

/// The result of a request to sync an on-disk state.
enum StateSync: Sendable {
    /// The closure blocks until the state is durable.
    case begun(@Sendable () throws -> Void)
    case failed(String)
}

/// The interface between driver and applier, independent of the state machine's type.
protocol AnyApplier: ThreadBorrower {
    /// The number of waiting requests. The driver limits it.
    var queuedCount: Int { get }
    /// The requests that are queued or held back. The applier must not run meanwhile.
    var pendingRequests: [ApplyRequest] { get }
    /// The `OutputFeed` with the outputs of the state machine.
    var outputFeed: AnyObject { get }
    /// Whether somebody reads that feed.
    var hasOutputReaders: Bool { get }
    /// The last applied entry. Only code that the applier calls may use it, such as the completion of a read.
    var appliedIndex: LogIndex { get }
    /// Moves the applier to its own queue if it still waits for a thread of its callers.
    func cancelLoan()
    /// Queues a request. If the applier runs on the driver's queue, the caller must then call `run`.
    func submit(_ request: ApplyRequest)
    /// Queues several requests with one wake-up, for an applier on a queue of its own.
    func submit(contentsOf requests: [ApplyRequest])
    /// Applies `batch` at once if the state machine is on the driver's queue and no other request waits. Otherwise
    /// queues it as `submit` does. Removes the waiters of this batch from `waiters`, and completes them.
    /// - Returns: true if the whole batch was applied; no report follows. False if a report will give the outcome.
    func apply(_ batch: EntryBatch, _ waiters: inout WaiterQueue) -> Bool
    /// Recounts the totals of the client sessions. The applier must not run meanwhile.
    func recount(into recount: inout Recount)
}

/// The complete state at one log position: the state machine's state and the client sessions.
package struct StateView: Sendable {
    package let machine: any SnapshotView
    package let sessions: SessionTable
    /// The index of the last entry whose effects the state contains.
    let applied: LogIndex
}
