package import RaftMembership

/// A leadership transfer in progress (D§3.10).
package struct LeaderTransfer: Hashable, Sendable {
    /// The call that asked for the leadership transfer; nil if the leader started it itself (rules M4, D4).
    let id: CallID?
    package let target: Member
    /// Whether this leader steps down even if no other node takes over.
    let givesUp: Bool
    /// Whether new proposals are rejected, so that the target can catch up. This begins when all entries were sent to
    /// it (rule T1).
    package internal(set) var blocksProposals = false
    /// Whether TimeoutNow was sent to the target.
    var isSent = false
}

// Leadership transfers (D§3.10, rules T1, T2).
extension RaftEngine {
    mutating func requestLeaderTransfer(_ id: CallID?, to target: NodeID?, givesUp: Bool, because reason: String?) {
        func complete(_ outcome: CallOutcome) {
            guard let id else { return }
            effects.append(.callEnded(id, outcome))
        }
        guard role == .leader else { return complete(.rejected(rejection)) }
        if target == member.id {
            election.chosenTerm = term
            complete(.transferred(to: member))
            return
        }
        if let obstacle = leaderTransferObstacle(to: target) {
            complete(.failed(obstacle))
            return
        }
        guard let slot = target.flatMap({ membership.slot(of: $0) }) ?? successors.first else {
            complete(.failed("no other voter is reachable for a leadership transfer"))
            guard givesUp else { return }
            becomeFollower(of: nil)
            if let reason {
                effects.append(.trace(.transferEnded(.failed("\(reason): this node steps down"))))
                // Its followers have the same log, so it would be elected again as often as one of them (rule T3).
                times.election = times.election + options.electionTimeout.upperBound
            }
            return
        }
        beginLeaderTransfer(LeaderTransfer(id: id, target: peers[slot].member, givesUp: givesUp), because: reason)
    }

    private func leaderTransferObstacle(to target: NodeID?) -> String? {
        if let leaderTransfer { return "a transfer to node \(leaderTransfer.target.id) is already in progress" }
        guard let target else { return nil }
        guard let slot = membership.slot(of: target) else { return "node \(target) is not a member" }
        guard membership.isVoter(target) else { return "node \(target) is a learner: it cannot lead" }
        if let obstacle = obstacleToTakingOver(slot) { return obstacle }
        // Serving outweighs space, so a successor would not hand back to a leader that does not serve (rule T3).
        if peers[slot].fitness.isLowOnSpace, !isLowOnSpace, eligibility.serves {
            return "node \(target) is low on space: it would transfer leadership again"
        }
        return isResponsive(slot) ? nil : "node \(target) is not reachable: it cannot take over"
    }

    /// Starts a leadership transfer because the committed configuration has this leader as a learner or not at all
    /// (rule M4).
    mutating func transferLeadershipAsNonVoter() {
        guard leaderTransfer == nil else { return }
        guard let slot = successors.first else {
            becomeFollower(of: nil)
            return
        }
        beginLeaderTransfer(LeaderTransfer(id: nil, target: peers[slot].member, givesUp: true))
    }

    /// Whether this node is not a voter in the committed configuration. It then steps down after any failed transfer,
    /// because a caller that retries could otherwise prolong it indefinitely (rule M4).
    private var hasLeftVoters: Bool { !isVoter && configurations.isSettled }

    mutating func beginLeaderTransfer(_ leaderTransfer: LeaderTransfer, because reason: String? = nil) {
        self.leaderTransfer = leaderTransfer
        times.leaderTransfer = now + 4 * options.electionTimeout.upperBound
        effects.append(.trace(.transferStarted(leaderTransfer.target, reason: reason)))
        advanceLeaderTransfer()
    }

    /// Rejects new proposals once all entries were sent to the target, and tells it to take over once it has
    /// acknowledged them (rule T1).
    mutating func advanceLeaderTransfer() {
        guard let pending = leaderTransfer, let slot = peerSlot(of: pending.target) else { return }
        // A target that is shutting down ignores TimeoutNow permanently. Any other may still act on it.
        guard !pending.isSent || peers[slot].fitness.isStopping else { return }
        if let obstacle = obstacleToTakingOver(slot) {
            return replaceSuccessor(pending, because: obstacle)
        }
        if !pending.blocksProposals {
            guard peers[slot].mode == .replicate, peers[slot].nextIndex > log.last.index else { return }
            leaderTransfer?.blocksProposals = true
            // Proposals are rejected for a short time only: a node that cannot take over within an election timeout
            // will not do so later.
            times.leaderTransfer = now + options.electionTimeout.upperBound
        }
        guard hasWholeLog(slot) else { return }
        leaderTransfer?.isSent = true
        revokeLease()
        sendTimeoutNow(for: pending)
    }

    private mutating func sendTimeoutNow(for pending: LeaderTransfer) {
        // A node that is shutting down has no preference about who leads after its restart.
        let isChosen = pending.id != nil && !condition.fitness.isStopping
        send(.timeoutNow(TimeoutNow(term: term, last: log.last, isChosen: isChosen)), to: pending.target)
    }

    private func hasWholeLog(_ slot: Int) -> Bool { peers[slot].matchIndex == log.last.index }

    /// Chooses another target, because the current one could not serve clients (rules C11, D4). It gets no more time to
    /// catch up than was left.
    private mutating func replaceSuccessor(_ pending: LeaderTransfer, because obstacle: String) {
        if pending.givesUp, let slot = successors.first {
            let next = LeaderTransfer(id: pending.id, target: peers[slot].member, givesUp: true)
            leaderTransfer = next
            effects.append(.trace(.transferStarted(next.target)))
            advanceLeaderTransfer()
            return
        }
        completeLeaderTransfer(pending, .failed(obstacle))
        // Step down if a caller asked for it, or if this node is not a voter. A leader that cannot serve clients itself
        // keeps leading, because no other node could do more.
        if hasLeftVoters || (pending.givesUp && (pending.id != nil || !isVoter)) {
            becomeFollower(of: nil)
        }
    }

    /// Resends TimeoutNow, because the first one may be lost. A configuration that was appended since must reach the
    /// target first (rule T1).
    mutating func resendTimeoutNow() {
        guard let leaderTransfer, leaderTransfer.isSent, let slot = peerSlot(of: leaderTransfer.target),
            hasWholeLog(slot)
        else { return }
        sendTimeoutNow(for: leaderTransfer)
    }

    mutating func leaderTransferTimedOut() {
        times.leaderTransfer = .distantFuture
        guard let pending = leaderTransfer else { return }
        let name = "node \(pending.target.id)"
        let stepsDown = pending.givesUp || hasLeftVoters
        let consequence = stepsDown ? "steps down" : "stays the leader"
        let reason: String
        if role != .leader {
            reason = "\(name) did not take over in time, and this node is no longer the leader: an election follows"
        } else if pending.blocksProposals {
            reason = "\(name) did not take over in time: this node \(consequence)"
        } else {
            reason = "\(name) did not catch up in time: this node \(consequence)"
        }
        completeLeaderTransfer(pending, .failed(reason))
        if stepsDown, role == .leader {
            becomeFollower(of: nil)
        }
    }

    /// Completes the leadership transfer when a new leader is known.
    mutating func recordSuccessor(_ successor: Member) {
        guard let leaderTransfer else { return }
        completeLeaderTransfer(
            leaderTransfer,
            successor == leaderTransfer.target
                ? .transferred(to: successor)
                : .failed(
                    successor == member
                        ? "this node was elected again" : "node \(successor.id) was elected instead"))
    }

    mutating func completeLeaderTransfer(_ pending: LeaderTransfer, _ outcome: CallOutcome) {
        leaderTransfer = nil
        times.leaderTransfer = .distantFuture
        effects.append(.trace(.transferEnded(outcome)))
        if let id = pending.id {
            effects.append(.callEnded(id, outcome))
        }
    }

    // MARK: The target

    /// Starts an election at once, without a pre-vote. Pre-votes would fail, because the voters still follow the leader
    /// that sent this request.
    mutating func receive(_ message: TimeoutNow, from sender: Member) {
        guard role == .follower, message.term == term, leader == sender, log.last == message.last, mayCampaign,
            eligibility.mayTakeOver, !isAbstaining(), !joining.isIdentityUnannounced,
            term.next.rawValue < maximumWireValue
        else { return }
        if message.isChosen {
            election.chosenTerm = term.next
        }
        startElection(transferredFrom: term)
    }
}
