import DequeModule
import RaftMembership
import RaftTracing
import Synchronization

/// Applies committed entries to the state machine exactly once, in order (rule C4), and runs reads between entries. No
/// other code calls the state machine.
///
/// This file sequences the requests. The extensions apply commands and sessions, restore snapshots, and wrap the
/// batches of an on-disk state in transactions.
///
/// `Output` is a generic parameter of its own, so that its type is available directly. Looking it up at run time costs
/// more than applying a command.
final class Applier<Machine: StateMachine, Output>: AnyApplier where Machine.Output == Output {
    /// The transactions, retries and readers of an on-disk state; nil for an in-memory state, where each command takes
    /// effect at once and is never rolled back.
    let stored: StoredState?

    // The parts of `ApplierContext`, `ApplierCalls` and `ApplierGauges`, which describe them. Each is a field of its
    // own, so that using one of them never copies or retains the others.
    let serialQueue: any SerialQueue
    let isInline: Bool
    let storage: any LogStorage
    let options: EngineOptions
    let clock: @Sendable () -> UInt64
    let tick: (@Sendable () -> UInt64)?
    let tracer: RaftTracer
    let report: @Sendable (Mail) -> Void
    /// The source of the callers' threads; nil if the applier never borrows one.
    let mailbox: Mailbox?
    let alarms: (any TimedQueue)?
    private let gate: ReadGate?
    let forwarded: ForwardedCalls
    let streams: StreamHub
    private let wakeUps: WakeUps
    let digests: StateDigests?
    let gauge: AppliedGauge
    let liveness: LivenessCounters
    let tally: ProposalCounters
    let crashes: CrashCounter
    let refusals: RefusalHistory
    let replayCheck: ReplayCheck?

    /// The work before which the state machine halts, because earlier processes have crashed there; nil if there is
    /// none.
    let barrier: StateMachineWork?
    /// The versions of the state machine that this program knows.
    let release: StateMachineRelease
    let declaredErrors: DeclaredErrors
    let outputs = OutputFeed<Output>()
    let queue = WorkQueue<ApplyRequest>()
    let borrowerWait: BorrowerWait
    /// The verdict of `state.quickness`, for other threads.
    let isQuick = Atomic(false)
    /// The number of requests in `state.held`, for other threads.
    private let heldCount = Atomic<Int>(0)
    // Unchecked, because only `run` and `apply(_:_:)` use these two variables, and never at the same time. On the
    // driver's queue, the driver calls both, one after the other. Otherwise either `run` or `runOnLoan` is
    // scheduled when `queue.append` says so, and not again until it has found the queue empty, or has ended with a wait
    // for borrowers; a lock orders one run before the next.
    // Nothing that they call uses the applier again: reports and completed proposals post mail to the driver, which at
    // most queues another request.
    @exclusivity(unchecked) nonisolated(unsafe) var state: ApplierState
    /// The state machine. It is the last field, so that the offsets of the other fields do not depend on its type.
    @exclusivity(unchecked) nonisolated(unsafe) var machine: Machine

    /// - Parameters:
    ///   - stored: The state on disk; nil for a state machine in memory.
    ///   - applied: The last entry whose effects the state machine has.
    init(
        _ machine: Machine, stored: StoredState? = nil, applied: LogIndex = .zero, in context: ApplierContext,
        calls: ApplierCalls = ApplierCalls(), gauges: ApplierGauges = ApplierGauges()
    ) {
        self.stored = stored
        serialQueue = context.queue
        isInline = context.isInline
        storage = context.storage
        options = context.options
        clock = context.clock
        tick = context.tick
        tracer = context.tracer
        report = context.report
        mailbox = stored == nil && !context.isInline && context.mailbox?.loan != nil ? context.mailbox : nil
        alarms = context.alarms
        borrowerWait = BorrowerWait(clock: context.clock)
        gate = calls.gate
        forwarded = calls.forwarded
        streams = calls.streams
        wakeUps = calls.wakeUps
        digests = calls.digests
        gauge = gauges.applied
        liveness = gauges.liveness
        tally = gauges.tally
        crashes = gauges.crashes
        refusals = gauges.refusals
        replayCheck = context.replayCheck
        barrier = gauges.crashes.barrier
        release = StateMachineRelease(of: machine)
        declaredErrors = machine.declaredErrors
        state = ApplierState(applied: applied, context.options)
        self.machine = machine
        state.ownLibrary = release.library
        state.ownRun = context.ownRun
        state.guardedThrough = barrier?.index ?? .zero
        state.checkpoint = replayCheck?.removePending()
        if stored == nil { state.repeatsThrough = context.lastAtStart }
        handOutTracer()
    }

    // MARK: Requests

    var queuedCount: Int { queue.count + heldCount.load(ordering: .relaxed) }

    var pendingRequests: [ApplyRequest] { state.held + queue.items }

    var outputFeed: AnyObject { outputs }

    var hasOutputReaders: Bool { outputs.hasReaders }

    var appliedIndex: LogIndex { state.applied }

    /// Queues a request. The driver limits the queue: it accepts no proposals and no reads while too many requests
    /// wait, and passes no entries in memory to a state machine that is far behind.
    func submit(_ request: ApplyRequest) {
        if queue.append(request), !isInline {
            schedule(onLoan: suitsLoan(request))
        }
    }

    func submit(contentsOf requests: [ApplyRequest]) {
        if queue.append(contentsOf: requests) {
            schedule(onLoan: requests.allSatisfy(suitsLoan))
        }
    }

    func run() {
        while let requests = queue.drain(), !waitForBorrowers(before: requests) { process(requests) }
    }

    /// Handles the requests of one drain.
    func handleDrained(_ requests: [ApplyRequest]) {
        if !state.hasBegun {
            state.hasBegun = true
            if let stored { resume(from: stored) }
            refusals.forget(through: state.applied)
            showTimer()
        }
        let heldBefore = state.held.count
        if requests.count == 1 { handle(requests[0]) } else { handleAll(requests) }
        serveBorrowingReads()
        let held = state.held.count
        if held != heldBefore { heldCount.store(held, ordering: .relaxed) }
    }

    func apply(_ batch: EntryBatch, _ waiters: inout WaiterQueue) -> Bool {
        guard isInline, canApplyAtOnce(batch), queue.count == 0, beginWork() else {
            applyLater(batch, &waiters)
            return false
        }
        dropPassed(&waiters)
        do {
            try applyEntries(batch, &waiters)
            endBatch(batch)
            if state.applied == batch.lastIndex { return true }
            applyLater(batch.slice(from: state.applied.next), &waiters)
        } catch {
            state.orderedThrough = max(state.orderedThrough, batch.lastIndex)
            stopApplying(error)
            fail(waiters.remove(through: batch.lastIndex), refusal)
        }
        return false
    }

    private func applyLater(_ batch: EntryBatch, _ waiters: inout WaiterQueue) {
        submit(.apply(through: batch.lastIndex, entries: [batch], waiters: waiters.remove(through: batch.lastIndex)))
        if isInline { run() }
    }

    /// Returns whether `batch` can be applied immediately: it is next, and no other work blocks it.
    private func canApplyAtOnce(_ batch: EntryBatch) -> Bool {
        state.waitsFor == .nothing && state.condition == .working && state.hasBegun
            && batch.firstIndex == state.applied.next && state.checkpoint == nil && activeBorrowers() == nil
    }

    /// Handles requests in order. Reads in a row wake the thread of their callers once.
    private func handleAll(_ requests: [ApplyRequest]) {
        var next = 0
        while next < requests.count {
            let reads = requests[next...].prefix { $0.isRead }
            if reads.count > 1 {
                wakeUps.holding { for read in reads { handle(read) } }
            } else {
                handle(requests[next])
            }
            next += max(reads.count, 1)
        }
    }

    private func handle(_ request: ApplyRequest) {
        // The applier is alive even if other requests wait for a snapshot.
        if case .beat = request { return liveness.countStep() }
        if case .measure(let measurement) = request {
            let hasState = state.waitsFor != .restoration && !isUnconfirmed
            measurement.wasReached.store(true, ordering: .relaxed)
            guard hasState, state.condition == .working else { return measurement.end(with: []) }
            let keyBytes = state.sessions.keys.memory(at: measurement.logTime)
            return measurement.end(with: machine.metrics, keyBytes: keyBytes)
        }
        if case .freeSpace(let term, let propose) = request { return freeSpace(in: term, propose) }
        if case .measureDisk = request {
            reportCorruption()
            return measureDisk(mayRelease: true)
        }
        if case .goOn = request {
            state.held = resumeAfterHalt() + state.held
            return endPause()
        }
        guard state.waitsFor != .nothing else {
            carryOut(request)
            return
        }
        switch request {
        case .restore where state.waitsFor == .snapshot:
            // The snapshot contains the effects of these entries, and their outputs are unknown (rule W2).
            for held in state.held { if case .apply = held { drop(held) } }
            state.held.removeAll { if case .apply = $0 { true } else { false } }
            state.endWait(for: .snapshot)
            carryOut(request)
            // If a snapshot is being restored, the held requests wait for it (rule W1).
            if state.waitsFor != .restoration { handleHeld() }
        case .restored(let restoration, let release):
            state.endWait(for: .restoration)
            install(restoration)
            release(restoration)
            handleHeld()
        case .unreadable(let snapshot, let error):
            state.endWait(for: .restoration)
            let isTooNew = (error as? StorageError)?.code == .tooNew
            halt(before: snapshot.last.index, "\(error)", cause: isTooNew ? .release : .other)
            handleHeld()
        case .notStored(let snapshot, let cause):
            state.endWait(for: .restoration)
            if let stored { haltTemporarily(stored, before: snapshot.last.index, because: cause, for: 10_000_000_000) }
            handleHeld()
        case .replayChecked(let reason):
            finishReplayCheck(reasonToHalt: reason)
            handleHeld()
        case .finish:
            // The requests that wait only for a pause get one more time slice. The node does not need a snapshot any
            // more.
            if stored == nil, state.waitsFor == .endOfPause { endPause() }
            for request in state.held { drop(request) }
            state.held = []
            // A node that stops while it restores a snapshot has not crashed.
            crashes.end()
            carryOut(request)
        case .apply(let through, _, let waiters) where state.waitsFor != .endOfPause:
            // Merge this with the waiting request before it, if possible. The entries are read from storage later, so
            // that they do not fill the memory.
            if case .apply(_, _, var earlier)? = state.held.last {
                earlier.append(waiters)
                state.held[state.held.count - 1] = .apply(through: through, entries: [], waiters: earlier)
            } else {
                state.held.append(.apply(through: through, entries: [], waiters: waiters))
            }
        case .skips(let orders): state.held = obey(orders) + state.held
        default: state.held.append(request)
        }
    }

    private func handleHeld() {
        let held = state.held
        state.held = []
        for request in held { handle(request) }
    }

    private func drop(_ request: ApplyRequest) {
        switch request {
        case .apply(_, _, let waiters): fail(waiters, Self.ended)
        case .read(let read, _): read.fail(refusal)
        case .backupView(let backup): backup.completion(.failure(.shuttingDown))
        case .view, .sync, .restore, .restored, .unreadable, .notStored, .timer, .measure, .measureDisk, .freeSpace,
            .beat, .goOn, .haltForCorruption, .publishGap, .replayChecked, .skips, .finish:
            break
        }
    }

    private func carryOut(_ request: ApplyRequest) {
        switch request {
        case .apply(let through, let entries, let waiters):
            state.orderedThrough = max(state.orderedThrough, through)
            guard state.condition == .working else {
                fail(waiters, refusal)
                return searchForOwnLibrary()
            }
            apply(through: through, entries, waiters)
        case .read(let read, let proof):
            if isInline, !beginWork() { return pause(before: request) }
            defer { if isInline { state.budget.record(at: now) } }
            if read.isOfTask, stored == nil {
                state.borrowingReads.append((read, proof))
            } else {
                serve(read, proof)
            }
        case .view(let completion):
            completion(state.condition == .working ? Result { try view() } : .failure(refusal))
        case .backupView(let backup):
            let isReadable =
                state.condition == .working && !isUnconfirmed
                || backup.acceptsHalt && (isHaltedTemporarily || isHaltedCleanly)
            backup.end(in: state, isReadable: isReadable) { try machine.snapshot() }
        case .sync(let index, let completion): completion(sync(through: index))
        case .restore(let snapshot, let begin):
            // From here on, a state that a failed command has left no longer counts as halted.
            serveBorrowingReads()
            restore(snapshot, begin)
        case .restored(let restoration, let release): release(restoration)
        case .haltForCorruption:
            haltIfCorrupt()
            if state.condition == .working, isQuarantined {
                halt(before: state.applied.next, "its diverged state is being replaced", cause: .divergence)
            }
        case .skips(let orders): obey(orders).forEach(handle)
        case .publishGap: outputs.publishGap()
        case .timer(let time, let term, let propose):
            if let proposal = timerProposal(at: time, in: term) { propose(proposal) }
        case .unreadable, .notStored, .measure, .measureDisk, .freeSpace, .beat, .goOn, .replayChecked: break
        case .finish(let savesCheckpoint, let completion):
            serveBorrowingReads()
            if let stored {
                state.condition = .failed
                stored.close()
            }
            crashes.allowAnotherAttempt()
            crashes.abandonTrial()
            outputs.finish()
            guard savesCheckpoint else { return completion() }
            saveCheckpoint(then: completion)
        }
    }

    // MARK: Reads

    func serve(_ read: StateMachineRead, _ proof: ReadProof) {
        guard state.condition != .failed else { return read.fail(refusal) }
        guard !isQuarantined else { return read.fail(.quarantined) }
        guard !isUnconfirmed || state.condition == .halted else { return read.fail(Self.unconfirmedState) }
        // By now the driver knows of the halt. Its error names the leader.
        let isExempt = read.acceptsHalt && isHaltedTemporarily
        guard isExempt || state.condition != .halted else { return report(.readReturned(read)) }
        // Take the state first, and then check the clock again (rule R4).
        let seen = machine
        switch gate?.verdict(on: proof) ?? .holds {
        case .holds: if let stored { stored.run(read, on: seen, proof) } else { read.end(withOwn: seen, proof) }
        case .needsQuorum: report(.readReturned(read))
        case .tooStale(let age): read.fail(.tooStale(age: age))
        }
    }

    /// Whether the state was found wrong. Entries are still applied, but nobody sees the results (rule H4).
    var isQuarantined: Bool { gate?.isQuarantined ?? false }

    /// Whether an on-disk state is not yet known to belong to this node's log (rule C15).
    private var isUnconfirmed: Bool { stored?.isUnconfirmed ?? false }

    /// The error for reads of a state that may belong to another log.
    private static var unconfirmedState: RaftError {
        RaftError(
            .unconfirmed,
            "the database of this node's state machine does not match its log yet: retry, or ask another node")
    }

    /// Returns a view of the current state; nil if the state machine does not support snapshots.
    private func view() throws -> StateView? {
        guard state.checkpoint == nil else { throw RaftError(.snapshotFailed, "the replay is not verified yet") }
        return try machine.snapshot().map { StateView(machine: $0, sessions: state.sessions, applied: state.applied) }
    }

    // MARK: Halts and failures

    /// Whether the state machine waits for its disk or its library, and still has the state of its last commit (rules
    /// C13, C17).
    private var isHaltedTemporarily: Bool {
        state.condition == .halted && (stored?.isPostponed == true || state.librarySearch != nil) && !isUnconfirmed
            && !state.isCorrupt
    }

    /// Whether the state machine has halted at an entry, and has a trustworthy state from before it (rule C11).
    private var isHaltedCleanly: Bool {
        state.condition == .halted && state.cleanHalt != nil && !isUnconfirmed && !state.isCorrupt
            && state.checkpoint == nil
    }

    /// Stops the node, because the state machine cannot be used any more.
    func stop(with failure: NodeFailure) {
        state.condition = .failed
        report(.failure(failure))
    }

    /// Stops applying before the next entry. If the state machine cannot apply it, the state machine halts (rule C11).
    /// Any other error comes from a disk. The node then stops.
    func stopApplying(_ error: any Error) {
        guard let failed = error as? FailedCommand else {
            let reason = "storage failed: entries from \(state.applied.next) on could not be read: \(error)"
            let cause = (error as? StorageError)?.code
            return stop(with: error as? NodeFailure ?? NodeFailure(reason, as: .storageFailed, cause: cause))
        }
        reportApplied(through: state.applied)
        let isCorruption = failed.cause != .library && stored?.corruption != nil
        let cause = isCorruption ? .corruption : failed.cause
        halt(before: state.applied.next, failed.reason, cause: cause)
        crashes.recordApplied(through: state.applied)
        // Only a transaction undoes the work that a command has done before its error.
        if cause.isAtEntry, stored != nil || !failed.hasBegun {
            state.cleanHalt = cause
        }
        if let proposal = failed.proposal {
            let message = "\(failed.reason), at entry \(state.applied.next): other nodes may apply the command"
            tally.fail(proposal, RaftError(.unknown, message))
        }
    }

    func halt(
        before index: LogIndex, _ reason: String, isTemporary: Bool = false, cause: RaftStatus.Halt.Cause = .other
    ) {
        state.condition = .halted
        state.cleanHalt = nil
        if cause == .corruption { state.isCorrupt = true }
        if !isTemporary { stored?.cancelRetries() }
        let halt = RaftStatus.Halt(index: index, reason: reason, isTemporary: isTemporary, cause: cause)
        report(.input(.machineHalted(halt)))
        // Readers of outputs then read the state again, and learn of the halt from the error.
        outputs.publishGap()
        state.librarySearch = cause == .library ? LibrarySearch(from: index, state.sessions.library) : nil
        searchForOwnLibrary()
    }

    func fail(_ waiters: WaiterQueue, _ error: RaftError) {
        for waiter in waiters.all { tally.fail(waiter.proposal, error) }
    }

    private static var ended: RaftError {
        RaftError(.unknown, "the node stopped before the state machine applied the command")
    }

    /// The error for requests that a state machine does not carry out because it has halted or failed.
    var refusal: RaftError {
        state.condition == .halted
            ? RaftError(.unknown, "the state machine of this node has halted: other nodes may apply the command")
            : RaftError(.failed, "this node stopped after an error, and applies no more entries")
    }

    // MARK: Entries

    private func apply(through index: LogIndex, _ entries: [EntryBatch], _ waiters: WaiterQueue) {
        var waiters = waiters
        if isQuarantined {
            fail(waiters.remove(through: index), .outputQuarantined)
        }
        var cached = entries[...]
        if isInline || state.isOnLoan { state.budget.begin(at: now) } else { state.budget.renew(at: now) }
        dropPassed(&waiters)
        do {
            try confirmState(reaching: index) {
                try storage.entries(in: state.applied..<state.applied.next, maxBytes: 1).term(at: 0)
            }
            while state.applied < index {
                if state.budget.isExhausted {
                    reportApplied(through: state.applied)
                    if isInline {
                        return pause(before: .apply(through: index, entries: Array(cached), waiters: waiters))
                    }
                    if state.isOnLoan {
                        return endLoan(before: .apply(through: index, entries: Array(cached), waiters: waiters))
                    }
                    state.budget.renew(at: now)
                }
                let batch: EntryBatch
                if let next = cached.first {
                    batch = next
                    cached.removeFirst()
                } else {
                    batch = try storage.entries(in: state.applied.next..<index.next, maxBytes: 1 << 20)
                }
                if let stored {
                    do { try applyAndCommit(batch, &waiters, to: stored) } catch let error as PostponedBatch {
                        return postpone(stored, through: index, waiters, because: error.cause)
                    }
                } else {
                    try applyEntries(state.checkpoint.map { batch.prefix(through: $0.index) } ?? batch, &waiters)
                }
                if !batch.isEmpty, state.applied < batch.lastIndex {
                    cached.insert(batch.slice(from: state.applied.next), at: cached.startIndex)
                }
                endBatch(batch)
                if let checkpoint = state.checkpoint, checkpoint.index == state.applied {
                    return verifyReplay(with: checkpoint, before: .apply(through: index, entries: [], waiters: waiters))
                }
            }
            reportApplied(through: index)
        } catch let error as StorageError where error.code == .missing {
            state.waitsFor = .snapshot
            state.held = [.apply(through: index, entries: [], waiters: waiters)]
            report(.entryMissing(state.applied.next))
        } catch {
            stopApplying(error)
            fail(waiters, refusal)
        }
    }

    /// Fails proposals whose entries the state machine has already applied, because their outputs are not known.
    private func dropPassed(_ waiters: inout WaiterQueue) {
        guard let first = waiters.firstIndex, first <= state.applied else { return }
        for waiter in waiters.remove(through: state.applied).all {
            tally.fail(
                waiter.proposal,
                RaftError(
                    .unknown, "the state machine had already applied entry \(waiter.id.index), and its output is lost"))
        }
    }

    /// Shows the outputs of the applied entries and the next timer, and serves the streams.
    /// - Parameter batch: The entries; nil after a snapshot. Pulses change nothing, so they wake no stream (rule H5).
    func endBatch(_ batch: EntryBatch?) {
        crashes.recordApplied(through: state.applied)
        if state.collectsOutputs { outputs.publish() }
        showTimer()
        guard streams.isActive, batch?.hasOnlyPulses != true, !isQuarantined else { return }
        if let stored { stored.batchApplied(to: machine, streams) } else { streams.batchApplied(to: machine) }
        state.budget.record(at: now)
    }

    private func showTimer() {
        // Its command would be refused during a switch of the library.
        // The accessor `state.sessions` would allocate here, for each batch.
        let isSwitching = state.replicated.sessions.library?.next != nil
        gauge.show(deadline: isSwitching ? nil : machine._nextDeadline?.nanosecondsRoundedUp)
    }

    // MARK: Pauses on the driver's queue

    @inline(__always)
    var now: Instant { Instant(nanoseconds: clock()) }

    /// Begins to count the time of a request, and returns whether there is time for it.
    private func beginWork() -> Bool {
        state.budget.begin(at: now)
        return !state.budget.isExhausted
    }

    /// Pauses before `rest`, so that the driver's queue can do other work. Otherwise many commands or reads in a row
    /// could cause an election (rule P6).
    private func pause(before rest: ApplyRequest) {
        state.waitsFor = .endOfPause
        state.held = [rest]
        afterHalfPause { [self] in
            afterHalfPause { [self] in
                submit(.goOn)
                run()
            }
        }
    }

    private func afterHalfPause(_ work: @escaping @Sendable () -> Void) {
        guard let timed = serialQueue as? any TimedQueue else { return serialQueue.schedule(ClosureJob(work)) }
        timed.schedule(ClosureJob(work), at: now + TimeBudget.halfPause)
    }

    private func endPause() {
        state.endWait(for: .endOfPause)
        state.budget.renew(at: now)
        handleHeld()
    }
}
