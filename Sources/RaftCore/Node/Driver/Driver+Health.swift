import RaftMembership

// Connects the health tracker with admission, the engine and the status (rules H1, H2).
extension Driver {
    @inline(never)
    func reviewHealthIfNeeded() {
        guard health.needsReview(&engine, at: now) else { return }
        reviewHealth()
    }

    /// Records a peer's standing, and how far it has applied.
    @inline(never)
    func receive(_ report: StandingReport, from sender: Member) {
        health.receive(report, from: sender, &engine, at: now)
        if engine.knownPeers.isRolledBack(sender) {
            reviewRollback(of: sender)
        }
        if phase == .running {
            host.recordProgress(of: sender, in: report, &engine)
        }
        if engine.change != nil, !engine.membership.isVoter(sender) {
            step(.learnerApplied(sender, through: report.appliedIndex))
        }
    }

    /// Updates this node's standing and its assessment of the cluster, and sends the reports that are due.
    func reviewHealth() {
        let permit = calls.forwarder.permit
        let isLinked = engine.role == .leader ? true : permit.isLinked(in: engine.term)
        // A member that serves keeps its standing for as long as its commands wait for the link. To begin to serve, it
        // needs the leader's word, or it would attract clients just before it rejects their commands (H1, W9).
        health.isUnlinked =
            health.standing.serves ? permit.lastingObstacle(&engine)?.isMissingLink == true : isLinked != true
        for envelope in health.review(&engine, admitsWrites: admitsWrites(), at: now) {
            send(envelope)
        }
        observer.standing = health.standing
        observer.assessment = health.assessment
        observer.probation = health.probation
        observer.isUnlinked = health.isUnlinked && isLinked == false && health.abilities.serves
        guard !engine.hasFailed else { return }
        let dialledVoters = engine.membership.voters.count { $0 != host.node && engine.hasReached($0) }
        updateCondition {
            // A missing link to this leader says nothing about how well this node could lead.
            $0.fitness.stores = health.abilities.stores
            $0.fitness.serves = health.abilities.serves
            $0.fitness.isHung = health.abilities.isHung
            $0.fitness.isOnProbation = health.probation.start != nil
            $0.fitness.runsOtherRelease = runsOtherRelease
            $0.fitness.dialledVoters = UInt8(clamping: dialledVoters)
        }
        if let leader = engine.leader {
            succession.recordLeader(leader.id)
        }
    }

    /// Returns whether this node leads, and would append an ordinary small command now or after a short wait.
    private func admitsWrites() -> Bool {
        guard engine.role == .leader else { return false }
        var conditions = admission.conditions(&engine)
        conditions.isSwitchingLibrary = library.use?.next != nil
        conditions.holdsCommands = lock.status(at: now).map(stallsWriters) ?? false
        return Admission.admitsWrites(conditions)
    }

    /// Returns whether a write lock has blocked another writer for long enough to count as an outage.
    private func stallsWriters(_ lock: RaftStatus.WriteLock) -> Bool {
        // An uncontended lock blocks nobody, and is usually revoked as soon as a writer arrives (P11).
        guard lock.waitingRequests + lock.waitingCommands > 0 else { return false }
        // The last deadline of the health limit is left for the reports.
        return lock.heldFor.nanoseconds > 2 * engine.options.healthDeadline
    }
}
