import Synchronization

/// A one-shot signal that a node has stopped. Any number of tasks can wait for it.
final class Termination: Sendable {
    private struct State {
        var hasEnded = false
        var failure: RaftError?
        var waiting: [CheckedContinuation<RaftError?, Never>] = []
    }

    private let state = Mutex(State())

    /// Records that the node has stopped. Only the first call has an effect.
    func end(_ failure: RaftError?) {
        let waiting = state.withLock { state in
            guard !state.hasEnded else { return [CheckedContinuation<RaftError?, Never>]() }
            state.hasEnded = true
            state.failure = failure
            defer { state.waiting = [] }
            return state.waiting
        }
        for continuation in waiting { continuation.resume(returning: failure) }
    }

    func wait() async -> RaftError? {
        await withCheckedContinuation { continuation in
            let ended: RaftError?? = state.withLock { state in
                if state.hasEnded { return .some(state.failure) }
                state.waiting.append(continuation)
                return nil
            }
            if let ended { continuation.resume(returning: ended) }
        }
    }
}

/// A guard that runs a callback only at the first call.
final class Once: Sendable {
    private let called = Atomic<Bool>(false)
    private let body: @Sendable () -> Void

    init(_ body: @escaping @Sendable () -> Void) { self.body = body }

    func call() {
        if called.compareExchange(expected: false, desired: true, ordering: .relaxed).exchanged { body() }
    }
}
