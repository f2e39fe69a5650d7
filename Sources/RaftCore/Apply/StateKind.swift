/// The steps of an applier that depend on where the state is kept: ``MemoryState`` or ``StoredState``.
///
/// Only the applier's queue calls it. A command that succeeds in memory does not use it: that path cannot afford a call
/// through a protocol.
protocol StateKind: AnyObject, Sendable {
    // MARK: Commits

    /// Runs `answer` once the entries that were applied so far cannot be undone any more.
    func afterCommit(_ answer: @escaping @Sendable () -> Void)

    /// Runs the answers that wait, because the state is that of a commit now.
    func sendAnswers()

    /// Returns if the entries that were applied so far are committed.
    /// - Throws: `reason` otherwise. The applier then commits the batch, and does what the reason says.
    func requireCommit(for reason: EndOfBatch) throws

    /// Throws if this error of a command undoes its batch, which is then applied again.
    func throwIfBatchIsUndone(by error: any Error) throws

    /// Makes the commits so far survive a power cut, unless the disk is full or locked.
    func syncIfThereIsRoom() throws

    // MARK: Halts

    /// Whether a batch or a snapshot could not be written, and is tried again (rule C13).
    var isPostponed: Bool { get }

    /// Gives up such a batch or snapshot, because the state machine has halted for another reason.
    func cancelRetries()

    // MARK: Reads

    /// Whether the state is not yet known to belong to this node's log (rule C15).
    var isUnconfirmed: Bool { get }

    /// Ends `read` with `machine`, now or on another thread.
    func run(_ read: MachineRead, on machine: some StateMachine, _ proof: ReadProof)

    /// Serves the streams from `machine` after a batch, now or on another thread.
    func batchApplied(to machine: some StateMachine, _ streams: StreamHub)

    // MARK: Snapshots

    /// Returns the work that restores `snapshot` on another queue.
    /// - Parameter request: The request for this work, which is repeated if the state cannot be written now.
    func beginRestoration(
        of snapshot: Snapshot, into machine: some StateMachine, crashes: CrashCounter, request: ApplyRequest
    ) -> Restoration

    /// Puts the restored state in use, and returns the framework's part of it.
    func install(_ restoration: Restoration, in machine: inout some StateMachine) -> FrameworkState
}
