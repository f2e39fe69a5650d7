import RaftMembership

// A leader counts the replies of its followers, and commits what a quorum has (§5.3, §5.4.2). Every node then applies
// the committed entries.
extension RaftEngine {
    // MARK: Replies

    mutating func receive(_ reply: AppendReply, from sender: Member) {
        guard let slot = slotOfReply(term: reply.term, attempt: reply.attempt, from: sender),
            reply.sequence <= peers[slot].sequence
        else { return }
        switch reply.outcome {
        case .matched(let index):
            recordAcknowledgement(request: reply.sequence, promise: reply.promise, by: slot)
            if !reply.isDiskFull {
                if peers[slot].isProbing {
                    peers[slot].beginPipelining()
                }
                peers[slot].times.probeBackoff = 0
            }
            updateDiskState(of: slot, isDiskFull: reply.isDiskFull)
            acknowledge(slot, through: index)
        case .conflict(let hint):
            if peers[slot].probesOwnMatch, peers[slot].isProbing {
                markSuspect(slot)
                return
            }
            if replaceLogIfUnverifiable(of: slot, endingAt: hint.index) { return }
            restartReplication(to: slot, from: log.lastPossibleMatch(with: hint).next)
        }
    }

    /// Returns the slot of the sender if the reply is valid for the current attempt. Steps down first if the reply
    /// shows a higher term, whatever else it says (rule V9).
    mutating func slotOfReply(
        term replyTerm: Term, attempt: UInt32, from sender: Member
    ) -> Int? {
        if replyTerm > term {
            adoptTerm(replyTerm, from: sender)
            return nil
        }
        guard replyTerm == term, sender != member, let slot = peerSlot(of: sender), !peers[slot].isSuspect else {
            return nil
        }
        // A peer counts as silent only after the shortest backoff, so this costs at most two probes in that time
        // (rule P5).
        peers[slot].times.hear(at: now, afterSilence: options.electionTimeout.lowerBound)
        return attempt == peers[slot].attempt ? slot : nil
    }

    mutating func acknowledge(_ slot: Int, through index: LogIndex) {
        let peer = peers[slot].member
        guard index <= log.last.index else {
            fail(because: "node \(peers[slot].member.id) acknowledges entry \(index), which this leader never had")
            return
        }
        if index > peers[slot].matchIndex {
            peers[slot].times.lossTimeout = options.electionTimeout.lowerBound
            peers[slot].acknowledge(through: index)
            peers[slot].inflight.acknowledge(through: index)
            let hasCaughtUp = peers[slot].catchUp.roundEnd != nil && countCatchUp(slot)
            advanceCommit()
            if hasCaughtUp {
                advanceMembership()
            }
        }
        // This node may have stopped leading meanwhile, or a new configuration may have changed the slots.
        guard let slot = peerSlot(of: peer) else { return }
        replicate(to: slot)
        if leaderTransfer != nil {
            advanceLeaderTransfer()
        }
    }

    // MARK: Commitment

    /// Commits the entries that are durable on a quorum, if the last of them is of this leader's own term (rule C1).
    /// The leader counts its own entries only when they are on its disk (rule L10).
    mutating func advanceCommit() {
        guard role == .leader else { return }
        let reached = indexOnQuorum
        // An entry of an earlier term can be on a quorum and still be overwritten, by a candidate whose last entry has
        // a later term (§5.4.2, figure 8). Once a quorum has an entry of this term, no such candidate can win, and all
        // entries before it are committed with it (C1).
        guard reached > commitIndex, log.terms.term(at: reached) == term else { return }
        let wasServing = commitIndex >= termStart
        let before = committed.id
        commit(upTo: reached)
        releaseUncommitted()
        for slot in progress.indices where peers[slot].mode == .replicate {
            announceCommit(for: slot)
        }
        // Only the first commit of its term tells a leader which earlier entries are committed, so reads have waited
        // for it (rule C8).
        if !wasServing {
            admitHeldReads()
        }
        if !wasServing || committed.id != before {
            advanceMembership()
        }
    }

    /// The highest index that is durable on a quorum.
    private var indexOnQuorum: LogIndex {
        let written = log.flushed
        // Copied once, because the search reads each peer several times.
        let peers = progress
        let own = ownSlot
        return quorum.greatestReached(lowest: LogIndex.zero) { slot in
            if slot == own { return written }
            return peers[slot].isSuspect ? .zero : peers[slot].matchIndex
        }
    }

    /// Raises the commit index, never lowers it (rule C2).
    mutating func commit(upTo index: LogIndex) {
        guard index > commitIndex else { return }
        precondition(index <= log.last.index, "only what is in the log is committed")
        commitIndex = index
        if !configurations.isSettled {
            commitConfigurations()
        }
        orderApply()
    }

    /// Orders the state machine to apply committed entries that are durable on this node (rule C6).
    mutating func orderApply() {
        let target = min(commitIndex, log.flushed)
        guard target > applySubmitted, snapshots.allowsApplying else { return }
        if let due = snapshotDue(through: target) {
            applySubmitted = due
            effects.append(.apply(through: due))
            takeSnapshot()
        }
        if target > applySubmitted {
            applySubmitted = target
            effects.append(.apply(through: target))
        }
        takeSnapshotIfLogIsLarge()
        assert(appliedIndex <= applySubmitted && applySubmitted <= commitIndex, "only committed entries are applied")
        releaseReads()
    }

    mutating func applied(through index: LogIndex, time: UInt64) {
        precondition(index <= applySubmitted, "nothing is applied that was not ordered")
        appliedIndex = max(appliedIndex, index)
        logClock.catchUp(withApplied: time)
        if health.resume(at: index) {
            effects.append(.trace(.machineResumed(index)))
        }
        stateMachineReached(index)
    }
}
