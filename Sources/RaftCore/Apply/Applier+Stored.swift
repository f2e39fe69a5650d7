import DequeModule
import RaftMembership
import RaftTracing

/// The error for a batch that this node's disk cannot take now. It is undone, and tried again (rule C13).
struct PostponedBatch: Error {
    let cause: any Error
}

/// The reason why a batch ends after an entry. It is thrown, so that no other entry pays for a check.
enum EndOfBatch: Error {
    /// The entry asks for a digest, and a view can only be made of a commit (rule C16).
    case digest
    /// The entry decides how the next ones are applied (rule C17).
    case libraryChanged
}

// Applies entries to a state machine that keeps its state on disk: each batch in one transaction (rules C5, C13).
extension MachineApplier {
    /// Continues after the last commit of the state machine. Runs once, before the first request.
    func resume(from store: StateStore) {
        state.replicated = store.committed
        state.isUnconfirmed = store.isUnconfirmed
        gauge.show(state.sessions)
        if let obstacle = release.obstacle(to: state.version) { return halt(before: state.applied.next, obstacle) }
        if let obstacle = libraryObstacle { halt(before: state.applied.next, obstacle, cause: .library) }
    }

    /// Applies the entries of `batch` that the state lacks, and commits them. Only then do callers get their answers.
    ///
    /// After `TransactionLost`, `EndOfBatch` or the end of a turn it returns with a part of them. If it throws, the
    /// state is that of a commit, and `waiters` has all proposals that were not answered.
    /// - Parameter isRepeat: Whether these entries were applied and undone. They are then one batch again.
    func applyAndCommit(
        _ batch: EntryBatch, _ waiters: inout WaiterQueue, to store: StateStore, isRepeat: Bool = false
    ) throws {
        guard !batch.isEmpty, batch.lastIndex > state.applied else { return }
        var batch = batch.slice(from: max(batch.firstIndex, state.applied.next))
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
            guard !state.isWitness else { return }
            state.replicated.last.term = batch.term(at: batch.count - 1)
            try commit(to: store)
        } catch {
            let last = state.applied
            state.replicated = store.rollback()
            state.answers = []
            outputs.discard()
            gauge.show(state.sessions)
            waiters = before
            if error is TransactionLost {
                guard last >= batch.firstIndex else {
                    throw FailedCommand(reason: "the first command of a batch threw TransactionLost", proposal: nil)
                }
                return try applyAndCommit(batch.prefix(through: last), &waiters, to: store, isRepeat: true)
            }
            guard let failed = error as? FailedCommand else { throw error }
            // The failed command may have done half of its work. Those before it are applied again, without it.
            if last >= batch.firstIndex, last < batch.lastIndex {
                try applyAndCommit(batch.prefix(through: last), &waiters, to: store, isRepeat: true)
            }
            throw FailedCommand(reason: failed.reason, proposal: nil, cause: failed.cause)
        }
        state.failures = 0
        state.postponed = nil
        // Before the answers, so that the next command of a caller finds the result.
        if let next = state.nextMeasurement, now >= next { measureDisk(mayRelease: !state.isShort) }
        if end == .digest { beginDigest(at: state.replicated.last) }
        streams.stateReplaced()
        defer { sendAnswers() }
        guard end == .libraryChanged else { return }
        try finishLibraryChange(in: store)
        if let obstacle = libraryObstacle { throw FailedCommand(reason: obstacle, proposal: nil, cause: .library) }
    }

    private func commit(to store: StateStore) throws {
        do {
            try store.commit(&state.replicated)
        } catch let error where error.isTemporary {
            throw PostponedBatch(cause: error)
        } catch let error as StorageError {
            throw NodeFailure("the state machine could not commit entry \(state.applied): \(error)", as: .nodeFenced)
        } catch {
            throw FailedCommand(reason: "the state machine failed: \(error)", proposal: nil)
        }
    }

    /// Syncs the state, so that the log up to `index` is not needed any more (rule C14).
    /// - Returns: The reason why that was not possible; nil after a sync.
    func sync(through index: LogIndex) -> String? {
        guard let store, state.condition != .failed, state.applied >= index else {
            return "the state machine has not applied entry \(index)"
        }
        if state.isWitness { return nil }
        do {
            try store.sync()
            return nil
        } catch {
            let failure = NodeFailure.notSynced(error)
            if !error.isTemporary { stop(with: failure) }
            return failure.reason
        }
    }

    // MARK: Calls that wait for the commit

    func sendAnswers() {
        for answer in state.answers { answer() }
        state.answers.removeAll(keepingCapacity: true)
    }

    /// Ends a call with an output: now, or after the commit if the state is on disk.
    @inline(never)
    func succeedAfterCommit<Value>(_ proposal: TypedProposal<Value>, _ value: Value, at index: LogIndex) {
        afterCommit { proposal.succeed(value, at: index) }
    }

    func failAfterCommit(_ proposal: Proposal?, _ error: RaftError) {
        if let proposal { afterCommit { proposal.fail(error) } }
    }

    func afterCommit(_ answer: @escaping @Sendable () -> Void) {
        if store == nil { answer() } else { state.answers.append(answer) }
    }

    /// Returns the proposal of this node that waits for a forwarded command; nil if there is none.
    ///
    /// For a state on disk it returns a substitute, so that the call stays where it is if the batch is undone.
    func takeForwarded(_ serial: UInt64, of run: MemberRun) -> Proposal? {
        store == nil ? forwarded.take(serial, of: run) : substitute(for: serial, of: run)
    }

    @inline(never)
    private func substitute(for serial: UInt64, of run: MemberRun) -> Proposal? {
        guard run == forwarded.run else { return nil }
        return CallbackProposal<Output>(payload: []) { [forwarded] result in
            guard let proposal = forwarded.take(serial, of: run) else { return }
            switch result {
            case .success(let (output, index)): (proposal as? TypedProposal<Output>)?.succeed(output, at: index)
            case .failure(let error): proposal.fail(error)
            }
        }
    }

    /// Fails proposals whose entries the state machine has already applied, because their outputs are not known.
    func dropPassed(_ waiters: inout WaiterQueue) {
        guard let first = waiters.firstIndex, first <= state.applied else { return }
        for waiter in waiters.take(through: state.applied).all {
            tally.fail(
                waiter.proposal,
                RaftError(
                    .unknown, "the state machine had already applied entry \(waiter.id.index), and its output is lost"))
        }
    }

    // MARK: A disk that is short of room, full or locked

    /// Tells the engine if the state has become short of room, or has room again (rule D15).
    /// - Parameter mayRelease: Whether a state that is short is first asked to give space back, which takes time.
    func measureDisk(mayRelease: Bool) {
        guard let store, !state.isRestoring, !state.isWitness, state.condition != .failed else { return }
        func measure() -> Bool? {
            let space = store.measureDisk() ?? storage.place?.space()
            return space?.isShort(ofReserve: options.diskReserve, wasShort: state.isShort)
        }
        guard var isShort = measure() else { return }
        if isShort, mayRelease {
            store.releaseSpace()
            isShort = measure() ?? true
        }
        state.nextMeasurement = now + 5_000_000
        if isShort != state.isShort { report(.input(.stateRoomMeasured(isShort: isShort))) }
        state.isShort = isShort
    }

    /// Has the entries up to `index` applied again later. At first their callers and all other requests wait. After
    /// 150 ms the state machine counts as halted until an attempt succeeds, so that another node serves the clients.
    func postpone(through index: LogIndex, _ waiters: WaiterQueue, because cause: any Error) {
        let delay: UInt64 = min(10_000_000 << min(state.failures, 7), 1_000_000_000)
        state.failures += 1
        // The batch that was undone may still take all the room.
        if (cause as? StorageError)?.code == .full { store?.releaseSpace() }
        report(.input(.applied(through: min(state.applied, index))))
        guard state.failures <= 4 else {
            haltForNow(before: state.applied.next, because: cause, for: delay)
            return fail(waiters, refusal)
        }
        state.isPaused = true
        state.held = [.apply(through: index, entries: [], waiters: waiters)]
        report(.applyLater(delay, "\(cause)"))
    }

    /// Halts the state machine, and has `resumeAfterHalt` called after `delay` nanoseconds.
    func haltForNow(before index: LogIndex, because cause: any Error, for delay: UInt64) {
        if state.postponed != index {
            halt(before: index, "its state cannot be written: \(cause)", isTemporary: true)
        }
        state.condition = .halted
        state.postponed = index
        report(.applyLater(delay, "\(cause)"))
    }

    /// Returns the requests that a state machine repeats after `haltForNow`.
    func resumeAfterHalt() -> [ApplyRequest] {
        guard state.condition == .halted, state.postponed != nil else { return [] }
        state.condition = .working
        let entries = ApplyRequest.apply(through: state.orderedThrough, entries: [], waiters: WaiterQueue())
        return state.restoreRequest.map { [$0, entries] } ?? [entries]
    }

    // MARK: A state that was ahead of the log

    /// Confirms a state that was ahead of the log at the start, if the log has now reached its last entry (rule C15).
    /// - Parameter term: Returns the term of that entry in the log.
    /// - Throws: `NodeFailure` if the log has another entry there.
    func confirmState(reaching index: LogIndex, term: () throws -> Term) throws {
        guard state.isUnconfirmed, index >= state.applied, state.applied > .zero else { return }
        let found = LogID(term: try term(), index: state.applied)
        guard found == state.replicated.last else {
            throw NodeFailure(StorageError.otherLog(state.replicated.last, found: found).message, as: .nodeFenced)
        }
        state.isUnconfirmed = false
    }

    /// The error for reads of a state that may belong to another log.
    static var unconfirmedState: RaftError {
        RaftError(
            .unconfirmed,
            "the database of this node's state machine does not match its log yet: try again, or ask another node")
    }
}

extension NodeFailure {
    static func notSynced(_ error: any Error) -> Self {
        Self("the state machine could not sync its state: \(error)", as: .nodeFenced)
    }
}
