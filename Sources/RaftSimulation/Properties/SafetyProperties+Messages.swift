import RaftCore
import RaftMembership

// Properties of sent messages: a node states only what its disk could confirm after a crash.
extension SafetyProperties {
    func willSend(_ envelope: Envelope, from node: SimulatedNode) {
        if node.corruption == .rot {
            checkCorruptLog(node, envelope.message)
        } else if let corruption = node.corruption, !envelope.isFormation, node.disk.isFormer(envelope.from) {
            fail(
                "M10", "\(node.id) takes part although its data is \(corruption.rawValue): \(envelope.message.summary)")
            return
        }
        checkPromise(envelope, from: node)
        guard let hard = node.disk.image.hardState else { return }
        let id = node.id
        if case .voteRequest(let request) = envelope.message { recordVoteRequest(request, of: envelope.from) }
        if case .voteReply(let reply) = envelope.message, reply.isGranted {
            checkCandidate(envelope.to, reply, voter: node)
        }
        switch envelope.message {
        case .voteRequest(let request) where !request.isPreVote:
            if hard.term != request.term || hard.votedFor != envelope.from {
                fail("V2", "\(id) asks for votes in term \(request.term) before its own is durable")
            }
            record(grantOf: envelope.from, to: envelope.from, in: request.term)
        case .voteReply(let reply) where !reply.isPreVote && reply.isGranted:
            if hard.term != reply.term || hard.votedFor != envelope.to {
                fail("V1", "\(id) grants its vote in term \(reply.term) before that is durable")
            }
            record(grantOf: envelope.from, to: envelope.to, in: reply.term)
        case .appendReply(let reply):
            guard case .matched(let index) = reply.outcome else { return }
            // It got the state in another way, for example by a start after the transaction.
            if let offer = offers[envelope.from], index >= offer.last { offers[envelope.from] = nil }
            checkTerm(reply.term, hard, on: node)
            checkMatch(index, in: reply.term, of: node)
        case .heartbeatReply(let reply):
            guard reply.hasMatch else { return }
            checkTerm(reply.term, hard, on: node)
            checkMatch(reply.matched, in: reply.term, of: node)
        case .installSnapshot(let request):
            checkOffer(of: request.snapshot, from: node)
            offers[envelope.to] = Offer(
                leader: envelope.from, term: request.term, last: request.snapshot.last.index,
                heard: offers[envelope.to]?.heard ?? .origin)
            if hard.term < request.term { fail("V14", "\(id) leads term \(request.term), which is not durable") }
        case .installSnapshotReply(let reply):
            guard case .installed(let index) = reply.outcome else { return }
            offers[envelope.from] = nil
            checkTerm(reply.term, hard, on: node)
            checkMatch(index, in: reply.term, of: node)
            // Not before the state machine has the state (rule S2). A halted one may never get it, and its node must
            // still receive entries (rule C12).
            if reply.snapshot.size > 0, max(node.applied, node.restored) < reply.snapshot.last.index,
                node.process?.driver?.engine.halt == nil, node.disk.image.base.index >= reply.snapshot.last.index
            {
                fail("S2", "\(id) reports \(reply.snapshot) as installed, but its state machine is at \(node.applied)")
            }
        case .appendEntries(let request):
            if hard.term < request.term { fail("V14", "\(id) leads term \(request.term), which is not durable") }
        case .heartbeat(let heartbeat):
            if hard.term < heartbeat.term { fail("V14", "\(id) leads term \(heartbeat.term), which is not durable") }
            checkLiveQuorum(of: node)
            checkDisk(of: node)
        case .timeoutNow(let message):
            leaderTransfers[message.term, default: []].insert(envelope.to)
            checkLeaderTransfer(to: envelope.to, message, from: node)
            // The successor has on its disk everything that this leader has (rule T1). A later leader may have
            // replaced some of it since; the successor no longer listens to this leader then. A leader cannot know
            // what a disk has lost after acknowledging it.
            if let target = self.node(of: envelope.to), isIntact(envelope.to),
                (target.disk.image.hardState?.term ?? .zero) <= message.term,
                target.disk.image.term(at: message.last.index) != message.last.term
            {
                fail("T1", "\(id) hands leadership over to \(envelope.to), which lacks \(message.last)")
            }
        case .adopt(let adopt):
            if hard.cluster != adopt.cluster { fail("M9", "\(id) spreads an identity that is not durable") }
        default: break
        }
    }

    func delivered(_ envelope: Envelope) {
        let term: Term
        switch envelope.message {
        case .appendReply(let reply): term = reply.term
        case .heartbeatReply(let reply): term = reply.term
        case .installSnapshotReply(let reply): term = reply.term
        default: return
        }
        guard let offer = offers[envelope.from], offer.term == term, offer.leader == envelope.to else { return }
        offers[envelope.from]?.heard = world.now
    }

    /// Checks that a snapshot covers committed entries and that all snapshots of one position are equal (rule S1).
    private func checkOffer(of snapshot: Snapshot, from node: SimulatedNode) {
        if snapshot.isInState {
            fail("S11", "\(node.id) sends a snapshot of \(snapshot.last) that names its own state")
        }
        if committedTerms.term(at: snapshot.last.index) != snapshot.last.term {
            fail("S1", "\(node.id) sends a snapshot of \(snapshot.last), which was not committed")
        }
        let configuration = configuration(in: committedTerms, through: snapshot.last.index)
        if snapshot.configuration != configuration {
            fail(
                "S1",
                "\(node.id) sends a snapshot of \(snapshot.last) with configuration \(snapshot.configuration.id) "
                    + "instead of \(configuration.id)")
        }
    }

    /// The fields by which a vote names the request that it answers.
    struct Campaign: Hashable {
        let candidate: Member
        let term: Term
        let round: UInt64
        let isPreVote: Bool
    }

    private func recordVoteRequest(_ request: VoteRequest, of candidate: Member) {
        let campaign = Campaign(
            candidate: candidate, term: request.term, round: request.round, isPreVote: request.isPreVote)
        // Rounds start again with each process, and a pre-vote promises nothing. A late pre-vote for an earlier
        // process may refer to entries that were lost with it.
        campaigns[campaign] = request.isPreVote ? max(campaigns[campaign] ?? .zero, request.last) : request.last
    }

    /// Checks that a candidate's log is at least as up to date as the voter's, corrupt entries included (§5.4.1, rules
    /// V4, D3). Entries of the requested term reached the voter after its vote, as did earlier entries that this term's
    /// leader sent before the vote was durable.
    private func checkCandidate(_ candidate: Member, _ reply: VoteReply, voter: SimulatedNode) {
        let campaign = Campaign(
            candidate: candidate, term: reply.askedTerm, round: reply.round, isPreVote: reply.isPreVote)
        guard let candidateLast = campaigns[campaign],
            let image = voter.corruption == nil || voter.corruption == .rot ? voter.disk.image : nil,
            let before = reply.askedTerm.rawValue > 0 ? Term(reply.askedTerm.rawValue - 1) : nil
        else { return }
        let end = image.terms.lastIndex(withTermAtMost: before)
        let index = reply.isPreVote ? end : min(end, voter.endAtVote)
        var last = LogID(term: image.terms.term(at: index) ?? .zero, index: index)
        if let engine = voter.process?.driver?.engine, engine.logSpace.isFull {
            // Entries that a leader has cut are still on the disk, which rejected the new ones (rule D4).
            last = min(last, max(engine.log.last, engine.log.corruption?.last ?? .zero))
        }
        if candidateLast < last {
            let corruption = voter.corruption == .rot ? " (with corrupt entries)" : ""
            fail(
                voter.corruption == .rot ? "D3" : "V4",
                "\(voter.id) votes for \(candidate), whose log ends at \(candidateLast), "
                    + "but its own ends at \(last)\(corruption)")
        }
    }

    private func record(grantOf voter: Member, to candidate: Member, in term: Term) {
        if let before = grants[term, default: [:]].updateValue(candidate, forKey: voter), before != candidate {
            fail("V3", "\(voter) votes for \(before) and for \(candidate) in term \(term)")
        }
    }

    /// Checks that the term of an answer is durable, because the answer is a promise about that term.
    private func checkTerm(_ term: Term, _ hard: HardState, on node: SimulatedNode) {
        if hard.term < term { fail("V14", "\(node.id) answers in term \(term), but \(hard.term) is durable") }
    }

    private func checkMatch(_ index: LogIndex, in term: Term, of node: SimulatedNode) {
        guard let durable = node.disk.image.term(at: index), let engine = node.process?.driver?.engine,
            // The engine may have moved to another term and another log since it ordered this answer.
            engine.term == term && index >= engine.log.base.index
                ? durable == engine.log.terms.term(at: index) : durable <= term
        else {
            fail("L10", "\(node.id) acknowledges entry \(index), which is not durable")
            return
        }
    }

    /// Checks that a leader whose disk hangs is silent if the others can elect another one: soon after they have stored
    /// more, and otherwise after five times as long (rule D5).
    private func checkDisk(of node: SimulatedNode) {
        guard let oldest = node.submissions.first, let engine = node.process?.driver?.engine,
            isQuorum(of: engine.membership, { $0 != engine.member })
        else { return }
        let flushed = engine.log.flushed
        let isOutpaced = isQuorum(of: engine.membership) { member in
            member != engine.member
                && engine.progress.contains { $0.member == member && !$0.isSuspect && $0.matchIndex > flushed }
        }
        if !isOutpaced {
            node.outpaced = nil
        } else if node.outpaced?.term != engine.term || node.outpaced?.flushed != flushed {
            node.outpaced = (engine.term, flushed, world.now)
        }
        // After its election, a pause, a jump of its clock or a new configuration, a node notices it at its next
        // heartbeat.
        let since = max(node.leadingSince, node.disturbedAt, node.configuredAt)
        let slack = 2 * engineOptions.heartbeatInterval
        // The leader measures its lag with heartbeats, and its clock may be a tenth slow.
        let longestLag = (engineOptions.diskStall + slack) * 9 / 8
        let hasLagged = node.outpaced.map { world.now - max($0.since, since) > longestLag } ?? false
        let waited = node.clock.time(at: world.now) - oldest
        guard waited > (hasLagged ? 1 : 5) * engineOptions.diskStall + slack, world.now - since > slack else { return }
        fail(
            "D5", "leader \(node.id) still leads though its disk has not finished a write for \(waited / 1_000_000) ms")
    }

    /// Checks that a leader gives way for its disk only if the disks of a quorum have done better, or after a very long
    /// stall (rule D5).
    func checkStepDown(_ engine: RaftEngine, since seen: Observation, on node: SimulatedNode) {
        let isForDisk = engine.effects.orders.contains {
            if case .trace(.diskStalled(_, leadsOn: false)) = $0 { true } else { false }
        }
        guard isForDisk, let oldest = node.submissions.first else { return }
        let waited = node.clock.time(at: world.now) - oldest
        let next = seen.flushed.next
        let isOutpaced = isQuorum(of: engine.membership) { member in
            guard member != engine.member, let disk = self.node(of: member)?.disk else { return false }
            return disk.image.hardState?.term ?? .zero > seen.term
                || disk.holds(LogID(term: engine.log.terms.term(at: next) ?? .zero, index: next), as: member)
        }
        guard !isOutpaced, waited + engineOptions.heartbeatInterval < 5 * engineOptions.diskStall else { return }
        fail("D5", "leader \(node.id) steps down after a stall of \(waited / 1_000_000) ms, but no quorum does better")
    }

    /// Checks that a leader without answers from a quorum is silent after two election timeouts (rule V9).
    private func checkLiveQuorum(of node: SimulatedNode) {
        guard let driver = node.process?.driver, driver.engine.role == .leader else { return }
        let span =
            2 * engineOptions.electionTimeout.upperBound + 4 * engineOptions.heartbeatInterval
        let start = max(node.leadingSince, node.disturbedAt)
        let now = world.now
        guard now - start > span else { return }
        let membership = configuration(in: driver.engine.log.terms, through: driver.engine.log.last.index).membership
        // A new member gets time to answer.
        guard now - node.configuredAt > span else { return }
        let isLive = isQuorum(of: membership) { member in
            guard member != driver.engine.member, let other = self.node(of: member) else { return true }
            return now - node.heardFrom[other.index] <= span
        }
        if !isLive { fail("V9", "leader \(node.id) still leads though no quorum answered for \(span / 1_000_000) ms") }
    }
}
