import Synchronization

/// A one-shot signal that a node has stopped, or that a command has completed. Any number of tasks can wait for it.
final class Termination: Sendable {
    private struct State {
        var hasEnded = false
        var failure: RaftError?
        var waiting: [(id: UInt64, resume: @Sendable (RaftError?) -> Void)] = []
        var lastID: UInt64 = 0
    }

    private let state = Mutex(State())

    var hasEnded: Bool { state.withLock { $0.hasEnded } }

    /// Gives the signal. Only the first call has an effect.
    func end(_ failure: RaftError?) {
        let waiting: [@Sendable (RaftError?) -> Void] = state.withLock { state in
            guard !state.hasEnded else { return [] }
            state.hasEnded = true
            state.failure = failure
            defer { state.waiting = [] }
            return state.waiting.map(\.resume)
        }
        for resume in waiting { resume(failure) }
    }

    /// Waits for the signal, even if the task is cancelled.
    func wait() async -> RaftError? {
        await withCheckedContinuation { continuation in _ = addWaiter { continuation.resume(returning: $0) } }
    }

    /// Waits for the signal, or throws `cancelled`.
    func waitUnlessCancelled() async throws(RaftError) -> RaftError? {
        var id: UInt64?
        // A program may wait with a timeout again and again, so a cancelled wait must leave nothing behind.
        defer { state.withLock { $0.waiting.removeAll { $0.id == id } } }
        return try await CancellableCall<RaftError?>.run(ifCancelled: .cancelledWait) { call in
            id = addWaiter { call.complete(with: .success($0)) }
        }
    }

    /// Calls `resume` at the signal, or at once after it. Returns the id of the waiter.
    private func addWaiter(_ resume: @escaping @Sendable (RaftError?) -> Void) -> UInt64 {
        let (id, hasEnded, failure) = state.withLock { state in
            state.lastID += 1
            if !state.hasEnded {
                state.waiting.append((state.lastID, resume))
            }
            return (state.lastID, state.hasEnded, state.failure)
        }
        if hasEnded {
            resume(failure)
        }
        return id
    }
}
