package import RaftMembership

// The view that a leader publishes. Policies decide on it outside the engine, and their decisions return as inputs.
extension RaftEngine {
    /// Returns what this node knows about its cluster; nil unless it leads.
    package func leaderView(at now: Instant) -> LeaderView? {
        guard role == .leader, !hasFailed else { return nil }
        let others = membership.members.indices.filter { $0 != ownSlot }.map { peerView($0, at: now) }
        var view = LeaderView(
            time: .nanoseconds(now.rawValue), term: term, membership: membership, membershipID: effective.id,
            peers: others)
        view.isSettled =
            isServing && isVoter && configurations.isSettled && !membership.isJoint && change == nil
            && leaderTransfer == nil
        view.fitness = condition.fitness
        view.faults = faults
        view.isChosen = election.chosenTerm == term
        view.prefersEstablishedRelease = prefersEstablishedRelease
        view.isTransferring = leaderTransfer != nil
        if leaderTransfer == nil {
            view.successors = successors.filter { isUpToDate($0) && hasReported($0) }.map { peerView($0, at: now) }
        }
        return view
    }

    private func peerView(_ slot: Int, at now: Instant) -> LeaderView.Peer {
        let progress = peers[slot]
        let silence = now - (progress.times.lastHeard ?? now)
        var peer = LeaderView.Peer(member: progress.member)
        peer.silence = .nanoseconds(silence)
        peer.responds = hasReported(slot) && !progress.isSuspect && silence <= options.electionTimeout.upperBound
        let isHealthy = eligibility(of: slot).isFit && progress.mode != .snapshot
        peer.isCaughtUp = peer.responds && isHealthy && isUpToDate(slot)
        peer.usesAutopilot = progress.fitness.usesAutopilot
        peer.fitness = progress.fitness
        peer.faults = faults(of: slot)
        peer.isReceivingSnapshot = progress.mode == .snapshot
        peer.isDialled = hasReached(progress.member.id)
        peer.mayLead = mayLead(slot)
        peer.roundTrip = .nanoseconds(progress.times.roundTrip ?? 0)
        return peer
    }
}
