import Synchronization

extension RaftService {
    /// Hands over the leadership, so that clients do not wait for an election (D§3.10), and with the autopilot also
    /// the vote (rule M15). Returns after `transferTimeout` at the latest, even if the driver hangs. Its timer is a
    /// task of its own, because the caller's may be cancelled already.
    package func transferBeforeShutdown() async {
        raft.announceShutdown()
        // A much longer time would overflow the clock.
        let limit = min(transferTimeout.withLock { $0 }, .seconds(86_400))
        guard limit > .zero else { return }
        var timer: Task<Void, any Error>?
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            let end = FirstCall { [tracer = raft.tracer] (failure: String?) in
                if let failure { tracer.warning(.transferTimeout, failure, fields: [.reason(failure)]) }
                continuation.resume()
            }
            timer = Task {
                try await Task.sleep(for: limit)
                end("the transfer of the leadership or vote timed out after \(limit)")
            }
            raft.driver.handOver(within: limit.nanoseconds) { end($0) }
        }
        timer?.cancel()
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
