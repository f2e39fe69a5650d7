import RaftCore
import RaftMembership
import RaftPlatform
import RaftTracing
import Synchronization

extension DaemonNode {
    /// Hands leadership over to another voter before a leader stops, so that clients do not wait for an election
    /// (D§3.10). Returns after `node.handover` at the latest. Uses callbacks, because the task may be cancelled
    /// already.
    func handOver() async {
        raft.announceShutdown()
        let limit = configuration.handover
        guard limit > 0 else { return }
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            let end = FirstCall { [tracer] (failure: String?) in
                if let failure { tracer.warning(.handoverFailed, failure, fields: [.reason(failure)]) }
                continuation.resume()
            }
            reporter.alarms.set(ServiceAlarm.handover, at: MonotonicClock.nanoseconds() + limit) {
                end("no other node took over within \(Duration.nanoseconds(Int64(limit)))")
            }
            raft.status { [self] metrics in
                // The only voter cannot hand over.
                guard metrics.role == .leader, metrics.membership.voters.count > 1 else { return end(nil) }
                transfer(attempts: 2) { end($0) }
            }
        }
        reporter.alarms.cancel(ServiceAlarm.handover)
    }

    /// Hands leadership over to the best voter.
    /// - Parameter completion: Receives the error if this node is the leader and no other node takes over; otherwise
    ///   nil.
    private func transfer(attempts: Int, completion: @escaping @Sendable (String?) -> Void) {
        raft.transferLeadership { [self] result in
            guard case .failure(let error) = result, error.code == .transferFailed else { return completion(nil) }
            guard attempts > 1 else { return completion(error.message) }
            transfer(attempts: attempts - 1, completion: completion)
        }
    }
}

/// A function that can be called several times, but has an effect only the first time.
private final class FirstCall<Value: Sendable>: Sendable {
    private let body: Mutex<(@Sendable (Value) -> Void)?>

    init(_ body: @escaping @Sendable (Value) -> Void) { self.body = Mutex(body) }

    func callAsFunction(_ value: Value) {
        let first = body.withLock { body in
            defer { body = nil }
            return body
        }
        first?(value)
    }
}
