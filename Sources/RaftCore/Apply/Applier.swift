import DequeModule
import RaftMembership
import RaftTracing
import Synchronization

/// A request from the driver to the applier. Requests run in order.
enum ApplyRequest: Sendable {
    /// Apply the entries up to `through`. If `entries` is empty, they are read from storage.
    case apply(through: LogIndex, entries: [EntryBatch], waiters: WaiterQueue)
    /// Read the current state of the state machine. The proof is checked again when the read runs (rule R4).
    case read(MachineRead, ReadProof)
    /// Pass a view of the current state to the closure; nil if the state machine does not support snapshots.
    case view(@Sendable (Result<StateView?, any Error>) -> Void)
    /// End the call with a view of a state on disk, for a backup.
    indirect case copy(CopyRequest)
    /// Sync a state on disk, which must have this entry. The closure gets the reason for a failure, or nil.
    case sync(through: LogIndex, @Sendable (String?) -> Void)
    /// Restore a snapshot into a copy of the state machine, on another queue. Later requests wait for it.
    case restore(Snapshot, @Sendable (Restoration) -> Void)
    /// Replace the state machine with the restored copy. The closure gets the old state machine and releases it.
    case restored(Restoration, @Sendable (Restoration) -> Void)
    /// Halt before this snapshot, because the state machine could not read it, for this reason.
    case unreadable(Snapshot, String)
    /// Restore this snapshot again later, because a state on disk could not be written now.
    case notStored(Snapshot, any Error)
    /// Pass the command of the state machine's timer to the closure, if it is due at this time of the log.
    case timer(at: UInt64, Term, @Sendable (Proposal) -> Void)
    /// End the call with the metrics of the state machine. Does not wait for a snapshot.
    case measure(MetricsRequest)
    /// Find out whether a state on disk is short of room. Does not wait for a snapshot.
    case measureDisk
    /// Report that the applier is alive.
    case beat
    /// Continue after a pause: for other work on the driver's queue, or for a disk that was full.
    case goOn
    /// Call the closure after all other requests. This is the last request.
    case finish(@Sendable () -> Void)
}

/// The interface between driver and applier, independent of the state machine's type.
protocol Applier: Job {
    /// The number of waiting requests. The driver limits it.
    var queuedCount: Int { get }
    /// The `OutputFeed` with the outputs of the state machine.
    var outputFeed: AnyObject { get }
    /// Queues a request. If the applier runs on the driver's queue, the caller must then call `run`.
    func submit(_ order: ApplyRequest)
    /// Applies `batch` at once if the state machine is on the driver's queue and no other request waits. Otherwise
    /// queues it as `submit` does. Removes the waiters of this batch from `waiters`, and completes them.
    /// - Returns: true if the whole batch was applied; no report follows. False if a report will give the outcome.
    func apply(_ batch: EntryBatch, _ waiters: inout WaiterQueue) -> Bool
}

/// The complete state at one log position: the state machine's state and the client sessions.
package struct StateView: Sendable {
    package let machine: any SnapshotView
    package let sessions: SessionTable
    /// The index of the last entry whose effects the state contains.
    let applied: LogIndex
}

/// The state of an applier, without its state machine.
///
/// The type is not generic, so that the offsets of its fields are known at compile time. Looking them up at run time
/// would cost more than applying a command.
struct ApplierState {
    /// The applied entry, the cluster, the version and the client sessions. Only log entries change them. The term of
    /// the entry is kept only for a state on disk.
    var replicated = FrameworkState()
    /// Whether the first request has arrived.
    var hasBegun = false
    /// Whether the state was found on disk, and is not yet known to belong to this node's log (rule C15).
    var isUnconfirmed = false
    /// Whether this node is a witness. A witness gets entries without bodies, and applies none of them (rule X2).
    var isWitness = false
    var condition = Condition.working
    var isRestoring = false
    /// Whether the next entry was compacted. Requests then wait until a snapshot that contains it is installed.
    var isAwaitingState = false
    /// Whether the applier has paused for other work on the driver's queue. Requests then wait for `goOn`.
    var isPaused = false
    /// The time until the applier ends its batch. On the driver's queue it then pauses (rule P6).
    var budget: TimeBudget
    /// Requests that wait because the applier restores a snapshot, needs one, or has paused.
    var held: [ApplyRequest] = []
    /// The last class of proposals that accepted outputs of this state machine.
    var proposalClass: ObjectIdentifier?

    /// Whether the outputs of the present batch have readers.
    var collectsOutputs = false

    // For a state on disk.
    /// The ends of calls, which wait for the commit of the present batch.
    var answers: [@Sendable () -> Void] = []
    /// The number of attempts in a row that found the disk full or the database locked.
    var failures = 0
    /// The entry before which the state machine has halted for that reason; nil after a success.
    var postponed: LogIndex?
    /// The last entry that was ordered to be applied, and a snapshot that is not installed yet. They are tried again.
    var orderedThrough = LogIndex.zero
    var restoreRequest: ApplyRequest?
    /// Whether the disk was short of room at its last measurement (rule D15).
    var isShort = false
    /// The time from which on a commit is followed by a measurement; nil if the disk cannot be measured.
    var nextMeasurement: Instant?
    /// The library that must be the cluster's (rule C17); nil if any entry may be applied.
    var ownLibrary: String?
    /// The search for a way to go on; nil unless the state machine has halted for its library.
    var librarySearch: LibrarySearch?

    /// The condition of the state machine.
    enum Condition {
        case working
        /// The state machine cannot apply the next entry. It applies nothing and answers nothing until it is restored
        /// from a snapshot that contains the entry (rule C11).
        case halted
        /// The state machine cannot be used any more, and the node stops.
        case failed
    }

    init(applied: LogIndex, _ options: EngineOptions) {
        budget = TimeBudget(options.longestTurn)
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

    /// Whether the state machine waits for its disk or its library, and still has the state of its last commit (rules
    /// C13, C17).
    var isHaltedForNow: Bool { condition == .halted && (postponed != nil || librarySearch != nil) && !isUnconfirmed }

    /// Whether new requests must wait.
    var isWaiting: Bool { isRestoring || isAwaitingState || isPaused }
}

/// The only code that uses the state machine. It applies committed entries exactly once, in order (rule C4), and runs
/// reads between two entries.
///
/// `Output` is a generic parameter of its own, so that its type is available directly. Looking it up at run time costs
/// more than applying a command.
final class MachineApplier<Machine: StateMachine, Output>: Applier where Machine.Output == Output {
    let isInline: Bool
    private let serialQueue: any SerialQueue
    let storage: any LogStorage
    private let group: GroupID
    let options: EngineOptions
    private let gate: ReadGate?
    let gauge: AppliedGauge
    let pulse: LivenessCounters
    let tally: ProposalTally
    /// The calls whose commands this node has forwarded.
    let forwarded: ForwardedCalls
    /// Records the state machine's work, so that the next start knows where this process has crashed (rule C12).
    let crashes: CrashCounter
    let streams: StreamHub
    /// The work before which the state machine halts, because earlier processes have crashed there; nil if there is
    /// none.
    let barrier: MachineWork?
    /// The state on disk, and the threads that read it; nil for a state machine in memory.
    let store: StateStore?
    private let readers: ReaderPool?
    /// Computes the digests that entries ask for; nil where no client can ask for them.
    let digests: StateDigests?
    let refusals: RefusalHistory
    /// The versions of the state machine that this program knows.
    let release: MachineRelease
    /// This node's clock. The results of commands must not depend on it, except in tests that break this rule on
    /// purpose.
    let clock: @Sendable () -> UInt64
    let tracer: RaftTracer
    let report: @Sendable (Mail) -> Void
    let outputs = OutputFeed<Output>()
    private let queue = WorkQueue<ApplyRequest>()
    /// The number of requests in `state.held`, for other threads.
    private let heldCount = Atomic<Int>(0)
    // Unchecked, because only `run` and `apply(_:_:)` use these two variables, and never at the same time. On the
    // driver's queue, the driver calls both, one after the other. On a queue of its own, `run` is scheduled when
    // `queue.append` says so, and not again until it has found the queue empty; the queue's lock orders one run before
    // the next. Nothing that they call uses the applier again: reports and completed proposals post mail to the driver,
    // which at most queues another request.
    @exclusivity(unchecked) nonisolated(unsafe) var state: ApplierState
    /// The state machine. It is the last field, so that the offsets of the other fields do not depend on its type.
    @exclusivity(unchecked) nonisolated(unsafe) var machine: Machine

    init(
        machine: Machine, applied: LogIndex, serialQueue: any SerialQueue, isInline: Bool, storage: any LogStorage,
        group: GroupID,
        options: EngineOptions = EngineOptions(), gate: ReadGate? = nil,
        gauge: AppliedGauge = AppliedGauge(), pulse: LivenessCounters = LivenessCounters(),
        tally: ProposalTally = ProposalTally(), forwarded: ForwardedCalls = ForwardedCalls(),
        crashes: CrashCounter = CrashCounter(), streams: StreamHub = StreamHub { _ in }, store: StateStore? = nil,
        readers: ReaderPool? = nil, digests: StateDigests? = nil, refusals: RefusalHistory = RefusalHistory(),
        clock: @escaping @Sendable () -> UInt64 = { 0 }, tracer: RaftTracer = .silent,
        report: @escaping @Sendable (Mail) -> Void
    ) {
        state = ApplierState(applied: applied, options)
        self.machine = machine
        self.serialQueue = serialQueue
        self.isInline = isInline
        self.storage = storage
        self.group = group
        self.options = options
        self.gate = gate
        self.gauge = gauge
        self.pulse = pulse
        self.tally = tally
        self.forwarded = forwarded
        self.crashes = crashes
        self.streams = streams
        barrier = crashes.barrier
        self.store = store
        self.readers = readers
        self.digests = digests
        self.refusals = refusals
        release = MachineRelease(of: machine)
        self.clock = clock
        self.tracer = tracer
        self.report = report
        if store != nil { state.ownLibrary = release.library }
    }

    var queuedCount: Int { queue.count + heldCount.load(ordering: .relaxed) }

    var outputFeed: AnyObject { outputs }

    /// Queues a request. The driver limits the queue: it accepts no proposals and no reads while too many requests
    /// wait, and passes no entries in memory to a state machine that is far behind.
    func submit(_ order: ApplyRequest) {
        let mustSchedule = queue.append(order)
        if mustSchedule, !isInline { serialQueue.schedule(self) }
    }

    func run() {
        while let orders = queue.drain() {
            if !state.hasBegun {
                state.hasBegun = true
                if let store { resume(from: store) }
                refusals.forget(through: state.applied)
                if release.usesTime { showTimer() }
            }
            let heldBefore = state.held.count
            for order in orders { handle(order) }
            let held = state.held.count
            if held != heldBefore { heldCount.store(held, ordering: .relaxed) }
        }
    }

    func apply(_ batch: EntryBatch, _ waiters: inout WaiterQueue) -> Bool {
        guard isInline, canApplyAtOnce(batch), queue.count == 0, beginWork() else {
            applyLater(batch, &waiters)
            return false
        }
        dropPassed(&waiters)
        do {
            try applyEntries(batch, &waiters)
            endBatch()
            if state.applied == batch.lastIndex { return true }
            applyLater(batch.slice(from: state.applied.next), &waiters)
        } catch {
            stopApplying(error)
            fail(waiters.take(through: batch.lastIndex), refusal)
        }
        return false
    }

    private func applyLater(_ batch: EntryBatch, _ waiters: inout WaiterQueue) {
        submit(.apply(through: batch.lastIndex, entries: [batch], waiters: waiters.take(through: batch.lastIndex)))
        if isInline { run() }
    }

    /// Returns whether `batch` can be applied immediately: it is next, and no other work blocks it.
    private func canApplyAtOnce(_ batch: EntryBatch) -> Bool {
        !state.isWaiting && state.condition == .working && !state.isWitness && state.hasBegun
            && batch.firstIndex == state.applied.next
    }

    private func handle(_ order: ApplyRequest) {
        // The applier is alive even if other requests wait for a snapshot.
        if case .beat = order { return pulse.stepped() }
        if case .measure(let request) = order {
            let hasState = !state.isRestoring && !state.isUnconfirmed && !state.isWitness
            request.wasReached.store(true, ordering: .relaxed)
            return request.end(with: hasState && state.condition == .working ? machine.metrics : [])
        }
        if case .measureDisk = order { return measureDisk(mayRelease: true) }
        if case .goOn = order {
            state.held = resumeAfterHalt() + state.held
            return endPause()
        }
        guard state.isWaiting else {
            carryOut(order)
            return
        }
        switch order {
        case .restore where state.isAwaitingState:
            // The snapshot contains the effects of these entries, and their outputs are unknown (rule W2).
            for held in state.held { if case .apply = held { drop(held) } }
            state.held.removeAll { if case .apply = $0 { true } else { false } }
            state.isAwaitingState = false
            carryOut(order)
            // If a copy is being restored, the held requests wait for it. A witness has no state to restore (rule W1).
            if !state.isRestoring { handleHeld() }
        case .restored(let restoration, let release):
            install(restoration)
            release(restoration)
            handleHeld()
        case .unreadable(let snapshot, let reason):
            state.isRestoring = false
            halt(before: snapshot.last.index, reason)
            handleHeld()
        case .notStored(let snapshot, let cause):
            state.isRestoring = false
            haltForNow(before: snapshot.last.index, because: cause, for: 10_000_000_000)
            handleHeld()
        case .finish:
            // The requests that wait only for a pause get one more turn. The node does not need a snapshot any more.
            if isInline, state.isPaused { endPause() }
            for order in state.held { drop(order) }
            state.held = []
            // A node that stops while it restores a snapshot has not crashed.
            crashes.end()
            carryOut(order)
        case .apply(let through, _, let waiters) where !state.isPaused:
            // Merge this with the waiting request before it, if possible. The entries are read from storage later, so
            // that they do not fill the memory.
            if case .apply(_, _, var earlier)? = state.held.last {
                earlier.append(waiters)
                state.held[state.held.count - 1] = .apply(through: through, entries: [], waiters: earlier)
            } else {
                state.held.append(.apply(through: through, entries: [], waiters: waiters))
            }
        default: state.held.append(order)
        }
    }

    private func handleHeld() {
        let held = state.held
        state.held = []
        for order in held { handle(order) }
    }

    private func install(_ restoration: Restoration) {
        state.isRestoring = false
        state.isUnconfirmed = false
        state.restoreRequest = nil
        state.postponed = nil
        state.failures = 0
        (restoration as? MachineRestoration<Machine>)?.exchange(with: &machine)
        streams.stateReplaced()
        state.replicated = store?.committed ?? FrameworkState(at: restoration.snapshot, restoration.sessions)
        refusals.forget(through: state.applied)
        do { try store?.syncIfThereIsRoom() } catch { return stop(with: .notSynced(error)) }
        gauge.show(state.sessions)
        // The snapshot may contain commands that this node has forwarded (rule W7).
        if let run = forwarded.run {
            for result in state.sessions.members.results(of: run) {
                if let proposal = forwarded.take(result.serial, of: run) { answer(proposal, result) }
            }
            sendAnswers()
        }
        outputs.publishGap()
        endBatch()
        showLibrary()
        report(.input(.applied(through: state.applied)))
        if let obstacle = libraryObstacle { return halt(before: state.applied.next, obstacle, cause: .library) }
        // After a copy from within the log, the entries that were ordered during the halt are still due (rule C17).
        if state.ownLibrary != nil, state.orderedThrough > state.applied {
            state.held.insert(.apply(through: state.orderedThrough, entries: [], waiters: WaiterQueue()), at: 0)
        }
    }

    /// Shows the outputs of the applied entries, and the next timer.
    private func endBatch() {
        if state.collectsOutputs { outputs.publish() }
        if release.usesTime { showTimer() }
    }

    /// Not inlined, because its callers would look up the timer's type also for a state machine without one.
    @inline(never)
    private func showTimer() {
        // Its command would be refused during a switch of the library.
        // The accessor `state.sessions` would allocate here, for each batch.
        let isSwitching = state.replicated.sessions.library?.next != nil
        gauge.show(deadline: isSwitching ? nil : machine.nextTimer?.nanoseconds)
    }

    private func drop(_ order: ApplyRequest) {
        switch order {
        case .apply(_, _, let waiters): fail(waiters, Self.ended)
        case .read(let read, _): read.fail(refusal)
        case .copy(let request): request.completion(.failure(.shuttingDown))
        case .view, .sync, .restore, .restored, .unreadable, .notStored, .timer, .measure, .measureDisk, .beat, .goOn,
            .finish:
            break
        }
    }

    private func carryOut(_ order: ApplyRequest) {
        switch order {
        case .apply(let through, let entries, let waiters):
            state.orderedThrough = max(state.orderedThrough, through)
            guard state.condition == .working else {
                fail(waiters, refusal)
                return searchForOwnLibrary(in: storage, of: group)
            }
            apply(through: through, entries, waiters)
        case .read(let read, let proof):
            if isInline, !beginWork() { return pause(before: order) }
            defer { if isInline { state.budget.record(at: now) } }
            guard state.condition != .failed else {
                read.fail(refusal)
                return
            }
            guard !state.isUnconfirmed || state.condition == .halted else { return read.fail(Self.unconfirmedState) }
            // By now the driver knows of the halt. Its error names the leader.
            let isExempt = read.acceptsHalt && state.isHaltedForNow
            guard isExempt || state.condition != .halted else { return report(.unproven(read)) }
            // Take the state first, and then check the clock again (rule R4).
            let seen = machine
            switch gate?.verdict(on: proof) ?? .holds {
            case .holds where readers != nil: readOnDisk(read, from: seen, proof)
            // Safe: `Raft` makes only reads of its own state machine. A checked cast would look up the type at run
            // time.
            case .holds: unsafeDowncast(read, to: TypedRead<Machine>.self).end(with: seen, proof)
            case .needsQuorum: report(.unproven(read))
            case .tooStale(let age): read.fail(.tooStale(age: age))
            }
        case .view(let completion):
            completion(
                state.condition != .working
                    ? .failure(refusal)
                    : Result {
                        try machine.snapshot().map {
                            StateView(
                                machine: $0, sessions: state.sessions, applied: state.applied)
                        }
                    })
        case .copy(let request): request.end(in: state) { try machine.snapshot() }
        case .sync(let index, let completion): completion(sync(through: index))
        case .restore(let snapshot, let begin):
            guard state.condition != .failed else { return }
            guard snapshot.last.index > state.applied else {
                // A state on disk already has this position, or a later one (rules C5, S2).
                guard store != nil else { return }
                do { try confirmState(reaching: snapshot.last.index) { snapshot.last.term } } catch {
                    return stopApplying(error)
                }
                return report(.input(.applied(through: snapshot.last.index)))
            }
            let work = MachineWork.restoring(snapshot.last.index)
            guard work != barrier else { return halt(before: work.index, work.reasonToHalt) }
            // The snapshot contains the entry before which the state machine has halted. Later requests wait for it.
            state.condition = .working
            state.librarySearch = nil
            guard !snapshot.isWithoutBody else {
                state.isWitness = true
                state.applied = snapshot.last.index
                refusals.forget(through: state.applied)
                report(.input(.applied(through: state.applied)))
                return
            }
            do {
                try useVersion(of: snapshot.configuration.membership)
            } catch {
                return halt(before: work.index, error.reason)
            }
            state.isRestoring = true
            guard let store else { return begin(MachineRestoration(snapshot, machine, crashes: crashes)) }
            state.restoreRequest = order
            begin(StoreRestoration(snapshot, store, crashes: crashes))
        case .restored(let restoration, let release): release(restoration)
        case .timer(let time, let term, let propose):
            if let proposal = timerProposal(at: time, in: term) { propose(proposal) }
        case .unreadable, .notStored, .measure, .measureDisk, .beat, .goOn: break
        case .finish(let completion):
            if let store {
                state.condition = .failed
                store.close()
            }
            crashes.allowAnotherAttempt()
            outputs.finish()
            completion()
        }
    }

    /// Runs a read on a reader's thread. It may see a later commit, which is at least as fresh (rule C13).
    @inline(never)
    private func readOnDisk(_ read: MachineRead, from machine: Machine, _ proof: ReadProof) {
        let isAdmitted = readers?.run(for: read.client) { (read as? TypedRead<Machine>)?.end(with: machine, proof) }
        if isAdmitted != true { read.fail(.tooManyCalls) }
    }

    /// Stops the node, because the state machine cannot be used any more.
    func stop(with failure: NodeFailure) {
        state.condition = .failed
        report(.failure(failure))
    }

    /// Stops applying before the next entry. If the state machine cannot apply it, the state machine halts (rule C11).
    /// Any other error comes from a disk. The node then stops.
    private func stopApplying(_ error: any Error) {
        guard let failed = error as? FailedCommand else {
            let reason = "storage failed: entries from \(state.applied.next) on could not be read: \(error)"
            return stop(with: error as? NodeFailure ?? NodeFailure(reason, as: .storageFailed))
        }
        report(.input(.applied(through: state.applied)))
        halt(before: state.applied.next, failed.reason, cause: failed.cause)
        if let proposal = failed.proposal {
            let message = "\(failed.reason), at entry \(state.applied.next): other nodes may apply the command"
            tally.fail(proposal, RaftError(.unknown, message))
        }
    }

    func halt(
        before index: LogIndex, _ reason: String, isTemporary: Bool = false, cause: RaftStatus.Halt.Cause = .other
    ) {
        state.condition = .halted
        state.postponed = nil
        if !isTemporary { state.restoreRequest = nil }
        let halt = RaftStatus.Halt(index: index, reason: reason, isTemporary: isTemporary, cause: cause)
        report(.input(.machineHalted(halt)))
        // Readers of outputs then read the state again, and learn of the halt from the error.
        outputs.publishGap()
        state.librarySearch = cause == .library ? LibrarySearch(from: index, state.sessions.library) : nil
        searchForOwnLibrary(in: storage, of: group)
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

    private func apply(through index: LogIndex, _ entries: [EntryBatch], _ waiters: WaiterQueue) {
        var waiters = waiters
        var cached = entries[...]
        if isInline { state.budget.begin(at: now) } else { state.budget.renew(at: now) }
        dropPassed(&waiters)
        do {
            try confirmState(reaching: index) {
                try storage.entries(of: group, in: state.applied..<state.applied.next, maxBytes: 1).term(at: 0)
            }
            while state.applied < index {
                if state.budget.isUsedUp {
                    report(.input(.applied(through: state.applied)))
                    if isInline {
                        return pause(before: .apply(through: index, entries: Array(cached), waiters: waiters))
                    }
                    state.budget.renew(at: now)
                }
                let batch: EntryBatch
                if let next = cached.first {
                    batch = next
                    cached.removeFirst()
                } else {
                    batch = try storage.entries(
                        of: group, in: state.applied.next..<index.next, maxBytes: 1 << 20)
                }
                if let store {
                    try applyAndCommit(batch, &waiters, to: store)
                } else {
                    try applyEntries(batch, &waiters)
                }
                if !batch.isEmpty, state.applied < batch.lastIndex {
                    cached.insert(batch.slice(from: state.applied.next), at: cached.startIndex)
                }
                endBatch()
            }
            report(.input(.applied(through: index)))
        } catch let error as PostponedBatch {
            postpone(through: index, waiters, because: error.cause)
        } catch let error as StorageError where error.code == .missing {
            state.isAwaitingState = true
            state.held = [.apply(through: index, entries: [], waiters: waiters)]
            report(.entryMissing(state.applied.next))
        } catch {
            stopApplying(error)
            fail(waiters, refusal)
        }
    }

    // MARK: Pauses on the driver's queue

    @inline(__always)
    var now: Instant { Instant(nanoseconds: clock()) }

    /// Begins to count the time of a request, and returns whether there is time for it.
    private func beginWork() -> Bool {
        state.budget.begin(at: now)
        return !state.budget.isUsedUp
    }

    /// Pauses before `rest`, so that the driver's queue can do other work. Otherwise many commands or reads in a row
    /// could cause an election (rule P6).
    private func pause(before rest: ApplyRequest) {
        state.isPaused = true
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
        state.isPaused = false
        state.budget.renew(at: now)
        handleHeld()
    }
}
