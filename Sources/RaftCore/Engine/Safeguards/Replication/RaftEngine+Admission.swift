import RaftMembership

// The engine's part of admission control, which runs outside it: the pulses of an idle leader (rule H5), the limit of
// uncommitted entries (rule P8), and the restrictions on forwarded commands (rule W9).
extension RaftEngine {
    /// Appends a pulse. It has no timestamp, so nothing expires at it (rule H5).
    @inline(never)
    mutating func appendPulse() {
        precondition(role == .leader, "only a leader admits entries")
        var builder = EntryBatchBuilder(firstIndex: log.last.index.next)
        builder.append(.pulse, term: term, payload: [])
        append(builder.finish())
    }

    /// Stops counting entries as uncommitted once they are committed and durable on this node. A leader with a slow
    /// disk therefore accepts fewer commands (rule P8).
    mutating func releaseUncommitted() {
        leadership.uncommitted.acknowledge(through: min(commitIndex, log.flushed))
    }

    /// Returns the restriction on the commands that a peer forwards; nil if there is none (rule W9).
    func obstacleToForwarding(by slot: Int) -> ForwardingObstacle? {
        let announced = leadership.admission.obstacle
        if announced?.rejectsAll == true { return announced }
        if !hasReached(peers[slot].member.id) { return .undialled }
        if let heard = peers[slot].times.lastHeard, now - heard > 2 * options.electionTimeout.upperBound {
            return .unheard
        }
        return announced
    }

    /// Forgets the leader's commit index if no request has followed it for an election timeout.
    ///
    /// A leader sends entries or a snapshot to a node that is behind. Otherwise the index was wrong (rule N6).
    mutating func expireLeaderCommit() {
        if now > times.lastRequest + options.electionTimeout.upperBound, snapshots.receiving == nil {
            leaderCommit = .zero
        }
    }
}
