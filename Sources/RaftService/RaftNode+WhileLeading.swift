public import Logging

extension RaftNode {
    /// Returns a service that runs `work` whenever this node leads.
    ///
    /// ```swift
    /// raft.whileLeading { term in try await sendReports(fencedBy: term) }
    /// ```
    ///
    /// The work is cancelled when the leadership ends, and at a graceful shutdown. It starts again with the next
    /// leadership, but never before its last run on this node has ended. If it returns, it is done for this term. If it
    /// throws, the error is logged, and it starts again after `pause` if the node still leads.
    ///
    /// A leader learns late that it was replaced. So for a short time the work can run on two nodes. The term tells
    /// them apart: see <doc:RunningANode#Work-on-the-leader>.
    ///
    /// The service never throws. It ends only at a graceful shutdown, or when its task is cancelled.
    ///
    /// - Parameters:
    ///   - pause: The time between an error of `work` and its next start.
    ///   - logger: Gets the errors of `work`.
    ///   - work: Gets the term in which this node leads. It must end soon when its task is cancelled.
    public func whileLeading(
        retryingAfter pause: Duration = .seconds(1), logger: Logger = Logger(label: "raft"),
        _ work: @escaping @Sendable (Term) async throws -> Void
    ) -> any Service {
        WhileLeading(leadership: { self.leadership }, pause: pause, logger: logger, work: work)
    }
}

private struct WhileLeading: Service {
    /// Returns a new stream, which begins with the present state.
    let leadership: @Sendable () -> AsyncStream<RaftLeadership>
    let pause: Duration
    let logger: Logger
    let work: @Sendable (Term) async throws -> Void

    func run() async { await BackgroundService { await followLeadership() }.run() }

    private func followLeadership() async {
        var last: Term?
        // Each wait has its own stream. Ending the work takes time, and the next decision must not use an older state.
        while let term = await leadership().first(where: { [last] in $0.role == .leader && $0.term != last })?.term,
            !Task.isCancelled
        {
            last = term
            await withTaskGroup { group in
                group.addTask { await workUntilDone(in: term) }
                _ = await leadership().first { $0.role != .leader || $0.term != term }
                group.cancelAll()
            }
        }
    }

    /// Errors do not end the service. Calls fail at each change of leader, and an error that stopped this server would
    /// stop the next leader too, until the quorum is lost.
    private func workUntilDone(in term: Term) async {
        await retry("the work of the leader", after: pause, logger: logger, metadata: ["raft.term": "\(term)"]) {
            try await work(term)
        }
    }
}
