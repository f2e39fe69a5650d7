import RaftMembership

/// Sends the commands of waiting calls to the leader, in order, and repeats them until they are applied (rule W6).
struct Forwarding {
    let calls = ForwardedCalls()
    /// The leader that gets the commands, and its term; nil if none is known.
    private var leader: Member?
    private var term = Term.zero
    /// The serial of the last command that was sent to this leader; zero if it must get all of them.
    private var sent: UInt64 = 0
    /// The highest serial that was sent to any leader. Later commands have certainly no effect (rule W8).
    private(set) var sentThrough: UInt64 = 0
    /// The number of commands that were sent, without repetitions.
    private(set) var total: UInt64 = 0
    /// The messages whose commands still wait. Their size is limited like that of other requests.
    private var inflight = Inflight()
    /// The time of the next check whether a message was lost; `distantFuture` if no call waits.
    private(set) var nextCheck = Instant.distantFuture
    /// The time between two checks in nanoseconds. It doubles while no command is applied.
    private var interval: UInt64 = 0
    /// The lowest serial that waited at the last check.
    private var lowest: UInt64 = 0
    /// The time of the last check that found progress, or began again.
    private var lastChange = Instant.origin

    /// Whether calls may wait.
    var isActive: Bool { nextCheck != .distantFuture }

    /// Adds a call. Returns false if too many wait already.
    mutating func add(_ proposal: Proposal, of run: MemberRun, at now: Instant, _ options: EngineOptions) -> Bool {
        // Long enough for several elections.
        let deadline = now + 30 * options.electionTimeout.upperBound
        guard calls.add(proposal, of: run, until: deadline, options) else { return false }
        if !isActive { nextCheck = now }
        return true
    }

    /// Ends the checks, because no call waits.
    mutating func rest() { nextCheck = .distantFuture }

    /// Begins again with the lowest command if the leader has changed, or if no command was applied since the last
    /// check.
    mutating func follow(_ newLeader: Member?, in newTerm: Term, at now: Instant, _ options: EngineOptions) {
        let isNew = leader != newLeader || term != newTerm
        guard isNew || now >= nextCheck else { return }
        let isStuck = !isNew && calls.lowest == lowest
        // Large commands may only be slow, and copies would make a narrow link slower still (rule P9). They get the
        // time that they need at 2 Mbit/s, but at most half of the time for which a caller waits.
        let transit = min(UInt64(inflight.bytes) * 4000, 15 * options.electionTimeout.upperBound)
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
        (leader, term, lowest) = (newLeader, newTerm, calls.lowest)
        nextCheck = now + interval
    }

    /// Returns the next commands for the leader; nil if there are none, or if enough are on their way.
    mutating func nextMessage(of run: MemberRun, _ options: EngineOptions) -> ForwardedCommands? {
        let lowest = calls.lowest
        inflight.acknowledge(through: LogIndex(lowest - 1))
        guard leader != nil, inflight.count < options.windowRequests, inflight.bytes < options.windowBytes else {
            return nil
        }
        let waiting = calls.calls(after: sent, maximumBytes: options.maximumRequestBytes)
        guard let last = waiting.last else { return nil }
        var builder = EntryBatchBuilder(firstIndex: 1)
        for call in waiting {
            let position = ForwardedCall(run: run, serial: call.serial, lowestUnanswered: lowest)
            builder.append(
                .command, term: 1, extensions: EntryExtensions(forwarded: position).encode(),
                payload: call.proposal.payload)
        }
        let message = ForwardedCommands(after: sent, entries: builder.finish())
        inflight.add(lastIndex: LogIndex(last.serial), bytes: message.entries.byteCount)
        sent = last.serial
        total += UInt64(waiting.count { $0.serial > sentThrough })
        sentThrough = max(sentThrough, sent)
        return message
    }
}

extension Driver {
    /// Forwards the proposals that may go to another leader, and returns the others (rule W9).
    func forward(_ proposals: [Proposal]) -> [Proposal] {
        // After one refusal all later commands are refused, also smaller ones, so that a batch has no gap.
        var refusal = leadersRefusal(forTimeouts: 2)
        for proposal in proposals where proposal.isForwardable {
            if refusal == nil, !calls.forwarding.add(proposal, of: ownRun, at: now, options) {
                refusal = .tooManyCalls
            }
            if let refusal { proposalTally.fail(proposal, refusal) }
        }
        return proposals.filter { !$0.isForwardable }
    }

    /// Returns the error for commands that are not sent, if the leader has refused them for some election timeouts.
    private func leadersRefusal(forTimeouts count: UInt64) -> RaftError? {
        guard let obstacle = engine.leadersObstacle(forTimeouts: count), let hint = leaderHint else { return nil }
        let (code, reason): (RaftError.Code, String) =
            switch obstacle {
            case .undialled:
                (.notLeader, "it cannot connect to this node; open this node's address for it, or ask the leader")
            case .unheard:
                (.notLeader, "it gets no messages from this node; check the network, or ask the leader")
            case .diskFull: (.diskFull, "its disk is full; free space there")
            case .quorumFull: (.diskFull, "the disks of too many voters are full; free space there")
            case .halted: (.halted, "its state machine has halted; see its log")
            }
        return RaftError(
            code, "node \(hint.id) leads, but takes no commands from node \(node): \(reason)", leader: hint)
    }

    /// The session in which this node forwards commands.
    private var ownRun: MemberRun { MemberRun(member: engine.member, start: engine.hard.startCounter) }

    /// Sends the commands of waiting calls to the leader, and ends the calls that have waited too long.
    func forwardCommands() {
        endForwardedCalls()
        guard calls.forwarding.calls.count > 0 else { return calls.forwarding.rest() }
        calls.forwarding.follow(engine.leaderForCommands, in: engine.term, at: now, options)
        while let leader = engine.leader, let message = calls.forwarding.nextMessage(of: ownRun, options) {
            let envelope = Envelope(
                group: engine.group, from: engine.member, to: leader, message: .forwardedCommands(message))
            // This node may lead by now. Its calls keep their session, because earlier copies may be on their way.
            if leader == engine.member { step(.received(envelope)) } else { send(envelope) }
        }
    }

    private func endForwardedCalls() {
        if engine.isRemoved {
            return failForwarded(
                calls.forwarding.calls.take(),
                sent: RaftError(.unknown, "this node was removed from the cluster before it applied the command"),
                unsent: error(for: .removed))
        }
        if let refusal = leadersRefusal(forTimeouts: 2) {
            // A command that was sent may be in the log already, so it gets more time.
            let first = engine.leadersObstacle(forTimeouts: 4) == nil ? calls.forwarding.sentThrough + 1 : 0
            let message = "the command was sent before, and may yet be applied: \(refusal.message)"
            failForwarded(
                calls.forwarding.calls.take(from: first), sent: RaftError(.unknown, message, leader: refusal.leader),
                unsent: refusal)
        }
        var ended = calls.forwarding.calls.take { $0.deadline <= now }
        if !engine.expectsLeader { ended += calls.forwarding.calls.take(from: calls.forwarding.sentThrough + 1) }
        guard !ended.isEmpty else { return }
        failForwarded(
            ended,
            sent: RaftError(
                .unknown, "this node has not applied the command in time: it may yet be applied", leader: leaderHint),
            unsent: error(for: .notLeader(engine.leader)))
    }

    /// Ends forwarded calls with an error. The outcome of a command that was sent is unknown (rule W8).
    func failForwarded(_ ended: [ForwardedCalls.Call], sent: RaftError, unsent: RaftError) {
        for call in ended {
            var wasSent = call.serial <= calls.forwarding.sentThrough
            if options.breaks(.rejectSentCalls) { wasSent = false }
            proposalTally.fail(call.proposal, wasSent ? sent : unsent)
        }
    }
}
