public import RaftMembership
import RaftTracing

extension Raft {
    // MARK: Membership

    /// Adds, promotes, demotes and removes members in one change (§6). Returns when the new configuration is committed.
    ///
    /// New voters get the log first. Only the leader takes changes, one at a time. If it loses leadership, the next
    /// leader finishes a change that was appended. Cancelling the task ends only a change that was not.
    ///
    /// ```swift
    /// try await raft.change([.add(4, addresses: ["unix:counter/4.sock"]), .remove(1)])
    /// ```
    ///
    /// - Parameters:
    ///   - expected: the `membershipID` of the status on which you decided. The change is refused if another
    ///     configuration is in effect. Nil for any.
    /// - Returns: the configuration and its position.
    /// - Throws: `RaftError`: `changeRefused` with the reason, `notLeader`, or `unknown` when part of it was appended
    ///   and the end was not seen.
    @discardableResult
    public func change(
        _ changes: [MembershipChange], ifMembershipIs expected: LogID? = nil
    ) async throws(RaftError) -> LoggedMembership {
        try await submitUnlessCancelled { .change(ChangeRequest(changes, expected: expected), trace: callerTrace, $0) }
    }

    // MARK: Leadership

    /// Hands leadership over to `target`, or to the voter with the highest priority that is up to date (D§3.10).
    ///
    /// Proposals are refused meanwhile, for at most an election timeout. If the target does not take over, this node
    /// continues to lead. The new leader keeps its leadership even if another voter has a higher priority, unless
    /// ``announceShutdown()`` was called on this node (rule T3).
    ///
    /// - Returns: the new leader.
    /// - Throws: `RaftError`: `transferFailed` with the reason, or `notLeader`.
    @discardableResult
    public func transferLeadership(to target: NodeID? = nil) async throws(RaftError) -> NodeID {
        try await withCheckedContinuation { continuation in
            driver.submit(.transfer(to: target, givesUp: false) { continuation.resume(returning: $0) })
        }.get()
    }

    /// Tells the cluster that this node will shut down soon, so that no leader hands over to it (rule T3).
    ///
    /// Call it before the ``transferLeadership(to:)`` that precedes ``shutdown()``. Leadership can then return to this
    /// node after its restart, if it has the highest priority. The call cannot be undone.
    public func announceShutdown() { host.mailbox.post(.input(.shutdownAnnounced)) }

    /// Ends this node's leadership: hands it over to the best voter, or steps down if none takes over in time.
    ///
    /// - Returns: The new leader.
    /// - Throws: `RaftError`: `transferFailed` if no other node took over, although this one no longer leads;
    ///   `notLeader`.
    @discardableResult
    public func stepDown() async throws(RaftError) -> NodeID {
        try await withCheckedContinuation { continuation in
            driver.submit(.transfer(to: nil, givesUp: true) { continuation.resume(returning: $0) })
        }.get()
    }
}
