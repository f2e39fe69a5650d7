/// A value that is protected by a mutex, with a condition variable to wait for changes.
///
/// `Synchronization.Mutex` has no condition variable. This one uses a monotonic clock, so that a wait does not become
/// longer or shorter when the time of day is set.
///
/// All methods can be called from any thread. A function that holds the lock must not use the same monitor again.
package final class Monitor<State: Sendable>: @unchecked Sendable {
    // `@unchecked` is correct here: `mutex` and `condition` are made for several threads and keep their address until
    // `deinit`, and `state` is used only while the mutex is held.
    private let mutex: UnsafeMutablePointer<pthread_mutex_t>
    private let condition: UnsafeMutablePointer<pthread_cond_t>
    private var state: State

    package init(_ state: State) {
        self.state = state
        mutex = .allocate(capacity: 1)
        condition = .allocate(capacity: 1)
        mutex.initialize(to: pthread_mutex_t())
        condition.initialize(to: pthread_cond_t())
        Self.require(pthread_mutex_init(mutex, nil), "pthread_mutex_init")
        var attributes = pthread_condattr_t()
        Self.require(pthread_condattr_init(&attributes), "pthread_condattr_init")
        Self.require(Platform.useMonotonicClock(&attributes), "pthread_condattr_setclock")
        Self.require(pthread_cond_init(condition, &attributes), "pthread_cond_init")
        pthread_condattr_destroy(&attributes)
    }

    deinit {
        pthread_cond_destroy(condition)
        pthread_mutex_destroy(mutex)
        condition.deallocate()
        mutex.deallocate()
    }

    /// Calls `body` while holding the lock, and returns its result.
    package func withLock<Result>(_ body: (inout State) -> Result) -> Result {
        Self.require(pthread_mutex_lock(mutex), "pthread_mutex_lock")
        defer { pthread_mutex_unlock(mutex) }
        return body(&state)
    }

    /// Calls `body` while holding the lock, and again after each ``signal()`` or timeout, until it returns `.done`.
    package func wait<Result>(_ body: (inout State) -> WaitStep<Result>) -> Result {
        Self.require(pthread_mutex_lock(mutex), "pthread_mutex_lock")
        defer { pthread_mutex_unlock(mutex) }
        while true {
            switch body(&state) {
            case .done(let result): return result
            case .wait: pthread_cond_wait(condition, mutex)
            case .waitAtMost(let nanoseconds):
                // A wait times out after a year at the latest, so that no sum overflows. The loop then waits again.
                Platform.wait(for: condition, mutex: mutex, nanoseconds: Int(min(nanoseconds, 31_536_000_000_000_000)))
            }
        }
    }

    /// Wakes all waiting threads, so that they check the state again.
    package func signal() {
        pthread_cond_broadcast(condition)
    }

    /// Stops the process if a pthread call failed. That happens only if this file is wrong or memory is exhausted.
    private static func require(_ code: CInt, _ call: StaticString) {
        precondition(code == 0, "\(call) failed with error \(code)")
    }
}

/// The result of one check while a thread waits on a ``Monitor``.
package enum WaitStep<Result> {
    /// End the wait and return this value.
    case done(Result)
    /// Check again after a signal.
    case wait
    /// Check again after a signal, or after this many nanoseconds.
    case waitAtMost(UInt64)
}
