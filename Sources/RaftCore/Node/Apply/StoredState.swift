import RaftMembership
import RaftTracing

/// The error for a batch that this node's disk cannot accept now. The batch is rolled back and retried (rule C13).
struct PostponedBatch: Error {
    let cause: any Error
}

/// The reason why a batch ends after an entry. It is thrown, so that no other entry pays for a check.
enum EndOfBatch: Error, Equatable {
    /// The entry asks for a digest, and a view can only be made of a commit (rule C16).
    case digest(ComparisonKind)
    /// The entry decides how the next ones are applied (rule C17).
    case libraryChanged
}

/// The applier's bookkeeping for an on-disk state, where each batch is one transaction (rules C5, C13).
///
/// A transaction can be rolled back, so callers get their answers after its commit. The disk can be full, so a batch or
/// a snapshot may have to be retried. Reads can block, so they run on threads of their own, unless the state machine
/// makes copies.
///
/// `@unchecked Sendable`: only the applier's queue uses the variables.
final class StoredState: @unchecked Sendable {
    private let store: StateStore
    private let readers: ReaderPool
    private let wakeUps: WakeUps
    private let tracer: RaftTracer
    /// The copy of the last commit that reads and streams share; nil until one of them needs it.
    @exclusivity(unchecked) private var sharedCopy: (any StateMachine)?
    /// The completions of calls, deferred until the current batch commits.
    @exclusivity(unchecked) private var answers: [@Sendable () -> Void] = []
    /// The number of consecutive attempts that found the disk full or the database locked.
    private var failures = 0
    /// The entry before which the state machine has halted for that reason; nil after a success.
    private var postponed: LogIndex?
    /// The request for a snapshot that is not installed yet.
    private var restoreRequest: ApplyRequest?
    /// The results of the last measurement (rule D15).
    private var isLowOnDisk = false
    private var isLowOnMemory = false
    private(set) var space: DiskSpace?
    /// The time from which on a commit is followed by a measurement; nil if the disk cannot be measured.
    private(set) var nextMeasurement: Instant?
    /// Whether the state is not yet known to belong to this node's log (rule C15).
    private(set) var isUnconfirmed: Bool

    init(_ store: StateStore, readers: ReaderPool, wakeUps: WakeUps = WakeUps(), tracer: RaftTracer = .silent) {
        self.store = store
        self.readers = readers
        self.wakeUps = wakeUps
        self.tracer = tracer
        isUnconfirmed = store.isUnconfirmed
    }

    /// Returns the framework's part of the state that was opened. Call it once.
    func takeState() -> FrameworkState { store.takeState() }

    func close() {
        dropCopy()
        store.close()
    }

    var corruption: String? { store.corruption }
    var commandToFreeSpace: [UInt8]? { store.commandToFreeSpace }

    /// Stops the threads for reads. Any thread may call this.
    func stopReaders() { readers.stop() }

    // MARK: Commits

    /// Commits the transaction together with `state`.
    /// - Throws: `PostponedBatch` if it may succeed later, `NodeFailure` at another error of the disk, and
    ///   `FailedCommand` at any other error.
    func commit(_ state: inout FrameworkState) throws {
        do {
            try store.commit(&state)
        } catch let error where error.isTemporary {
            throw PostponedBatch(cause: error)
        } catch let error as StorageError {
            let reason = "the state machine could not commit entry \(state.last.index): \(error)"
            throw NodeFailure(reason, as: .nodeFenced)
        } catch {
            throw FailedCommand(reason: "the state machine failed: \(error)", proposal: nil)
        }
        failures = 0
        postponed = nil
    }

    /// Rolls back the transaction, drops its answers, and resets `state` to the last commit.
    func rollback(_ state: inout FrameworkState) {
        answers = []
        state.sessions.keys.rollback()
        let keys = state.sessions.keys
        state = store.rollback()
        state.sessions.keys = keys
    }

    func afterCommit(_ answer: @escaping @Sendable () -> Void) { answers.append(answer) }

    /// Runs the answers that wait, because the state is that of a commit now.
    func sendAnswers() {
        // Readers hold back wake-ups too, and the answer to a command must not wait for them.
        if answers.count > 1 || !store.makesCopies {
            wakeUps.holding { for answer in answers { answer() } }
        } else {
            answers.first?()
        }
        answers.removeAll(keepingCapacity: true)
    }

    /// Throws if this error of a command rolls back its batch, which is then reapplied.
    func throwIfBatchIsUndone(by error: any Error) throws {
        if error is TransactionLost { throw error }
        if error.isTemporary { throw PostponedBatch(cause: error) }
    }

    func sync() throws -> @Sendable () throws -> Void { try store.sync() }

    func syncIfSpaceAllows() throws { try store.syncIfSpaceAllows() }

    // MARK: A disk that is low on space, full or locked

    var isLowOnSpace: Bool { isLowOnDisk || isLowOnMemory }
    var hasOutgrownDisk: Bool { isLowOnDisk && space?.isDominatedByState == true }

    /// Measures free disk space and memory, and returns whether `isLowOnSpace` has changed (rule D15).
    /// - Parameters:
    ///   - log: The storage whose disk is measured if the state machine does not measure its own.
    ///   - mayRelease: Whether a state that is low is first asked to release space, which takes time.
    func measureDisk(or log: any LogStorage, _ options: EngineOptions, mayRelease: Bool, now: () -> Instant) -> Bool {
        // The copy of an idle state may keep files open that were removed.
        dropCopy()
        let wasLow = isLowOnSpace
        let wasLowOnDisk = isLowOnDisk
        func measure() -> Bool? {
            space = store.measureDisk() ?? log.place?.space()
            return space?.isLow(reserve: options.diskReserve, wasLow: wasLowOnDisk)
        }
        guard let measured = measure() else { return false }
        isLowOnDisk = measured
        if isLowOnDisk, mayRelease {
            store.releaseSpace()
            isLowOnDisk = measure() ?? true
        }
        isLowOnMemory = store.isLowOnMemory(wasLow: isLowOnMemory)
        nextMeasurement = now() + 5_000_000
        return isLowOnSpace != wasLow
    }

    /// Counts a batch that found the disk full or the database locked.
    /// - Returns: The nanoseconds until the next attempt, and whether callers have waited too long by now: for 150 ms.
    func recordFailure(_ cause: any Error) -> (delay: UInt64, isOverdue: Bool) {
        let delay: UInt64 = min(10_000_000 << min(failures, 7), 1_000_000_000)
        failures += 1
        // The batch that was rolled back may still take all the space.
        if (cause as? StorageError)?.code == .full { store.releaseSpace() }
        return (delay, failures > 4)
    }

    /// Records that the state machine halts for now, and returns false if it has halted before this entry already.
    func postpone(before index: LogIndex) -> Bool { exchange(&postponed, with: index) != index }

    /// Whether a batch or a snapshot could not be written, and is retried (rule C13).
    var isPostponed: Bool { postponed != nil }

    /// Returns the requests that bring the state up to `index` after such a halt; nil if nothing is postponed.
    func retries(through index: LogIndex) -> [ApplyRequest]? {
        guard isPostponed else { return nil }
        let entries = ApplyRequest.apply(through: index, entries: [], waiters: WaiterQueue())
        return restoreRequest.map { [$0, entries] } ?? [entries]
    }

    /// Cancels a postponed batch or snapshot.
    func cancelRetries() {
        postponed = nil
        restoreRequest = nil
    }

    // MARK: Reads

    /// Confirms a state that was ahead of the log at the start, if the log has now reached its last entry (rule C15).
    /// - Parameters:
    ///   - last: The last entry of the state.
    ///   - term: Returns the term of that entry in the log.
    /// - Throws: `NodeFailure` if the log has another entry there.
    func confirm(_ last: LogID, reaching index: LogIndex, term: () throws -> Term) throws {
        guard isUnconfirmed, index >= last.index, last.index > .zero else { return }
        let found = LogID(term: try term(), index: last.index)
        guard found == last else {
            throw NodeFailure(StorageError.otherLog(last, found: found).message, as: .nodeFenced, cause: .foreign)
        }
        isUnconfirmed = false
    }

    /// Returns a copy of the last commit, of the type of `machine`; nil if the state machine makes none.
    private func copy(of machine: some StateMachine) -> (any StateMachine)? {
        if sharedCopy == nil, let copy = store.copy(of: machine) { sharedCopy = copy }
        return sharedCopy
    }

    /// Drops the copy before the state changes. A state that shares its memory with a copy cannot change in place.
    func dropCopy() { sharedCopy = nil }

    func batchApplied(to machine: some StateMachine, _ streams: StreamHub) {
        if let copy = copy(of: machine) { streams.batchApplied(to: copy) } else { streams.batchApplied(to: machine) }
    }

    /// Runs a read with a copy, or else on a reader's thread. There it may see a later commit, which is at least as
    /// fresh (rule C13).
    func run<Machine: StateMachine>(_ read: StateMachineRead, on machine: Machine, _ proof: ReadProof) {
        if let copy = copy(of: machine) { return read.end(withOwn: copy, proof) }
        let isAdmitted = readers.run(for: read.client) { [self] in
            tracer.withTrace(read.trace) { read.end(withOwn: machine, proof) }
        }
        if !isAdmitted { read.fail(.tooManyCalls) }
    }

    // MARK: Snapshots

    /// Returns the work that restores `snapshot` on another queue.
    /// - Parameter request: The request for this work, which is retried if the state cannot be written now.
    func beginRestoration(of snapshot: Snapshot, crashes: CrashCounter, request: ApplyRequest) -> Restoration {
        restoreRequest = request
        dropCopy()
        return StoreRestoration(snapshot, store, crashes: crashes)
    }

    /// Returns the framework's part of the state that a restoration has installed in place.
    func finishRestoration() -> FrameworkState {
        isUnconfirmed = false
        failures = 0
        cancelRetries()
        return store.takeState()
    }
}
