package import RaftMembership

/// The role of a node in its term (§5.1). The configuration shows whether it is a learner.
package enum EngineRole: String, Hashable, Sendable {
    case follower, preCandidate, candidate, leader
}

/// Everything that an engine knows before its first input.
package struct EngineArguments {
    package var options: EngineOptions
    /// The durable hard state, in which this start is already counted.
    package var hardState: HardState
    /// The data that storage has recovered.
    package var recovered: RecoveredLog
    /// The seed of the engine's random numbers.
    package var seed: UInt64
    /// The secret of this process, from which it derives keys for random values while it leads (rule C23).
    package var secret = RandomKey { 0 }
    /// The versions that this release knows.
    package var versions = Versions.first
    /// Whether the state machine keeps its state on disk (rule S11).
    package var isStored = false
    /// The time after its start in which a node learns of its namesakes, in nanoseconds (rule M9).
    package var bootstrapDelay: UInt64 = 0

    package init(options: EngineOptions, hardState: HardState, recovered: RecoveredLog, seed: UInt64) {
        self.options = options
        self.hardState = hardState
        self.recovered = recovered
        self.seed = seed
    }
}

/// The Raft algorithm as a pure value type: each step takes an input and the current time, and produces effects.
///
/// The engine uses no clock, no I/O and no logging, and its only randomness is a seeded generator. The same inputs give
/// the same effects on any computer, which the simulator checks by a replay (rule K5). So only ``step(_:at:)`` changes
/// an engine; `receive` and `propose` are its shortcuts for the path of a write. `make lint` rejects any other write.
///
/// This file has the state and the entry points. The first five folders follow the paper (§) and the dissertation (D§):
///
/// | folder | topics |
/// |---|---|
/// | `Election` | terms and roles, votes and pre-votes, leadership transfer (§5.1, §5.2, D§3.10) |
/// | `Replication` | a leader appends and sends, a follower receives, the leader commits; heartbeats (§5.3, §5.4) |
/// | `Membership` | configurations, joint consensus, learners (§6, D§4) |
/// | `Snapshots` | taking, sending and installing them (§7) |
/// | `Reads` | reads on the leader and on followers, leases (§8, D§6.4) |
/// | `Safeguards` | the mechanisms that the dissertation lacks, by the topic that they extend, and `Faults` |
package struct RaftEngine: Hashable, Sendable {
    package let options: EngineOptions

    // Persistent state (figure 2). It changes in memory when its write is submitted (rule V1).
    package internal(set) var hard: HardState
    package internal(set) var log: EngineLog

    // Volatile state of all nodes.
    package internal(set) var role = EngineRole.follower
    package internal(set) var leader: Member?
    package internal(set) var commitIndex: LogIndex
    /// The last entry that was ordered to be applied. At most `commitIndex` and `log.flushed` (rule C6).
    package internal(set) var applySubmitted = LogIndex.zero
    /// The last entry that the state machine has reported as applied.
    package internal(set) var appliedIndex = LogIndex.zero
    /// The commit index that storage had recorded before this start (rule R8).
    let commitAtStart: LogIndex
    /// The `MemberRun.start` of this process. Replies echo it, so that none counts for another process.
    let startID: UInt64

    // The parts that all nodes use. Each has the methods that change it.
    /// The configurations in the log, and this node's role in them.
    package internal(set) var configurations: Configurations
    @Boxed package internal(set) var snapshots: SnapshotState
    /// The faults of this node.
    var health = Health()
    var condition = NodeCondition()
    var watermarks = Watermarks()
    /// The progress of this node in forming or joining a cluster.
    var joining: Joining
    /// The incarnations and versions of the nodes that the transport has found.
    var knownPeers: KnownPeers
    /// The autopilot's bounds of the number of voters; nil while it is off.
    var autopilotVoters: ClosedRange<Int>?

    // The parts of the roles.
    /// The part of the log that matches the log of the leader, and the replies that wait for the disk.
    var following = Following()
    /// The commit index in a leader's last request. It shows how far this node is behind (rule W9).
    var leaderCommit = LogIndex.zero
    /// The reads that wait for a read index from the leader (rule R7).
    var followerReads = FollowerReads()
    /// The campaign of this node, and its deferred vote for another.
    package internal(set) var election = Election()
    package internal(set) var leadership = Leadership()
    /// The pending leadership transfer. It is kept after the leadership ends, until its outcome is known.
    package internal(set) var leaderTransfer: LeaderTransfer?

    package internal(set) var times: Times
    package internal(set) var logClock = LogClock()
    /// The secret from which this node derives keys for random values. It never leaves the process (rule C23).
    let secret: RandomKey
    /// The effects of all steps since the caller last drained them.
    package internal(set) var effects = Effects()
    private let placement = FixedPlacement()

    package init(_ arguments: EngineArguments) {
        let hardState = arguments.hardState
        let recovered = arguments.recovered
        options = arguments.options
        secret = arguments.secret
        knownPeers = KnownPeers(ownVersions: arguments.versions)
        hard = hardState
        log = EngineLog(recovered)
        if log.corruption == nil {
            hard.provenThrough = .zero
        }
        // A snapshot covers only committed entries. The commit hint shows which later entries were committed (rule C6).
        let covered = max(recovered.terms.base.index, recovered.snapshot?.last.index ?? .zero)
        commitIndex = max(covered, min(hardState.commitHint, recovered.terms.last.index))
        commitAtStart = hardState.commitHint
        startID = MemberRun.start(counter: hardState.startCounter, random: arguments.seed)
        snapshots = SnapshotState(newest: recovered.snapshot, lost: recovered.lostSnapshot, sizes: LogSizes(recovered))
        joining = Joining(rejoinAdvice: recovered.rejoinAdvice)
        // The state machine is restored before entries are applied (rule S2).
        applySubmitted = covered
        appliedIndex = recovered.snapshot == nil ? covered : .zero
        configurations = Configurations(recovered, of: hardState.member)
        times = Times(seed: arguments.seed, bootstrapDelay: arguments.bootstrapDelay)
        snapshots.isStored = arguments.isStored
        condition.fitness.priority = UInt8(clamping: options.electionPriority)
        configurations.commit(upTo: commitIndex, for: member)
        if let voters = options.autopilotVoters {
            enableAutopilot(voters: voters)
        }
        if options.usesDiscovery {
            joining.restrict(to: nil)
        }
        raiseWatermarks()
    }

    package var member: Member { hard.member }
    /// This process, which also names the session in which it forwards commands (rule W6).
    package var ownRun: MemberRun { MemberRun(member: member, start: startID) }
    package var term: Term { hard.term }
    /// The versions that this release knows (rules C10, L13).
    package var knownVersions: Versions { knownPeers.ownVersions }
    /// The time when the current step began.
    var now: Instant { times.now }
    /// The time when this follower last heard from the leader of its term (rule V9).
    package var lastLeaderContact: Instant? { times.lastLeaderContact }
    /// The time when the driver must send `Input.deadlineReached`. A stopped node has no deadline.
    package var nextDeadline: Instant { hasFailed ? .distantFuture : times.deadline }
    /// The time when this leader's lease expires, by its own clock; the origin if it has no lease (rule R4).
    package var leaseEnd: Instant { times.leaseEnd }

    /// Processes an input and adds the results to `effects`.
    package mutating func step(_ input: Input, at now: Instant) {
        if hasFailed {
            rejectInput(input)
            return
        }
        times.now = now
        switch input {
        // The paper: elections and log replication (§5).
        case .started: start()
        case .received(let envelope): return receive(envelope, at: now)
        case .deadlineReached: deadlineReached()
        case .proposed(let entries, let origin): return propose(entries, bytes: 0, for: origin, at: now)
        case .persisted(let id): persisted(id)
        case .entriesRead(let batch, let peer, let attempt): entriesRead(batch, for: peer, attempt: attempt)
        case .applied(let index, let time):
            // Applied entries change neither a deadline nor the lease, so `endStep` is not needed.
            return applied(through: index, time: time)
        case .connected(let member): connected(member)
        case .stopped: stop()

        // The paper: membership changes (§6).
        case .changeRequested(let id, let request): change(id, request)
        case .unreachable(let id, let reason): newcomerUnreachable(id, reason)
        case .callGivenUp(let id):
            cancelChange(id)
            cancelBootstrap(id)

        // The paper: snapshots (§7).
        case .snapshotRequested(let id, let compacts, let notAfter):
            requestSnapshot(id, compacts: compacts, notAfter: notAfter)
        case .snapshotTaken(let order, let result): snapshotTaken(order, result)
        case .snapshotRead(let bytes, let offset, let peer, let attempt):
            snapshotRead(bytes, at: offset, for: peer, attempt: attempt)
        case .snapshotReceived(let id, let written, let isWhole):
            snapshotReceived(id, written: written, isWhole: isWhole)
        case .snapshotNotReceived(let id, let reason): snapshotNotReceived(id, reason)

        // The paper: reads (§8).
        case .readRequested(let id, let kind): requestRead(id, kind)

        // The dissertation: leadership transfer, follower reads, the log's time, snapshots of an on-disk state.
        case .transferRequested(let id, let target, let givesUp, let reason):
            requestLeaderTransfer(id, to: target, givesUp: givesUp, because: reason)
        case .readRequestDue: sendDueReadRequest()
        case .logTimeRead: advanceLogTime()
        case .snapshotStreamOpened(let order, let snapshot): streamOpened(order, as: snapshot)
        case .snapshotStreamFailed(let order, let error): streamFailed(order, error)

        // Safeguards: admission control and idle nodes.
        case .admissionChanged(let notice): admissionChanged(notice)
        case .pulseAdmitted: appendPulse()
        case .commitRecordDue: recordCommit()

        // Safeguards: formation, the autopilot and versions.
        case .bootstrapRequested(let id, let members): bootstrap(id, members)
        case .namesakesChanged(let namesakes): namesakesChanged(namesakes)
        case .joinableClusterChanged(let cluster): joining.restrict(to: cluster)
        case .autopilotEnabled(let voters): enableAutopilot(voters: voters)
        case .learnerApplied(let learner, let index): learnerApplied(learner, through: index)
        case .reached(let member, let versions, let isEmpty): reached(member, knowing: versions, isEmpty: isEmpty)
        case .disconnected(let id):
            knownPeers.forgetVersions(of: id)
            joining.discardAnswer(of: id)
        case .futureMessage(let peer, let term, let reason):
            receivedUnreadable(from: peer, in: term, reason: reason)

        // Safeguards: full and slow disks.
        case .conditionChanged(let condition): conditionChanged(to: condition)
        case .writesRejected(let ids, let reason): writesRejected(ids, reason)
        case .diskProbed(let hasSpace): diskProbed(hasSpace)
        case .snapshotDoesNotFit(let id, let missingBytes): snapshotDoesNotFit(id, missingBytes: missingBytes)

        // Safeguards: halts, corruption and lost data.
        case .machineHalted(let halt): machineHalted(halt)
        case .snapshotNeeded(let index): snapshots.neededThrough = index
        case .corruptionFound(let index): snapshots.corruptionFoundAt = index
        case .snapshotCorrupt(let id, let reason): snapshotCorrupt(id, reason)
        case .auditChanged(let previous, let audit): changeAudit(from: previous, to: audit)
        case .peerRolledBack(let peer, let evidence, let end): recordRollback(of: peer, to: end, evidence: evidence)
        case .peerStores(let peer, let time): knownPeers.clearRollback(of: peer, detectedBefore: time)
        }
        endStep()
    }

    /// Processes a message like `Input.received`, without the cost of wrapping and copying it.
    package mutating func receive(_ envelope: Envelope, at now: Instant) {
        if hasFailed { return }
        times.now = now
        if accepts(envelope) {
            receive(envelope.message, from: envelope.from, to: envelope.to)
        }
        endStep()
    }

    /// Removes and returns the effects of the steps so far.
    package mutating func drainEffects() -> Effects {
        defer { effects = Effects() }
        return effects
    }

    /// Moves the orders and messages so far into `empty`, whose memory the engine then reuses.
    mutating func drainOrdersAndMessages(into empty: inout Effects) {
        assert(empty.orders.isEmpty && empty.messages.isEmpty, "no effect returns to the engine")
        swap(&effects.orders, &empty.orders)
        swap(&effects.messages, &empty.messages)
    }

    /// Moves the writes so far into `empty`, whose memory the engine then reuses.
    mutating func drainWrites(into empty: inout Effects) {
        assert(empty.writes.isEmpty && empty.writeIDs.isEmpty, "no effect returns to the engine")
        swap(&effects.writes, &empty.writes)
        swap(&effects.writeIDs, &empty.writeIDs)
    }

    /// Checks the step, and updates the values that the driver reads after it.
    mutating func endStep() {
        assertSafety()
        times.deadline = times.next
        times.leaseEnd = endOfLease
    }

    private mutating func start() {
        resetElectionDeadline()
        abstain()
        times.listensUntil = now + times.bootstrapDelay
        if options.snapshotInterval > 0 {
            times.snapshot = now + options.snapshotInterval
        }
        if !membership.isEmpty {
            effects.append(.membershipChanged)
        }
        if isRemoved {
            effects.append(.trace(.removed(by: committed.id)))
        }
        if let corruption = log.corruption {
            effects.append(.trace(.logCorrupt(corruption)))
        }
        if let newest = snapshots.newest {
            effects.append(.restore(newest))
        }
        scheduleRemovalOfBody()
        orderApply()
    }

    private mutating func stop() {
        let earlier = drainEffects()
        fail(because: "the node has stopped")
        effects = earlier
    }

    private mutating func receive(_ message: Message, from sender: Member, to addressee: Member) {
        switch message {
        // The paper. A heartbeat is its empty AppendEntries request.
        case .voteRequest(let request): receive(request, from: sender)
        case .voteReply(let reply): receive(reply, from: sender)
        case .appendEntries(let request): receive(request, from: sender)
        case .appendReply(let reply): receive(reply, from: sender)
        case .heartbeat(let heartbeat): receive(heartbeat, from: sender)
        case .heartbeatReply(let reply): receive(reply, from: sender)
        case .installSnapshot(let request): receive(request, from: sender)
        case .installSnapshotReply(let reply): receive(reply, from: sender)

        // The dissertation.
        case .timeoutNow(let message): receive(message, from: sender)
        case .readIndex(let request): receive(request, from: sender)
        case .readIndexReply(let reply): receive(reply, from: sender)

        // Safeguards.
        case .removed(let message): receive(message, from: sender)
        case .logCorrupt(let message): receive(message, from: sender)
        case .formationQuery(let query): receive(query, from: sender)
        case .formationAnswer(let answer): receive(answer, from: sender)
        case .adopt(let adopt): receive(adopt, from: sender, to: addressee)
        case .outdatedIncarnation(let message): receive(message, from: sender, to: addressee)

        // The driver handles these.
        case .forwardedCommands, .commandsRejected, .report, .advertisement, .standing: break
        }
    }

    private mutating func persisted(_ id: WriteID) {
        let wasHardStatePending = log.isHardStatePending
        guard log.persisted(id) else { return }
        if let done = times.writes.firstIndex(where: { $0.id == id }) {
            times.writes.removeElement(at: done)
        }
        log.evict(downTo: options.cacheBytes)
        if logSpace.retried == id {
            retrySucceeded()
        }
        if snapshots.hasIncoming {
            installationBecameDurable(id)
        }
        completeSnapshotCalls(of: id)
        if wasHardStatePending, !log.isHardStatePending {
            hardStateBecameDurable()
        }
        sendDeferredReplies()
        if role == .leader {
            cancelStallTimeout()
            advanceCommit()
            releaseUncommitted()
        }
        orderApply()
        resumeSnapshotCalls()
    }

    private mutating func hardStateBecameDurable() {
        formationBecameDurable()
        sendDeferredVote()
        if role == .candidate {
            candidacyBecameDurable()
        }
    }

    private mutating func deadlineReached() {
        if now >= times.formation {
            formationDeadlineReached()
        }
        if now >= times.change {
            changeDeadlineReached()
        }
        if now >= times.leaderTransfer {
            leaderTransferTimedOut()
        }
        if now >= times.snapshot {
            snapshotDeadlineReached()
        }
        if now >= times.transfers {
            snapshotChunkDeadlineReached()
        }
        if now >= times.proposalExpiry {
            times.proposalExpiry = .distantFuture
            effects.append(.abandon)
        }
        if now >= times.followerReads {
            followerReadsDeadlineReached()
        }
        if now >= times.heartbeat {
            heartbeatDeadlineReached()
        }
        if now >= times.commitNotice {
            commitNoticeDeadlineReached()
        }
        if now >= times.disk {
            diskDeadlineReached()
        }
        if now >= times.election {
            electionDeadlineReached()
        }
    }

    /// Rejects an input, because this node stopped after an error and its state cannot be trusted. Callers get an
    /// error, and peers get no reply.
    private mutating func rejectInput(_ input: Input) {
        switch input {
        case .readRequested(let id, _): effects.append(.readFailed(id, .fenced))
        case .snapshotRequested(let id, _, _), .bootstrapRequested(let id, _), .changeRequested(let id, _),
            .transferRequested(let id?, _, _, _):
            effects.append(.callEnded(id, .rejected(.fenced)))
        default: break
        }
    }

    /// Stops this node permanently, because its state or that of its leader cannot be trusted.
    mutating func fail(because reason: String) {
        guard !hasFailed else { return }
        health.fail()
        effects.append(.trace(.protocolViolation(reason)))
        failReads(.fenced)
        completeChange(.rejected(.fenced), orUnknown: "this node stopped after an error")
        if let leaderTransfer {
            completeLeaderTransfer(leaderTransfer, .rejected(.fenced))
        }
        effects.append(.abandon)
        effects.append(.fence(reason))
    }

    // MARK: Shared helpers

    /// Submits one write. It always contains the hard state with the current commit index, so that a restart does not
    /// show an older state (rule C6).
    ///
    /// - Parameter replacesLog: Whether the write contains the whole new log, as for a snapshot.
    @discardableResult
    mutating func persist(
        truncateAfter: LogIndex? = nil, repairs: EntryBatch = .empty, entries: EntryBatch = .empty,
        snapshot: Snapshot? = nil, purgeThrough: LogID? = nil, hardStateChanged: Bool = false,
        replacesLog: Bool = false
    ) -> WriteID {
        hard.commitHint = max(hard.commitHint, commitIndex)
        expireOldPromises()
        var truncateAfter = truncateAfter
        var entries = entries
        var hardStateChanged = hardStateChanged
        if logSpace.isFull, repairs.isEmpty, !replacesLog, truncateAfter != nil || !entries.isEmpty {
            addRejectedEntries(
                truncateAfter: &truncateAfter, entries: &entries, hardStateChanged: &hardStateChanged)
        }
        let brought = repairs.isEmpty ? entries : repairs
        let first = replacesLog ? LogIndex(1) : brought.isEmpty ? nil : brought.firstIndex
        let id = log.submit(firstIndex: first, changesHardState: hardStateChanged)
        times.writes.append(Times.Write(id: id, submitted: now))
        effects.writes.append(
            StorageBatch(
                truncateAfter: truncateAfter, repairs: repairs, entries: entries, snapshot: snapshot,
                purgeThrough: purgeThrough, hardState: hard))
        effects.writeIDs.append(id)
        return id
    }

    mutating func send(_ message: consuming Message, to peer: Member) {
        effects.messages.append(Envelope(from: member, to: peer, message: message))
    }
}
