import RaftMembership

// In the paper, a follower learns the commit index with the next AppendEntries request. An idle follower would then
// apply an entry up to a heartbeat interval late, so the leader sends it an extra heartbeat, a *commit notice*.
extension RaftEngine {
    /// Sends the new commit index to an idle peer in a heartbeat, usually after a short delay, which gives the next
    /// request a chance to carry it.
    mutating func announceCommit(for slot: Int) {
        guard peers[slot].lacks(commit: commitIndex) else { return }
        // The callers of forwarded commands wait on that peer (rule W10).
        if peers[slot].sentCommit < peers[slot].awaitedIndex {
            return sendHeartbeat(to: slot)
        }
        guard times.commitNotice == .distantFuture else { return }
        times.commitNotice = now + options.heartbeatInterval / 16
        leadership.noticedCommit = commitIndex
    }

    mutating func commitNoticeDeadlineReached() {
        times.commitNotice = .distantFuture
        guard role == .leader else { return }
        for slot in progress.indices where peers[slot].lacks(commit: leadership.noticedCommit) {
            sendHeartbeat(to: slot)
        }
        // The next request may still carry a commit index that is newer than this notice.
        for slot in progress.indices where peers[slot].mode == .replicate {
            announceCommit(for: slot)
        }
    }
}
