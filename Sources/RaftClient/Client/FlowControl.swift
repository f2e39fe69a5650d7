import NIOCore
import RaftCore
import Synchronization

/// A state that limits the commands in flight.
protocol FlowControlState: Sendable {
    /// Whether a further command must wait.
    var isFull: Bool { get }
}

/// A lock around a state, at which tasks wait in the order of their arrival while the state is full.
final class FlowControl<State: FlowControlState>: Sendable {
    private let guarded: Mutex<(state: State, waiting: CircularBuffer<CancellableCall<Void>>)>

    init(_ state: State) { guarded = Mutex((state, [])) }

    /// Waits until the state is not full, and then changes it.
    /// - Throws: `RaftError` of code `cancelled`.
    func reserve<Value: Sendable>(_ body: (inout State) -> Value) async throws(RaftError) -> Value {
        try RaftError.checkCancellation()
        let immediate: Value? = guarded.withLock { $0.state.isFull || !$0.waiting.isEmpty ? nil : body(&$0.state) }
        if let immediate { return immediate }
        // One release may free capacity for several tasks, and a task that is woken may have been cancelled.
        defer { withLock { _ in } }
        var hasWaited = false
        while true {
            try await wait(atFront: hasWaited)
            let value: Value? = guarded.withLock { $0.state.isFull ? nil : body(&$0.state) }
            if let value { return value }
            // Another task that was woken has taken the capacity. This one keeps its place.
            hasWaited = true
        }
    }

    /// Reads or changes the state, and then wakes the first task that waits, unless the state is full.
    func withLock<Value: Sendable>(_ body: (inout State) -> Value) -> Value {
        let (value, next) = guarded.withLock { guarded in
            let value = body(&guarded.state)
            return (value, guarded.state.isFull ? nil : guarded.waiting.popFirst())
        }
        next?.complete(with: .success(()))
        return value
    }

    private func wait(atFront: Bool) async throws(RaftError) {
        var waiter: CancellableCall<Void>?
        do throws(RaftError) {
            try await CancellableCall<Void>.run(ifCancelled: .cancelledBeforeSending) { call in
                waiter = call
                guarded.withLock { atFront ? $0.waiting.prepend(call) : $0.waiting.append(call) }
                withLock { _ in }
            }
        } catch {
            guarded.withLock { [waiter] in $0.waiting.removeAll { $0 === waiter } }
            throw error
        }
    }
}
