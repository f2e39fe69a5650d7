import RaftMembership

/// Tracks the catch-up rounds of a learner (D§4.2.1). Each round ends when the learner has all entries that the log had
/// at its start. A round shorter than an election timeout shows that the learner keeps up.
package struct CatchUp: Hashable, Sendable {
    /// The last index of the log when the current round began; nil if no round is running.
    var roundEnd: LogIndex?
    var rounds = 0
    package internal(set) var isDone = false
    /// The last entry that the learner has reported as applied.
    private var applied = LogIndex.zero
    /// The committed entries that it had yet to apply when it was last given a goal.
    private var backlog: Range<LogIndex>?

    /// Records how far the learner has applied, and returns whether that brings it closer to serving.
    ///
    /// It applies one backlog at a time, and each must be smaller than the last. So a learner that applies more slowly
    /// than the leader commits does not keep a change waiting forever.
    mutating func recordApplied(through index: LogIndex, of commitIndex: LogIndex) -> Bool {
        guard index > applied else { return false }
        applied = index
        let next = index..<max(index, commitIndex)
        if let backlog {
            if index < backlog.upperBound { return true }
            guard next.upperBound - next.lowerBound < backlog.upperBound - backlog.lowerBound else { return false }
        }
        backlog = next
        return true
    }

    /// Lets the next backlog have any size, because a new call waits for the learner.
    mutating func forgetBacklog() { backlog = nil }
}

// Learners catch up before they become voters (D§4.2.1).
extension RaftEngine {
    /// Returns whether a learner has caught up, and its condition allows a vote (rule H8).
    func isPromotable(_ member: Member) -> Bool {
        peerSlot(of: member).map { keepsUp($0) && isEligibleToVote($0) } ?? false
    }

    /// Returns whether a learner responds, and has kept up with the log.
    func keepsUp(_ slot: Int) -> Bool { peers[slot].catchUp.isDone && isResponsive(slot) }

    private func isEligibleToVote(_ slot: Int) -> Bool {
        let voters = membership.members.indices.filter { voter in
            quorum.contains(voter) && (voter == ownSlot || isResponsive(voter) && peers[voter].mode != .snapshot)
        }
        return hasReported(slot) && eligibility(of: slot).mayBePromoted(beside: voters.map { eligibility(of: $0) })
    }

    /// Starts the first catch-up round of a learner. Returns true if it has already caught up.
    mutating func beginCatchUp(_ slot: Int) -> Bool {
        guard peers[slot].catchUp.roundEnd == nil, !peers[slot].catchUp.isDone else { return false }
        peers[slot].catchUp.roundEnd = log.last.index
        peers[slot].catchUp.rounds = 1
        peers[slot].times.roundStart = now
        peers[slot].times.lastProgress = now
        return countCatchUp(slot)
    }

    /// Records that a learner made progress, and completes its catch-up round if it has reached the end. Returns true
    /// if it has caught up.
    mutating func countCatchUp(_ slot: Int) -> Bool {
        peers[slot].times.lastProgress = now
        guard let end = peers[slot].catchUp.roundEnd, peers[slot].matchIndex >= end else { return false }
        // A learner that has the whole log would complete the next round at once, and would have nothing more to
        // acknowledge.
        if now - peers[slot].times.roundStart < options.electionTimeout.lowerBound
            || peers[slot].matchIndex == log.last.index
        {
            peers[slot].catchUp.roundEnd = nil
            peers[slot].catchUp.isDone = true
            effects.append(.trace(.learnerCaughtUp(peers[slot].member, rounds: peers[slot].catchUp.rounds)))
            return true
        }
        // After a long transfer, many rounds pass although each is shorter than the last.
        if transferIndex(slot) == nil {
            peers[slot].catchUp.rounds += 1
        }
        peers[slot].catchUp.roundEnd = log.last.index
        peers[slot].times.roundStart = now
        return false
    }

    /// Counts it as progress that a learner applies its backlog, because it must serve before it votes (rule H8).
    mutating func learnerApplied(_ learner: Member, through index: LogIndex) {
        guard let slot = peerSlot(of: learner) else { return }
        let commitIndex = commitIndex
        if peers[slot].catchUp.recordApplied(through: index, of: commitIndex) {
            peers[slot].times.lastProgress = now
        }
    }

    /// Whether the pending change waits for this learner.
    func isAwaited(_ slot: Int) -> Bool {
        guard let goal = change?.goal else { return false }
        let peer = peers[slot].member
        return goal.voters.contains(peer.id) && !membership.isVoter(peer.id) && !isPromotable(peer)
    }

    /// Whether an awaited learner has made no progress in storing or applying for a long time. One that has caught up
    /// also gets the time to prove that it serves.
    func isCatchUpStalled(_ slot: Int) -> Bool {
        let proof = keepsUp(slot) ? 3 * options.healthDeadline : 0
        return now - peers[slot].times.lastProgress > 20 * options.electionTimeout.upperBound + proof
    }

    /// Whether the learner needed more than ten rounds, none of them short enough (D§4.2.1).
    func fallsBehind(_ slot: Int) -> Bool { peers[slot].catchUp.rounds > 10 }

    /// Promotes learners that were added to become voters, once they keep up. This works under any leader.
    mutating func promoteCaughtUp() {
        guard membership.members.contains(where: { $0.promoteWhenCaughtUp }) else { return }
        let ready = membership.members.filter { record in
            record.promoteWhenCaughtUp && !membership.isVoter(record.member.id) && isPromotable(record.member)
                && !isLeftToAutopilot(record.member)
        }
        guard !ready.isEmpty, leaderTransfer == nil,
            let goal = try? membership.goal(of: ready.map { .promote($0.member.id) }, incarnation: { _ in .unknown }),
            case .append(let next) = membership.step(toward: goal, isCaughtUp: { _ in true })
        else { return }
        append(next)
    }
}
