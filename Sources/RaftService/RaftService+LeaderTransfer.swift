import Synchronization

extension RaftService {
    /// Hands leadership over to another voter before a leader stops, so that clients do not wait for an election
    /// (D§3.10). Returns after `transferTimeout` at the latest, even if the driver hangs. It uses tasks of its own,
    /// because the caller's may be cancelled already.
    package func transferBeforeShutdown() async {
        raft.announceShutdown()
        let limit = transferTimeout.withLock { $0 }
        guard limit > .zero else { return }
        var timer: Task<Void, any Error>?
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            let end = FirstCall { [tracer = raft.tracer] (failure: String?) in
                if let failure { tracer.warning(.transferTimeout, failure, fields: [.reason(failure)]) }
                continuation.resume()
            }
            timer = Task {
                // A much longer time would overflow the clock.
                try await Task.sleep(for: min(limit, .seconds(86_400)))
                end("the leadership transfer timed out after \(limit)")
            }
            Task { end(await transfer()) }
        }
        timer?.cancel()
    }

    /// Transfers leadership to the best voter, in two attempts.
    /// - Returns: The error if this node is the leader and no other node takes over; otherwise nil.
    private func transfer() async -> String? {
        let status = await raft.status()
        // The only voter cannot transfer leadership.
        guard status.role == .leader, status.membership.voters.count > 1 else { return nil }
        var failure: String?
        for _ in 1...2 {
            do {
                try await raft.transferLeadership()
                return nil
            } catch {
                guard error.code == .transferFailed else { return nil }
                failure = error.message
            }
        }
        return failure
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
