import RaftMembership

extension RaftEngine {
    /// Checks the invariants that hold between any two steps. In debug and test builds the driver and the tests call it
    /// after each step. Other builds have only the assertions of `assertSafety`.
    package func checkInvariants() {
        #if TestBuild
        if let broken = brokenInvariant() { preconditionFailure(broken) }
        #endif
    }

    /// Returns a description of the first broken invariant; nil if all hold.
    package func brokenInvariant() -> String? {
        func require(_ holds: Bool, _ what: String) throws(BrokenInvariant) {
            if !holds { throw BrokenInvariant(what: what) }
        }
        if let violation = watermarks.violation { return violation }
        do {
            try require(commitIndex <= log.last.index, "the commit index is not past the end of the log (D6)")
            try require(log.flushed <= log.last.index, "flushed entries are in the log (D6)")
            try require(
                applySubmitted <= commitIndex && applySubmitted <= max(log.flushed, log.base.index),
                "only entries that are committed, and durable on this node, are applied (C6)")
            try require(
                snapshots.installing != nil || newestSnapshot <= applySubmitted, "the snapshot's state is restored (S2)"
            )
            try require(
                role == .leader ? termStart > .zero : leadership == Leadership(),
                "only a leader tracks progress, sends snapshots, changes members and confirms reads (P4, S6, M3, R3)")
            try require(appliedIndex <= applySubmitted, "only entries that were submitted for it are applied (D6)")
            try require(log.base.index <= newestSnapshot, "purged entries are in the snapshot (S1)")
            try require(log.last.term <= term, "no entry is of a later term")
            try require(following.verified <= log.last.index, "verified entries are in the log")
            try require(configurations.all.count >= 1, "there is a committed configuration, or none")
            try require(
                zip(configurations.all, configurations.all.dropFirst()).allSatisfy { $0.id.index < $1.id.index },
                "configurations follow the log (M2)")
            try require(membership.hasQuorum(quorum), "the quorum follows the configuration (C3)")
            try require(
                ownSlot == membership.slot(of: member) && isVoter == membership.isVoter(member),
                "this node's slot and vote follow the configuration (M2)")
            try require(
                followerReads.settled <= followerReads.number
                    && followerReads.number - followerReads.settled <= FollowerReads.window,
                "outstanding ReadIndex requests are within their window (R9)")
            if let owed = election.deferredVote {
                try require(owed.term <= term, "a vote is owed for a later term (V5)")
            }
            if role == .candidate { try require(hard.votedFor == member, "a candidate voted for itself (V3)") }
            // A new leader may not know yet that configurations from earlier terms are committed.
            try require(
                configurations.all.count <= 2 || role != .leader || effective.id.term != term,
                "a leader has at most one uncommitted configuration (M1)")
            if role == .leader {
                try require(leader == member && hard.votedFor == member, "a leader voted for itself (V3)")
                try require(
                    zip(membership.members, progress).allSatisfy { $0.member == $1.member && $1.departure == nil }
                        && progress.count >= membership.members.count,
                    "every member has progress, in its slot (P2)")
                try require(
                    progress.dropFirst(membership.members.count).allSatisfy { $0.departure != nil },
                    "former members come after the members (M6)")
                for peer in progress where peer.member != member {
                    try require(peer.matchIndex < peer.nextIndex, "matchIndex is below nextIndex (P2)")
                    try require(peer.nextIndex <= log.last.index.next, "only entries in the log are sent")
                    try require(peer.inflight.count <= options.windowRequests, "the window is not exceeded (P4)")
                    if peer.nextIndex == peer.matchIndex.next {
                        try require(peer.inflight.bytes == 0, "a peer that has every entry is sent none (P4)")
                    }
                }
                if commitIndex == log.last.index, log.flushed == log.last.index {
                    try require(uncommitted.bytes == 0, "no bytes are uncommitted once every entry is committed (P4)")
                }
                // A single command is accepted whatever its size.
                try require(
                    uncommitted.count <= 1 || uncommitted.bytes <= options.maximumUncommittedBytes,
                    "uncommitted bytes are within their limit (P8)")
            } else {
                try require(
                    followerReads.isEmpty || times.followerReads != .distantFuture,
                    "a waiting read has a deadline at which it is checked again (R3)")
            }
            return nil
        } catch {
            return error.what
        }
    }
}

private struct BrokenInvariant: Error {
    var what: String
}
