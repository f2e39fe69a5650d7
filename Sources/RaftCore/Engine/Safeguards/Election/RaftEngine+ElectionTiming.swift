import RaftMembership

// Adjustments to the randomized election timeout of §5.2: a delay for nodes that should not lead (rules V16, H8), a
// backoff for slow disks (rule V18), and a warning if votes take too long for the timeout (rule P10).
extension RaftEngine {
    /// The time that a node with a low priority or a fault adds to its election timeout, in nanoseconds. It shrinks
    /// with each timeout that passes (rule V16).
    @inline(__always)
    var campaignDelay: UInt64 {
        // A node with a fault should lead only if no other can. So its shortest wait is the longest one of a voter with
        // priority 0 (rule H8).
        let longest = options.electionTimeout.upperBound
        let priorityDelay =
            eligibility.campaignsLast
            ? 2 * longest - options.electionTimeout.lowerBound : UInt64(10 - options.electionPriority) * longest / 10
        let left = 3 - min(3, election.timeouts)
        return priorityDelay * left / 3
    }

    /// Restarts the election timeout for an election that is in progress, with the backoff.
    ///
    /// Each vote waits for a disk. If that takes longer than the timeout, every election is overtaken by the next one.
    /// A pre-vote needs no disk and disturbs nobody, so one that fails is retried without backoff (rule V18).
    mutating func resetElectionDeadlineWithBackoff() {
        resetElectionDeadline()
        guard election.backoff > 1 else { return }
        let extra = (election.backoff - 1) * times.random.next(in: options.electionTimeout)
        times.election = times.election + extra
    }

    // MARK: Late votes

    /// Records the time from which the latency of the votes in a new campaign is measured.
    mutating func recordCampaignStart() {
        if times.campaigns.count == 64 {
            times.campaigns.removeFirst()
        }
        times.campaigns.append(now)
    }

    /// Measures the latency of votes from now on, so that it excludes the candidate's own fsync.
    mutating func postponeCampaignStart() {
        if let last = times.campaigns.indices.last {
            times.campaigns[last] = now
        }
    }

    /// Reports a late vote reply, even one to an earlier campaign. Without a leader, nothing else measures round trips.
    mutating func reportIfLate(_ reply: VoteReply, from voter: Member) {
        guard reply.round <= election.campaign, election.campaign - reply.round < times.campaigns.count, isMember(voter)
        else { return }
        let time = now - times.campaigns[times.campaigns.count - 1 - Int(election.campaign - reply.round)]
        if time > options.longRoundTrip {
            effects.append(.trace(.voteLate(voter.id, nanoseconds: time)))
        }
    }
}
