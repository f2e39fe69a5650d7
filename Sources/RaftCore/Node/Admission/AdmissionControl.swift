import RaftMembership

/// The only way into the log: it gathers the node's conditions, asks ``Admission`` about each entry, and carries out
/// the verdict.
///
/// Only the driver's queue uses this object.
final class AdmissionControl {
    private let host: NodeHost
    private let applyQueue: ApplyQueue
    private let calls: PendingCalls
    private let observer: Observer
    private let errors: CallErrors
    private let release: StateMachineRelease
    /// Whether the state machine accepts renewals of leases while voters are low on space (rule D15).
    private let renewsWhileLow: Bool
    /// Whether the write lock has a holder. `WriteLockQueue` sets it.
    @exclusivity(unchecked) var isWriteLocked = false
    /// Whether this leader leaves commands to a voter of the established release. `SuccessionPolicy` decides that.
    @exclusivity(unchecked) var isYielding = false
    @exclusivity(unchecked) private(set) var held = HeldCommands()
    /// Used only for an on-disk state.
    @exclusivity(unchecked) private var reservations = SpaceReservations()
    @exclusivity(unchecked) private var windows = ForwardingWindows()

    init(
        on host: NodeHost, _ applyQueue: ApplyQueue, _ calls: PendingCalls, observer: Observer,
        release: StateMachineRelease, renewsWhileLow: Bool
    ) {
        self.host = host
        self.applyQueue = applyQueue
        self.calls = calls
        self.observer = observer
        self.release = release
        self.renewsWhileLow = renewsWhileLow
        errors = CallErrors(host: host, observer: observer)
    }

    // MARK: Conditions

    /// Returns the conditions that apply to all routes.
    @inline(__always)
    func conditions(_ engine: inout RaftEngine) -> Admission.Conditions {
        var conditions = Admission.Conditions(&engine)
        conditions.holdsCommands = isWriteLocked
        if engine.role != .leader {
            let permit = calls.forwarder.permit
            conditions.leadersObstacle = permit.lastingObstacle(&engine)
            conditions.isQuorumLowOnSpace = permit.term == engine.term && permit.isQuorumLowOnSpace
        } else if isYielding, conditions.role == .leader {
            conditions.role = .transferring
            conditions.forwardsCommands = Self.appliesSoon(&engine)
        }
        return conditions
    }

    /// Reads a property out of line, because that copies the engine, which the path of a write must not do.
    @inline(never)
    private static func appliesSoon(_ engine: inout RaftEngine) -> Bool { engine.appliesSoon }

    /// Returns the conditions for the calls of this node, and releases the reservations that are no longer needed.
    @inline(__always)
    private func localConditions(_ engine: inout RaftEngine, at now: Instant) -> Admission.Conditions {
        var conditions = conditions(&engine)
        conditions.freeCalls = calls.freeProposals(&engine)
        // While earlier proposals may have to be forwarded, newer ones wait behind them, also on a leader (W2, W14).
        if calls.hasEarlierProposals(&engine), engine.role == .leader || engine.appliesSoon {
            conditions.forwardsCommands = true
        }
        if engine.snapshots.isStored {
            conditions.reserved = updateReservations(&engine, at: now)
        }
        return conditions
    }

    @inline(never)
    private func updateReservations(_ engine: inout RaftEngine, at now: Instant) -> Admission.Quota {
        // A member learns by two heartbeats that the others are low on space too. Until then, it is rate limited.
        let delay = engine.isLowOnSpace ? 3 * engine.options.heartbeatInterval : 0
        let applied = LogID(term: engine.log.terms.term(at: engine.appliedIndex) ?? .zero, index: engine.appliedIndex)
        reservations.release(through: applied, below: calls.forwarder.lowestSerial, olderThan: delay, at: now)
        return Admission.Quota(used: reservations.bytes, limit: shareOfDisk(&engine))
    }

    /// Returns the bytes that one member may reserve.
    private func shareOfDisk(_ engine: inout RaftEngine) -> Int {
        // Every member admits commands, and each command is written to the log and to the state.
        applyQueue.gauge.spareBytes / (2 * max(1, engine.membership.members.count))
    }

    /// Returns what a leader's engine must know of admission now.
    func notice(_ engine: inout RaftEngine, isSwitchingLibrary: Bool) -> AdmissionNotice {
        var conditions = conditions(&engine)
        conditions.isSwitchingLibrary = isSwitchingLibrary
        return Admission.notice(conditions, isOwnDiskFull: engine.logSpace.isFull, renewsWhileLow: renewsWhileLow)
    }

    /// - Parameter isIdle: Whether all entries are applied and no call waits.
    func recount(_ engine: RaftEngine, isIdle: Bool, into recount: inout Recount) {
        held.recount(into: &recount)
        reservations.recount(into: &recount)
        windows.recount(into: &recount)
        guard isIdle else { return }
        // Reservations are released only when the next command arrives, so this shows what that one would find.
        var remaining = reservations
        remaining.release(
            through: engine.log.last, below: calls.forwarder.lowestSerial, olderThan: 0, at: host.environment.now())
        recount.compare("bytes reserved while idle", remaining.bytes, with: 0)
    }

    // MARK: Local calls

    /// Admits the proposals of an iteration. Those that stay in the list were appended, as one batch.
    /// - Parameter wereHeld: Whether they come from the head of the held commands, and so need not wait behind those.
    func propose(_ proposals: inout [Proposal], wereHeld: Bool = false, _ engine: inout RaftEngine, at now: Instant) {
        var conditions = localConditions(&engine, at: now)
        conditions.holdsCommands = isWriteLocked || !wereHeld && held.count > 0
        let before = conditions
        let areAllAdmitted = Self.admitTogether(proposals, &conditions)
        if !areAllAdmitted {
            conditions = before
            admitEach(&proposals, conditions: &conditions, &engine, at: now)
        }
        if !proposals.isEmpty {
            let first = engine.log.last.index.next
            append(proposals, bytes: conditions.uncommitted.used - before.uncommitted.used, &engine, at: now)
            register(proposals[...], from: first, in: conditions.term, at: now)
        }
        if engine.snapshots.isStored, conditions.reserved.used > before.reserved.used {
            reservations.reserve(
                conditions.reserved.used - before.reserved.used, through: proposals.isEmpty ? .zero : engine.log.last,
                serial: calls.forwarder.lastSerial, at: now)
        }
    }

    /// Admits plain proposals with one decision, which saves 3 % of a write in a batch.
    ///
    /// They differ only in the capacity that they take. So if the last one is appended after all others, they all are.
    /// - Returns: false unless all are plain and to be appended. `conditions` must then be reset.
    @inline(__always)
    private static func admitTogether(_ proposals: [Proposal], _ conditions: inout Admission.Conditions) -> Bool {
        guard let last = proposals.last, last.isPlain, !conditions.forwardsCommands else { return false }
        for position in 0..<proposals.count - 1 {
            let proposal = proposals[position]
            guard proposal.isPlain else { return false }
            conditions.deduct(size: proposal.payload.entrySize, diskBytes: proposal.diskBytes)
        }
        // The last one may need no reservation, so its verdict would not show that the others exceed the quota.
        guard conditions.reserved.fits(0), case .append = Admission.admit(last.request, &conditions) else {
            return false
        }
        return true
    }

    /// Decides on each proposal, and carries out all verdicts but `append`. Only those proposals stay in the list.
    @inline(never)
    private func admitEach(
        _ proposals: inout [Proposal], conditions: inout Admission.Conditions, _ engine: inout RaftEngine,
        at now: Instant
    ) {
        var diverted = Diverted()
        proposals.removeAll { proposal in
            if !proposal.isPlain {
                prepare(proposal, conditions: &conditions, &engine, at: now)
            }
            let verdict = diverted.verdict(onRestOfBatch: proposal) ?? Admission.admit(proposal.request, &conditions)
            if case .append = verdict { return false }
            diverted.add(proposal, verdict)
            return true
        }
        if !diverted.isEmpty {
            carryOut(diverted, &engine, at: now)
        }
    }

    /// Adds the log's time to the entry of a session, and reads the conditions that only some commands depend on.
    @inline(never)
    private func prepare(
        _ proposal: Proposal, conditions: inout Admission.Conditions, _ engine: inout RaftEngine, at now: Instant
    ) {
        if proposal.version > 1 {
            conditions.readVersions(&engine)
        }
        guard let session = proposal.session else { return }
        proposal.sessionEntry = session.draft(payload: proposal.payload, at: engine.logTime(at: now), engine.options)
    }

    @inline(never)
    private func carryOut(_ diverted: Diverted, _ engine: inout RaftEngine, at now: Instant) {
        hold(diverted.held, &engine, at: now)
        calls.forwarder.add(diverted.forwarded, engine, at: now)
        for (reason, proposals) in diverted.rejected {
            let error = error(for: reason, engine, at: now)
            for proposal in proposals {
                host.mailbox.tally.fail(proposal, error)
            }
        }
    }

    /// Forwards the proposals whose entries were lost with this node's leadership, or rejects them (rule W2).
    @inline(never)
    func forward(lost: [Proposal], _ engine: inout RaftEngine, at now: Instant) {
        // They still have the capacity and the reservations with which they were admitted.
        var conditions = conditions(&engine)
        conditions.readVersions(&engine)
        conditions.forwardsCommands = true
        conditions.holdsCommands = false
        conditions.isQuorumLowOnSpace = false
        conditions.freeCalls = .max
        var diverted = Diverted()
        for proposal in lost {
            diverted.add(
                proposal, diverted.verdict(onRestOfBatch: proposal) ?? Admission.decide(proposal.request, conditions))
        }
        calls.forwarder.insert(lost: diverted.forwarded, engine, at: now)
        reservations.retainAll(through: calls.forwarder.lastSerial)
        carryOut(Diverted(rejected: diverted.rejected), &engine, at: now)
    }

    // MARK: Forwarded commands

    /// Admits the commands that a member has forwarded, and answers those that are rejected (rules W6, W8).
    /// - Parameter isOverdue: Whether the message has been held for too long.
    func receive(forwarded envelope: Envelope, isOverdue: Bool = false, _ engine: inout RaftEngine, at now: Instant) {
        let sender = envelope.from
        guard case .forwardedCommands(let message) = envelope.message, engine.role == .leader, !engine.hasFailed,
            envelope.to == engine.member, engine.membership.slot(of: sender) != nil
        else { return }
        let new: ArraySlice<ForwardedCall>
        switch windows.receive(message, from: sender, in: engine.term) {
        case .new(let calls): new = calls
        case .overtaken(let rejection): return send(rejection, to: sender, &engine)
        case .early where !isOverdue && held.hasMessage(from: sender):
            _ = held.add(envelope, engine, at: now)
            return
        case .early, .ignored: return
        }

        var conditions = conditions(&engine)
        func diskBytes(at position: Int) -> Int { message.diskBytes.isEmpty ? 0 : Int(message.diskBytes[position]) }
        if !message.diskBytes.isEmpty {
            let used = windows.reservedBytes(for: sender.id, commitIndex: engine.commitIndex)
            conditions.reserved = Admission.Quota(used: used, limit: shareOfDisk(&engine))
        }
        var entries: [EntryDraft] = []
        var verdict = Admission.Verdict.append
        var undecodable: RaftError?
        for position in new.indices {
            let entry = EntryDraft(
                forwarded: new[position], key: message.entries.extensions(at: position)?.keyed?.key,
                payload: message.entries.withPayload(at: position) { [UInt8]($0) }, &engine, at: now)
            let request = Admission.Request(route: .member, size: entry.entrySize, diskBytes: diskBytes(at: position))
            verdict = Admission.admit(request, &conditions)
            guard verdict == .append else { break }
            // The sender has vouched only for its own release. The command would halt all nodes of this one (T4).
            if message.executable != observer.probation.executable ?? 0 {
                undecodable = message.entries.withPayload(at: position) { release.rejection(of: $0, from: sender.id) }
                guard undecodable == nil else { break }
            }
            entries.append(entry)
        }
        if !entries.isEmpty {
            append(entries, bytes: entries.reduce(0) { $0 + $1.entrySize }, for: sender, &engine, at: now)
            let reserved = new.indices.prefix(entries.count).reduce(0) { $0 + diskBytes(at: $1) }
            if reserved > 0 {
                windows.reserve(reserved, for: sender.id, through: engine.log.last.index)
            }
            windows.recordAppended(through: new[new.startIndex + entries.count - 1])
            observer.appendedForwarded(entries.count, through: engine.log.last, trace: envelope.trace, at: now)
        }

        if let undecodable {
            // The later commands are not at fault, so the member retransmits them.
            let rejection = windows.reject(through: new[new.startIndex + entries.count], with: undecodable)
            return send(rejection, to: sender, &engine)
        }
        let failure: RaftError
        var end = new.endIndex
        switch verdict {
        case .append, .forward: return
        case .reject(.spaceReserved):
            // A later command that frees space must pass, so the member retransmits it (D15).
            end = new.indices.dropFirst(entries.count).first { diskBytes(at: $0) == 0 } ?? end
            failure = .spaceReserved
        case .reject(let reason): failure = error(for: reason, engine, at: now)
        case .hold where isOverdue: failure = .heldTooLong
        case .hold:
            let isHeld = held.add(first: envelope, engine, at: now)
            if isHeld { return }
            failure = .tooManyCalls
        }
        send(windows.reject(through: new[end - 1], with: failure), to: sender, &engine)
    }

    private func send(_ rejection: CommandsRejected, to member: Member, _ engine: inout RaftEngine) {
        // A leader's own calls stay in its forwarding session if they began before it led.
        guard member != engine.member else { return calls.forwarder.handle(rejection, from: member, engine) }
        host.transport.send(
            observer.sends(Envelope(from: engine.member, to: member, message: .commandsRejected(rejection))))
    }

    // MARK: The write lock

    /// Appends the entry of the write lock's holder past the held commands, or returns why it is rejected (rule P11).
    /// - Parameter tightestVoter: The voter with the least disk space, and its available bytes.
    func append(
        _ entry: EntryDraft, of command: HolderCommand, for proposal: Proposal?,
        tightestVoter: (node: NodeID, bytes: Int), _ engine: inout RaftEngine, at now: Instant
    ) -> RaftError? {
        var conditions = conditions(&engine)
        conditions.tightestVoter = tightestVoter
        let request = Admission.Request(
            route: .lockHolder, size: entry.entrySize, traits: command.traits, diskBytes: command.writtenBytes)
        return append(entry, as: request, under: conditions, for: proposal, &engine, at: now).map {
            error(for: $0, engine, at: now)
        }
    }

    /// Appends a heavy command with the larger budget, and reserves its worst case. Returns false if it is rejected.
    func append(
        _ entry: EntryDraft, enlarged command: HolderCommand, for proposal: Proposal?, _ engine: inout RaftEngine,
        at now: Instant
    ) -> Bool {
        let conditions = localConditions(&engine, at: now)
        // The quota itself counts each command twice.
        let request = Admission.Request(
            route: .enlarged, size: entry.entrySize, traits: command.traits, diskBytes: command.writtenBytes / 2)
        guard append(entry, as: request, under: conditions, for: proposal, &engine, at: now) == nil else {
            return false
        }
        reservations.reserve(request.diskBytes, through: engine.log.last, serial: 0, at: now)
        return true
    }

    /// Appends a command that is neither held nor forwarded, or returns why it is rejected.
    private func append(
        _ entry: EntryDraft, as request: Admission.Request, under conditions: Admission.Conditions,
        for proposal: Proposal?, _ engine: inout RaftEngine, at now: Instant
    ) -> Admission.Reason? {
        var conditions = conditions
        conditions.readVersions(&engine)
        if case .reject(let reason) = Admission.decide(request, conditions) { return reason }
        append([entry], bytes: request.size, &engine, at: now)
        if let proposal {
            register([proposal], from: engine.log.last.index, in: engine.term, at: now)
        }
        return nil
    }

    /// Holds proposals back. After one that exceeds a limit it rejects all others, so that a batch has no gap.
    func hold(_ proposals: [Proposal], _ engine: inout RaftEngine, at now: Instant) {
        for proposal in proposals.drop(while: { held.add($0, engine, at: now) }) {
            host.mailbox.tally.fail(proposal, .tooManyCalls)
        }
    }

    /// Rejects the commands that have been held for too long.
    func expireHeld(_ engine: inout RaftEngine, at now: Instant) {
        let (proposals, messages) = held.remove(dueBy: now)
        for proposal in proposals {
            host.mailbox.tally.fail(proposal, .heldTooLong)
        }
        for envelope in messages {
            receive(forwarded: envelope, isOverdue: true, &engine, at: now)
        }
    }

    /// Admits the held commands, and returns whether there were any.
    ///
    /// They have piled up through no fault of their callers, so those for which no disk space can be reserved yet keep
    /// waiting. A batch is never split.
    func admitHeld(_ engine: inout RaftEngine, at now: Instant) -> Bool {
        assert(!isWriteLocked, "the holder's command is the next one")
        var conditions = localConditions(&engine, at: now)
        var previous: Proposal?
        var count = 0
        for proposal in held.waiting {
            let mustWait = Admission.admit(proposal.request, &conditions) == .reject(.spaceReserved)
            if mustWait, proposal.batch == nil || proposal.batch !== previous?.batch { break }
            previous = proposal
            count += 1
        }
        var (proposals, messages) = held.remove(dueBy: .distantFuture, limit: count)
        for envelope in messages {
            receive(forwarded: envelope, &engine, at: now)
        }
        propose(&proposals, wereHeld: true, &engine, at: now)
        return count > 0 || !messages.isEmpty
    }

    // MARK: Appending

    /// Appends an entry of the framework. Returns false if it is rejected; the caller must then retry later.
    func append(_ entry: EntryDraft, by route: Admission.Route, _ engine: inout RaftEngine, at now: Instant) -> Bool {
        let request = Admission.Request(route: route, size: entry.entrySize, isCommand: false)
        guard Admission.decide(request, conditions(&engine)) == .append else { return false }
        append([entry], bytes: request.size, &engine, at: now)
        return true
    }

    @inline(__always)
    private func append(
        _ entries: [some ProposedEntry], bytes: Int, for member: Member? = nil, _ engine: inout RaftEngine,
        at now: Instant
    ) {
        engine.propose(entries, bytes: bytes, for: member, at: now)
        if observer.isWatchingSteps {
            observer.stepped(&engine, proposing: entries, for: member)
        } else {
            engine.checkInvariants()
        }
    }

    /// Lets proposals wait for the state machine to apply their entries.
    @inline(__always)
    private func register(_ proposals: ArraySlice<Proposal>, from first: LogIndex, in term: Term, at now: Instant) {
        applyQueue.waiters.append(proposals, from: first, term: term)
        observer.appended(proposals, from: first, term: term, at: now)
    }

    /// Returns the error for a rejection. It is the same on all routes.
    private func error(for reason: Admission.Reason, _ engine: RaftEngine, at now: Instant) -> RaftError {
        switch reason {
        case .stopped: calls.rejection ?? errors.error(for: .fenced, engine, at: now)
        case .removed: .removed
        case .notFormed: errors.error(for: .notFormed, engine, at: now)
        case .notLeader: errors.error(for: .notLeader(engine.leader), engine, at: now)
        case .transferring:
            engine.leaderTransfer.map { errors.error(for: .transferring($0.target), engine, at: now) }
                ?? RaftError(.notLeader, "leadership is about to go to a node of the established release: retry")
        case .halted: errors.halted(engine)
        case .needsWriteLock: .needsWriteLock
        case .termChanged(let required): .termChanged(from: required, to: engine.term)
        case .versionNotInUse(let version): errors.error(forVersion: version, engine)
        case .logFull: .disksFull(ClusterSpace.fullDisks(engine))
        case .quorumLowOnSpace: .quorumLowOnSpace
        case .spaceReserved: .spaceReserved
        case .exceedsSpace(let node, let needed, let available): .exceedsSpace(of: node, needed, available: available)
        case .leaderRejects(let obstacle): errors.error(forLeaders: obstacle, engine)
        case .overloaded: .tooManyCalls
        }
    }
}

/// The proposals of an iteration that are not appended, sorted by their verdicts.
private struct Diverted {
    var held: [Proposal] = []
    var forwarded: [Proposal] = []
    /// The rejected proposals in order. Neighbours with the same reason share one error.
    var rejected: [(reason: Admission.Reason, proposals: [Proposal])] = []

    var isEmpty: Bool { held.isEmpty && forwarded.isEmpty && rejected.isEmpty }

    /// Returns the rejection of an earlier command of the same batch. No command after a rejected one is applied.
    @inline(__always)
    func verdict(onRestOfBatch proposal: Proposal) -> Admission.Verdict? {
        guard !rejected.isEmpty, let batch = proposal.batch, let last = rejected.last else { return nil }
        return last.proposals.last?.batch === batch ? .reject(last.reason) : nil
    }

    @inline(never)
    mutating func add(_ proposal: Proposal, _ verdict: Admission.Verdict) {
        switch verdict {
        case .append: preconditionFailure("a proposal that is appended is not diverted")
        case .hold: held.append(proposal)
        case .forward: forwarded.append(proposal)
        case .reject(let reason) where reason == rejected.last?.reason:
            rejected[rejected.count - 1].proposals.append(proposal)
        case .reject(let reason): rejected.append((reason, [proposal]))
        }
    }
}
