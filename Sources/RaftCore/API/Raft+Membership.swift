public import RaftMembership
import RaftTracing

extension Raft {
    // MARK: Membership

    /// Adds, promotes, demotes and removes members in one change (§6). Returns when the new configuration is committed.
    ///
    /// New voters catch up first. Only the leader accepts changes, one at a time. If it loses leadership, the next
    /// leader completes a change that was already appended. If the task is cancelled, the call throws at once with
    /// the outcome *unknown*, and the change is cancelled unless it has been appended.
    ///
    /// ```swift
    /// try await raft.change([.add(4, addresses: ["unix:counter/4.sock"]), .remove(1)])
    /// ```
    ///
    /// - Parameters:
    ///   - expected: the `membershipID` of the status on which you decided. The change is rejected if another
    ///     configuration is in effect. Nil skips this check.
    /// - Returns: the configuration and its position.
    /// - Throws: `RaftError`: `changeRejected` with the reason, `notLeader`, or `unknown` when part of it was appended
    ///   and this node did not see it complete.
    @discardableResult
    public func change(
        _ changes: [MembershipChange], ifMembershipIs expected: LogID? = nil
    ) async throws(RaftError) -> LoggedMembership {
        let request = ChangeRequest(changes, expected: expected)
        return try await submit { .change(request, trace: callerTrace, $0) }
    }

    /// Changes the membership, and reports what became of the change even if the task is cancelled.
    ///
    /// Cancellation still cancels a change that has not been appended.
    package func changeAwaitingOutcome(
        _ changes: [MembershipChange], ifMembershipIs expected: LogID?
    ) async throws(RaftError) -> LoggedMembership {
        let request = ChangeRequest(changes, expected: expected)
        let id = CallID(rawValue: host.mailbox.makeID())
        return try await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                driver.submit(.change(request, trace: callerTrace) { continuation.resume(returning: $0) }, as: id)
                // The handler of a task that was cancelled before has run already.
                if Task.isCancelled { giveUp(id) }
            }
        } onCancel: {
            giveUp(id)
        }.get()
    }

    // MARK: Autopilot

    /// Tells the node that the autopilot runs on it, which cannot be undone (rules M13, M14).
    package func enableAutopilot(voters: ClosedRange<Int>) {
        host.mailbox.post(.input(.autopilotEnabled(voters: voters)))
    }

    /// Lets this node, while it is empty, join only this cluster; none if it is nil.
    package func setJoinableCluster(_ cluster: ClusterID?) {
        host.mailbox.post(.input(.joinableClusterChanged(cluster)))
    }

    /// Calls back with the input of the autopilot's policy; with nil unless this node leads.
    ///
    /// The callback runs on the driver's queue and must not block.
    package func leaderView(completion: @escaping @Sendable (LeaderView?) -> Void) {
        host.mailbox.post(.leaderView(completion))
    }

    // MARK: Leadership

    /// Transfers leadership to `target`, or to the voter with the highest priority that is up to date (D§3.10).
    ///
    /// Proposals are rejected during the transfer, for at most an election timeout. If the target does not take over,
    /// this node continues to lead if it is still a voter. The new leader keeps its leadership even if another voter
    /// has a higher priority, unless ``announceShutdown()`` was called on this node (rule T3).
    ///
    /// - Returns: the new leader.
    /// - Throws: `RaftError`: `transferFailed` with the reason, or `notLeader`.
    @discardableResult
    public func transferLeadership(to target: NodeID? = nil) async throws(RaftError) -> NodeID {
        try await submit { .transfer(to: target, givesUp: false, $0) }
    }

    /// Tells the cluster that this node will shut down soon, so that no leader transfers leadership to it (rule T3).
    ///
    /// Call it before the ``transferLeadership(to:)`` that precedes ``shutdown()``. Leadership can then return to this
    /// node after its restart, if it has the highest priority. The call cannot be undone.
    public func announceShutdown() {
        shutdownClock.beginStop()
        host.mailbox.post(.condition { $0.fitness.isStopping = true })
    }

    /// Gives up leadership: transfers it to the best voter, or steps down if none takes over in time.
    ///
    /// - Returns: The new leader.
    /// - Throws: `RaftError`: `transferFailed` if no other node took over, although this one no longer leads;
    ///   `notLeader`.
    @discardableResult
    public func stepDown() async throws(RaftError) -> NodeID {
        try await submit { .transfer(to: nil, givesUp: true, $0) }
    }
}
