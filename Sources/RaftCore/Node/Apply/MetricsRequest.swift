import Synchronization

/// A request for a node's metrics that is waiting for those of the state machine. Any thread may complete it.
final class MetricsRequest: Sendable {
    /// The longest wait for the state machine, in nanoseconds. Operators need the node's metrics most when it hangs.
    static let timeout: UInt64 = 1_000_000_000

    private let metrics: RaftMetrics
    private let completion: @Sendable (RaftMetrics) -> Void
    private let isEnded = Atomic(false)
    /// Whether the applier has come to this request, in time or not.
    let wasReached = Atomic(false)

    init(_ metrics: RaftMetrics, _ completion: @escaping @Sendable (RaftMetrics) -> Void) {
        self.metrics = metrics
        self.completion = completion
    }

    /// Whether the request was given up, and still waits in the applier's queue.
    var isOverdue: Bool { isEnded.load(ordering: .relaxed) && !wasReached.load(ordering: .relaxed) }

    /// Answers the caller, unless it has its answer.
    func end(with own: [StateMachineMetric]) {
        guard !isEnded.exchange(true, ordering: .relaxed) else { return }
        var metrics = metrics
        metrics.stateMachine = own
        completion(metrics)
    }
}
