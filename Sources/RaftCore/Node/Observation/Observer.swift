package import RaftMembership
import RaftTracing
import Synchronization

/// The observability of a node: counters, latencies, events, spans and subscribers. It makes no decisions.
///
/// The other components report each fact here once.
///
/// `@unchecked Sendable`: only the driver's queue uses the variables. All other properties are constants.
package final class Observer: @unchecked Sendable {
    let tracer: RaftTracer
    private let host: NodeHost
    private let release: StateMachineRelease
    /// The libraries of the cluster at the last applied entry (rule C17).
    @exclusivity(unchecked) var libraryUse: LibraryUse?
    @exclusivity(unchecked) var skipAnswer: SkipAnswer?
    /// The results of the last review of this node's health.
    @exclusivity(unchecked) var standing: Standing
    @exclusivity(unchecked) var probation = Probation()
    @exclusivity(unchecked) var isUnlinked = false
    @exclusivity(unchecked) var assessment = Assessment()
    /// The open tracing spans; nil if spans are not recorded.
    private let spans: OpenSpans?
    /// The last metrics of a node that has stopped.
    private let lastMetrics = Mutex<RaftMetrics?>(nil)
    private let publishedMembership: Mutex<Membership>
    /// A test hook that inspects the engine after each step. Set it before the node starts.
    @exclusivity(unchecked) package var probe: (any EngineProbe)?
    /// Whether `stepped` and `sends` have anything to do in this iteration.
    @exclusivity(unchecked) private(set) var isWatchingSteps = false
    @exclusivity(unchecked) private(set) var subscribers = Subscribers()
    @exclusivity(unchecked) private(set) var slowness = SlownessDetector()
    @exclusivity(unchecked) private var steps: StepTracer
    @exclusivity(unchecked) private var counters: Counters
    @exclusivity(unchecked) private var latencies = LatencyTracker()
    /// The reason why the node has stopped; nil while it runs.
    @exclusivity(unchecked) private var failure: String?
    /// The fault of its data or its disk that has stopped the node; nil if there is none.
    @exclusivity(unchecked) package private(set) var stopCode: StorageError.Code?

    init(_ engine: RaftEngine, on host: NodeHost, release: StateMachineRelease, tracer: RaftTracer) {
        self.release = release
        self.tracer = tracer
        self.host = host
        standing = Standing(of: host.node)
        spans = OpenSpans(tracer)
        steps = StepTracer(tracer)
        counters = Counters(applied: engine.appliedIndex)
        publishedMembership = Mutex(engine.membership)
    }

    // MARK: Any thread

    /// The configuration in effect, as far as this node knows.
    package var membership: Membership { publishedMembership.withLock { $0 } }

    /// The metrics with which the node has stopped; nil while it runs.
    var finalMetrics: RaftMetrics? { lastMetrics.withLock { $0 } }

    // MARK: Iterations and steps

    func beginIteration(_ engine: inout RaftEngine) {
        steps.beginIteration(&engine)
        isWatchingSteps = steps.isOn || probe != nil || spans != nil
    }

    func stepped(_ engine: inout RaftEngine, after input: Input) {
        if case .received(let envelope) = input { received(envelope) }
        steps.stepped(engine)
        if let probe { probe.stepped(engine, input) } else { engine.checkInvariants() }
    }

    /// Reports a step like `Input.proposed`. Only a probe needs that input, which takes time to make.
    func stepped(_ engine: inout RaftEngine, proposing entries: [some ProposedEntry], for origin: Member?) {
        steps.stepped(engine)
        guard let probe else { return engine.checkInvariants() }
        probe.stepped(engine, .proposed(entries.map(\.draft), origin: origin))
    }

    /// Traces a message that has arrived.
    func received(_ envelope: Envelope) {
        if failure == nil { spans?.receives(envelope) }
        if steps.isOn { steps.received(envelope) }
    }

    /// Traces a message, and returns it with the trace context that goes with it.
    func sends(_ envelope: Envelope) -> Envelope {
        var envelope = envelope
        if steps.isOn { steps.sent(envelope.message, to: envelope.to) }
        if let trace = spans?.sends(envelope.message, to: envelope.to) { envelope.trace = trace }
        return envelope
    }

    /// Publishes the state after the effects of an iteration (rule W5).
    @inline(__always)
    func endIteration(_ engine: inout RaftEngine, load: @autoclosure () -> NodeLoad, at now: Instant) {
        let hasLease = engine.leaseEnd > now
        if hasLease != steps.hasLease { steps.leaseChanged(to: hasLease, engine) }
        spans?.follow(engine)
        if !subscribers.isEmpty { publish(engine, load(), at: now) }
    }

    /// Records the facts in an input, before the engine gets it.
    func willTake(_ input: Input, at now: Instant) {
        switch input {
        case .applied(let index, _): applied(through: index, at: now)
        case .snapshotTaken(let order, let result): spans?.snapshotEnded(order, result.failure)
        case .snapshotRead(let bytes, _, _, _): counters.snapshots.sentBytes &+= UInt64(bytes?.count ?? 0)
        case .disconnected(let id): spans?.disconnected(id)
        default: break
        }
    }

    /// Records the facts in an effect of the engine, before it is carried out.
    func willCarryOut(_ effect: Effect, _ engine: inout RaftEngine) {
        switch effect {
        case .trace(let event):
            if case .voteLate(let peer, let nanoseconds) = event { slowness.answered(by: peer, after: nanoseconds) }
            counters.recordEvent(event)
            event.trace(to: tracer, engine)
            spans?.recordEvent(event, engine)
        case .roundTrip(let peer, let nanoseconds):
            counters.roundTrip(nanoseconds, to: peer)
            slowness.answered(by: peer, after: nanoseconds)
        case .membershipChanged:
            publishedMembership.withLock { $0 = engine.membership }
            counters.keepRoundTrips(of: engine.membership)
        case .takeSnapshot(let order, let snapshot): spans?.snapshotBegan(order, snapshot)
        case .receiveSnapshot(let snapshot, _, let bytes):
            counters.snapshots.receivedBytes &+= UInt64(bytes.count)
            spans?.receivesSnapshot(snapshot)
        case .leadershipEnded, .abandon: latencies.abandoned()
        case .restore(let snapshot): counters.restores(through: snapshot.last.index)
        default: break
        }
    }

    // MARK: The way of a write

    /// Records that this leader has appended proposals, from the index `first` on.
    func appended(_ proposals: ArraySlice<Proposal>, from first: LogIndex, term: Term, at now: Instant) {
        counters.accepted &+= UInt64(proposals.count)
        latencies.appended(through: first + (proposals.count - 1), count: proposals.count, at: now)
        if let spans, proposals.contains(where: { $0.trace != nil }) {
            spans.appended(proposals, from: first, term: term)
        }
    }

    /// Records that this follower has processed a traced request.
    func appended(_ request: AppendEntries, of trace: TraceContext, _ engine: RaftEngine) {
        if failure == nil { spans?.follows(request, of: trace, engine) }
    }

    /// Records that commands were sent to the leader for the first time.
    func forwarded(_ count: Int) { counters.accepted &+= UInt64(count) }

    /// Returns the trace context for a message that forwards these calls; nil if none of them is traced.
    func trace(forwarding calls: [ForwardedCalls.Call], to leader: Member) -> TraceContext? {
        spans?.forwards(calls.map(\.proposal), to: leader)
    }

    /// Records that this leader has appended `count` commands that a member has forwarded.
    func appendedForwarded(_ count: Int, through last: LogID, trace: TraceContext?, at now: Instant) {
        latencies.appended(through: last.index, count: count, at: now)
        if let trace { spans?.appended(trace, at: last, count: count) }
    }

    func willWrite(_ batches: [StorageBatch]) {
        if let probe { for batch in batches { probe.willPersist(batch) } }
        for position in batches.indices { counters.persisted(batches[position].entries) }
    }

    /// Records a commit of storage's queue.
    /// - Parameter order: The time when the oldest of its writes was requested.
    func written(since order: Instant?, at now: Instant) { latencies.written(since: order, at: now) }

    /// Records that `count` more entries are committed, up to `index`.
    func committed(through index: LogIndex, count: Int, at now: Instant) {
        counters.committed &+= UInt64(count)
        latencies.committed(through: index, count: count, at: now)
    }

    func applied(through index: LogIndex, at now: Instant) {
        latencies.applied(through: index, at: now)
        counters.applied(through: index)
    }

    /// Records that `count` appended proposals fail with an unknown outcome.
    func gaveUp(_ count: Int, _ error: RaftError) {
        tracer.notice(
            .proposalsUnknown, "the outcome of \(count) proposals is unknown: \(error.message)", fields: [.count(count)]
        )
    }

    // MARK: Reads and other calls

    func readArrived(_ kind: ReadKind) { counters.read(kind) }

    func readWaits(_ id: ReadID, trace: TraceContext?, at now: Instant) {
        latencies.readRequested(id.rawValue, at: now)
        if let trace { spans?.readRequested(id.rawValue, trace) }
    }

    func readConfirmed(_ id: ReadID, at now: Instant) {
        latencies.readConfirmed(id.rawValue, at: now)
        spans?.readEnded(id.rawValue)
    }

    /// - Parameter id: Nil for a read that has not waited for the engine.
    func readFailed(_ id: ReadID?, _ error: RaftError) {
        counters.reads.failed &+= 1
        guard let id else { return }
        latencies.readFailed(id.rawValue)
        spans?.readEnded(id.rawValue, error)
    }

    func callBegan(_ id: CallID, trace: TraceContext?) {
        if let trace { spans?.changeBegan(id, trace) }
    }

    func callEnded(_ id: CallID, _ error: RaftError?) { spans?.changeEnded(id, error) }

    // MARK: Slow parts

    /// Records by how many nanoseconds the driver's timer was late.
    func recordTimerDelay(late delay: UInt64) { slowness.recordTimerDelay(late: delay) }

    /// Reports slow parts to the operator, about once a second (rule P10).
    /// - Returns: false if no check is due.
    func checkSlowness(_ engine: inout RaftEngine, at now: Instant) -> Bool {
        guard now >= slowness.nextCheck, failure == nil else { return false }
        for finding in slowness.check(engine, latencies, bytes: counters.batchBytes.sum, at: now) {
            finding.trace(to: tracer, on: host, engine.options)
        }
        latencies.mark()
        return true
    }

    // MARK: Status, metrics and subscribers

    func status(_ engine: RaftEngine, _ load: NodeLoad, at now: Instant) -> RaftStatus {
        var status = RaftStatus(engine, host, load: load, latencies: latencies.values, failure: failure, at: now)
        status.standing = standing
        status.assessment = assessment
        if status.membership.members.count > 1, !host.isSupervised.load(ordering: .relaxed) {
            // Nothing would ever record a divergence, so the lack of one proves nothing (H2).
            status.isUnsupervised = true
            status.assessment.isHealthy = false
        }
        status.executable = probation.executable
        status.probationFrom = probation.start
        status.isUnlinked = isUnlinked ? true : nil
        status.hasInheritedState = probation.hasInheritedState ? true : nil
        status.library = release.library
        status.libraryFingerprint = release.libraryFingerprint
        status.skipAnswer = skipAnswer
        status.libraryInUse = libraryUse?.used
        status.libraryFingerprintInUse = libraryUse?.fingerprint
        status.nextLibrary = libraryUse?.next
        return status
    }

    func metrics(_ engine: RaftEngine, _ load: NodeLoad, at now: Instant) -> RaftMetrics {
        let tally = host.mailbox.tally
        return RaftMetrics(
            status: status(engine, load, at: now), uptime: .nanoseconds(now - host.directory.started),
            proposals: RaftMetrics.Proposals(
                accepted: counters.accepted, rejected: tally.rejected, unknown: tally.unknown),
            reads: counters.reads, elections: counters.elections, snapshots: counters.snapshots,
            entriesCommitted: counters.committed, entriesApplied: counters.applied, openStreams: load.streams,
            inboxDropped: host.mailbox.droppedMessages,
            proposeToCommit: latencies.commits.histogram.copied(),
            commitToApply: latencies.applications.histogram.copied(),
            readConfirmation: latencies.confirmations.histogram.copied(),
            storageCommit: host.storage.isInline ? .durations : host.storage.writer.durations,
            batchEntries: counters.batchEntries.copied(), batchBytes: counters.batchBytes.copied(),
            roundTrips: counters.roundTrips.map {
                RaftMetrics.RoundTrips(peer: $0.peer, nanoseconds: $0.nanoseconds.copied())
            },
            transport: host.transport.counts)
    }

    func subscribe(_ subscriber: Subscriber, id: UInt64) { subscribers.add(subscriber, id: id) }

    func unsubscribe(id: UInt64) { subscribers.remove(id: id) }

    /// Sends the state to the subscribers.
    func publish(_ engine: RaftEngine, _ load: NodeLoad, at now: Instant) {
        let leadership = RaftLeadership(
            term: engine.term, leader: host.directory.leaderHint(engine), role: RaftRole(engine))
        subscribers.publish(engine, leadership) { status(engine, load, at: now) }
    }

    // MARK: The end

    func failed(_ cause: NodeFailure) {
        failure = cause.reason
        stopCode = cause.cause
        tracer.critical(cause.event, "node \(host.node) stops: \(cause.reason)", fields: [.reason(cause.reason)])
        spans?.endAll(cause.reason)
    }

    /// Ends all spans, streams and waits, because the node shuts down.
    func stopped() {
        failure = failure ?? RaftError.shuttingDown.message
        spans?.endAll(RaftError.shuttingDown.message)
        subscribers.finish()
    }

    /// Keeps the metrics for calls after the driver's last iteration.
    func keep(final metrics: RaftMetrics) { lastMetrics.withLock { $0 = metrics } }
}
