import RaftMembership

/// The votes that this node collects in a pre-vote or an election, and its deferred vote for a candidate.
package struct Election: Hashable, Sendable {
    /// A vote that was granted in memory. The candidate gets it once it is durable (rule V1).
    struct PendingVote: Hashable, Sendable {
        var candidate: Member
        var term: Term
        var round: UInt64
    }

    /// The number of the last campaign. Replies to an earlier campaign are ignored (rule V5).
    package private(set) var campaign: UInt64 = 0
    /// The votes received, by slot of the configuration; empty if no campaign is running.
    private(set) var votes: [Bool] = []
    /// The term of the leader that transferred leadership to this candidate; zero if none did (rule T2).
    private(set) var transferredFrom = Term.zero
    private(set) var deferredVote: PendingVote?
    /// The number of election timeouts since the last message from a leader.
    var timeouts: UInt64 = 0
    /// The number of terms that this node has entered since it last had a leader.
    var leaderlessTerms = 0
    /// The term of the leader to which this voter has made its last promise (rule R4).
    var promiseTerm = Term.zero
    /// The term whose leadership a caller gave to this node. Priorities do not preempt that leadership (rule T3).
    var chosenTerm = Term.zero
    /// The voters that could still veto the current pre-vote (rule V19).
    var vetoes = PendingVetoes()

    /// The factor of the time that this node allows for the election of its term. It doubles with each earlier term
    /// that has passed without a leader, up to 32 (rule V18).
    package var backoff: UInt64 { 1 << min(max(leaderlessTerms - 1, 0), 5) }

    mutating func beginCampaign(among members: Int, transferredFrom: Term) {
        campaign += 1
        votes = [Bool](repeating: false, count: members)
        self.transferredFrom = transferredFrom
    }

    /// Discards the votes. A former leader's request must not count again in later elections.
    mutating func discardVotes() {
        votes = []
        transferredFrom = .zero
    }

    mutating func countVote(of slot: Int) {
        if slot < votes.count {
            votes[slot] = true
        }
    }

    func isWon(by quorum: Quorum) -> Bool { quorum.isSatisfied { $0 < votes.count && votes[$0] } }

    mutating func deferVote(to candidate: Member, for request: VoteRequest) {
        deferredVote = PendingVote(candidate: candidate, term: request.term, round: request.round)
    }

    /// Removes and returns the deferred vote.
    @discardableResult
    mutating func removeDeferredVote() -> PendingVote? { deferredVote.take() }
}

// Leader election (§5.2, §5.4.1), with a pre-vote (D§9.6).
extension RaftEngine {
    // MARK: Campaigns

    /// Whether this node may start an election. It must be a voter in the last committed configuration or in a later
    /// one: until its removal is committed, it may be the only node that can lead (rule V12, D§4.2.2). A node with a
    /// pending restore never campaigns (rule M12), nor one that could not keep a leader's log (rule H8).
    package var mayCampaign: Bool {
        !isRemoved && !isRestorePending && eligibility.mayCampaign
            && configurations.all.contains { $0.membership.isVoter(member) }
    }

    mutating func electionDeadlineReached() {
        election.timeouts += 1
        resetElectionDeadline()
        // Even a node that cannot campaign must stop reporting that it has a leader (rule V17).
        if role == .follower {
            change(role: .follower, leader: nil)
        }
        if isAbstaining() { return }
        // The node's own vote is still being written. Another campaign would only add another write.
        if role == .candidate, log.isHardStatePending { return }
        // The identity of a new cluster must be durable before other nodes learn of it (rule M9).
        guard role != .leader, mayCampaign, !joining.isIdentityUnannounced else { return }
        // The node never enters a term that the message format cannot represent (rule V15).
        guard term.next.rawValue < maximumWireValue else {
            fail(
                because:
                    "no further election is possible: a peer has raised the term to \(term), the maximum"
            )
            return
        }
        startPreVote()
    }

    /// Sets a new random election timeout, so that split votes do not repeat (§5.2, rule V11).
    mutating func resetElectionDeadline() {
        times.election = now + times.random.next(in: options.electionTimeout) + campaignDelay
    }

    /// Starts a pre-vote: asks the voters whether this node could win an election, without changing any node's term
    /// (D§9.6).
    private mutating func startPreVote() {
        change(role: .preCandidate, leader: nil)
        beginCampaign(transferredFrom: .zero)
        awaitVetoes()
        effects.append(.trace(.electionStarted(term.next, isPreVote: true)))
        countOwnVote()
        for peer in others {
            // A voter may not know yet that it belongs to the cluster, for example a founder that was down since the
            // cluster was formed. The others may have committed without it (rule M9), but a joint configuration may
            // need its vote.
            invite(peer)
            requestVote(of: peer, term: term.next, isPreVote: true)
        }
        countVotes()
    }

    /// - Parameter transferredFrom: The term of the leader that asked for this election (rule T2); zero if none did.
    mutating func startElection(transferredFrom: Term = .zero) {
        resetElectionDeadline()
        hard.term = term.next
        hard.votedFor = member
        enteredTerm()
        change(role: .candidate, leader: nil)
        beginCampaign(transferredFrom: transferredFrom)
        effects.append(.trace(.electionStarted(term, isPreVote: false)))
        persist(hardStateChanged: true)
    }

    /// Requests votes, now that the candidate's own vote is durable (rule V2).
    mutating func candidacyBecameDurable() {
        assert(!log.isHardStatePending, "votes are requested only for a durable candidacy (V2)")
        // Restart the timeout, so that the voters have all of it to reply, however slow the disk was.
        resetElectionDeadlineWithBackoff()
        postponeCampaignStart()
        countOwnVote()
        for peer in others {
            requestVote(of: peer, term: term, isPreVote: false)
        }
        // A single voter gets no replies, so it must win at this moment (rule V8).
        countVotes()
    }

    private mutating func beginCampaign(transferredFrom: Term) {
        recordCampaignStart()
        election.beginCampaign(among: membership.members.count, transferredFrom: transferredFrom)
    }

    private mutating func countOwnVote() {
        if let slot = ownSlot {
            election.countVote(of: slot)
        }
    }

    private mutating func requestVote(of peer: Member, term: Term, isPreVote: Bool) {
        guard membership.isVoter(peer) else { return }
        send(
            .voteRequest(
                VoteRequest(
                    term: term, round: election.campaign, isPreVote: isPreVote, last: log.last,
                    transferredFrom: election.transferredFrom)), to: peer)
    }

    private mutating func countVotes() {
        guard election.isWon(by: quorum) else { return }
        switch role {
        case .preCandidate:
            if election.vetoes.awaited.isEmpty {
                startElection()
            }
        case .candidate:
            if !log.isHardStatePending {
                becomeLeader()
            }
        case .follower, .leader: break
        }
    }

    mutating func receive(_ reply: VoteReply, from voter: Member) {
        reportIfLate(reply, from: voter)
        election.vetoes.recordReply(of: voter, isCurrent: reply.round == election.campaign)
        // A rejection can show a higher term. A granted pre-vote only repeats the requested term, which no node has
        // entered yet.
        if reply.term > term {
            return adoptTerm(reply.term, from: voter)
        }
        withdrawIfVetoed(by: reply, from: voter)
        let asked = role == .preCandidate ? term.next : term
        let isAnswer =
            reply.isPreVote == (role == .preCandidate) && reply.round == election.campaign && reply.askedTerm == asked
        guard role == .preCandidate || role == .candidate, isAnswer,
            let slot = membership.slot(of: voter), slot < election.votes.count
        else { return }
        if reply.isGranted, !withholdsVotes(from: voter) {
            election.countVote(of: slot)
        }
        countVotes()
    }

    // MARK: Voting

    mutating func receive(_ request: VoteRequest, from candidate: Member) {
        notifyIfRemoved(candidate, answering: request.round)
        let isEligible = isUpToDate(request.last) && !withholdsVotes(from: candidate)
        if request.isPreVote {
            // A pre-vote has no side effects, so a node that cannot win disturbs nobody by asking (rule V6).
            let isGranted = request.term > term && isEligible && !hasRecentLeader() && !promiseForbidsVote(for: request)
            reply(to: request, from: candidate, isGranted: isGranted && eligibility.grantsPreVotes)
            return
        }
        // A node that hears from its leader denies the vote and keeps its term, vote and timer (rule V9). It also keeps
        // its promise, which stays valid when the term changes (rules R4, R6).
        if request.term > term && hasRecentLeader() && !isTransferred(request) || promiseForbidsVote(for: request) {
            reply(to: request, from: candidate, isGranted: false)
            return
        }
        if request.term > term {
            // Only a granted vote postpones a campaign (§5.2). This node may be the only one that can win (rule V16).
            let deadline = times.election
            adopt(request.term)
            times.election = min(times.election, deadline)
        }
        guard request.term == term, isEligible, hard.votedFor == nil || hard.votedFor == candidate else {
            reply(to: request, from: candidate, isGranted: false)
            return
        }
        if hard.votedFor == nil {
            hard.votedFor = candidate
            persist(hardStateChanged: true)
            effects.append(.trace(.voteGranted(candidate, term)))
        }
        // A node that has voted for another does not campaign until its next timeout. A candidate or leader has voted
        // for itself, so it does not get here.
        change(role: .follower, leader: leader)
        resetElectionDeadlineWithBackoff()
        election.deferVote(to: candidate, for: request)
        if !log.isHardStatePending {
            sendDeferredVote()
        }
    }

    /// Whether a candidate's log is at least as up-to-date as this node's (§5.4.1, rule V4). Corrupt entries count too,
    /// because this node had them. If the end of the log is unknown, no candidate gets this node's vote (rule D3).
    private func isUpToDate(_ candidate: LogID) -> Bool {
        guard let corruption = log.corruption else { return candidate >= log.last }
        // Entries that a leader has resent may be later than the corrupt entries behind them.
        return corruption.last.map { candidate >= max($0, log.last) } ?? false
    }

    /// Whether the current leader asked for this election itself, as part of a leadership transfer. This holds only for
    /// the election that directly follows the leader's term, and not for a later attempt (rule T2).
    private func isTransferred(_ request: VoteRequest) -> Bool {
        request.transferredFrom != .zero && term <= request.transferredFrom
            && request.term == request.transferredFrom.next
    }

    /// Whether this node heard from its leader, or as a leader from a quorum, within the minimum election timeout (rule
    /// V9).
    private func hasRecentLeader() -> Bool {
        if role == .leader { return hasLiveQuorum(within: options.electionTimeout.lowerBound) }
        guard leader != nil, let contact = times.lastLeaderContact else { return false }
        return now - contact < options.electionTimeout.lowerBound
    }

    mutating func sendDeferredVote() {
        assert(!log.isHardStatePending, "a vote that a crash could undo is never sent (V1)")
        guard let deferred = election.removeDeferredVote() else { return }
        // The term may have changed while the vote was being written (rules V1, V5).
        guard deferred.term == term, hard.votedFor == deferred.candidate else { return }
        send(
            .voteReply(
                VoteReply(
                    term: term, askedTerm: deferred.term, round: deferred.round, isPreVote: false, isGranted: true)),
            to: deferred.candidate)
    }

    private mutating func reply(to request: VoteRequest, from candidate: Member, isGranted: Bool) {
        if !isGranted {
            effects.append(.trace(.voteRejected(candidate, request.term, isPreVote: request.isPreVote)))
        }
        let isVeto = !isGranted && mustVeto(request)
        send(
            .voteReply(
                VoteReply(
                    term: term, askedTerm: request.term, round: request.round, isPreVote: request.isPreVote,
                    isGranted: isGranted, lacksCommittedEntries: isVeto)),
            to: candidate)
    }
}
