public import RaftMembership
package import RaftTracing

extension Raft {
    // MARK: Membership

    /// Adds, promotes, demotes and removes members in one change (§6). Returns when the new configuration is committed.
    ///
    /// New voters get the log first. Only the leader takes changes, one at a time. If it loses leadership, the next
    /// leader finishes a change that was appended. Cancelling the task does not end the call.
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
        let trace = tracer.currentTrace
        return try await withCheckedContinuation { continuation in
            change(changes, ifMembershipIs: expected, trace: trace) { continuation.resume(returning: $0) }
        }.get()
    }

    /// Callback variant of ``change(_:ifMembershipIs:)``. The callback runs on the driver's queue and must not block.
    /// - Parameter trace: The trace context of the caller.
    /// - Returns: A function that cancels the change, unless an entry was already appended for it. May be called from
    ///   any thread.
    @discardableResult
    package func change(
        _ changes: [MembershipChange], ifMembershipIs expected: LogID? = nil, trace: TraceContext? = nil,
        completion: @escaping @Sendable (Result<LoggedMembership, RaftError>) -> Void
    ) -> @Sendable () -> Void {
        let id = driver.submit(.change(ChangeRequest(changes, expected: expected), trace: trace, completion))
        return { [host] in host.mailbox.post(.input(.callGivenUp(id))) }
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
            transferLeadership(to: target) { continuation.resume(returning: $0) }
        }.get()
    }

    /// Callback variant of ``transferLeadership(to:)``. The callback runs on the driver's queue and must not block.
    package func transferLeadership(
        to target: NodeID? = nil, completion: @escaping @Sendable (Result<NodeID, RaftError>) -> Void
    ) {
        driver.submit(.transfer(to: target, givesUp: false, completion))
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
