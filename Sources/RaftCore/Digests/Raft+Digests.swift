package import RaftMembership

// The calls with which members compare their states (rule C16).
extension Raft {
    /// The latest refusals of the state machine, which members compare without a client (rule C7).
    package var refusals: RefusalHistory { driver.applyQueue.refusals }

    /// Appends the entry at which every member computes a digest of its state. Only the leader does this.
    /// - Returns: The index of the entry, when this node has applied it.
    package func requestDigests() async throws(RaftError) -> LogIndex { try await append(.digest) }

    /// Appends the entry at which every member scrubs its state (rule C19). Only the leader does this.
    package func requestScrub() async throws(RaftError) { _ = try await append(.scrub) }

    /// The latest digests of this node, oldest first. A digest is here before its entry counts as applied.
    package var digests: [IndexedDigest] { driver.applyQueue.digests.latest }

    /// Records the result of comparing this node's digest at an entry with those of the other members.
    package func record(_ verdict: DigestVerdict, at index: LogIndex) {
        guard driver.applyQueue.digests.record(verdict, at: index), verdict == .agrees else { return }
        refusals.confirm(through: index)
    }
}

extension RaftStatus {
    /// Returns the reason why the node of this status has no digest at an entry.
    package func reasonForNoDigest(at index: LogIndex) -> StateDigest {
        if let failure { return .missing(reason: "it stopped after an error: \(failure)") }
        if let halt, halt.index <= index {
            return .missing(reason: "its state machine has halted before entry \(halt.index)")
        }
        guard appliedIndex >= index else {
            return .pending(reason: "it has applied only the entries up to \(appliedIndex)")
        }
        return .missing(reason: "it has skipped the entry with a snapshot, was restarted, or has forgotten the digest")
    }
}
