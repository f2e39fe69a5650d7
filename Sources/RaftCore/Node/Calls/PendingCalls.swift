import DequeModule
import RaftMembership

/// The calls that are waiting for an outcome. It completes those that the state machine does not answer.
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
    @exclusivity(unchecked) var forwarder: Forwarder
    /// Proposals of an earlier leadership of this node.
    @exclusivity(unchecked) private(set) var undecided = UndecidedProposals()
    /// Reads that wait for confirmation by a quorum or by the leader.
    @exclusivity(unchecked) private var reads: [ReadID: StateMachineRead] = [:]
    @exclusivity(unchecked) private var lastRead = ReadID(rawValue: 0)
    /// All other calls, in the order of their arrival.
    @exclusivity(unchecked) private var administration: [(id: CallID, call: AdminCall)] = []
    /// The error for new calls; nil while the node runs.
    @exclusivity(unchecked) private(set) var rejection: RaftError?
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

    /// Returns the number of further proposals that may wait.
    @inline(__always)
    func freeProposals(_ engine: inout RaftEngine) -> Int {
        limit - applyQueue.waiters.count - undecided.count - applyQueue.backlog(&engine)
    }

    /// Returns whether proposals wait that this node may still append, and that newer ones must not overtake.
    @inline(__always)
    func hasEarlierProposals(_ engine: inout RaftEngine) -> Bool {
        !undecided.isEmpty || forwarder.isActive && (forwarder.hasLost || forwarder.hasUnsent(in: engine.term))
    }

    // MARK: Proposals that depend on another leader

    /// Keeps the proposals whose entries are not committed yet, until a later leader decides them (rule W2).
    func leadershipEnded(_ engine: RaftEngine, at now: Instant) {
        undecided.add(applyQueue.waiters.remove(after: applyQueue.dueThrough), engine.options, at: now)
    }

    /// Whether proposals of earlier leaderships wait for ``decide(through:_:at:)``.
    var hasUndecided: Bool { !undecided.isEmpty }

    /// Fails the proposals whose entries the state machine skips, because it restores a snapshot.
    func willRestore(through index: LogIndex) {
        giveUp(applyQueue.waiters.remove(through: index).all.map(\.proposal), .coveredBySnapshot)
    }

    /// Decides the proposals of earlier leaderships, before the state machine gets the entries up to `index`.
    /// - Returns: The proposals whose entries are lost, and that this node could forward.
    func decide(through index: LogIndex, _ engine: RaftEngine, at now: Instant) -> [Proposal] {
        let decision = undecided.decide(through: index, after: applyQueue.dueThrough, in: engine.log)
        let newer = applyQueue.waiters.remove(after: applyQueue.dueThrough)
        applyQueue.waiters.append(WaiterQueue(decision.committed + newer))
        giveUp(decision.covered, .coveredBySnapshot)
        let goesOn = { (proposal: Proposal) in proposal.isForwardable && engine.appliesSoon }
        for proposal in decision.behindGap + decision.lost.filter({ !goesOn($0) }) {
            tally.fail(proposal, errors.error(forLost: proposal, engine, at: now))
        }
        return decision.lost.filter(goesOn)
    }

    /// Whether calls wait for another leader.
    var awaitsLeader: Bool { nextCheck != .distantFuture }

    /// Fails the calls that cannot wait for another leader any longer.
    func failOverdue(_ engine: inout RaftEngine, at now: Instant) {
        if now >= undecided.nextCheck { giveUp(undecided.removeOverdue(engine, at: now), .leadershipLost) }
        forwarder.update(&engine, at: now)
    }

    /// Returns the next message with commands for the leader; nil if there is none for now.
    func nextForwarded(_ engine: RaftEngine) -> Envelope? { undecided.isEmpty ? forwarder.nextMessage(engine) : nil }

    /// Fails all proposals that this node has appended. Their outcome is unknown (rules D4, D5).
    func abandon(_ engine: RaftEngine) { giveUp(removeAllProposals(), errors.abandoned(engine)) }

    /// Fails all proposals, because their outputs would come from a wrong state (rule H4).
    func failForQuarantine(_ engine: RaftEngine) {
        giveUp(removeAllProposals(), .outputQuarantined)
        forwarder.failAll(sent: .outputQuarantined, unsent: errors.halted(engine))
    }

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
        if let rejection, kind != .anyAge || !hasState {
            fail(read, rejection)
        } else if engine.isQuarantined {
            fail(read, errors.halted(engine))
        } else if engine.halt != nil, kind != .anyAge || !isReadableWhileHalted(&engine) {
            fail(read, errors.halted(engine))
        } else if reads.count + applyQueue.count >= limit {
            fail(read, .tooManyCalls)
        } else if kind == .anyAge, engine.isRestorePending {
            fail(read, errors.error(for: .notFormed, engine, at: now))
        } else if kind == .anyAge {
            if engine.hasCaughtUp {
                read.acceptsHalt = isReadableWhileHalted(&engine)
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

    /// Returns whether the state machine had caught up, and has halted only until its state can be written (rule C13)
    /// or for its library (rule C17).
    func isReadableWhileHalted(_ engine: inout RaftEngine) -> Bool {
        guard let halt = engine.halt, halt.cause == .library else {
            return engine.canSnapshotWhileHalted && engine.appliedIndex >= engine.commitAtStart
        }
        return engine.configurations.firstNamed.map { halt.index > max($0, engine.commitAtStart) } ?? false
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
        guard rejection == nil, administration.count(where: { $0.call.code == call.code }) < 64 else {
            call.completion(.failure(rejection ?? .tooManyCalls))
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
        rejection = rejection ?? rejected
        fail(removeAllProposals()[...], unknown)
        forwarder.failAll(sent: unknown, unsent: rejected)
        for (_, read) in reads.sorted(by: { $0.key.rawValue < $1.key.rawValue }) { fail(read, rejected) }
        reads = [:]
        for (_, call) in administration { call.completion(.failure(call.outlivesNode ? unknown : rejected)) }
        administration = []
    }
}
