import RaftSupervisor
import Synchronization

/// The tasks that wait for effects of the supervisor: the calls of operators, and discovery. Any thread may call it.
final class SupervisorRequesters: Sendable {
    private struct State {
        /// They are bounded: each client may have only a few calls pending, and a requester has one effect at a time.
        var streams: [Supervisor.Requester: AsyncStream<Supervisor.Effect>.Continuation] = [:]
        var lastCallID: UInt64 = 0
        /// Once it is set, `streams` stays empty.
        var isStopped = false
    }

    private let state = Mutex(State())

    func makeCallID() -> UInt64 {
        state.withLock { state in
            state.lastCallID += 1
            return state.lastCallID
        }
    }

    /// Returns the effects for a requester, which finish when the runner stops; nil if it has stopped already.
    func add(_ requester: Supervisor.Requester) -> AsyncStream<Supervisor.Effect>? {
        let (effects, continuation) = AsyncStream<Supervisor.Effect>.makeStream()
        return state.withLock { state in
            guard !state.isStopped else { return nil }
            state.streams[requester] = continuation
            return effects
        }
    }

    func remove(_ requester: Supervisor.Requester) { state.withLock { $0.streams[requester] = nil } }

    /// Passes an effect to its requester, or drops it if that has left.
    func send(_ effect: Supervisor.Effect, to requester: Supervisor.Requester) {
        state.withLock { $0.streams[requester] }?.yield(effect)
    }

    /// Finishes the effects of all requesters, and accepts no further one.
    func stop() {
        let streams = state.withLock { state in
            state.isStopped = true
            defer { state.streams = [:] }
            return state.streams
        }
        for stream in streams.values {
            stream.finish()
        }
    }
}
