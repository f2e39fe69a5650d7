import RaftMembership

/// Forwards the commands of pending calls to the leader, in order, and retransmits them until they are applied
/// (rule W6).
struct Forwarder {
    /// The additional time for which a caller waits while the leader's write lock is in use, in nanoseconds.
    private static let longestLockWait: UInt64 = 60_000_000_000

    private let calls: ForwardedCalls
    private let errors: CallErrors
    private let observer: Observer
    private let tally: ProposalCounters
    var permit = ForwardingPermit()
    /// The leader that gets the commands, and its term; nil if none is known.
    private var leader: Member?
    private var term = Term.zero
    /// The serial of the last command that was sent to this leader; zero if it must get all of them.
    private var sent: UInt64 = 0
    /// The highest serial that was sent to any leader. Later commands have certainly no effect (rule W8).
    private var sentThrough: UInt64 = 0
    /// The highest serial that was sent before `term`. An earlier leader may have appended the commands up to it.
    private var sentInEarlierTerms: UInt64 = 0
    /// The `through` of the last rejection in `term`, which each later message acknowledges; zero if there was none.
    private var rejectedThrough: UInt64 = 0
    /// The serial of the last command that this node had appended as a leader, and lost.
    private var lostThrough: UInt64 = 0
    /// The messages whose commands still wait. Their size is limited like that of other requests.
    private var inflight = Inflight()
    /// The time of the next check whether a message was lost; `distantFuture` if no call waits.
    private(set) var nextCheck = Instant.distantFuture
    /// The time between two checks in nanoseconds. It doubles while no command is applied.
    private var interval: UInt64 = 0
    /// The lowest serial that waited at the last check.
    private var lowest: UInt64 = 0
    /// The time of the last check that found progress, or started a retransmission.
    private var lastChange = Instant.origin

    init(_ calls: ForwardedCalls, errors: CallErrors, observer: Observer, tally: ProposalCounters) {
        self.calls = calls
        self.errors = errors
        self.observer = observer
        self.tally = tally
    }

    /// Whether calls may wait.
    var isActive: Bool { nextCheck != .distantFuture }

    var count: Int { calls.count }

    /// The serial of the oldest call that waits; above all serials if none does.
    var lowestSerial: UInt64 { isActive ? calls.lowest : .max }

    /// The serial of the newest call; zero if no call waits.
    var lastSerial: UInt64 { isActive ? calls.last : 0 }

    /// Adds calls that were admitted, in this order, or fails them if too many wait already (rule W9).
    mutating func add(_ proposals: [Proposal], _ engine: RaftEngine, at now: Instant) {
        let deadline = now + engine.options.longestWait
        // After one rejection all later commands are rejected, also smaller ones, so that a batch has no gap.
        let rejected = proposals.drop { calls.add($0, of: engine.ownRun, until: deadline, engine.options) }
        for proposal in rejected {
            tally.fail(proposal, .tooManyCalls)
        }
        if rejected.count < proposals.count, !isActive {
            nextCheck = now
        }
    }

    /// Whether lost commands still wait. Newer calls must not overtake them.
    var hasLost: Bool { lostThrough > 0 && calls.lowest <= lostThrough }

    /// Returns whether calls wait that the leader of this term has not been sent.
    func hasUnsent(in current: Term) -> Bool { calls.count > 0 && (term != current || sent < calls.last) }

    /// Adds calls whose entries were lost with this node's leadership, before the newer calls that are not sent yet.
    mutating func insert(lost: [Proposal], _ engine: RaftEngine, at now: Instant) {
        let newer = calls.removeCalls(from: max(sentThrough, lostThrough) + 1).map(\.proposal)
        add(lost, engine, at: now)
        lostThrough = calls.last
        add(newer, engine, at: now)
    }

    /// Fails the calls that cannot wait any longer, and decides from which command on the leader needs the others.
    mutating func update(_ engine: inout RaftEngine, at now: Instant) {
        failOverdue(&engine, at: now)
        guard calls.count > 0 else {
            nextCheck = .distantFuture
            return
        }
        // Nothing is sent until a leader has said that it appends commands.
        let isPermitted = engine.role == .leader || permit.term == engine.term && permit.obstacle == nil
        follow(isPermitted ? engine.leader : nil, in: engine.term, at: now, engine.options)
    }

    /// Retransmits from the lowest command if the leader has changed, or if no command was applied since the last
    /// check.
    private mutating func follow(_ newLeader: Member?, in newTerm: Term, at now: Instant, _ options: EngineOptions) {
        let isNew = leader != newLeader || term != newTerm
        guard isNew || now >= nextCheck else { return }
        let isStuck = !isNew && calls.lowest == lowest
        // Large commands may only be slow, and retransmissions would congest a slow link further (rule P9). They get
        // the time that they need at 2 Mbit/s, but at most half of the time for which a caller waits.
        let transit = min(UInt64(inflight.bytes) * 4000, options.longestWait / 2)
        if isStuck, now < lastChange + transit {
            nextCheck = now + interval
            return
        }
        lastChange = now
        if isNew || isStuck {
            sent = 0
            inflight.removeAll()
        }
        interval =
            isStuck
            ? min(2 * interval, 8 * options.electionTimeout.upperBound) : options.electionTimeout.lowerBound
        if term != newTerm {
            sentInEarlierTerms = sentThrough
            rejectedThrough = 0
        }
        leader = newLeader
        term = newTerm
        lowest = calls.lowest
        nextCheck = now + interval
    }

    /// Returns the next commands for the leader; nil if there are none, or if enough are in flight.
    mutating func nextMessage(_ engine: RaftEngine) -> Envelope? {
        guard isActive, let leader, leader == engine.leader else { return nil }
        // During a leadership transfer this node would drop its own commands, and they would count as sent.
        if engine.role == .leader, engine.leaderTransfer?.blocksProposals == true { return nil }
        let lowest = calls.lowest
        inflight.acknowledge(through: LogIndex(lowest - 1))
        guard inflight.count < engine.options.windowRequests, inflight.bytes < engine.options.windowBytes else {
            return nil
        }
        let waiting = calls.calls(after: sent, maximumBytes: engine.options.maximumRequestBytes)
        guard let last = waiting.last else { return nil }
        var builder = EntryBatchBuilder(firstIndex: 1)
        for call in waiting {
            let position = ForwardedCall(run: engine.ownRun, serial: call.serial, lowestUnanswered: lowest)
            let keyed = call.proposal.idempotencyKey.map { KeyedCall($0, engine.options.options) }
            builder.append(
                .command, term: 1, extensions: EntryExtensions(forwarded: position, keyed: keyed).encode(),
                payload: call.proposal.payload)
        }
        let diskBytes = engine.snapshots.isStored ? waiting.map { UInt32(clamping: $0.proposal.diskBytes) } : []
        let message = ForwardedCommands(
            term: term, rejectedThrough: rejectedThrough, after: sent, executable: observer.probation.executable ?? 0,
            diskBytes: diskBytes, entries: builder.finish())
        inflight.add(lastIndex: LogIndex(last.serial), bytes: message.entries.byteCount)
        sent = last.serial
        // Lost commands were counted when they were appended.
        observer.forwarded(waiting.count { $0.serial > max(sentThrough, lostThrough) })
        sentThrough = max(sentThrough, sent)
        let trace = observer.trace(forwarding: waiting, to: leader)
        return Envelope(from: engine.member, to: leader, message: .forwardedCommands(message), trace: trace)
    }

    func recount(into recount: inout Recount) {
        calls.recount(into: &recount)
        inflight.recount("forwarded bytes in flight", into: &recount)
    }

    // MARK: Errors

    /// Fails the calls that the leader has rejected, and has the later ones retransmitted (rule W8).
    mutating func handle(_ rejection: CommandsRejected, from sender: Member, _ engine: RaftEngine) {
        guard sender == engine.leader, rejection.term == term, rejection.start == engine.ownRun.start,
            rejection.through > max(rejectedThrough, rejection.after), rejection.through <= sentThrough
        else { return }
        // The leader ignores all that was sent since, so the rest of the last batch is not appended either.
        let batch = calls.proposal(rejection.through)?.batch
        let rejected = calls.removeCalls(from: rejection.after + 1) {
            $0.serial <= rejection.through || batch != nil && $0.proposal.batch === batch
        }
        let error = RaftError(
            rejection.code, rejection.reason, outcome: .rejected, leader: errors.host.directory.leaderHint(engine))
        for call in rejected {
            tally.fail(call.proposal, call.serial <= sentInEarlierTerms ? error.forSentCommand : error)
        }
        rejectedThrough = rejection.through
        sent = min(sent, rejection.after)
        inflight.removeAll()
    }

    private func failOverdue(_ engine: inout RaftEngine, at now: Instant) {
        if engine.halt != nil || engine.isQuarantined {
            // This node has no outputs for the commands, but other nodes may apply them (rules C11, H4).
            let error = errors.halted(engine)
            let message = "\(error.message); other nodes may apply the command"
            return failAll(sent: RaftError(.unknown, message, leader: error.leader), unsent: error)
        }
        if engine.isRemoved {
            let message = "this node was removed from the cluster before it applied the command"
            return failAll(sent: RaftError(.unknown, message), unsent: .removed)
        }
        if let obstacle = permit.lastingObstacle(&engine) {
            let leaderError = errors.error(forLeaders: obstacle, engine)
            // A command that was sent may be in the log already, so it gets more time.
            let first = permit.hasLasted(timeouts: 4, engine.options) ? 0 : sentThrough + 1
            fail(calls.removeCalls(from: first), sent: leaderError.forSentCommand, unsent: leaderError)
        }
        // The leader's write lock may hold the commands back for longer than an election takes (rule P11).
        let isHeldBack = permit.lastLocked.map { now - $0 < engine.options.longestWait } ?? false
        var ended = calls.removeCalls { $0.deadline + (isHeldBack ? Self.longestLockWait : 0) <= now }
        if !engine.expectsLeader {
            ended += calls.removeCalls(from: sentThrough + 1)
        }
        guard !ended.isEmpty else { return }
        let error = errors.error(for: .notLeader(engine.leader), engine, at: now)
        let message = "this node has not applied the command in time: it may still be applied"
        fail(ended, sent: RaftError(.unknown, message, leader: error.leader), unsent: error)
    }

    func failAll(sent: RaftError, unsent: RaftError) { fail(calls.removeCalls(), sent: sent, unsent: unsent) }

    /// Fails calls with an error. The outcome of a command that was sent is unknown (rule W8).
    private func fail(_ ended: [ForwardedCalls.Call], sent: RaftError, unsent: RaftError) {
        for call in ended {
            tally.fail(call.proposal, call.serial <= sentThrough ? sent : unsent)
        }
    }
}

extension RaftError {
    /// The error with this reason for a command that a leader may have appended before.
    fileprivate var forSentCommand: RaftError {
        RaftError(.unknown, "the command was sent before, and may still be applied: \(message)", leader: leader)
    }
}
