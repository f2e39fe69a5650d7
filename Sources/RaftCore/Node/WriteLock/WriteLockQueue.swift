import RaftMembership
import RaftTracing

/// The command that the holder of the write lock appends, or a heavy one with the larger budget.
struct HolderCommand: Sendable {
    let payload: [UInt8]
    let traits: CommandTraits
    /// The additional disk space that applying the command needs.
    let writtenBytes: Int
}

/// Input for the write lock.
enum WriteLockMail: Sendable {
    case requested(WriteLockTicket)
    /// A ticket was released, or has new options.
    case changed
    case proposed(WriteLockTicket, HolderCommand, Proposal)
    case heavy(HeavyCommand)
    case prepared(WriteLockTicket, Result<HolderCommand, RaftError>)
    /// The node is about to stop. The callback runs once no caller holds the lock, and must not block.
    case close(@Sendable () -> Void)

    /// Fails the call in this mail, because the node has stopped.
    func reject() {
        switch self {
        case .requested(let ticket): ticket.end(.shuttingDown)
        case .proposed(_, _, let proposal): proposal.fail(.shuttingDown)
        case .heavy(let command): command.proposal?.fail(.shuttingDown)
        case .close(let completion): completion()
        case .changed, .prepared: break
        }
    }
}

/// The leader's write lock: its holder, and the requests behind it (rule P11).
///
/// Mail only records facts. ``nextStep(_:at:)`` makes all decisions, after the input of each iteration of the driver.
/// Only the driver's queue uses this object.
final class WriteLockQueue {
    /// The work that the driver does for the lock.
    enum Step {
        /// Have the engine confirm the leadership, and report the outcome to ``confirmationEnded(_:rejection:)``.
        case confirmLeadership
        /// Carry out the effects of the entries that were admitted.
        case appended
    }

    private struct Request {
        let ticket: WriteLockTicket
        let arrival: Instant
        /// The command for which this node itself takes the lock, until its entry is appended.
        var heavy: HeavyCommand?
        var confirmation = Confirmation.needed

        var deadline: Instant { arrival + ticket.options.waitTimeout.nanoseconds }
    }

    /// The proof that this node still led after a request had arrived.
    ///
    /// It runs while the request waits, so it adds no round trip to the time for which the lock is held. The holder
    /// then sees every write that preceded its request. If the node is deposed later, its command cannot commit.
    private enum Confirmation {
        case needed
        case running(ReadID)
        case completed(Rejection?)
    }

    private enum Phase {
        /// The entries up to this index must be applied first, and the leadership confirmed.
        case draining(through: LogIndex)
        /// The voters' reports of their disk space may be too old.
        case awaitingReports
        case granted(at: Instant)
        /// The holder has passed its command. A heavy command that a member has forwarded has no proposal here.
        case proposing(HolderCommand, Proposal?)
        /// The holder's entry is in the log, so the lock can no longer expire or be released.
        case applying(LogIndex, writtenBytes: Int)
    }

    private struct Holder {
        var request: Request
        let term: Term
        /// The time since which commands are held back.
        let since: Instant
        var phase: Phase
    }

    /// The most requests that wait for the lock.
    private static let maximumWaiters = 256

    private let applyQueue: ApplyQueue
    private let admission: AdmissionControl
    private let observer: Observer
    private let errors: CallErrors
    private let mailbox: Mailbox
    /// Whether there is a holder, a request, a held command or a rejection. If not, the driver skips this object.
    @exclusivity(unchecked) private(set) var isActive = false
    private var holder: Holder? { didSet { admission.isWriteLocked = holder != nil } }
    /// The requests behind the holder, in the order of their arrival.
    private var waiters: [Request] = []
    /// Whether callers get the lock no more. Heavy commands still do, because they need no client to complete.
    private var isClosed = false
    /// The callbacks that wait for the holder of a closed lock. A node stops once, so there are few.
    private var closeCompletions: [@Sendable () -> Void] = []
    private var held: HeldCommands { admission.held }
    /// The forwarded heavy commands that have failed, until the log says so. Each was in flight, so they are bounded.
    private var rejections: [(call: ForwardedCall, term: Term, error: RaftError)] = []
    private var space = VoterSpace()
    /// This node's own space at the last grant. A later measurement would count the holder's trial run as used space.
    private var ownSpace = SpaceReport()
    /// The time until which this node rejects the heavy commands during whose trials it has died (rule C21).
    private let rejectsCrashedUntil: Instant

    init(on host: NodeHost, _ applyQueue: ApplyQueue, _ admission: AdmissionControl, observer: Observer) {
        self.admission = admission
        self.applyQueue = applyQueue
        self.observer = observer
        errors = CallErrors(host: host, observer: observer)
        mailbox = host.mailbox
        rejectsCrashedUntil = host.environment.now() + HeavyCommand.rejectionMinutes * 60_000_000_000
    }

    func status(at now: Instant) -> RaftStatus.WriteLock? {
        holder.map {
            RaftStatus.WriteLock(
                heldFor: .milliseconds((now - $0.since) / 1_000_000), waitingRequests: waiters.count,
                waitingCommands: held.count)
        }
    }

    /// The proposals of the holder and of the requests behind it, until their entries are appended.
    var proposals: [Proposal] {
        let heavy = ([holder?.request] + waiters).compactMap { $0?.heavy?.proposal }
        guard case .proposing(_, let proposal?) = holder?.phase else { return heavy }
        return heavy + [proposal]
    }

    // MARK: Input

    func handle(_ mail: WriteLockMail, _ engine: inout RaftEngine, at now: Instant) {
        isActive = true
        switch mail {
        case .requested(let ticket): enqueue(Request(ticket: ticket, arrival: now))
        case .changed: break
        case .close(let completion):
            isClosed = true
            closeCompletions.append(completion)
        case .proposed(let ticket, let command, let proposal):
            guard holder?.request.ticket === ticket, case .granted = holder?.phase, ticket.failure == nil else {
                return mailbox.tally.fail(proposal, ticket.failure ?? .writeLockReleased)
            }
            holder?.phase = .proposing(command, proposal)
        case .heavy(let command): enqueue(command, &engine, at: now)
        case .prepared(let ticket, let result):
            guard let request = holder?.request, request.ticket === ticket else { return }
            switch result {
            case .success(let command): holder?.phase = .proposing(command, request.heavy?.proposal)
            case .failure(let error): ticket.end(error)
            }
        }
    }

    private func enqueue(_ command: HeavyCommand, _ engine: inout RaftEngine, at now: Instant) {
        let isRetry = { (request: Request) in request.heavy.map(command.isRetry) ?? false }
        guard engine.role == .leader, engine.term == command.term, !waiters.contains(where: isRetry),
            holder.map({ isRetry($0.request) }) != true
        else {
            // As an ordinary command it finds the next leader, or the result of the earlier attempt.
            if let proposal = command.proposal { admission.hold([proposal], &engine, at: now) }
            return
        }
        enqueue(Request(ticket: WriteLockTicket(WriteLockOptions()), arrival: now, heavy: command))
    }

    private func enqueue(_ request: Request) {
        guard waiters.count < Self.maximumWaiters else {
            return end(request, RaftError(.overloaded, "too many requests wait for the write lock: retry later"))
        }
        waiters.append(request)
    }

    func confirmationBegan(_ id: ReadID) {
        updateConfirmations { confirmation in
            guard case .needed = confirmation else { return }
            confirmation = .running(id)
        }
    }

    func confirmationEnded(_ id: ReadID, rejection: Rejection?) {
        updateConfirmations { confirmation in
            // A round that began before a request arrived proves nothing for it (R1).
            guard case .running(id) = confirmation else { return }
            confirmation = .completed(rejection)
        }
    }

    private func updateConfirmations(_ update: (inout Confirmation) -> Void) {
        if var confirmation = holder?.request.confirmation {
            update(&confirmation)
            holder?.request.confirmation = confirmation
        }
        for position in waiters.indices {
            update(&waiters[position].confirmation)
        }
    }

    // MARK: Decisions

    /// Advances the lock as far as it can without the driver. Call it until it returns nil.
    func nextStep(_ engine: inout RaftEngine, at now: Instant) -> Step? {
        let obstacle = obstacle(engine, at: now)
        removeWaiters(because: obstacle, at: now)
        admission.expireHeld(&engine, at: now)
        while true {
            if let holder {
                if let step = advance(holder, obstacle: obstacle, &engine, at: now) { return step }
                if self.holder != nil {
                    // Each confirmation covers all requests so far, so the last one shows whether any needs one.
                    guard case .needed = (waiters.last ?? holder.request).confirmation else { return nil }
                    return .confirmLeadership
                }
            }
            while let completion = closeCompletions.popLast() {
                completion()
            }
            if appendRejection(obstacle: obstacle, &engine, at: now) { return .appended }
            // Between two holders, so that a series of them starves no command.
            if !held.isEmpty {
                let hasAdmitted = admission.admitHeld(&engine, at: now)
                if hasAdmitted { return .appended }
            }
            guard !waiters.isEmpty else {
                isActive = !held.isEmpty || !rejections.isEmpty
                return nil
            }
            space.use(engine.term, at: now)
            if let position = waiters.firstIndex(where: { $0.heavy?.enlarged != nil }),
                appendEnlarged(of: waiters[position], &engine, at: now)
            {
                waiters.remove(at: position)
                return .appended
            }
            holder = Holder(
                request: waiters.removeFirst(), term: engine.term, since: now,
                phase: .draining(through: engine.log.last.index))
        }
    }

    /// Tells a member through the log that its heavy command has failed. Returns whether it has appended an entry.
    private func appendRejection(obstacle: RaftError?, _ engine: inout RaftEngine, at now: Instant) -> Bool {
        // A member repeats its commands to the next leader (rule W6).
        rejections.removeAll { [term = engine.term] in obstacle != nil || $0.term != term }
        guard let (call, _, error) = rejections.first else { return false }
        let entry = EntryDraft(
            .session, extensions: EntryExtensions(leaderTime: engine.logTime(at: now), forwarded: call).encode(),
            payload: ControlCommand.reject(error.code, message: error.message).encode())
        guard admission.append(entry, by: .framework, &engine, at: now) else { return false }
        rejections.removeFirst()
        return true
    }

    /// Returns the reason why this node can have no holder.
    private func obstacle(_ engine: RaftEngine, at now: Instant) -> RaftError? {
        if engine.hasFailed { return .nodeStopped }
        if engine.role != .leader { return errors.error(for: engine.rejection, engine, at: now) }
        return engine.halt == nil && !engine.isQuarantined ? nil : errors.halted(engine)
    }

    /// Removes the requests that cannot wait any longer.
    private func removeWaiters(because obstacle: RaftError?, at now: Instant) {
        waiters.removeAll { request in
            guard let error = request.ticket.failure ?? obstacle ?? reasonToGiveUp(request, at: now) else {
                return false
            }
            end(request, error)
            return true
        }
    }

    /// Returns the reason why a request that is not yet granted must wait no longer.
    private func reasonToGiveUp(_ request: Request, at now: Instant) -> RaftError? {
        if isClosed, request.heavy == nil {
            return RaftError(.stopped, "the leader is stopping: retry at the next one", outcome: .rejected)
        }
        guard now >= request.deadline else { return nil }
        guard request.heavy == nil else { return .heldTooLong }
        let time = request.ticket.options.waitTimeout.milliseconds
        return RaftError(.timedOut, "the write lock was not granted within \(time) ms: retry later")
    }

    private func advance(_ holder: Holder, obstacle: RaftError?, _ engine: inout RaftEngine, at now: Instant) -> Step? {
        let request = holder.request
        let isDeposed = engine.term != holder.term
        if let error = obstacle ?? (isDeposed ? RaftError(.notLeader, "the leadership was lost: retry") : nil) {
            return unlock(error)
        }
        switch holder.phase {
        case .proposing(let command, let proposal):
            if let error = append(command, for: proposal, of: request, &engine, at: now) {
                return unlock(error)
            }
            self.holder?.request.heavy = nil
            self.holder?.phase = .applying(engine.log.last.index, writtenBytes: command.writtenBytes)
            return .appended
        case .applying(let index, let bytes):
            guard engine.appliedIndex >= index else { return nil }
            space.record(bytes, at: index, now: now)
            return unlock(.writeLockReleased)
        case .granted:
            if let error = request.ticket.failure { return unlock(error) }
            guard let (time, reason) = expiry(of: holder, at: now), now >= time else { return nil }
            let message = "the write lock has expired: its holder \(reason) for \((now - holder.since) / 1_000_000) ms"
            observer.tracer.warning(.lockExpired, message, fields: [.count(waiters.count + held.count)])
            return unlock(RaftError(.timedOut, message + "; retry with less work under the lock"))
        case .draining, .awaitingReports:
            if let error = request.ticket.failure ?? reasonToGiveUp(request, at: now) {
                return unlock(error)
            }
            return prepareGrant(holder, &engine, at: now)
        }
    }

    private func prepareGrant(_ holder: Holder, _ engine: inout RaftEngine, at now: Instant) -> Step? {
        guard case .completed(let rejection) = holder.request.confirmation else { return nil }
        if let rejection { return unlock(errors.error(for: rejection, engine, at: now)) }
        if case .draining(let index) = holder.phase, engine.appliedIndex < index { return nil }
        self.holder?.phase = .awaitingReports
        ownSpace = applyQueue.gauge.report
        let (_, bytes, isStale) = space.tightest(own: ownSpace, engine)
        if isStale, now < space.reportsDue { return nil }
        // The reports may have been all that it lacked.
        if appendEnlarged(of: holder.request, &engine, at: now) {
            self.holder = nil
            return .appended
        }
        self.holder?.phase = .granted(at: now)
        let ticket = holder.request.ticket
        ticket.grant(WriteLockTicket.Grant(term: holder.term, availableBytes: bytes), at: now)
        guard let heavy = holder.request.heavy else { return nil }
        let read = heavy.makeRead(bytes, now < rejectsCrashedUntil, ticket.cancellation) { [mailbox] in
            mailbox.post(.writeLock(.prepared(ticket, $0)))
        }
        mailbox.post(read: read)
        return nil
    }

    /// Returns when the holder loses the lock unless it becomes active, and why. Nil if it cannot lose it.
    private func expiry(of holder: Holder, at now: Instant) -> (time: Instant, reason: String)? {
        // The state machine limits the work of a heavy command.
        guard case .granted(let grant) = holder.phase, holder.request.heavy == nil else { return nil }
        let options = holder.request.ticket.options
        let isContended = !waiters.isEmpty || !held.isEmpty
        let idleTimeout = min(options.uncontendedIdleTimeout, isContended ? options.idleTimeout : .seconds(Int64.max))
        // The end of a step does not wake the driver, so a running step is checked again after the timeout.
        let idle = (holder.request.ticket.idleSince ?? now + 1_000_000) + idleTimeout.nanoseconds
        let total = isContended ? grant + options.holdTimeout.nanoseconds : .distantFuture
        return idle <= total ? (idle, "became idle, and held it") : (total, "made other writers wait, and held it")
    }

    /// Appends the holder's entry past the held commands, or returns the reason why it is rejected.
    private func append(
        _ command: HolderCommand, for proposal: Proposal?, of request: Request, _ engine: inout RaftEngine,
        at now: Instant
    ) -> RaftError? {
        let entry = makeEntry(command.payload, for: proposal, of: request, &engine, at: now)
        let (node, bytes, _) = space.tightest(own: ownSpace, engine)
        return admission.append(entry, of: command, for: proposal, tightestVoter: (node, bytes), &engine, at: now)
    }

    /// Appends a heavy command with the larger budget. Returns false if it needs the lock and a trial instead (C21).
    private func appendEnlarged(of request: Request, _ engine: inout RaftEngine, at now: Instant) -> Bool {
        guard let heavy = request.heavy, let command = heavy.enlarged,
            space.hasShare(of: command.writtenBytes, own: applyQueue.gauge.report, engine)
        else { return false }
        let entry = makeEntry(command.payload, for: heavy.proposal, of: request, &engine, at: now)
        guard admission.append(entry, enlarged: command, for: heavy.proposal, &engine, at: now) else { return false }
        space.record(command.writtenBytes, at: engine.log.last.index, now: now)
        return true
    }

    /// Returns an entry with the serial or the key of the caller, so that retries stay idempotent.
    private func makeEntry(
        _ payload: [UInt8], for proposal: Proposal?, of request: Request, _ engine: inout RaftEngine, at now: Instant
    ) -> EntryDraft {
        if case .member(let call, let key) = request.heavy?.caller {
            return EntryDraft(forwarded: call, key: key, payload: payload, &engine, at: now)
        }
        return proposal?.session?.draft(payload: payload, at: engine.logTime(at: now), engine.options)
            ?? EntryDraft(.command, payload: payload)
    }

    /// Removes the holder. Returns nil, because the driver has nothing to do for that.
    private func unlock(_ error: RaftError) -> Step? {
        guard let former = holder.take() else { return nil }
        if case .proposing(_, let proposal?) = former.phase, former.request.heavy == nil {
            former.request.ticket.end(error)
            mailbox.tally.fail(proposal, error)
        } else {
            end(former.request, error)
        }
        return nil
    }

    private func end(_ request: Request, _ error: RaftError) {
        request.ticket.end(error)
        if let heavy = request.heavy, case .member(let call, _) = heavy.caller {
            // The member's retries are ignored as known, so only the log can end its call.
            rejections.append((call, heavy.term, error))
        }
        guard let proposal = request.heavy?.proposal else { return }
        // As an ordinary command it is forwarded, or its client learns of the next leader.
        if error.code == .notLeader { mailbox.post(proposal: proposal) } else { mailbox.tally.fail(proposal, error) }
    }

    /// Returns the time at which ``nextStep(_:at:)`` may have something to do without further input.
    func nextDeadline(at now: Instant) -> Instant {
        var next = waiters.reduce(held.nextDeadline) { min($0, $1.deadline) }
        // Nothing wakes the driver when a reservation of disk space ends.
        guard let holder else { return held.isEmpty ? next : min(next, now + 10_000_000) }
        switch holder.phase {
        case .draining: next = min(next, holder.request.deadline)
        case .awaitingReports: next = min(next, holder.request.deadline, space.reportsDue)
        case .granted: next = min(next, expiry(of: holder, at: now)?.time ?? next)
        case .proposing, .applying: break
        }
        return next
    }
}

extension RaftError {
    fileprivate static let nodeStopped = RaftError(.stopped, "the node has stopped")
}
