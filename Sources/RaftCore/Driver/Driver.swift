package import RaftMembership
import RaftTracing
import Synchronization

/// The loop that runs one engine: it collects input, steps the engine, and carries out the effects in order.
///
/// The driver uses no threads, clocks or sockets directly. Its environment provides them, so it also runs in a
/// simulation.
///
/// A write passes through this file from top to bottom. On the leader: `takeIn`, `propose`, `execute`, `send`,
/// `flushStorage`; then `receive` for the answers of the followers, and `applyEntries`. On a follower: `receive`,
/// `flushStorage`, `send`, `applyEntries`. Less common work is in extensions, one topic per file.
///
/// `@unchecked Sendable`: everything except the mailbox is confined to the driver's queue. `run` is scheduled when a
/// post finds the mailbox idle, and not again until `run` has found the mailbox empty. So it never runs twice at the
/// same time, and the mailbox's lock orders one run before the next.
package final class Driver: @unchecked Sendable {
    package let node: NodeID
    package let clusterName: String
    let options: EngineOptions
    let environment: any RuntimeEnvironment
    package let transport: any Transport
    let tracer: RaftTracer
    let pulse: LivenessCounters
    let mailbox: Mailbox
    let storage: StorageAccess
    let snapshotWork: SnapshotWork
    /// The current run of this node, and the last known runs of its peers (rule M10).
    let runs: PeerRuns
    var proposalTally: ProposalTally { mailbox.tally }
    let onFailure: @Sendable (RaftError) -> Void
    /// The last metrics of a node that has stopped.
    private let finalMetrics = Mutex<RaftMetrics?>(nil)
    /// The configuration in effect, for other threads.
    private let publishedMembership: Mutex<Membership>

    // Only `run` uses the variables below, on the driver's queue, and it never runs twice at the same time. Functions
    // that it calls reach the driver again only through the mailbox. So exclusivity needs no check at run time, which
    // would cost more than the work itself.

    /// The start time of the current turn.
    @exclusivity(unchecked) private(set) var now: Instant
    @exclusivity(unchecked) package internal(set) var engine: RaftEngine
    /// Calls that wait for an outcome.
    @exclusivity(unchecked) var calls = PendingCalls()
    @exclusivity(unchecked) var machine: MachineAccess
    @exclusivity(unchecked) var directory: MemberDirectory
    @exclusivity(unchecked) var greetings: Greetings
    @exclusivity(unchecked) var observers: Observers
    /// The open tracing spans; nil if spans are not recorded.
    let spans: DriverSpans?
    /// A test hook that inspects the engine after each step. Set it before the node starts.
    @exclusivity(unchecked) package var probe: (any EngineProbe)?
    /// The error with which the node has stopped; nil while it runs.
    @exclusivity(unchecked) var failure: RaftError?
    @exclusivity(unchecked) var isStopped = false
    @exclusivity(unchecked) private var alarm: Alarm
    // The input and the effects of the current turn. They are kept between turns to reuse their memory.
    @exclusivity(unchecked) private var contents = Mailbox.Contents()
    @exclusivity(unchecked) private var inHand = Effects()

    init(
        engine: RaftEngine, environment: any RuntimeEnvironment, transport: any Transport, storage: any LogStorage,
        storageQueue: any SerialQueue, clusterName: String, clientAddresses: [String], tracer: RaftTracer,
        pulse: LivenessCounters = LivenessCounters(), makeApplier: (Driver) -> any Applier,
        onFailure: @escaping @Sendable (RaftError) -> Void
    ) {
        self.engine = engine
        self.environment = environment
        self.transport = transport
        self.clusterName = clusterName
        self.tracer = tracer
        self.pulse = pulse
        self.onFailure = onFailure
        options = engine.options
        node = engine.member.id
        publishedMembership = Mutex(engine.membership)
        now = environment.now()
        observers = Observers(started: now)
        spans = DriverSpans(tracer)
        directory = MemberDirectory(ownClientAddresses: clientAddresses)
        greetings = Greetings(engine.hard)
        runs = PeerRuns(
            own: ProcessRun(
                startCounter: engine.hard.startCounter, nonce: environment.random(), term: engine.term,
                versions: engine.knownVersions))
        let mailbox = Mailbox(options, on: environment.driverQueue)
        self.mailbox = mailbox
        alarm = Alarm(on: environment.driverQueue) { mailbox.post(.alarm) }
        self.storage = StorageAccess(
            storage, on: storageQueue, environment, group: engine.group, options: options, pulse: pulse,
            report: { mailbox.post($0) })
        snapshotWork = SnapshotWork(
            storage: storage, group: engine.group, environment: environment, pulse: pulse
        ) { mailbox.post($0) }
        machine = MachineAccess(
            gate: ReadGate(environment: environment), base: engine.log.base.index)
        machine.applier = makeApplier(self)
        // A transport delivers messages as soon as it listens. Before its start, a node does not know what it has
        // promised (rule R6), nor that its state machine first needs the state of a snapshot (rule S2).
        mailbox.post(.input(.started))
    }

    // MARK: Any thread

    /// Starts the driver. It stays in memory until it has stopped or is discarded.
    func begin() { mailbox.open(for: self) }

    /// Drops the driver without a shutdown, like a crash of its process. For simulations, on the driver's queue.
    package func discard() { mailbox.discard() }

    func post(_ mail: Mail) { mailbox.post(mail) }

    /// The configuration in effect, as far as this node knows. Can be read from any thread.
    package internal(set) var membership: Membership {
        get { publishedMembership.withLock { $0 } }
        set { publishedMembership.withLock { $0 = newValue } }
    }

    var readGate: ReadGate { machine.gate }
    var sessionGauge: SessionGauge { machine.sessions }

    /// The last metrics of the node. They do not change, because the node has stopped.
    var finalStatistics: RaftMetrics { finalMetrics.withLock { $0 } ?? statistics(environment.now()) }
}

// MARK: Turns

extension Driver: Job {
    package func run() {
        // Limited, so that an event loop that also serves sockets can do its other work.
        for _ in 0..<16 {
            guard mailbox.drain(into: &contents) else { return }
            now = environment.now()
            turn()
            if isStopped { return end() }
        }
        environment.driverQueue.schedule(mailbox)
    }

    /// Processes all input that has arrived, and carries out effects until none are left.
    private func turn() {
        observers.isTracing = RaftTracer.isCompiledIn(.trace) && tracer.isEnabled(.debug)
        if observers.isTracing { observers.tracedMarks = tracedMarks }
        takeIn()
        repeat {
            execute()
            // Send requests before waking the disk's thread, which may take this thread's core.
            if !storage.isInline { transport.flush() }
            flushStorage()
            execute()
            applyEntries()
            if calls.forwarding.isActive { forwardCommands() }
        } while !engine.effects.isEmpty
        transport.flush()
        if !isStopped {
            if now >= storage.nextWatch { storage.lookAfterData(at: now, snapshot: engine.snapshots.newest?.id) }
            alarm.set(min(min(engine.nextDeadline, calls.forwarding.nextCheck), storage.nextAlarm))
        }
        if !snapshotWork.sent.isEmpty { snapshotWork.closeUnused(engine) }
        if engine.term != greetings.term { announceTerm() }
        let hasLease = publishLease() > now
        if hasLease != observers.tracedLease { traceLease(hasLease) }
        spans?.follow(engine)
        publish()
    }

    /// Handles the timer, and steps the engine if its deadline has passed.
    func alarmRang() {
        observers.slowness.timerRang(late: now - alarm.deadline)
        alarm.rang()
        if now >= engine.nextDeadline { step(.deadlineReached) }
        if now >= observers.slowness.nextCheck { checkSlowness() }
    }

    /// Publishes the end of this node's lease for the reads that depend on it.
    @discardableResult
    private func publishLease() -> Instant {
        let end = engine.leaseEnd
        machine.gate.publish(end)
        return end
    }

    /// Processes all input: first messages and other mail in the order of arrival, then proposals, then reads.
    private func takeIn() {
        let count = contents.messages.count
        // Reversed, so that each is moved out of the list and not copied.
        contents.messages.reverseInPlace()
        if !contents.mail.isEmpty {
            for mail in contents.mail {
                while count - contents.messages.count < mail.messagesBefore,
                    let envelope = contents.messages.popLast()
                {
                    receive(envelope)
                }
                take(mail.content)
            }
            contents.mail.clear()
        }
        while let envelope = contents.messages.popLast() { receive(envelope) }
        if !contents.proposals.isEmpty {
            propose(contents.proposals)
            contents.proposals.clear()
        }
        guard !contents.reads.isEmpty else { return }
        for read in contents.reads {
            observers.tally.read(read.kind)
            request(read, read.kind)
        }
        contents.reads.clear()
    }

    func step(_ input: Input) {
        engine.step(input, at: now)
        stepped(input)
    }

    /// Shows the last step of the engine to tracing and to a simulation.
    /// - Parameter input: The input of the step; nil for proposals.
    @inline(__always)
    private func stepped(_ input: @autoclosure () -> Input?) {
        if observers.isTracing { traceStep(input()) }
        if let probe { probe.stepped(engine, input()) } else { engine.checkInvariants() }
    }
}

// MARK: The way of a write

extension Driver {
    /// Proposes all commands of a turn as one batch of entries.
    private func propose(_ proposals: [Proposal]) {
        // Earlier orders must not concern the calls that begin to wait now.
        if !engine.effects.orders.isEmpty { execute() }
        let isSpecial = proposals.contains { $0.isSpecial }
        var proposals = admitted(proposals, areSpecial: isSpecial)
        if engine.forwardsCommands { proposals = forward(proposals) }
        guard !proposals.isEmpty else { return }
        if isSpecial {
            let time = machine.sessionClock.time(at: now, in: engine.term, applied: machine.sessions.time)
            for proposal in proposals {
                proposal.sessionEntry = proposal.session?.draft(payload: proposal.payload, at: time, options.sessions)
            }
        }
        let first = engine.log.last.index.next
        let (count, refusal) = engine.propose(proposals, at: now)
        stepped(nil)
        if count > 0 {
            observers.accepted(through: first + (count - 1), count: count, at: now)
            let accepted = proposals.prefix(count)
            calls.proposals.append(accepted, from: first, term: engine.term)
            if let spans, accepted.contains(where: { $0.trace != nil }) {
                spans.appended(accepted, from: first, term: engine.term)
            }
        }
        guard let refusal else { return }
        let error = error(for: refusal)
        for proposal in proposals.dropFirst(count) { proposalTally.fail(proposal, error) }
    }

    /// Carries out all pending effects except writes: first the orders, then the messages.
    func execute() {
        while !engine.effects.orders.isEmpty || !engine.effects.messages.isEmpty {
            // Publish the end of the lease before sending anything that could end it early (rule R5).
            publishLease()
            swap(&engine.effects.orders, &inHand.orders)
            swap(&engine.effects.messages, &inHand.messages)
            inHand.orders.reverseInPlace()
            while let order = inHand.orders.popLast() { carryOut(order) }
            sendMessages()
        }
    }

    /// Sends the messages among the effects that are being carried out.
    func sendMessages() {
        inHand.messages.reverseInPlace()
        while let envelope = inHand.messages.popLast() { send(envelope) }
    }

    func send(_ envelope: Envelope) {
        if observers.isTracing { traceSent(envelope.message, to: envelope.to) }
        guard let spans, let trace = spans.sends(envelope.message, to: envelope.to) else {
            return transport.send(envelope)
        }
        var envelope = envelope
        envelope.trace = trace
        transport.send(envelope)
    }

    /// Writes all pending batches to storage as one group: on storage's queue, or here if commits return at once.
    func flushStorage() {
        guard !engine.effects.writes.isEmpty else { return }
        swap(&engine.effects.writes, &inHand.writes)
        swap(&engine.effects.writeIDs, &inHand.writeIDs)
        defer {
            inHand.writes.clear()
            inHand.writeIDs.clear()
        }
        // After a failure, nothing more is written (rule D2).
        guard failure == nil else { return }
        if let probe { for batch in inHand.writes { probe.willPersist(batch) } }
        for position in inHand.writes.indices { observers.tally.persisted(inHand.writes[position].entries) }
        if options.breaks(.reportBeforeCommit) { for id in inHand.writeIDs { step(.persisted(id)) } }
        guard storage.isInline else {
            storage.writer.submit(&inHand.writes, &inHand.writeIDs)
            return
        }
        do {
            if let outcome = try storage.write(inHand.writes, inHand.writeIDs) {
                for id in outcome.persisted { step(.persisted(id)) }
                if !outcome.refused.isEmpty { step(.writesRefused(outcome.refused, outcome.reason)) }
            } else {
                for position in inHand.writeIDs.indices { step(.persisted(inHand.writeIDs[position])) }
            }
        } catch {
            fail(.storage(error))
        }
    }

    /// Passes a peer's message to the engine.
    private func receive(_ envelope: Envelope) {
        let sender = envelope.from.id
        directory.contacts.note(sender, at: now, isMember: engine.membership.slot(of: sender) != nil)
        // A node that only claims to be the member would use up the serials of the real one (rule N6).
        if case .forwardedCommands = envelope.message, !engine.hasReached(sender) { return }
        if failure == nil { spans?.receives(envelope) }
        engine.receive(envelope, at: now)
        stepped(.received(envelope))
        guard let spans, failure == nil, case .appendEntries(let request) = envelope.message, let trace = envelope.trace
        else { return }
        // First end the spans of entries that the new entries replace.
        execute()
        spans.follows(request, of: trace, engine)
    }

    /// Applies committed entries if the machine is on the driver's queue. Usually there is only one batch, and no other
    /// request waits.
    private func applyEntries() {
        guard machine.isInline else { return }
        let due = machine.dueThrough
        if due > machine.handedThrough {
            if !machine.isBehind,
                let batch = engine.log.cachedEntries(
                    from: machine.handedThrough.next, maxCount: min(due - machine.handedThrough, options.applyBatch)),
                batch.lastIndex == due
            {
                machine.handedThrough = due
                if machine.applier.apply(batch, &calls.proposals) { take(.applied(through: due)) }
                return
            }
            handOver()
        }
        guard machine.isBehind else { return }
        machine.isBehind = false
        machine.applier.run()
    }
}

extension Driver {
    /// Ends the driver after its last turn: stores the final statistics and refuses all calls that still arrive.
    private func end() {
        finalMetrics.withLock { $0 = statistics(now) }
        let left = mailbox.close()
        for proposal in left.proposals { proposalTally.fail(proposal, .shuttingDown) }
        for read in left.reads { read.fail(.shuttingDown) }
        for (_, mail) in left.mail {
            if case .status(let completion) = mail { completion(metrics(now)) }
            if case .metrics(let completion) = mail { completion(statistics(now)) }
            mail.refuse()
        }
    }
}

extension Driver: TransportReceiver {
    package func received(one envelope: Envelope) { mailbox.post(envelope: envelope) }
    package func received(_ envelopes: [Envelope]) { mailbox.post(envelopes: envelopes) }
    package func connected(_ member: Member, clientAddresses: [String]) {
        post(.peer(.connected(member.id, clientAddresses: clientAddresses)))
        post(.input(.connected(member)))
    }
    package func disconnected(_ id: NodeID) {
        post(.peer(.disconnected(id)))
        post(.input(.disconnected(id)))
    }
    package func unreachable(_ id: NodeID, _ reason: String) { post(.input(.unreachable(id, reason))) }
    package func dialled(_ id: NodeID, at address: String?) { post(.peer(.dialled(id, at: address))) }
    package func receivedFromTheFuture(_ id: NodeID, in term: Term, _ reason: String) {
        post(.input(.futureMessage(id, term, reason)))
    }
}

/// The timer for the engine's next deadline.
private struct Alarm {
    private let queue: any TimedQueue
    private let job: ClosureJob
    private(set) var deadline = Instant.distantFuture

    init(on queue: any TimedQueue, _ ring: @escaping @Sendable () -> Void) {
        self.queue = queue
        job = ClosureJob(ring)
    }

    /// Sets the timer to `instant`, unless it is already set to an earlier time.
    mutating func set(_ instant: Instant) {
        guard instant < deadline else { return }
        deadline = instant
        queue.schedule(job, at: instant)
    }

    mutating func rang() { deadline = .distantFuture }
}
