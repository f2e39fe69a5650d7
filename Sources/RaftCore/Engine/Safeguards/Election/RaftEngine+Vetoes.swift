import RaftMembership

/// The voters whose replies a restarted node awaits before it leaves its pre-vote (rule V19).
struct PendingVetoes: Hashable, Sendable {
    /// Whether this node has had a leader since its start.
    var hasKnownLeader = false
    /// The voters whose replies this pre-vote awaits, even if a quorum has granted it.
    private(set) var awaited: [Member] = []
    /// The voters that have let an awaited pre-vote expire, and have not replied since. None of them is in `awaited`.
    private var silent: [Member] = []

    /// Makes the next pre-vote wait for these voters, unless one has left an earlier one unanswered.
    mutating func awaitReplies(of voters: [Member]) {
        silent = voters.filter { silent.contains($0) || awaited.contains($0) }
        awaited = voters.filter { !silent.contains($0) }
    }

    /// Records a voter's reply. `isCurrent` is false if the reply belongs to an earlier campaign.
    mutating func recordReply(of voter: Member, isCurrent: Bool) {
        silent.removeAll { $0 == voter }
        if isCurrent {
            awaited.removeAll { $0 == voter }
        }
    }
}

// Raft assumes that no node loses what it has stored. If a majority was rolled back, as by a restore of its volumes, it
// could elect a leader that lacks committed entries. So one intact voter can veto a candidate (rules M10, V19).
extension RaftEngine {
    /// Returns whether a candidate lacks entries that this node knows to be committed. The candidate then withdraws, so
    /// this node must be able to campaign in its place.
    func mustVeto(_ request: VoteRequest) -> Bool { request.last.index < commitIndex && mayCampaign }

    /// Makes the pre-vote that begins now wait for all connected voters, if this node may have been rolled back.
    ///
    /// A node that has restarted cannot know that its data is current until it has had a leader. If a majority was
    /// rolled back, its votes would come before the veto of an intact voter that is farther away (rule V19).
    mutating func awaitVetoes() {
        let mayBeRolledBack = hard.startCounter > 1 && !election.vetoes.hasKnownLeader
        let connected = mayBeRolledBack ? others.filter { membership.isVoter($0) && hasReached($0.id) } : []
        election.vetoes.awaitReplies(of: connected)
    }

    /// Cancels the campaign if a voter reports that this node lacks committed entries.
    ///
    /// Such a candidate can win only with voters that have lost data. It leaves the election to the node that has the
    /// entries, even if that node's reply to the pre-vote comes late (rule M10).
    mutating func withdrawIfVetoed(by reply: VoteReply, from voter: Member) {
        if reply.lacksCommittedEntries, membership.isVoter(voter), election.campaign &- reply.round <= 1 {
            election.discardVotes()
        }
    }
}
