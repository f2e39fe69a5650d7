import RaftMembership

// Leader election (§5.2, §5.4.1), pre-vote and check-quorum (D§9.6, D§6.2), and the promises of voters to their leader
// (D§6.4.1).
extension RaftEngine {
    // MARK: Campaigns

    /// Whether this node may start an election. It must be a voter in the last committed configuration or in a later
    /// one: until its removal is committed, it may be the only node that can lead (rule V12, D§4.2.2). A node with a
    /// damaged log (rule D3) and a witness (rule X3) never campaign.
    package var mayCampaign: Bool {
        !isRemoved && damage == nil && copy != .positions
            && configurations.contains { logged in
                guard let slot = logged.membership.slot(of: member) else { return false }
                return logged.membership.isVoter(member) && !logged.membership.members[slot].isWitness
            }
    }

    mutating func electionDeadlineReached() {
        times.electionTimeouts += 1
        resetElectionDeadline()
        // A node whose disk hangs cannot do the work of a leader (rule D5).
        if isDiskStalled() || isAbstaining() || isDoubted { return }
        // The node's own vote is still being written. Another campaign would only add another write.
        if role == .candidate, log.isHardStatePending { return }
        // The identity of a new cluster must be durable before other nodes learn of it (rule M9).
        guard role != .leader, mayCampaign, !isIdentityUnannounced else { return }
        // The node never enters a term that the message format cannot represent (rule V15).
        guard term.next.rawValue < maximumWireValue else {
            fence(
                "terms are used up: a peer has raised the term to \(term), after which no format can carry another"
            )
            return
        }
        startPreVote()
    }

    /// Sets a new random election timeout, so that split votes do not repeat (rule V11). A node with low priority waits
    /// longer, but less so with each timeout that passes (rule V16).
    mutating func resetElectionDeadline() {
        // A node that could not serve clients should lead only if no other node can (rules C11, D4).
        let priority = canServe ? options.electionPriority : 0
        let priorityDelay = UInt64(10 - priority) * options.electionTimeout.upperBound / 10
        let left = 3 - min(3, times.electionTimeouts)
        times.election = now + times.random.next(in: options.electionTimeout) + priorityDelay * left / 3
    }

    /// Starts a pre-vote: asks the voters whether this node could win an election, without changing any node's term
    /// (D§9.6).
    private mutating func startPreVote() {
        change(role: .preCandidate, leader: nil)
        beginCampaign(transferredFrom: .zero)
        effects.append(.trace(.electionStarted(term.next, isPreVote: true)))
        countOwnVote()
        for peer in others {
            // A voter may not know yet that it belongs to the cluster, for example a founder that was down since the
            // cluster was formed. The others may have committed without it (rule M9), but a joint configuration may
            // need its vote.
            if let cluster = hard.cluster { send(.adopt(Adopt(cluster: cluster)), to: peer) }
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
        // Start the timeout again, so that the voters have all of it to answer, however slow the disk was.
        resetElectionDeadline()
        if let last = times.campaigns.indices.last { times.campaigns[last] = now }
        countOwnVote()
        for peer in others { requestVote(of: peer, term: term, isPreVote: false) }
        // A single voter wins at this moment (rule V8).
        countVotes()
    }

    private mutating func beginCampaign(transferredFrom: Term) {
        campaign += 1
        if times.campaigns.count == 64 { times.campaigns.removeFirst() }
        times.campaigns.append(now)
        candidacy = Candidacy(
            votes: [Bool](repeating: false, count: membership.members.count), transferredFrom: transferredFrom)
    }

    private mutating func countOwnVote() {
        if let slot = ownSlot { candidacy?.votes[slot] = true }
    }

    private mutating func requestVote(of peer: Member, term: Term, isPreVote: Bool) {
        guard membership.isVoter(peer) else { return }
        send(
            .voteRequest(
                VoteRequest(
                    term: term, round: campaign, isPreVote: isPreVote, last: log.last,
                    transferredFrom: candidacy?.transferredFrom ?? .zero)), to: peer)
    }

    private mutating func countVotes() {
        guard let votes = candidacy?.votes, quorum.isSatisfied(by: { $0 < votes.count && votes[$0] }) else { return }
        switch role {
        case .preCandidate: startElection()
        case .candidate: if !log.isHardStatePending { becomeLeader() }
        case .follower, .leader: break
        }
    }

    /// Reports a late answer, also one to an earlier campaign. Without a leader, nothing else measures round trips.
    private mutating func reportIfLate(_ reply: VoteReply, from voter: Member) {
        guard reply.round <= campaign, campaign - reply.round < times.campaigns.count, isMember(voter) else { return }
        let time = now - times.campaigns[times.campaigns.count - 1 - Int(campaign - reply.round)]
        if time > options.longRoundTrip { effects.append(.trace(.voteLate(voter.id, nanoseconds: time))) }
    }

    mutating func receive(_ reply: VoteReply, from voter: Member) {
        reportIfLate(reply, from: voter)
        // A rejection can show a higher term. A granted pre-vote only repeats the requested term, which no node has
        // entered yet.
        if reply.term > term { return adoptTerm(reply.term, from: voter) }
        let asked = role == .preCandidate ? term.next : term
        let isAnswer = reply.isPreVote == (role == .preCandidate) && reply.round == campaign && reply.askedTerm == asked
        guard role == .preCandidate || role == .candidate, isAnswer, reply.isGranted,
            let slot = membership.slot(of: voter), let votes = candidacy?.votes, slot < votes.count
        else { return }
        candidacy?.votes[slot] = true
        countVotes()
    }

    // MARK: Voting

    mutating func receive(_ request: VoteRequest, from candidate: Member) {
        tellIfRemoved(candidate, answering: request.round)
        let isUpToDate = isUpToDate(request.last)
        if request.isPreVote {
            // A pre-vote has no side effects (rule V6).
            let isGranted = request.term > term && isUpToDate && !isLoyal() && !isBound(by: request)
            reply(to: request, from: candidate, isGranted: isGranted)
            return
        }
        // A node that hears from its leader refuses the vote and keeps its term, vote and timer (rule V9). It also
        // keeps its promise, which stays valid when the term changes (rules R4, R6).
        if request.term > term && isLoyal() && !isTransferred(request) || isBound(by: request) {
            reply(to: request, from: candidate, isGranted: false)
            return
        }
        if request.term > term { adopt(request.term) }
        guard request.term == term, isUpToDate, hard.votedFor == nil || hard.votedFor == candidate else {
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
        resetElectionDeadline()
        owedVote = OwedVote(candidate: candidate, term: term, round: request.round)
        if !log.isHardStatePending { sendOwedVote() }
    }

    /// Whether a candidate's log is at least as up-to-date as this node's (§5.4.1, rule V4). Damaged entries count too,
    /// because this node had them. If the end of the log is unknown, no candidate gets this node's vote (rule D3).
    private func isUpToDate(_ candidate: LogID) -> Bool {
        guard let damage else { return candidate >= log.last }
        // Entries that a leader has sent again may be later than the damaged entries behind them.
        return damage.last.map { candidate >= max($0, log.last) } ?? false
    }

    /// Whether the current leader asked for this election itself, as part of a leadership transfer. This holds only for
    /// the election that directly follows the leader's term, and not for a later attempt (rule T2).
    private func isTransferred(_ request: VoteRequest) -> Bool {
        request.transferredFrom != .zero && term <= request.transferredFrom
            && request.term == request.transferredFrom.next
    }

    /// Whether this node heard from its leader, or as a leader from a quorum, within the minimum election timeout (rule
    /// V9).
    private func isLoyal() -> Bool {
        if role == .leader { return hasLiveQuorum(within: options.electionTimeout.lowerBound) }
        guard leader != nil, let contact = times.lastLeaderContact else { return false }
        return now - contact < options.electionTimeout.lowerBound
    }

    mutating func sendOwedVote() {
        guard let owed = owedVote else { return }
        owedVote = nil
        // The term may have changed while the vote was being written (rules V1, V5).
        guard owed.term == term, hard.votedFor == owed.candidate else { return }
        send(
            .voteReply(
                VoteReply(term: term, askedTerm: owed.term, round: owed.round, isPreVote: false, isGranted: true)),
            to: owed.candidate)
    }

    private mutating func reply(to request: VoteRequest, from candidate: Member, isGranted: Bool) {
        if !isGranted { effects.append(.trace(.voteRefused(candidate, request.term, isPreVote: request.isPreVote))) }
        send(
            .voteReply(
                VoteReply(
                    term: term, askedTerm: request.term, round: request.round, isPreVote: request.isPreVote,
                    isGranted: isGranted)),
            to: candidate)
    }

    // MARK: Roles

    /// Enters a higher term as a follower and persists it (rule V14).
    mutating func adopt(_ newTerm: Term, leader newLeader: Member? = nil) {
        precondition(newTerm > term, "terms only rise")
        hard.term = newTerm
        hard.votedFor = nil
        enteredTerm()
        becomeFollower(of: newLeader)
        persist(hardStateChanged: true)
    }

    /// Adopts the higher term in a reply if its sender is a member (rules V9, V14).
    mutating func adoptTerm(_ newTerm: Term, from sender: Member) {
        if isMember(sender) { adopt(newTerm) }
    }

    /// Resets the state that belongs to one term.
    private mutating func enteredTerm() {
        verified = commitIndex
        owedVote = nil
        owedAppendReply = nil
        owedHeartbeatReply = nil
        times.lastLeaderContact = nil
    }

    /// Becomes a follower. The node keeps its vote in this term (rule V3).
    mutating func becomeFollower(of newLeader: Member?) {
        if role == .leader { leaveLeadership() }
        change(role: .follower, leader: newLeader)
        resetElectionDeadline()
    }

    mutating func becomeLeader() {
        change(role: .leader, leader: member)
        times.election = .distantFuture
        times.electionTimeouts = 0
        times.waiters = .distantFuture
        // Periodic deadlines start at a random point, so that groups on one host do not align (rule K2).
        let period = options.heartbeatInterval
        times.heartbeat = now + times.random.next(in: period / 2...period)
        lead()
        repeatUnansweredReads()
    }

    /// Ends the leadership: first answers all calls that wait for it (rules R3, W2), then removes its state.
    private mutating func leaveLeadership() {
        failReads(.notLeader(nil))
        endChange(
            .rejected(.notLeader(nil)),
            orUnknown: "leadership was lost before the change was complete: the next leader finishes what is appended")
        if let transfer, !transfer.isSent {
            endTransfer(transfer, .failed("this node lost leadership before it could hand it over"))
        } else if let transfer, transfer.id == nil {
            // This node is outside the configuration, so no leader will contact it (rule M4).
            endTransfer(transfer, .transferred(to: transfer.target))
        }
        leadership = Leadership()
        times.heartbeat = .distantFuture
        times.transfers = .distantFuture
        times.commitNotice = .distantFuture
        // Removed nodes that do not know of their removal learn it from the next leader when they ask.
        effects.append(.membershipChanged)
        // Proposals wait a while longer, because the next leader may commit them (rule W2).
        times.waiters = now + 4 * options.electionTimeout.upperBound
    }

    private mutating func change(role newRole: EngineRole, leader newLeader: Member?) {
        if newRole != role {
            role = newRole
            // A former leader's request must not count again in later elections.
            if newRole == .follower || newRole == .leader { candidacy = nil }
            effects.append(.trace(.roleChanged(newRole, term)))
        }
        if newLeader != leader {
            leader = newLeader
            // A new leader serves these reads itself, at the end of `becomeLeader`.
            if role != .leader { repeatUnansweredReads() }
            effects.append(.trace(.leaderChanged(newLeader, term)))
            if let newLeader { noteSuccessor(newLeader) }
        }
    }

    // MARK: Check-quorum

    /// Whether this leader heard from a quorum within `span`. The leader counts itself.
    func hasLiveQuorum(within span: UInt64) -> Bool {
        let own = ownSlot
        return quorum.isSatisfied { slot in
            if slot == own { return true }
            guard slot < progress.count, !peers[slot].isSuspect, let heard = peers[slot].times.lastHeard else {
                return false
            }
            return now - heard <= span
        }
    }

    /// Steps down because a quorum no longer answers (D§6.2, rule V9).
    mutating func stepDownWithoutQuorum() {
        effects.append(.trace(.quorumLost(term)))
        becomeFollower(of: nil)
    }

    // MARK: Promises

    /// The time in nanoseconds for which this voter promises to vote for no other node. Never more than the largest
    /// promise in the hard state (rule R6).
    var promise: UInt64 { min(options.promise, hard.largestPromise) }

    /// Renews this voter's promise, because a message from the leader arrived.
    mutating func bind() {
        times.promiseEnds = max(times.promiseEnds, now + promise)
        times.promiseTerm = term
    }

    /// Withholds votes after a start, because a promise from before it may still be valid. This lasts as long as the
    /// largest promise ever given (rule R6).
    mutating func abstain() {
        times.abstainsUntil = now + hard.largestPromise
        guard isAbstaining(), hard.startCounter > 1, !membership.isEmpty else { return }
        effects.append(.trace(.votesWithheld(milliseconds: hard.largestPromise / 1_000_000)))
    }

    /// Lowers the recorded largest promise once all promises from before the start have ended.
    mutating func forgetOldPromises() {
        if hard.largestPromise > options.promise, now >= times.abstainsUntil {
            hard.largestPromise = options.promise
        }
    }

    /// Whether a promise from before this start may still bind this voter. A single voter made its promises only to
    /// itself. If entries are damaged, however, the node cannot know that it is the only voter (rule D3).
    func isAbstaining() -> Bool {
        guard now < times.abstainsUntil else { return false }
        return damage != nil || !(quorum.isSingle && ownSlot.map(quorum.contains) ?? false)
    }

    /// Whether a promise forbids this vote. The promise stays valid in later terms, because any message can raise the
    /// term. It ends when the leader that received it, or a later one, transfers its leadership (rule R5).
    func isBound(by request: VoteRequest) -> Bool {
        if isAbstaining() { return true }
        guard now < times.promiseEnds else { return false }
        let isReleased =
            request.transferredFrom != .zero && times.promiseTerm <= request.transferredFrom
            && request.term == request.transferredFrom.next
        return !isReleased
    }
}
