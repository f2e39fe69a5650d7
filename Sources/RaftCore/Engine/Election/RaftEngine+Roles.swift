import RaftMembership

// Terms and roles (§5.1), and check-quorum (D§6.2): a leader that no longer hears from a quorum steps down.
extension RaftEngine {
    /// The reason why this node rejects calls that only a leader can serve.
    var rejection: Rejection {
        if isRemoved { return .removed }
        return hard.cluster == nil || membership.isEmpty || isRestorePending ? .notFormed : .notLeader(leader)
    }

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
        if isMember(sender) {
            adopt(newTerm)
        }
    }

    /// Resets the state that belongs to one term.
    mutating func enteredTerm() {
        following = Following(verified: commitIndex)
        election.removeDeferredVote()
        election.leaderlessTerms += 1
        times.lastLeaderContact = nil
    }

    /// Becomes a follower. The node keeps its vote in this term (rule V3).
    mutating func becomeFollower(of newLeader: Member?) {
        if role == .leader {
            leaveLeadership()
        }
        change(role: .follower, leader: newLeader)
        resetElectionDeadlineWithBackoff()
    }

    mutating func becomeLeader() {
        assert(role == .candidate && hard.votedFor == member, "only a candidate that voted for itself leads (V3)")
        change(role: .leader, leader: member)
        times.elected = now
        times.diskLag = Lag()
        times.diskProbe = .distantFuture
        times.election = .distantFuture
        election.timeouts = 0
        times.proposalExpiry = .distantFuture
        // Periodic deadlines start at a random point, so that nodes on one host do not align (rule K2).
        let period = options.heartbeatInterval
        times.heartbeat = now + times.random.next(in: period / 2...period)
        beginLeadership()
        retryUnansweredReads()
    }

    /// Steps down: first completes all calls that wait for it (rules R3, W2), then removes its state.
    private mutating func leaveLeadership() {
        failReads(.notLeader(nil))
        completeChange(
            .rejected(.notLeader(nil)),
            orUnknown:
                "leadership was lost before the change was complete: the next leader completes it if it has the entry")
        if let leaderTransfer, !leaderTransfer.isSent {
            completeLeaderTransfer(leaderTransfer, .failed("this node lost leadership before it could transfer it"))
        } else if let leaderTransfer, leaderTransfer.id == nil {
            // This node is outside the configuration, so no leader will contact it (rule M4).
            completeLeaderTransfer(leaderTransfer, .transferred(to: leaderTransfer.target))
        }
        leadership = Leadership()
        times.heartbeat = .distantFuture
        times.transfers = .distantFuture
        times.commitNotice = .distantFuture
        // Removed nodes that do not know of their removal learn it from the next leader when they ask.
        effects.append(.membershipChanged)
        times.proposalExpiry = .distantFuture
        effects.append(.leadershipEnded)
    }

    mutating func change(role newRole: EngineRole, leader newLeader: Member?) {
        if newRole != role {
            role = newRole
            if newRole == .follower || newRole == .leader {
                election.discardVotes()
            }
            effects.append(.trace(.roleChanged(newRole, term)))
        }
        if newLeader != nil {
            election.leaderlessTerms = 0
            election.vetoes.hasKnownLeader = true
        }
        if newLeader != leader {
            leader = newLeader
            // A new leader serves these reads itself, at the end of `becomeLeader`.
            if role != .leader {
                retryUnansweredReads()
            }
            effects.append(.trace(.leaderChanged(newLeader, term)))
            if let newLeader {
                recordSuccessor(newLeader)
            }
        }
    }

    // MARK: Check-quorum

    /// Whether this leader heard from a quorum within `span`. The leader counts itself.
    func hasLiveQuorum(within span: UInt64) -> Bool {
        let own = ownSlot
        return quorum.isSatisfied { slot in
            slot == own
                || slot < progress.count && !peers[slot].isSuspect && peers[slot].times.wasHeard(within: span, at: now)
        }
    }

    /// Steps down because a quorum no longer responds (D§6.2, rule V9).
    mutating func stepDownWithoutQuorum() {
        effects.append(.trace(.quorumLost(term)))
        becomeFollower(of: nil)
    }
}
