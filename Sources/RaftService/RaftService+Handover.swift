import Synchronization

extension RaftService {
    /// Hands leadership over to another voter before a leader stops, so that clients do not wait for an election
    /// (D§3.10). Returns after `handoverTimeout` at the latest, also if the driver hangs. Uses callbacks, because the
    /// task may be cancelled already.
    package func handOver() async {
        raft.announceShutdown()
        let limit = handoverTimeout.withLock { $0 }
        guard limit > .zero else { return }
        var timer: Task<Void, any Error>?
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            let end = FirstCall { [tracer = raft.tracer] (failure: String?) in
                if let failure { tracer.warning(.handoverFailed, failure, fields: [.reason(failure)]) }
                continuation.resume()
            }
            timer = Task {
                // A much longer time would overflow the clock.
                try await Task.sleep(for: min(limit, .seconds(86_400)))
                end("no other node took over within \(limit)")
            }
            raft.status { [self] status in
                // The only voter cannot hand over.
                guard status.role == .leader, status.membership.voters.count > 1 else { return end(nil) }
                transfer(attempts: 2) { end($0) }
            }
        }
        timer?.cancel()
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
