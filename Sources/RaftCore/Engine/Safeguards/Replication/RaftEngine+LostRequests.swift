import RaftMembership

// A leader detects lost AppendEntries requests from the replies to its heartbeats, and not by a timeout alone. So it
// retransmits nothing to a peer whose disk or link is only slow (rule P9).
extension RaftEngine {
    /// Detects lost AppendEntries requests. A slow disk does not look like a loss, because the accepted index rises as
    /// soon as a request arrives.
    mutating func detectLostRequests(_ slot: Int, accepted: LogIndex) {
        let isWaiting = accepted < peers[slot].nextIndex.previous
        if accepted > peers[slot].acceptedIndex || !isWaiting {
            peers[slot].acceptedIndex = max(accepted, peers[slot].acceptedIndex)
            peers[slot].times.stalledSince = nil
        }
        guard isWaiting else { return }
        guard let since = peers[slot].times.stalledSince else {
            peers[slot].times.stalledSince = now
            return
        }
        let timeout = max(peers[slot].times.lossTimeout, options.electionTimeout.lowerBound)
        guard now - since >= timeout + roundTrip(to: slot) else { return }
        // The peer has just replied to a heartbeat, and an empty request is cheap, so a longer backoff would only delay
        // it.
        peers[slot].times.lossTimeout = min(2 * timeout, options.electionTimeout.upperBound)
        peers[slot].times.stalledSince = nil
        // The entries may only be slow, and retransmissions would congest a slow link further. An empty request follows
        // them instead. If they were lost, the peer replies with a conflict (rule P9).
        if peers[slot].nextIndex.previous < log.base.index {
            return restartReplication(to: slot, from: accepted.next)
        }
        sendRequest(.empty, to: slot)
    }
}
