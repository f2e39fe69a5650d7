import RaftMembership
import RaftTracing
import Synchronization

/// The driver's side of the state machine: it passes committed entries and other requests to the applier, in order.
///
/// It tracks three log positions, which differ while work is in flight: `dueThrough` (requested by the engine),
/// `passedThrough` (passed to the applier), and the engine's `appliedIndex` (reported as applied).
///
/// Only the driver's queue uses this object, except for `stop`.
final class ApplyQueue {
    /// The lease, for the second check of reads (rule R4).
    let gate: ReadGate
    let gauge = AppliedGauge()
    /// The calls whose commands this node has forwarded. The applier completes them.
    let forwarded = ForwardedCalls()
    let streams: StreamHub
    let wakeUps = WakeUps()
    /// The digests of the state. Any thread may use them.
    let digests: StateDigests
    let budget: DiskBudget
    let refusals: RefusalHistory
    let applier: any AnyApplier
    private let mailbox: Mailbox
    /// The queue of the state machine; nil if it runs on the driver's queue.
    private let ownQueue: (any SerialQueue)?
    /// Whether `ownQueue` is nil. Comparing that would copy it.
    private let isInline: Bool
    /// The state on disk; nil for a state machine in memory.
    private let stored: StoredState?
    /// The last entry that an on-disk state had at the start.
    let storedAtStart: LogIndex
    private let batchSize: Int
    /// Whether the state machine has metrics of its own.
    private let hasMetrics: Bool
    /// The oldest request for those metrics that the applier may not have reached.
    private var oldestMeasurement: MetricsRequest?
    /// The proposals that go to the applier together with their entries.
    @exclusivity(unchecked) var waiters = WaiterQueue()
    /// The reads of this iteration, for a state machine on its own queue. Each one alone would wake its thread.
    @exclusivity(unchecked) private var reads: [ApplyRequest] = []
    @exclusivity(unchecked) var timer = TimerSchedule()
    /// The last entry that the state machine must apply.
    @exclusivity(unchecked) private(set) var dueThrough: LogIndex
    /// The last entry that was passed to the applier.
    @exclusivity(unchecked) private var passedThrough: LogIndex
    /// Whether requests wait for a state machine that runs on the driver's queue.
    @exclusivity(unchecked) private var isBehind = false
    @exclusivity(unchecked) private var pace = PassThrottle()

    init<Machine: StateMachine>(
        _ machine: Machine, _ engine: RaftEngine, on host: NodeHost, guards: StateMachineGuards, store: StateStore?,
        tracer: RaftTracer
    ) {
        let environment = host.environment
        let mailbox = host.mailbox
        self.mailbox = mailbox
        gate = ReadGate(environment: environment)
        gate.isQuarantined = engine.isQuarantined
        streams = StreamHub(for: Machine.self, usesReaders: store?.makesCopies == false, on: host)
        isInline = machine.isInline && store == nil
        ownQueue = isInline ? nil : environment.makeQueue(for: .machine)
        stored = store.map { [wakeUps] in
            let readers = ReaderPool(in: environment, limit: engine.options.inboxCalls, wakeUps: wakeUps)
            return StoredState($0, readers: readers, wakeUps: wakeUps, tracer: tracer)
        }
        budget = DiskBudget(
            place: host.storage.log.place, stateDisk: { [gauge] in gauge.disk }, reserve: engine.options.diskReserve)
        digests = StateDigests(after: engine.log.last, budget: budget, clock: environment.readClock) {
            environment.makeQueue(for: .snapshot)
        }
        refusals = RefusalHistory(tracer: tracer)
        // The applier may get its first request much later.
        refusals.forget(through: engine.appliedIndex)
        storedAtStart = store?.committed.last.index ?? .zero
        batchSize = engine.options.applyBatch
        hasMetrics = !machine.metrics.isEmpty
        dueThrough = engine.log.base.index
        passedThrough = engine.log.base.index
        let context = ApplierContext(
            queue: ownQueue ?? environment.driverQueue, isInline: isInline, storage: host.storage.log,
            options: engine.options, clock: environment.readClock, tick: environment.readTick, tracer: tracer,
            lastAtStart: engine.log.last.index,
            ownRun: engine.ownRun, replayCheck: guards.replayCheck, mailbox: mailbox, alarms: environment.driverQueue,
            report: { mailbox.post($0) })
        applier = Applier(
            machine, stored: stored, applied: engine.appliedIndex, in: context,
            calls: ApplierCalls(gate: gate, forwarded: forwarded, streams: streams, digests: digests, wakeUps: wakeUps),
            gauges: ApplierGauges(
                applied: gauge, liveness: host.liveness, tally: mailbox.tally, crashes: guards.crashes,
                refusals: refusals))
    }

    /// The applier's `OutputFeed`. Any thread may use it.
    var outputs: AnyObject { applier.outputFeed }

    /// The number of requests that wait for the applier.
    var count: Int { applier.queuedCount + reads.count }

    /// Returns the number of entries that the applier has and has not applied yet. A halted state machine has discarded
    /// them.
    func backlog(_ engine: inout RaftEngine) -> Int {
        engine.halt == nil ? max(0, passedThrough - engine.appliedIndex) : 0
    }

    /// Lets the state machine apply the entries up to `index`. On the driver's queue it does so in `applyInline`.
    func commit(through index: LogIndex, _ engine: inout RaftEngine, at now: Instant) {
        dueThrough = max(dueThrough, index)
        guard !isInline else { return }
        if waiters.count > 0 || pace.admits(at: now) || dueThrough - passedThrough >= batchSize
            || isAwaited
        {
            passEntries(&engine)
        }
    }

    /// Whether a forwarded call, a stream or a reader of outputs waits for the next entries.
    private var isAwaited: Bool { streams.count > 0 || forwarded.count > 0 || applier.hasOutputReaders }

    /// The time at which entries that nobody waits for are passed; `distantFuture` if there are none.
    var nextPass: Instant { !isInline && dueThrough > passedThrough ? pace.end : .distantFuture }

    /// Passes the entries that were throttled, and takes the applier back from a pool that has no thread for it.
    func handleAlarm(_ engine: inout RaftEngine, at now: Instant) {
        applier.cancelLoan()
        if now >= nextPass {
            passEntries(&engine)
        }
    }

    /// Skips the entries up to `index`, because a snapshot that covers them is restored next.
    func skip(through index: LogIndex) { passedThrough = max(passedThrough, index) }

    /// Queues a request, after the committed entries that the applier has not received yet.
    func submit(_ request: ApplyRequest, _ engine: inout RaftEngine) {
        passEntries(&engine)
        isBehind = true
        if !isInline, request.isRead { return reads.append(request) }
        passReads()
        applier.submit(request)
    }

    /// Passes the collected reads to the applier: before any other request, and at the end of an iteration.
    @inline(__always)
    func passReads() {
        guard !reads.isEmpty else { return }
        applier.submit(contentsOf: reads)
        reads.removeAll(keepingCapacity: true)
    }

    /// Adds the state machine's metrics to `metrics`. A state machine that hangs is not asked again until it answers.
    func measure(
        _ metrics: RaftMetrics, _ engine: inout RaftEngine, on host: NodeHost,
        completion: @escaping @Sendable (RaftMetrics) -> Void
    ) {
        let needsApplier = hasMetrics || metrics.idempotencyKeyBytes > 0
        guard needsApplier, oldestMeasurement?.isOverdue != true else { return completion(metrics) }
        let request = MetricsRequest(metrics, logTime: engine.logTime(at: host.environment.now()), completion)
        if oldestMeasurement?.wasReached.load(ordering: .relaxed) != false { oldestMeasurement = request }
        submit(.measure(request), &engine)
        guard !isInline else { return }
        host.environment.driverQueue.schedule(
            ClosureJob { request.end(with: []) }, at: host.environment.now() + MetricsRequest.timeout)
    }

    /// Passes committed entries to the applier, with the proposals that wait for them.
    func passEntries(_ engine: inout RaftEngine) {
        let index = dueThrough
        guard index > passedThrough else { return }
        var entries: [EntryBatch] = []
        var next = passedThrough.next
        // Entries are passed in memory only if all of them are cached. Otherwise the applier reads them from storage.
        // It also does so if it is far behind, so that it holds no more bytes than the cache.
        let backlog = backlog(&engine)
        let mayHold = backlog == 0 || backlog < 4 * batchSize && engine.log.isCached(engine.appliedIndex.next)
        while mayHold, next <= index {
            guard let batch = engine.log.cachedEntries(from: next, maxCount: min(batchSize, index - next + 1)) else {
                entries = []
                break
            }
            entries.append(batch)
            next = batch.lastIndex.next
        }
        passedThrough = index
        isBehind = true
        passReads()
        applier.submit(.apply(through: index, entries: entries, waiters: waiters.remove(through: index)))
    }

    /// Runs a state machine that is on the driver's queue. Usually there is only one batch, and no other request waits.
    /// - Returns: The last entry of such a batch, if it was applied at once. In other cases the applier posts mail.
    func applyInline(_ engine: inout RaftEngine) -> LogIndex? {
        guard isInline else { return nil }
        let due = dueThrough
        if due > passedThrough {
            if !isBehind,
                let batch = engine.log.cachedEntries(
                    from: passedThrough.next, maxCount: min(due - passedThrough, batchSize)), batch.lastIndex == due
            {
                passedThrough = due
                defer { waiters.compact() }
                return applier.apply(batch, &waiters) ? due : nil
            }
            passEntries(&engine)
        }
        guard isBehind else { return nil }
        isBehind = false
        applier.run()
        return nil
    }

    /// Returns the time at which `runTimer` has something to do.
    func nextTimer(_ engine: inout RaftEngine, at now: Instant) -> Instant {
        timer.next(gauge.deadline, &engine, at: now)
    }

    /// Has the command of the state machine's timer proposed. Call it when that is due (rule K4).
    func runTimer(_ engine: inout RaftEngine, at now: Instant) {
        timer.begin()
        submit(.timer(at: engine.logTime(at: now), engine.term) { [mailbox] in mailbox.post(proposal: $0) }, &engine)
    }

    /// Triggers a measurement of the on-disk state's free space, and lets a leader free some if the cluster is low
    /// (rule D15).
    func checkDiskSpace(_ engine: inout RaftEngine) {
        submit(.measureDisk, &engine)
        guard engine.role == .leader, ClusterSpace.isQuorumLow(&engine) else { return }
        submit(.freeSpace(engine.term) { [mailbox] in mailbox.post(proposal: $0) }, &engine)
    }

    /// Lets the applier resume after `delay` nanoseconds.
    func resume(after delay: UInt64, on host: NodeHost) {
        let job = ClosureJob { [mailbox] in mailbox.post(.apply(.goOn)) }
        host.environment.driverQueue.schedule(job, at: host.environment.now() + delay)
    }

    /// Recounts the totals of the client sessions. The applier must not run meanwhile.
    func recount(into recount: inout Recount) { applier.recount(into: &recount) }

    /// Stops the queues of the state machine. Any thread may call this.
    func stop() {
        ownQueue?.stop()
        stored?.stopReaders()
        digests.stop()
    }
}
