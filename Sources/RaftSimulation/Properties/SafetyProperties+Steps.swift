import RaftCore
import RaftMembership

// Properties that are checked after each step of an engine.
extension SafetyProperties {
    func stepped(_ engine: RaftEngine, _ input: Input, of node: SimulatedNode) {
        if let broken = engine.brokenInvariant() { fail("invariant", "node \(node.id): \(broken)") }
        let seen = node.seen
        checkQuarantine(engine, on: node)
        checkUndecidedTransfers(engine, on: node)
        reviewAlarm()
        checkTerm(engine, after: input, since: seen, on: node)
        checkConfiguration(engine, since: seen, on: node)
        if engine.role == .leader, seen.role != .leader || seen.term != engine.term { checkLeader(engine, on: node) }
        checkLog(engine, since: seen, on: node)
        countReadIndex(engine, after: input)
        checkAcknowledgement(engine, after: input, on: node)
        if engine.role == .leader, engine.log.last.index > seen.last.index {
            times.recordAppendedEntries(by: engine, after: seen.last.index, at: world.now)
        }
        if engine.commitIndex < seen.commitIndex {
            fail("C2", "the commit index of \(node.id) fell from \(seen.commitIndex) to \(engine.commitIndex)")
        } else if engine.commitIndex > seen.commitIndex {
            checkCommittedTerm(engine, after: input, since: seen)
            checkCommits(from: seen.commitIndex.next, engine, since: seen)
        }
        checkBase(engine, on: node)
        checkPriority(engine, since: seen, on: node)
        checkSilentLeader(engine, after: input, on: node)
        if seen.role == .leader, engine.role != .leader { checkStepDown(engine, since: seen, on: node) }
        checkRemovalNotice(engine, since: seen)
        checkLeaving(engine, since: seen, on: node)
        checkRemoval(engine, since: seen, on: node)
        checkFullDisk(engine, after: input, since: seen, on: node)
        if options.has(.space) { checkSpace(engine, on: node) }
        if heavyWrites.lastID > 0, engine.role == .leader, engine.log.last.index > seen.last.index {
            checkLargerBudget(engine)
        }
        if case .machineHalted(let halt) = input, halt.cause == .library { world.coverage.add(.haltedForLibrary) }
        recordCorruption(input)
        observe(engine, since: seen, on: node)
    }

    private func checkTerm(_ engine: RaftEngine, after input: Input, since seen: Observation, on node: SimulatedNode) {
        if engine.term < seen.term { fail("V14", "the term of \(node.id) fell") }
        if engine.term.rawValue > seen.term.rawValue + (1 << 40) {
            fail("V15", "\(node.id) jumps from term \(seen.term) to \(engine.term), which no cluster reaches")
        }
        if engine.term == seen.term, let vote = seen.votedFor, engine.hard.votedFor != vote {
            fail("V3", "\(node.id) forgets that it voted for \(vote) in term \(seen.term)")
        }
        guard case .received(let envelope) = input, case .voteRequest(let request) = envelope.message else { return }
        if request.isPreVote {
            if engine.term != seen.term || engine.hard.votedFor != seen.votedFor {
                fail("V6", "a pre-vote request of \(envelope.from) changes the term or vote of \(node.id)")
            }
            return
        }
        if engine.hard.votedFor == envelope.from, engine.term != seen.term || seen.votedFor != envelope.from {
            node.endAtVote = max(engine.log.last.index, node.disk.image.last.index)
        }
        let minimum = engineOptions.electionTimeout.lowerBound
        guard seen.role == .follower, seen.hasLeader, let contact = seen.lastLeaderContact,
            node.clock.time(at: world.now) - contact < minimum, engine.term != seen.term
        else { return }
        // The leader of that term has asked for this election (rule T2).
        if request.transferredFrom != .zero, seen.term <= request.transferredFrom,
            request.term.rawValue == request.transferredFrom.rawValue + 1,
            leaderTransfers[request.transferredFrom]?.contains(envelope.from) == true
        {
            world.coverage.add(.votedInTransfer)
            return
        }
        fail("V9", "\(node.id) hears from its leader, but follows \(envelope.from) to term \(engine.term)")
    }

    /// Checks that a node without a leader campaigns whatever its priority is, and from its fourth campaign on as
    /// often as others (rule V16).
    private func checkPriority(_ engine: RaftEngine, since seen: Observation, on node: SimulatedNode) {
        if engine.leader != nil { node.campaigns = 0 }
        guard engine.election.campaign != seen.campaign else { return }
        node.seen.campaign = engine.election.campaign
        guard engine.role == .preCandidate else { return }
        node.campaigns += 1
        let wait = engine.nextDeadline - node.clock.time(at: world.now)
        if node.campaigns > 4, wait > engineOptions.electionTimeout.upperBound {
            fail("V16", "\(node.id) waits \(wait / 1_000_000) ms after \(node.campaigns) campaigns without a leader")
        }
    }

    /// Checks that no node keeps a leader that has long been silent (rule V17). A low priority doubles the timeout, and
    /// a vote restarts it.
    private func checkSilentLeader(_ engine: RaftEngine, after input: Input, on node: SimulatedNode) {
        guard case .deadlineReached = input, engine.role != .leader, let leader = engine.leader,
            let contact = engine.lastLeaderContact
        else { return }
        let limit = 5 * engineOptions.electionTimeout.upperBound
        if node.clock.time(at: world.now) - contact > limit, world.now - node.disturbedAt > limit {
            fail("V17", "\(node.id) still names \(leader.id) as its leader, which has long been silent")
        }
    }

    private func checkLeader(_ engine: RaftEngine, on node: SimulatedNode) {
        let leadership = Leadership(member: engine.member, start: node.starts)
        if let other = leaders[engine.term] {
            if other.member != engine.member {
                fail("election safety", "both \(other.member) and \(engine.member) lead term \(engine.term)")
            } else {
                fail("V13", "\(node.id) leads term \(engine.term) again without another election")
            }
        }
        // The leader was elected by votes that really left their voters, each counted once. Its own vote need not be
        // sent (V5, V7).
        let votes = grants[engine.term, default: [:]]
        let membership = configuration(in: engine.log.terms, through: engine.log.last.index).membership
        let isElected = isQuorum(of: membership) { $0 == engine.member || votes[$0] == engine.member }
        if !isElected {
            let voters = votes.filter { $0.value == engine.member }.map(\.key).sorted()
            fail(
                "V7",
                "\(node.id) leads term \(engine.term) with the votes of \(voters), which are not a quorum of "
                    + "\(membership.voters)" + (membership.outgoingVoters.map { " and \($0)" } ?? ""))
        }
        recordLeadership(leadership, term: engine.term)
        node.leadingSince = world.now
        // Delayed votes may elect a leader of a term before that of entries committed in the meantime.
        let last = lastCommitted(before: engine.term)
        if let index = firstDifference(from: 1, through: last, in: engine.log.terms) {
            fail("leader completeness", "\(node.id) leads term \(engine.term) without committed entry \(index)")
        }
    }

    /// Checks that committed entries stay in the log and that a leader only appends.
    private func checkLog(_ engine: RaftEngine, since seen: Observation, on node: SimulatedNode) {
        if engine.log.last != seen.last, seen.last.index >= engine.log.base.index,
            engine.log.terms.term(at: seen.last.index) != seen.last.term
        {
            if seen.role == .leader, engine.role == .leader {
                fail("leader append-only", "leader \(node.id) truncates its own log after \(engine.log.last)")
            }
            if seen.commitIndex > .zero, seen.commitIndex >= engine.log.base.index,
                engine.log.terms.term(at: seen.commitIndex) != committedEntry(at: seen.commitIndex)?.term(at: 0)
            {
                fail(
                    "L2",
                    "\(node.id) truncates its log to \(engine.log.last), but entry \(seen.commitIndex) is committed")
            }
        }
        let flushed = engine.log.flushed
        // Below the base, it means that nothing of the log is durable yet.
        if flushed >= engine.log.base.index, flushed != seen.flushed || engine.log.last != seen.last {
            guard node.disk.image.last.index >= flushed,
                node.disk.image.term(at: flushed) == engine.log.terms.term(at: flushed) || flushed < seen.flushed
            else {
                fail("D6", "\(node.id) counts entry \(flushed) as durable, but its disk does not have it")
                return
            }
        }
    }

    /// Checks that a log is cut only behind committed entries (rule S1).
    private func checkBase(_ engine: RaftEngine, on node: SimulatedNode) {
        let before = node.seen.base
        let base = engine.log.base
        guard base != before else { return }
        node.seen.base = base
        world.coverage.add(.logPurged)
        checkTransfers(engine, since: before, on: node)
        if committedTerms.term(at: base.index) != base.term {
            fail("S1", "the log of \(node.id) begins after \(base), which was not committed")
        }
    }

    /// Checks that a leader continues a snapshot transfer as long as the peer answers and is not too far behind (rule
    /// S5). A leader with a full disk may need the space (rule D14), and an aborted transfer pins nothing (rule
    /// S13).
    /// - Parameter before: The base of the log before it was cut.
    private func checkTransfers(_ engine: RaftEngine, since before: LogID, on node: SimulatedNode) {
        guard engine.role == .leader, !engine.logSpace.isFull else { return }
        for (peer, offer) in offers where offer.leader == engine.member && offer.term == engine.term {
            // The record of an abort stays until the peer has caught up, also during the next transfer. None is kept of
            // a transfer that was cancelled to preserve the peer's state (rule H4).
            let isAborted =
                (engine.abortedTransfers(to: peer.id) != nil || engine.membership.audit.isUndecided)
                && !engine.transfers.contains { $0.member == peer && $0.snapshot.last.index == offer.last }
            guard engine.membership.slot(of: peer) != nil, before.index <= offer.last,
                engine.log.base.index > offer.last, !isAborted,
                world.now - offer.heard < engineOptions.electionTimeout.lowerBound / 2,
                world.now - node.disturbedAt > engineOptions.electionTimeout.upperBound,
                lastCommitted - offer.last <= engineOptions.logPinned
            else { continue }
            // A peer may have acknowledged all purged entries: it needs the snapshot only for its state (rules C17,
            // C18), or has installed it and reported that only in a heartbeat reply.
            let hasEntries = engine.progress.contains { $0.member == peer && $0.matchIndex >= engine.log.base.index }
            if hasEntries { continue }
            fail(
                "S5", "\(node.id) cuts its log after \(engine.log.base), while \(peer) gets a snapshot of \(offer.last)"
            )
        }
    }

    /// Checks that a leader advances its commit index only to an entry of its own term (§5.4.2, rule C1).
    ///
    /// A wrong commit shows here at once. To lose the entry, the elections of figure 8 would have to follow.
    private func checkCommittedTerm(_ engine: RaftEngine, after input: Input, since seen: Observation) {
        guard seen.role == .leader, seen.term == engine.term, let term = engine.log.terms.term(at: engine.commitIndex),
            term != engine.term
        else { return }
        // A peer that has lost its snapshot tells the leader that the entries in it were committed before (rule D3).
        if case .received(let envelope) = input, case .logCorrupt = envelope.message,
            engine.commitIndex <= lastCommitted
        {
            return
        }
        fail("C1", "\(engine.member) leads term \(engine.term), but commits \(engine.commitIndex)@\(term) by itself")
    }

    /// Checks each commit. The first node to commit an entry needs a quorum of disks that hold it (D1, L10, C1, C3),
    /// and all others must agree with it.
    private func checkCommits(from first: LogIndex, _ engine: RaftEngine, since seen: Observation) {
        if let index = firstDifference(from: first, through: engine.commitIndex, in: engine.log.terms) {
            guard let term = engine.log.terms.term(at: index) else {
                fail("L4", "\(engine.member) commits entry \(index), which it does not have")
                return
            }
            fail(
                "state machine safety",
                "\(engine.member) commits \(index)@\(term), but another entry was committed there")
            return
        }
        var index = max(first, lastCommitted.next)
        // The configuration in effect at that time: a leader may have appended the next one since.
        let membership = configuration(in: engine.log.terms, through: max(seen.last.index, index)).membership
        while index <= engine.commitIndex {
            guard let term = engine.log.terms.term(at: index) else {
                fail("L4", "\(engine.member) commits entry \(index), which it does not have")
                return
            }
            guard term >= committedTerms.last.term else {
                fail(
                    "state machine safety",
                    "\(engine.member) commits \(index)@\(term) after an entry of term \(committedTerms.last.term)")
                return
            }
            guard isOnQuorum(index, term, of: membership) else {
                fail("durable quorum", "\(engine.member) commits \(index)@\(term), which is not on a quorum of disks")
                return
            }
            guard let entry = nodes.lazy.compactMap({ $0.disk.entry(at: index, term) }).first else { return }
            recordCommittedEntry(entry, in: engine.term)
            index = index.next
        }
    }

    func isOnQuorum(_ index: LogIndex, _ term: Term, of membership: Membership) -> Bool {
        isQuorum(of: membership) { member in
            node(of: member)?.disk.holds(LogID(term: term, index: index), as: member) == true
        }
    }

    private func observe(_ engine: RaftEngine, since seen: Observation, on node: SimulatedNode) {
        if engine.role != seen.role || engine.term != seen.term || engine.commitIndex != seen.commitIndex
            || engine.log.last != seen.last
        {
            world.trace.record(
                world.now,
                .stepped(node.id, engine.role, engine.log.last, engine.commitIndex, engine.term))
        }
        if engine.role != seen.role {
            world.coverage.add(engine.role.coveragePoint)
        }
        node.seen.configuration = engine.effective.id
        node.seen.term = engine.term
        node.seen.role = engine.role
        node.seen.votedFor = engine.hard.votedFor
        node.seen.commitIndex = engine.commitIndex
        node.seen.last = engine.log.last
        node.seen.flushed = engine.log.flushed
        node.seen.isDiskFull = engine.logSpace.isFull
        node.seen.isHalted = engine.halt != nil
        node.seen.transferTarget = engine.leaderTransfer?.target
        node.seen.hasLeader = engine.leader != nil
        node.seen.lastLeaderContact = engine.lastLeaderContact
    }
}

extension EngineRole {
    var coveragePoint: CoveragePoint {
        switch self {
        case .follower: .becameFollower
        case .preCandidate: .becamePreCandidate
        case .candidate: .becameCandidate
        case .leader: .becameLeader
        }
    }
}
