import Synchronization

/// A request for a node's metrics that is waiting for those of the state machine. Any thread may complete it.
final class MetricsRequest: Sendable {
    /// The longest wait for the state machine, in nanoseconds. Operators need the node's metrics most when it hangs.
    static let timeout: UInt64 = 1_000_000_000

    /// The log's time of the request. Idempotency keys that have expired by then do not count.
    let logTime: UInt64
    private let metrics: RaftMetrics
    private let completion: @Sendable (RaftMetrics) -> Void
    private let isEnded = Atomic(false)
    /// Whether the applier has come to this request, in time or not.
    let wasReached = Atomic(false)

    init(_ metrics: RaftMetrics, logTime: UInt64, _ completion: @escaping @Sendable (RaftMetrics) -> Void) {
        self.metrics = metrics
        self.logTime = logTime
        self.completion = completion
    }

    /// Whether the request was given up, and still waits in the applier's queue.
    var isOverdue: Bool { isEnded.load(ordering: .relaxed) && !wasReached.load(ordering: .relaxed) }

    /// Answers the caller, unless it has its answer.
    /// - Parameter keyBytes: The memory of the unexpired idempotency keys; nil to count those of the last entry.
    func end(with own: [StateMachineMetric], keyBytes: Int? = nil) {
        guard !isEnded.exchange(true, ordering: .relaxed) else { return }
        var metrics = metrics
        metrics.stateMachine = own
        metrics.idempotencyKeyBytes = keyBytes ?? metrics.idempotencyKeyBytes
        completion(metrics)
    }
}
