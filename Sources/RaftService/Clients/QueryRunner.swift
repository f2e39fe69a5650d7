import RaftClient
import RaftCore
import Synchronization

/// A query of a remote client, from its arrival until its answer.
package struct ClientQuery: Sendable {
    package var bytes: [UInt8]
    /// The connection that has sent it. Connections are served round robin.
    package var client: ReaderPool.Client
    /// Called just before the state machine answers. Without capacity the query fails, as after its client has left.
    package var capacity: @Sendable () -> AnswerCapacity
    /// May run on the state machine's queue, so it must be short.
    package var completion: @Sendable (Result<[UInt8], RaftError>) -> Void
    /// The signal that the client has disconnected.
    package var cancellation: QueryCancellation?

    /// Answers the query, or returns false if `unlessSlow` is true and it is slow.
    @discardableResult
    func answer(from machine: AnyStateMachine, unlessSlow: Bool = false) -> Bool {
        guard capacity() != .none else {
            completion(.failure(.unreadAnswers))
            return true
        }
        do {
            let answer =
                if !unlessSlow, let cancellation {
                    try cancellation.run { try machine.answer(bytes, unlessSlow: false) }
                } else {
                    try machine.answer(bytes, unlessSlow: unlessSlow)
                }
            guard let answer else { return false }
            completion(.success(answer))
        } catch {
            let refusal: any Error = machine.declaredErrors.refusal(ofQuery: error) ?? error
            completion(.failure(cancellation?.isCancelled == true ? .disconnected : RaftError(refusal: refusal)))
        }
        return true
    }
}

extension RaftError {
    static let disconnected = RaftError(.cancelled, "the client has disconnected", outcome: .rejected)
    static let unreadAnswers = RaftError(
        .overloaded, "the client has too many unread answers: read them before sending more requests")
}

/// Answers queries from copies of the state, so that no command waits for them (rule P6).
///
/// A few quick queries are answered at once, on the state machine's queue. The others go to one thread, and from there
/// the slow ones go to another, so that no quick query waits for a slow one either. Any thread may use this object.
final class QueryRunner: Sendable {
    private struct State {
        var budget: TimeBudget
        /// The state for all queries that wait. A copy for each would keep old values in memory, and a later state is
        /// always fresh enough.
        var newest: AnyStateMachine?
        var waiting = 0
        /// Earlier copies. Freeing one can take long, so the state machine's queue does not do it.
        var replaced: [AnyStateMachine] = []
    }

    /// The nanoseconds of each query that do not count, because passing it to another thread would take as long.
    private static let freeTime: UInt64 = 5000

    private let environment: any RuntimeEnvironment
    // The limit of the clients' requests bounds both.
    private let quick: ReaderPool
    private let slow: ReaderPool
    private let state: Mutex<State>

    init(in environment: any RuntimeEnvironment, timeSlice: Duration) {
        self.environment = environment
        state = Mutex(State(budget: TimeBudget(timeSlice)))
        quick = ReaderPool(in: environment, threads: 1, limit: .max)
        slow = ReaderPool(in: environment, threads: 1, limit: .max)
    }

    /// Answers a query from this state or a later one. Call it on the state machine's queue.
    func answer(_ query: ClientQuery, from machine: AnyStateMachine) {
        let capacity = query.capacity()
        guard capacity != .none else { return query.completion(.failure(.unreadAnswers)) }
        let start = environment.now()
        if capacity == .plenty, beginWork(at: start) {
            let isAnswered = query.answer(from: machine, unlessSlow: true)
            let time = environment.now() - start
            if time > Self.freeTime { state.withLock { $0.budget.record(at: start + (time - Self.freeTime)) } }
            if isAnswered { return }
        }
        keep(machine)
        answerLater(query, unlessSlow: true)
    }

    /// Runs other slow work of a client when that client is next scheduled.
    func run(for client: ReaderPool.Client, _ work: @escaping @Sendable () -> Void) { _ = slow.run(for: client, work) }

    private func beginWork(at now: Instant) -> Bool {
        state.withLock { state in
            state.budget.begin(at: now)
            return !state.budget.isExhausted
        }
    }

    private func keep(_ machine: AnyStateMachine) {
        let mustFree = state.withLock { state in
            state.waiting += 1
            guard let old = exchange(&state.newest, with: machine) else { return false }
            state.replaced.append(old)
            return state.replaced.count == 1
        }
        if mustFree { _ = quick.run { [self] in _ = state.withLock { exchange(&$0.replaced, with: []) } } }
    }

    private func answerLater(_ query: ClientQuery, unlessSlow: Bool) {
        _ = (unlessSlow ? quick : slow).run(for: query.client) { [self] in
            guard let machine = state.withLock({ $0.newest }) else { preconditionFailure("a query keeps the state") }
            guard query.answer(from: machine, unlessSlow: unlessSlow) else {
                return answerLater(query, unlessSlow: false)
            }
            _ = state.withLock { state in
                state.waiting -= 1
                return state.waiting == 0 ? state.newest.take() : nil
            }
        }
    }
}
