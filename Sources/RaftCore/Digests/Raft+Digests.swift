package import RaftMembership
package import RaftTracing

// The calls of a server whose client compares the states of the members (rule C16). Completions must not block.
extension Raft {
    /// The latest refusals of the state machine, which members compare without a client (rule C7).
    package var refusals: RefusalHistory { driver.applyQueue.refusals }

    /// Appends the entry at which every member computes a digest of its state. Only the leader does this.
    /// - Parameter completion: Gets the index of the entry, when this node has applied it.
    package func requestDigests(
        trace: TraceContext? = nil, completion: @escaping @Sendable (Result<LogIndex, RaftError>) -> Void
    ) {
        host.mailbox.post(
            proposal: CallbackProposal<Void>(payload: [], session: .digest, trace: trace, isRemote: true) {
                completion($0.map(\.index))
            })
    }

    /// Passes this node's digest at such an entry to `completion`, or the reason why it has none.
    /// - Parameter verdict: The result of the comparison, once the client has all digests.
    package func digest(
        at index: LogIndex, verdict: DigestVerdict? = nil, completion: @escaping @Sendable (StateDigest) -> Void
    ) {
        let digests = driver.applyQueue.digests
        if let verdict { digests.record(verdict, at: index) }
        if verdict == .agrees, case .value? = digests.digest(at: index) { refusals.confirm(through: index) }
        // The status comes first: a digest is begun before its entry counts as applied.
        status { completion(digests.digest(at: index) ?? $0.reasonForNoDigest(at: index)) }
    }
}

extension RaftStatus {
    fileprivate func reasonForNoDigest(at index: LogIndex) -> StateDigest {
        if let failure { return .missing("it stopped after an error: \(failure)") }
        if let halt, halt.index <= index { return .missing("its state machine has halted before entry \(halt.index)") }
        guard appliedIndex >= index else { return .pending("it has applied only the entries up to \(appliedIndex)") }
        return .missing("it has skipped the entry with a snapshot, was restarted, or has forgotten the digest")
    }
}
