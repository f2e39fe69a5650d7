import Synchronization

/// The simulated time of a ``TestCluster``, as a clock for the code under test. ``TestCluster/advance(by:)`` moves it.
///
/// Tasks that sleep on it wake when it reaches their deadline, and then run beside the test. So advance it in steps,
/// and wait for the effect of each.
public final class TestClock: Clock {
    /// A point in the simulated time.
    public struct Instant: InstantProtocol {
        let time: Duration

        public func advanced(by duration: Duration) -> Instant { Instant(time: time + duration) }
        public func duration(to other: Instant) -> Duration { other.time - time }
        public static func < (lhs: Instant, rhs: Instant) -> Bool { lhs.time < rhs.time }
    }

    private struct State {
        var now = Duration.zero
        var lastID = 0
        var sleepers: [Int: (deadline: Duration, task: CheckedContinuation<Void, any Error>)] = [:]
    }

    private let state = Mutex(State())

    init() {}

    public var now: Instant { Instant(time: state.withLock { $0.now }) }
    public var minimumResolution: Duration { .zero }

    public func sleep(until deadline: Instant, tolerance: Duration? = nil) async throws {
        let id = state.withLock { state in
            state.lastID += 1
            return state.lastID
        }
        try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { (task: CheckedContinuation<Void, any Error>) in
                let result: Result<Void, any Error>? = state.withLock { state in
                    if Task.isCancelled { return .failure(CancellationError()) }
                    if deadline.time <= state.now { return .success(()) }
                    state.sleepers[id] = (deadline.time, task)
                    return nil
                }
                if let result { task.resume(with: result) }
            }
        } onCancel: {
            state.withLock { $0.sleepers.removeValue(forKey: id) }?.task.resume(throwing: CancellationError())
        }
    }

    func advance(to time: Duration) {
        let due = state.withLock { state in
            state.now = max(state.now, time)
            let due = state.sleepers.filter { $0.value.deadline <= time }
            for id in due.keys { state.sleepers[id] = nil }
            return due.sorted { ($0.value.deadline, $0.key) < ($1.value.deadline, $1.key) }
        }
        for sleeper in due { sleeper.value.task.resume() }
    }
}
