import RaftMembership
import RaftTracing

// Applies entries to a state machine that keeps its state on disk: each batch in one transaction (rules C5, C13).
extension Applier {
    /// Continues after the last commit of the state machine. Runs once, before the first request.
    func resume(from stored: StoredState) {
        state.replicated = stored.takeState()
        gauge.show(state.sessions)
        if let obstacle = release.obstacle(to: state.version) { return halt(before: state.applied.next, obstacle) }
        // Corruption comes first, because a state that has halted for its library is still read (C17).
        haltIfCorrupt()
        guard state.condition == .working, let obstacle = libraryObstacle else { return }
        halt(before: state.applied.next, obstacle, cause: .library)
    }

    /// Compares a state that was ahead of the log with the log's term at its last entry (rule C15).
    @inline(__always)
    func confirmState(reaching index: LogIndex, term: () throws -> Term) throws {
        try stored?.confirm(state.replicated.last, reaching: index, term: term)
    }

    /// Applies the entries of `batch` that the state lacks, and commits them. Only then do callers get their answers.
    ///
    /// After `TransactionLost`, `EndOfBatch` or the end of a time slice it returns with a part of them. If it throws,
    /// the state is that of a commit, and `waiters` has all proposals that were not answered.
    /// - Parameter isRepeat: Whether these entries were applied and rolled back. They are then one batch again.
    func applyAndCommit(
        _ batch: EntryBatch, _ waiters: inout WaiterQueue, to stored: StoredState, isRepeat: Bool = false
    ) throws {
        guard !batch.isEmpty, batch.lastIndex > state.applied else { return }
        var batch = batch.slice(from: max(batch.firstIndex, state.applied.next))
        stored.dropCopy()
        let before = waiters
        var end: EndOfBatch?
        do {
            do {
                if let use = state.sessions.library, let next = use.next {
                    try applyDuringSwitch(batch, &waiters, from: use.used, to: next)
                } else {
                    try applyEntries(batch, &waiters, mayEndEarly: !isRepeat)
                }
            } catch let reason as EndOfBatch {
                end = reason
            }
            batch = batch.prefix(through: state.applied)
            state.replicated.last.term = batch.term(at: batch.count - 1)
            try stored.commit(&state.replicated)
        } catch {
            let last = state.applied
            stored.rollback(&state.replicated)
            outputs.discard()
            gauge.show(state.sessions)
            waiters = before
            if error is TransactionLost {
                guard last >= batch.firstIndex else {
                    throw FailedCommand(reason: "the first command of a batch threw TransactionLost", proposal: nil)
                }
                return try applyAndCommit(batch.prefix(through: last), &waiters, to: stored, isRepeat: true)
            }
            guard let failed = error as? FailedCommand else { throw error }
            // The failed command may have done half of its work. Those before it are reapplied, without it.
            // `TransactionLost` may split them, and the halt must still name the failed entry, which may be skipped.
            while state.applied < last, last < batch.lastIndex {
                try applyAndCommit(batch.prefix(through: last), &waiters, to: stored, isRepeat: true)
            }
            throw FailedCommand(reason: failed.reason, proposal: nil, cause: failed.cause)
        }
        // Before the answers, so that the next command of a caller finds the result.
        if let next = stored.nextMeasurement, now >= next { measureDisk(mayRelease: !stored.isLowOnSpace) }
        if case .digest(let kind) = end { beginDigest(at: state.replicated.last, for: kind) }
        defer { stored.sendAnswers() }
        guard end == .libraryChanged else { return }
        try finishLibraryChange()
        if let obstacle = libraryObstacle { throw FailedCommand(reason: obstacle, proposal: nil, cause: .library) }
    }

    /// Begins to sync the state, so that the log up to `index` is not needed any more (rule C14).
    func sync(through index: LogIndex) -> StateSync {
        guard let stored, state.condition != .failed, state.applied >= index else {
            return .failed("the state machine has not applied entry \(index)")
        }
        do {
            let wait = try stored.sync()
            return .begun { [report] in
                do { try wait() } catch {
                    if !error.isTemporary { report(.failure(.notSynced(error))) }
                    throw error
                }
            }
        } catch {
            let failure = NodeFailure.notSynced(error)
            if !error.isTemporary { stop(with: failure) }
            return .failed(failure.reason)
        }
    }

    // MARK: Calls that wait for the commit

    /// Runs `answer` once the entries that were applied so far cannot be rolled back any more.
    func afterCommit(_ answer: @escaping @Sendable () -> Void) {
        if let stored { stored.afterCommit(answer) } else { answer() }
    }

    /// Returns if the entries that were applied so far are committed, as they always are in memory.
    /// - Throws: `reason` otherwise. `applyAndCommit` then commits the batch, and does what the reason says.
    func requireCommit(for reason: EndOfBatch) throws {
        if stored != nil { throw reason }
    }

    /// Completes a call with an output: now, or after the commit if the state is on disk.
    @inline(never)
    func succeedAfterCommit<Value>(_ proposal: TypedProposal<Value>, _ value: Value, at index: LogIndex) {
        afterCommit { proposal.succeed(value, at: index) }
    }

    func failAfterCommit(_ proposal: Proposal?, _ error: RaftError) {
        if let proposal { afterCommit { proposal.fail(error) } }
    }

    /// Returns the proposal of this node that waits for a forwarded command; nil if there is none.
    ///
    /// For an on-disk state it returns a substitute, so that the call stays where it is if the batch is rolled back.
    func removeForwarded(_ serial: UInt64, of run: MemberRun) -> Proposal? {
        stored == nil ? forwarded.removeProposal(serial, of: run) : substitute(for: serial, of: run)
    }

    @inline(never)
    private func substitute(for serial: UInt64, of run: MemberRun) -> Proposal? {
        guard run == forwarded.run else { return nil }
        let trace = state.tracesCommands ? forwarded.proposal(serial)?.trace : nil
        return Substitute<Output>(for: serial, of: run, in: forwarded, trace: trace)
    }

    // MARK: Corruption

    /// Reports corruption that a reader has found to the engine. The state machine keeps running (rule C18).
    func reportCorruption() {
        guard !state.isCorrupt, state.waitsFor != .restoration, stored?.corruption != nil else { return }
        state.isCorrupt = true
        report(.input(.corruptionFound(at: state.applied)))
    }

    func haltIfCorrupt() {
        guard state.condition == .working, let corruption = stored?.corruption else { return }
        halt(before: state.applied.next, "its state is corrupt: \(corruption)", cause: .corruption)
    }

    // MARK: A disk that is low on space, full or locked

    /// Tells the engine if the state has become low on space, or has recovered (rule D15).
    /// - Parameter mayRelease: Whether a state that is low is first asked to release space, which takes time.
    func measureDisk(mayRelease: Bool) {
        guard let stored, state.waitsFor != .restoration, state.condition != .failed else { return }
        let hadOutgrownDisk = stored.hasOutgrownDisk
        let hasChanged = stored.measureDisk(or: storage, options, mayRelease: mayRelease) { now }
        gauge.show(stored.space, reserve: options.diskReserve, after: state.applied)
        guard hasChanged || stored.hasOutgrownDisk != hadOutgrownDisk else { return }
        report(
            .condition { [isLow = stored.isLowOnSpace, hasOutgrown = stored.hasOutgrownDisk] in
                $0.fitness.isLowOnSpace = isLow
                $0.fitness.hasOutgrownDisk = hasOutgrown
            })
    }

    /// Proposes the state machine's command that frees space. If that fails, the next second brings another one.
    func freeSpace(in term: Term, _ propose: (Proposal) -> Void) {
        guard state.condition == .working, state.waitsFor != .restoration,
            let payload = stored?.commandToFreeSpace,
            let traits = try? release.traits(of: payload, atMost: options.maximumCommandBytes)
        else { return }
        propose(CallbackProposal<Output>(payload: payload, traits: traits, requiredTerm: term) { _ in })
    }

    /// Schedules a retry of the entries up to `index`. At first their callers and all other requests wait. Then the
    /// state machine counts as halted until an attempt succeeds, so that another node serves the clients.
    func postpone(_ stored: StoredState, through index: LogIndex, _ waiters: WaiterQueue, because cause: any Error) {
        let (delay, isOverdue) = stored.recordFailure(cause)
        reportApplied(through: min(state.applied, index))
        guard !isOverdue else {
            haltTemporarily(stored, before: state.applied.next, because: cause, for: delay)
            return fail(waiters, refusal)
        }
        state.waitsFor = .endOfPause
        state.held = [.apply(through: index, entries: [], waiters: waiters)]
        report(.retryApply(delay, "\(cause)"))
    }

    /// Halts the state machine, and has `resumeAfterHalt` called after `delay` nanoseconds.
    func haltTemporarily(_ stored: StoredState, before index: LogIndex, because cause: any Error, for delay: UInt64) {
        if stored.postpone(before: index) {
            let isFull = (cause as? StorageError)?.code == .full
            halt(
                before: index, "its state cannot be written: \(cause)", isTemporary: true,
                cause: isFull ? .diskFull : .other)
        }
        state.condition = .halted
        report(.retryApply(delay, "\(cause)"))
    }

    /// Returns the requests that a state machine retries after `haltTemporarily`.
    func resumeAfterHalt() -> [ApplyRequest] {
        guard state.condition == .halted, let retries = stored?.retries(through: state.orderedThrough) else {
            return []
        }
        state.condition = .working
        return retries
    }
}

/// A proposal that completes a forwarded call, if that call is still pending.
private final class Substitute<Output: Sendable>: TypedProposal<Output>, @unchecked Sendable {
    // Unchecked as its superclass is: its properties are immutable and Sendable.
    private let serial: UInt64
    private let run: MemberRun
    private let calls: ForwardedCalls

    init(for serial: UInt64, of run: MemberRun, in calls: ForwardedCalls, trace: TraceContext?) {
        self.serial = serial
        self.run = run
        self.calls = calls
        super.init(payload: [], trace: trace)
    }

    override func succeed(_ output: Output, at index: LogIndex) {
        (calls.removeProposal(serial, of: run) as? TypedProposal<Output>)?.succeed(output, at: index)
    }

    override func fail(_ error: RaftError) { calls.removeProposal(serial, of: run)?.fail(error) }
}

extension NodeFailure {
    static func notSynced(_ error: any Error) -> Self {
        Self("the state machine could not sync its state: \(error)", as: .nodeFenced)
    }
}
