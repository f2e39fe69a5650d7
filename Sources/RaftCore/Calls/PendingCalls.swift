import DequeModule
import RaftMembership

/// Admission control and bookkeeping for the calls that are waiting for an outcome. It also completes those that the
/// state machine does not answer.
///
/// Each call completes exactly once (rules W1, R3), and each kind is bounded. Only the driver's queue uses this object.
final class PendingCalls {
    private let applyQueue: ApplyQueue
    private let observer: Observer
    private let errors: CallErrors
    private let tally: ProposalCounters
    /// The maximum number of proposals, and of reads.
    private let limit: Int
    /// Proposals that go to another member, because this node does not lead.
    @exclusivity(unchecked) private var forwarder: Forwarder
    /// Proposals of an earlier leadership of this node.
    @exclusivity(unchecked) private var undecided = UndecidedProposals()
    /// Used only for an on-disk state.
    @exclusivity(unchecked) private var reservations = SpaceReservations()
    /// An upper bound for the committed entries of earlier leaderships whose proposals wait for the state machine.
    @exclusivity(unchecked) private var earlierCommitIndex = LogIndex.zero
    /// Reads that wait for confirmation by a quorum or by the leader.
    @exclusivity(unchecked) private var reads: [ReadID: StateMachineRead] = [:]
    @exclusivity(unchecked) private var lastRead = ReadID(rawValue: 0)
    /// All other calls, in the order of their arrival.
    @exclusivity(unchecked) private var administration: [(id: CallID, call: AdminCall)] = []
    /// The error for new calls; nil while the node runs.
    @exclusivity(unchecked) private var refusal: RaftError?
    /// Whether the state machine still answers reads of any age. It does so after a failure, until the shutdown.
    @exclusivity(unchecked) private var hasState = true

    init(_ options: EngineOptions, on host: NodeHost, _ applyQueue: ApplyQueue, observer: Observer) {
        self.applyQueue = applyQueue
        self.observer = observer
        errors = CallErrors(host: host, observer: observer)
        tally = host.mailbox.tally
        limit = options.inboxCalls
        forwarder = Forwarder(applyQueue.forwarded, errors: errors, observer: observer, tally: tally)
    }

    var load: NodeLoad {
        NodeLoad(
            proposals: applyQueue.waiters.count + undecided.count + forwarder.count, reads: reads.count,
            machine: applyQueue.count,
            bootstraps: administration.count { $0.call.code == .formation }, sessions: applyQueue.gauge.sessions,
            streams: applyQueue.streams.count)
    }

    /// The time at which calls may have waited too long; `distantFuture` if none can.
    var nextCheck: Instant { min(forwarder.nextCheck, undecided.nextCheck) }

    // MARK: Proposals

    /// Gives the proposals of an iteration to the engine as one batch, or forwards them if another node leads. Those
    /// that the engine has appended wait for the state machine.
    func propose(_ proposals: inout [Proposal], _ engine: inout RaftEngine, at now: Instant) {
        if let refusal { return fail(proposals[...], refusal) }
        if engine.snapshots.isStored {
            proposeWithinDiskSpace(&proposals, &engine, at: now)
        } else {
            appendOrForward(&proposals, &engine, at: now)
        }
    }

    @inline(__always)
    private func appendOrForward(_ proposals: inout [Proposal], _ engine: inout RaftEngine, at now: Instant) {
        if proposals.contains(where: { $0.isSpecial || $0.version > 1 || $0.traits.needsWriteLock }) {
            prepare(&proposals, &engine, at: now)
        }
        let capacity = max(0, limit - applyQueue.waiters.count - undecided.count - applyQueue.backlog(&engine))
        if proposals.count > capacity {
            fail(proposals.dropFirst(capacity), .tooManyCalls)
            proposals.removeLast(proposals.count - capacity)
        }
        // While earlier proposals may have to be forwarded, newer ones wait behind them, also on a leader.
        if engine.forwardsCommands || (!undecided.isEmpty || forwarder.hasLost) && engine.appliesSoon {
            forwarder.add(proposals.lazy.filter(\.isForwardable), engine, at: now)
            proposals.removeAll(where: \.isForwardable)
        }
        guard !proposals.isEmpty else { return }
        let first = engine.log.last.index.next
        let (count, rejection) = engine.propose(proposals, at: now)
        if count > 0 {
            let appended = proposals.prefix(count)
            applyQueue.waiters.append(appended, from: first, term: engine.term)
            observer.appended(appended, from: first, term: engine.term, at: now)
        }
        if let rejection { fail(proposals.dropFirst(count), errors.error(for: rejection, engine, at: now)) }
    }

    /// Proposes the commands for which there is disk space. Rejects the others, and those after them in the same batch
    /// (rule D15).
    @inline(never)
    private func proposeWithinDiskSpace(_ proposals: inout [Proposal], _ engine: inout RaftEngine, at now: Instant) {
        let (pending, share) = updateReservations(&engine, at: now)
        let isQuorumLowOnSpace = engine.isQuorumLowOnSpace
        let isLeader = engine.role == .leader
        var rejected: Set<ObjectIdentifier> = []
        proposals.removeAll { proposal in
            // A follower names the leader to the callers whose commands it does not forward.
            guard proposal.isCommand, isLeader || proposal.isForwardable else { return false }
            if rejected.isEmpty || proposal.batch.map({ rejected.contains(ObjectIdentifier($0)) }) != true {
                let isAllowed = !isQuorumLowOnSpace || proposal.traits.freesSpace
                if proposal.traits.freesSpace, proposal.traits.maximumGrowth <= 0 { return false }
                if isAllowed, reservations.reserve(for: proposal, limit: share) { return false }
            }
            if let batch = proposal.batch { rejected.insert(ObjectIdentifier(batch)) }
            tally.fail(proposal, isQuorumLowOnSpace && !proposal.traits.freesSpace ? .quorumLowOnSpace : .spaceReserved)
            return true
        }
        appendOrForward(&proposals, &engine, at: now)
        reservations.closeGroup(of: max(0, pendingProposals(&engine) - pending), through: forwarder.lastSerial, at: now)
    }

    /// Releases the reservations that are no longer needed. Returns the number of pending proposals, and the limit in
    /// bytes.
    @inline(__always)
    private func updateReservations(_ engine: inout RaftEngine, at now: Instant) -> (pending: Int, share: Int) {
        let pending = pendingProposals(&engine)
        // A member learns by two heartbeats that the others are low on space too. Until then, it is rate limited.
        let delay = engine.isLowOnSpace ? 3 * engine.options.heartbeatInterval : 0
        // While a proposal of an earlier leadership is pending, later ones may fail, so `pending` does not identify the
        // reservations to keep. None of the later ones can be applied before it.
        let awaitsApply = engine.halt == nil && engine.appliedIndex < earlierCommitIndex
        if undecided.isEmpty, !awaitsApply {
            reservations.release(olderThan: delay, keepingLast: pending, from: forwarder.lowestSerial, at: now)
        }
        // Every member admits commands, and each command is written to the log and to the state.
        return (pending, applyQueue.gauge.spareBytes / (2 * max(1, engine.membership.members.count)))
    }

    /// Returns how many of these proposals need not wait for a reservation of disk space. A batch is never split.
    func countAdmissible(_ proposals: some Collection<Proposal>, _ engine: inout RaftEngine, at now: Instant) -> Int {
        guard engine.snapshots.isStored else { return proposals.count }
        let share = updateReservations(&engine, at: now).share
        var trial = reservations
        var previous: Proposal?
        var count = 0
        for proposal in proposals {
            let traits = proposal.traits
            let reserves =
                proposal.isCommand && (traits.freesSpace ? traits.maximumGrowth > 0 : !engine.isQuorumLowOnSpace)
            let continuesBatch = proposal.batch != nil && proposal.batch === previous?.batch
            guard !reserves || trial.reserve(for: proposal, limit: share) || continuesBatch else { break }
            previous = proposal
            count += 1
        }
        return count
    }

    /// Returns an upper bound for the number of this node's proposals that are not applied yet.
    private func pendingProposals(_ engine: inout RaftEngine) -> Int {
        let passed = engine.role == .leader ? applyQueue.backlog(&engine) : 0
        return applyQueue.waiters.count + undecided.count + forwarder.count + passed
    }

    /// Rejects the proposals that need the write lock (rule P11), another term or a later version (rule C9), and adds
    /// the log's time to those of sessions.
    private func prepare(_ proposals: inout [Proposal], _ engine: inout RaftEngine, at now: Instant) {
        let time = engine.logTime(at: now)
        proposals.removeAll { proposal in
            if proposal.traits.needsWriteLock {
                tally.fail(proposal, .needsWriteLock)
                return true
            }
            if let term = proposal.requiredTerm, term != engine.term {
                tally.fail(proposal, .termChanged(from: term, to: engine.term))
                return true
            }
            // The engine rejects proposals without a cluster.
            if proposal.version > 1, !engine.membership.isEmpty, proposal.version > engine.settledVersion {
                tally.fail(proposal, errors.error(forVersion: proposal.version, engine))
                return true
            }
            proposal.sessionEntry = proposal.session?.draft(payload: proposal.payload, at: time, engine.options)
            return false
        }
    }

    // MARK: Proposals that depend on another leader

    /// Keeps the proposals whose entries are not committed yet, until a later leader decides them (rule W2).
    func leadershipEnded(_ engine: RaftEngine, at now: Instant) {
        earlierCommitIndex = max(earlierCommitIndex, applyQueue.dueThrough)
        undecided.add(applyQueue.waiters.remove(after: applyQueue.dueThrough), engine.options, at: now)
    }

    /// Decides the proposals of earlier leaderships, before the state machine gets the entries up to `index`.
    @inline(__always)
    func willApply(through index: LogIndex, _ engine: inout RaftEngine, at now: Instant) {
        if !undecided.isEmpty { decide(through: index, engine, at: now) }
    }

    /// Fails the proposals whose entries the state machine skips, because it restores a snapshot.
    func willRestore(through index: LogIndex, _ engine: RaftEngine, at now: Instant) {
        // The snapshot's last entry is committed, so its term also decides the proposals behind it.
        decide(through: index, engine, at: now)
        giveUp(applyQueue.waiters.remove(through: index).all.map(\.proposal), .coveredBySnapshot)
    }

    private func decide(through index: LogIndex, _ engine: RaftEngine, at now: Instant) {
        let decision = undecided.decide(through: index, after: applyQueue.dueThrough, in: engine.log)
        let newer = applyQueue.waiters.remove(after: applyQueue.dueThrough)
        applyQueue.waiters.append(WaiterQueue(decision.committed + newer))
        if let last = decision.committed.last { earlierCommitIndex = max(earlierCommitIndex, last.id.index) }
        giveUp(decision.covered, .coveredBySnapshot)
        let goesOn = { (proposal: Proposal) in proposal.isForwardable && engine.appliesSoon }
        for proposal in decision.behindGap + decision.lost.filter({ !goesOn($0) }) {
            tally.fail(proposal, errors.error(forLost: proposal, engine, at: now))
        }
        if decision.lost.contains(where: goesOn) {
            forwarder.insert(lost: decision.lost.filter(goesOn), engine, at: now)
            reservations.retainAll(through: forwarder.lastSerial)
        }
    }

    /// Whether calls wait for another leader.
    var awaitsLeader: Bool { nextCheck != .distantFuture }

    /// Fails the calls that cannot wait for another leader any longer.
    func failOverdue(_ engine: RaftEngine, at now: Instant) {
        if now >= undecided.nextCheck { giveUp(undecided.removeOverdue(engine, at: now), errors.abandoned(engine)) }
        forwarder.update(engine, at: now)
    }

    /// Returns the next message with commands for the leader; nil if there is none for now.
    func nextForwarded(_ engine: RaftEngine) -> Envelope? { undecided.isEmpty ? forwarder.nextMessage(engine) : nil }

    /// Fails all proposals that this node has appended. Their outcome is unknown (rules D4, D5).
    func abandon(_ engine: RaftEngine) { giveUp(removeAllProposals(), errors.abandoned(engine)) }

    private func removeAllProposals() -> [Proposal] {
        undecided.removeAll() + applyQueue.waiters.remove(after: .zero).map(\.proposal)
    }

    private func giveUp(_ proposals: [Proposal], _ error: RaftError) {
        guard !proposals.isEmpty else { return }
        observer.gaveUp(proposals.count, error)
        fail(proposals[...], error)
    }

    private func fail(_ proposals: ArraySlice<Proposal>, _ error: RaftError) {
        for proposal in proposals { tally.fail(proposal, error) }
    }

    // MARK: Reads

    /// Admits a read.
    /// - Returns: The input that asks the engine to confirm it; nil if it needs no confirmation or has failed.
    func admit(_ read: StateMachineRead, as kind: ReadKind, _ engine: inout RaftEngine, at now: Instant) -> Input? {
        if let refusal, kind != .anyAge || !hasState {
            fail(read, refusal)
        } else if engine.halt != nil, kind != .anyAge || !engine.isReadableWhileHalted {
            fail(read, errors.error(for: .halted, engine, at: now))
        } else if reads.count + applyQueue.count >= limit {
            fail(read, .tooManyCalls)
        } else if kind == .anyAge, engine.isRestorePending {
            fail(read, errors.error(for: .notFormed, engine, at: now))
        } else if kind == .anyAge, !engine.isWitness {
            if engine.hasCaughtUp {
                read.acceptsHalt = engine.isReadableWhileHalted
                applyQueue.submit(.read(read, .round), &engine)
            } else {
                fail(read, errors.notCaughtUp)
            }
        } else {
            lastRead.rawValue += 1
            reads[lastRead] = read
            observer.readWaits(lastRead, trace: read.trace, at: now)
            return .readRequested(lastRead, kind)
        }
        return nil
    }

    /// Returns an identifier for a confirmation of the leadership that no read waits for.
    func makeReadID() -> ReadID {
        lastRead.rawValue += 1
        return lastRead
    }

    /// Passes a confirmed read to the state machine.
    func confirmRead(_ id: ReadID, by proof: ReadProof, _ engine: inout RaftEngine, at now: Instant) {
        observer.readConfirmed(id, at: now)
        if let read = reads.removeValue(forKey: id) { applyQueue.submit(.read(read, proof), &engine) }
    }

    /// Handles a read that the engine has rejected.
    /// - Returns: The input that asks the leader instead; nil if the read has failed.
    func rejectRead(_ id: ReadID, because why: Rejection, _ engine: inout RaftEngine, at now: Instant) -> Input? {
        guard let read = reads[id] else { return nil }
        if case .notLeader = why, read.mayAskLeader {
            // Another node leads, so ask it for its commit index. A limit of age stays in force (rule R7).
            if case .stale = read.kind { return .readRequested(id, read.kind) }
            return .readRequested(id, .follower)
        }
        reads[id] = nil
        fail(read, errors.error(for: why, engine, at: now), id: id)
        return nil
    }

    private func fail(_ read: StateMachineRead, _ error: RaftError, id: ReadID? = nil) {
        observer.readFailed(id, error)
        read.fail(error)
    }

    // MARK: Other calls

    /// Admits a call, or fails it and returns false.
    func admit(_ call: AdminCall, as id: CallID) -> Bool {
        guard refusal == nil, administration.count(where: { $0.call.code == call.code }) < 64 else {
            call.completion(.failure(refusal ?? .tooManyCalls))
            return false
        }
        administration.append((id, call))
        observer.callBegan(id, trace: call.trace)
        return true
    }

    func end(_ id: CallID, with outcome: CallOutcome, _ engine: RaftEngine, at now: Instant) {
        guard let position = administration.firstIndex(where: { $0.id == id }) else { return }
        let call = administration.remove(at: position).call
        let error: RaftError? =
            switch outcome {
            case .failed(let reason): RaftError(call.code, reason)
            case .rejected(let why): errors.error(for: why, engine, at: now)
            case .unknown(let reason): RaftError(.unknown, reason)
            case .formed, .changed, .transferred, .snapshotTaken: nil
            }
        observer.callEnded(id, error)
        call.completion(error.map { .failure($0) } ?? .success(outcome))
    }

    // MARK: The end

    /// Fails all calls and rejects new ones, because the node has failed. Other nodes may still commit its entries.
    func close(after failure: NodeFailure) {
        close(
            unknown: RaftError(.unknown, "the node stopped before the command was committed: \(failure.reason)"),
            rejected: RaftError(.stopped, "this node stopped after an error: \(failure.reason)"))
    }

    /// Fails all calls and rejects new ones, because the node shuts down.
    func closeForShutdown() {
        hasState = false
        close(
            unknown: RaftError(.unknown, "the node was shut down before the command was committed"),
            rejected: .shuttingDown)
    }

    private func close(unknown: RaftError, rejected: RaftError) {
        refusal = refusal ?? rejected
        fail(removeAllProposals()[...], unknown)
        forwarder.failAll(sent: unknown, unsent: rejected)
        for (_, read) in reads.sorted(by: { $0.key.rawValue < $1.key.rawValue }) { fail(read, rejected) }
        reads = [:]
        for (_, call) in administration { call.completion(.failure(call.outlivesNode ? unknown : rejected)) }
        administration = []
    }
}
