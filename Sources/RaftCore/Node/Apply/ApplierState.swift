import RaftMembership

/// The mutable state of an applier, without its state machine.
///
/// The type is not generic, so that the offsets of its fields are known at compile time. Looking them up at run time
/// would cost more than applying a command.
struct ApplierState {
    /// The condition of the state machine.
    enum Condition {
        case working
        /// The state machine cannot apply the next entry. It applies nothing and answers nothing until it is restored
        /// from a snapshot that contains the entry (rule C11).
        case halted
        /// The state machine cannot be used any more, and the node stops.
        case failed
    }

    /// The event that the applier waits for before it processes more requests.
    enum Wait {
        case nothing
        /// The end of a pause: for other work on the driver's queue, or for a disk that was full.
        case endOfPause
        /// A snapshot that contains the next entry, which was compacted.
        case snapshot
        /// The end of a restoration, which runs on another queue.
        case restoration
        /// The result of the replay check, which runs on another queue.
        case replayCheck
    }

    /// The applied entry, the cluster, the version and the client sessions. Only log entries change them. The term of
    /// the entry is kept only for an on-disk state.
    var replicated = FrameworkState()
    /// This process; nil once the applier has reported that its data was rolled back (rule M10).
    var ownRun: MemberRun?
    /// Whether the first request has arrived.
    var hasBegun = false
    var condition = Condition.working
    /// The cause of the last halt, if it has left exactly the state before its entry; nil if that is not certain.
    var cleanHalt: RaftStatus.Halt.Cause?
    var waitsFor = Wait.nothing
    /// The time until the applier ends its batch. On the driver's queue it then pauses (rule P6).
    var budget: TimeBudget
    /// The value of the cheap clock when `budget` was last updated for it.
    var lastTick: UInt64 = 0
    var quickness = Quickness()
    /// Whether the applier runs on a thread of its callers now (rule P13).
    var isOnLoan = false
    /// The requests that wait for the event `waitsFor`.
    var held: [ApplyRequest] = []
    /// The reads of tasks that get their copies at the end of this drain (rule P14).
    var borrowingReads: [(read: StateMachineRead, proof: ReadProof)] = []
    /// The tasks that got a copy since the last command; nil if there are none, or commands no longer wait for them.
    var borrowers: Borrowers?
    /// The last class of proposals that accepted outputs of this state machine.
    var proposalClass: ObjectIdentifier?
    /// Whether the outputs of the current batch have readers.
    var collectsOutputs = false
    /// Whether the next command must go through `executeTraced`.
    var tracesCommands = false
    /// The last entry that an earlier process may have applied; nil after a later command, and for an on-disk state.
    var repeatsThrough: LogIndex?
    /// The last entry that was ordered to be applied. A state machine that resumes after a halt continues up to it.
    var orderedThrough = LogIndex.zero
    /// The library that must be the cluster's (rule C17); nil if any entry may be applied.
    var ownLibrary: String?
    /// The search for an entry from which to resume; nil unless the state machine has halted for its library.
    var librarySearch: LibrarySearch?
    /// Whether the engine was told that the state on disk is corrupt (rule C18).
    var isCorrupt = false
    /// The checkpoint with which the replay must be compared; nil once it has passed, or if there is none (rule C20).
    /// Until then the state is not written anywhere, so that a rollback finds the files as it has left them.
    var checkpoint: ReplayCheck.Checkpoint?
    /// The reason why the replay check has failed. The program is at fault, so no snapshot clears that halt.
    var replayFailure: String?
    var skips = SkipOrders()
    /// The last entry that may be skipped, or has crashed earlier processes. Later ones need no check (rules C12, C22).
    var guardedThrough = LogIndex.zero

    init(applied: LogIndex, _ options: EngineOptions) {
        budget = TimeBudget(options.timeSlice)
        self.applied = applied
    }

    var applied: LogIndex {
        get { replicated.last.index }
        set { replicated.last.index = newValue }
    }
    var version: Int { replicated.version }
    var sessions: SessionTable {
        _read { yield replicated.sessions }
        _modify { yield &replicated.sessions }
    }

    /// Ends the wait for `event`. A wait for another event continues.
    mutating func endWait(for event: Wait) {
        if waitsFor == event { waitsFor = .nothing }
    }
}
