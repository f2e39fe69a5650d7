import RaftMembership

/// Computes this node's ``Standing``, exchanges it with the other members, and assesses the cluster (rules H1, H2).
///
/// Each member reports to its peers ten times per deadline, and at once when it has news. A leader's report names its
/// last and its committed entry, which the receiver must store and apply within the deadline.
///
/// So a fault shows within the health limit, which is three deadlines: at most one until the leader appends an entry or
/// a pulse, one until the proof expires, and one for the reports. Only the driver's queue uses this object.
final class HealthTracker {
    /// The last report of a peer.
    private struct Contact {
        var member: Member
        var report: StandingReport
        var received: Instant
        /// A time by this node's clock before which the report was not made; nil if it has no valid echo.
        var madeAfter: Instant?
        /// The start of the last round trip that was shorter than the minimum election timeout.
        var promptAt: Instant?
    }

    /// The results of this node's proofs.
    struct Abilities: Equatable {
        var stores = false
        var serves = false
        /// Whether this node leads, and has committed what it had appended one deadline ago.
        var commits = false
        /// Whether the state machine has not finished what it was given one deadline ago, with or without a leader.
        var isHung = false
    }

    private let host: NodeHost
    private let applyQueue: ApplyQueue
    private let deadline: UInt64

    private(set) var standing: Standing
    private(set) var assessment = Assessment()
    private(set) var abilities = Abilities()
    var probation = Probation()
    /// Whether the link for forwarded commands is missing, or not confirmed yet. Clients must then ask another node.
    var isUnlinked = false
    private(set) var handoverOffer = HandoverOffer()
    /// The members to which this leader offers a handover.
    private var handoverRecipients: [NodeID] = []
    /// The time of the next periodic reports.
    @exclusivity(unchecked) private(set) var nextRound = Instant.origin
    /// The time from which each iteration calls ``needsReview(_:at:)``. It is the origin while a proof is missing.
    @exclusivity(unchecked) private(set) var nextCheck = Instant.origin

    private var stored = ProgressProof()
    private var applied = ProgressProof()
    private var committed = ProgressProof()
    /// The proof that the state machine keeps up with the entries that this node has given it.
    private var executed = ProgressProof()
    /// The term of the leader that has set the pending goals.
    private var goalTerm = Term.zero
    /// The state machine's count of steps, the time when it last changed, and the time of a ping since then.
    private var machine: (steps: UInt64, changed: Instant, pinged: Instant?) = (0, .origin, nil)

    private var contacts: [NodeID: Contact] = [:]
    /// The peers to which this node has reported its present standing.
    private var informed: [Member] = []
    private var hasNews = true

    init(on host: NodeHost, _ applyQueue: ApplyQueue, options: EngineOptions) {
        self.host = host
        self.applyQueue = applyQueue
        deadline = options.healthDeadline
        standing = Standing(of: host.node, zone: options.zone)
        machine.changed = host.environment.now()
        // Only an expired deadline shows a hang, so a node that has just started has none.
        executed.addGoal(.zero, at: machine.changed)
    }

    // MARK: Input

    /// Requests a review at the end of this iteration, because an event may have changed the standing.
    func requestReview() {
        hasNews = true
        nextCheck = .origin
    }

    /// Reports to a peer at the end of this iteration.
    func inform(_ peer: NodeID) {
        informed.removeAll { $0.id == peer }
        requestReview()
    }

    /// Drops the report of a peer whose connection has closed, so that a crash shows before the deadline.
    func disconnected(from peer: NodeID) {
        contacts[peer] = nil
        requestReview()
    }

    func receive(_ report: StandingReport, from sender: Member, _ engine: inout RaftEngine, at now: Instant) {
        let isKnown = engine.membership.slot(of: sender) != nil || engine.leader == sender
        guard isKnown, sender.id != host.node, report.standing.node == sender.id else { return }
        if let last = contacts[sender.id], last.report.sent.start == report.sent.start, now - last.received <= deadline
        {
            guard report.sent.time >= last.report.sent.time else { return }
        } else {
            // The sender needs an echo before it can believe any report of this node.
            inform(sender.id)
        }
        let before = recentContact(with: sender, at: now)?.report
        let isEchoValid = report.echo.start == engine.startID && report.echo.time <= now
        // Votes on a slower link come too late, however well entries flow.
        let isPrompt =
            isEchoValid && now - (report.echo.time + engine.options.electionTimeout.lowerBound) <= report.echoDelay
        let promptAt = isPrompt ? report.echo.time : contacts[sender.id]?.promptAt
        contacts[sender.id] = Contact(
            member: sender, report: report, received: now, madeAfter: isEchoValid ? report.echo.time : nil,
            promptAt: promptAt)
        if before == nil, recentContact(with: sender, at: now) != nil {
            inform(sender.id)
        }
        if report.leading != nil || report.standing != before?.standing {
            requestReview()
        }
    }

    /// Returns a time by this node's clock after which a peer has said that it stores; nil if it does not say so now.
    func proofOfStoring(by peer: Member, at now: Instant) -> Instant? {
        recentContact(with: peer, at: now).flatMap { $0.report.standing.stores ? $0.madeAfter : nil }
    }

    /// Returns a peer's last report, if it is recent and was made after `time` by this node's clock.
    func report(of peer: Member, madeAfter time: Instant, at now: Instant) -> StandingReport? {
        recentContact(with: peer, at: now).flatMap { $0.madeAfter ?? .origin > time ? $0.report : nil }
    }

    /// Returns the last contact with a peer, if its report is known to be younger than the deadline.
    private func recentContact(with peer: Member, at now: Instant) -> Contact? {
        guard let contact = contacts[peer.id], contact.member == peer, let time = contact.madeAfter else { return nil }
        return now - time <= deadline ? contact : nil
    }

    // MARK: Reviews

    /// Returns whether a review could change anything. It allocates nothing.
    func needsReview(_ engine: inout RaftEngine, at now: Instant) -> Bool {
        hasNews || now >= nextRound || checkProofs(&engine, at: now) != abilities
    }

    /// Updates the standing and the assessment, and returns the reports to send.
    /// - Parameter admitsWrites: Whether this node leads, and admits an ordinary small command.
    func review(_ engine: inout RaftEngine, admitsWrites: Bool, at now: Instant) -> [Envelope] {
        let isRound = now >= nextRound
        let leadersAssessment = setGoals(&engine, isRound: isRound, at: now)
        if isRound {
            executed.addGoal(engine.applySubmitted, at: now)
        }
        pingIdleStateMachine(&engine, at: now)
        abilities = checkProofs(&engine, at: now)

        let membership = engine.membership
        let reached = membership.members.filter {
            guard let time = recentContact(with: $0.member, at: now)?.promptAt else { return false }
            return membership.isVoter($0.member.id) && now - time <= deadline
        }
        let own = Standing(
            of: host.node, stores: abilities.stores, serves: abilities.serves && !isUnlinked,
            reaches: reached.map(\.member.id), zone: standing.zone)
        var latest = leadersAssessment ?? Assessment()
        if engine.role == .leader, !engine.hasFailed {
            let commits = abilities.commits && !engine.isQuorumBlocked
            latest = membership.assess(
                [own] + standingsOfPeers(&engine, at: now), leader: host.node, acceptsWrites: admitsWrites && commits)
        }
        if isRound || own != standing || engine.role == .leader && latest != assessment {
            informed.removeAll()
        }
        standing = own
        assessment = latest
        updateHandoverOffer(&engine, at: now)

        if isRound {
            nextRound = now + deadline / 10
            contacts = contacts.filter { now - $0.value.received <= deadline }
        }
        let isProven = abilities.stores && abilities.serves && (abilities.commits || engine.role != .leader)
        nextCheck = isProven ? nextRound : .origin
        hasNews = false
        return reports(&engine, at: now)
    }

    /// Updates this leader's offers, or adopts the one in the last report of another leader (rule M15).
    private func updateHandoverOffer(_ engine: inout RaftEngine, at now: Instant) {
        let recipients = HandoverOffer.recipients(&engine, at: now)
        if recipients != handoverRecipients {
            handoverRecipients = recipients
            informed.removeAll()
        }
        let leading = engine.leader.flatMap { recentContact(with: $0, at: now) }?.report.leading
        handoverOffer.update(isOpen: leading?.offersHandover ?? recipients.contains(host.node), at: now)
    }

    /// Sets the goals of the proofs from the leader's log. Returns the leader's assessment, if another node leads.
    private func setGoals(_ engine: inout RaftEngine, isRound: Bool, at now: Instant) -> Assessment? {
        guard let leader = engine.leader, !engine.hasFailed else { return nil }
        let isNewTerm = goalTerm != engine.term
        if isNewTerm {
            // Another leader's entries may have been lost, and its commits say nothing about this one's quorum.
            goalTerm = engine.term
            stored.removeGoals()
            committed = ProgressProof()
            informed.removeAll()
        }
        if engine.role == .leader {
            guard isRound || isNewTerm else { return nil }
            stored.addGoal(engine.log.last.index, at: now)
            committed.addGoal(engine.log.last.index, at: now)
            applied.addGoal(max(engine.commitIndex, engine.termStart), at: now)
            return nil
        }
        guard let contact = recentContact(with: leader, at: now), let time = contact.madeAfter,
            let leading = contact.report.leading, leading.term == engine.term
        else { return nil }
        stored.addGoal(leading.lastIndex, at: time)
        applied.addGoal(leading.commitIndex, at: time)
        return leading.assessment
    }

    /// Pings a state machine that has had nothing to do for a deadline. While nothing commits, no pulse reaches it.
    private func pingIdleStateMachine(_ engine: inout RaftEngine, at now: Instant) {
        let steps = host.liveness.machine
        if steps != machine.steps {
            machine = (steps, now, nil)
        } else if machine.pinged == nil, now - machine.changed > deadline, !engine.hasFailed {
            machine.pinged = now
            applyQueue.submit(.beat, &engine)
        }
    }

    /// Checks the proofs. A fault that the node knows of counts at once, and not only when the proof has expired.
    private func checkProofs(_ engine: inout RaftEngine, at now: Instant) -> Abilities {
        let leads = engine.role == .leader
        let hasStored = stored.check(
            reached: leads ? engine.log.flushed : engine.matchedIndex, within: deadline, at: now)
        let hasApplied = applied.check(reached: engine.appliedIndex, within: deadline, at: now)
        let hasCommitted = committed.check(reached: engine.commitIndex, within: deadline, at: now)
        let responds = now - (machine.pinged ?? now) <= deadline
        let isHung = !executed.check(reached: engine.appliedIndex, within: deadline, at: now) || !responds
        guard isParticipating(&engine), leads || engine.ownSlot != nil, !engine.isReceivingSnapshot else {
            return Abilities(isHung: isHung)
        }

        let eligibility = engine.eligibility
        let isLed = engine.leader != nil && engine.log.terms.term(at: engine.commitIndex) == engine.term
        // Only durable entries are applied (C6). If a committed one cannot be stored, every read would wait in vain.
        let isLeftBehind =
            engine.logSpace.isFull && applied.pendingGoal > engine.log.last.index
            || !hasStored && applied.pendingGoal > engine.log.flushed
        let couldServe = hasApplied && !isLeftBehind && responds && eligibility.hasIntactState && isLed
        let serves = couldServe && probation.allowsServing(under: engine.membership.audit, at: engine.commitIndex)
        return Abilities(
            stores: hasStored && eligibility.canStore, serves: serves, commits: leads && hasCommitted, isHung: isHung)
    }

    private func isParticipating(_ engine: inout RaftEngine) -> Bool {
        let hasLeft = engine.isRemoved && engine.role != .leader
        return !engine.hasFailed && !engine.isRestorePending && !hasLeft
    }

    /// Returns the standings that this leader's peers have recently reported.
    private func standingsOfPeers(_ engine: inout RaftEngine, at now: Instant) -> [Standing] {
        engine.progress.compactMap { peer in
            // A peer that has lost acknowledged entries does not know it (L3).
            peer.isSuspect ? nil : recentContact(with: peer.member, at: now)?.report.standing
        }
    }

    /// Returns a report for each peer that is not informed. Two learners have nothing to tell each other.
    private func reports(_ engine: inout RaftEngine, at now: Instant) -> [Envelope] {
        guard isParticipating(&engine) else { return [] }
        let membership = engine.membership
        let reportsToAll = engine.isVoter || engine.role == .leader
        var peers = membership.members.map(\.member).filter { reportsToAll || membership.isVoter($0.id) }
        if let leader = engine.leader, !peers.contains(leader) {
            peers.append(leader)
        }
        peers.removeAll { $0.id == host.node || informed.contains($0) }
        informed += peers
        return peers.map { peer in
            var report = StandingReport(
                sent: StandingReport.Stamp(start: engine.startID, time: now), standing: standing,
                appliedIndex: engine.appliedIndex)
            if let contact = contacts[peer.id] {
                report.echo = contact.report.sent
                report.echoDelay = now - contact.received
            }
            if engine.peerSlot(of: peer) != nil {
                // Until its first entry is committed, a leader does not know how much was committed before (C8).
                report.leading = StandingReport.Leading(
                    term: engine.term, lastIndex: engine.log.last.index,
                    commitIndex: max(engine.commitIndex, engine.termStart), assessment: assessment,
                    offersHandover: handoverRecipients.contains(peer.id))
            }
            return Envelope(from: engine.member, to: peer, message: .standing(report))
        }
    }
}
