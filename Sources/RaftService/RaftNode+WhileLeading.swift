public import Logging

extension RaftNode {
    /// Returns a service that runs `work` whenever this node is the leader.
    ///
    /// ```swift
    /// raft.whileLeading { term in try await sendReports(fencedBy: term) }
    /// ```
    ///
    /// The work is cancelled when the node loses leadership, and at a graceful shutdown. It restarts when the node is
    /// next elected, but never before its last run on this node has returned. If it returns, it is done for this term.
    /// If it throws, the error is logged, and it is retried after `pause` if the node is still the leader. In a new
    /// cluster, it starts only when there are enough voters to accept commands (rule M14).
    ///
    /// A leader does not learn immediately that it has been replaced, so the work can briefly run on two nodes. Use the
    /// term as a fencing token: see “Leader-only tasks” in `StatusAndLeadership.md`.
    ///
    /// The service never throws. It stops only at a graceful shutdown, or when its task is cancelled.
    ///
    /// - Parameters:
    ///   - pause: The time between an error of `work` and its next start. It doubles with each error in a row, up to
    ///     a minute.
    ///   - logger: Receives the errors of `work`.
    ///   - work: Receives the term in which this node is the leader. It must return promptly when its task is
    ///     cancelled.
    public func whileLeading(
        retryingAfter pause: Duration = .seconds(1), logger: Logger = Logger(label: "raft"),
        _ work: @escaping @Sendable (Term) async throws -> Void
    ) -> any Service {
        WhileLeading(node: self, pause: pause, logger: logger, work: work)
    }
}

private struct WhileLeading<Node: RaftNode>: Service {
    let node: Node
    let pause: Duration
    let logger: Logger
    let work: @Sendable (Term) async throws -> Void

    func run() async { await BackgroundService { await followLeadership() }.run() }

    private func followLeadership() async {
        var last: Term?
        // Each wait has its own stream. Ending the work takes time, and the next decision must not use an older state.
        while let term = await node.leadership.first(where: { [last] in $0.role == .leader && $0.term != last })?.term,
            !Task.isCancelled
        {
            last = term
            await withTaskGroup { group in
                group.addTask { await workUntilDone(in: term) }
                _ = await node.leadership.first { $0.role != .leader || $0.term != term }
                group.cancelAll()
            }
        }
    }

    /// Errors do not end the service. Calls fail at each change of leader, and an error that stopped this server would
    /// stop the next leader too, until the quorum is lost.
    private func workUntilDone(in term: Term) async {
        // Polling is enough, because a cluster waits for its voters only once (M14).
        while await node.status().membership.awaitedVoters != nil {
            guard (try? await Task.sleep(for: .milliseconds(100))) != nil else { return }
        }
        await retry("the work of the leader", after: pause, logger: logger, metadata: ["raft.term": "\(term)"]) {
            try await work(term)
        }
    }
}
