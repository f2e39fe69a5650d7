/// A thread that calls functions at given times.
///
/// Times are ``MonotonicClock`` nanoseconds. A timer never fires early. It can fire late by the time that the scheduler
/// needs. If the host was suspended, a timer can be late by the part of the wait that was left when the suspension
/// began.
///
/// All methods can be called from any thread, also from a timer's function.
package final class AlarmThread: Sendable {
    private struct Alarms {
        var schedule = AlarmSchedule()
        /// The time until which the thread sleeps, or nil while it is awake.
        var wakesAt: UInt64?
        var isStopped = false
    }

    private let alarms: Monitor<Alarms>

    /// Starts the thread. `ps -L` and debuggers show the first 15 bytes of its name.
    package init(name: String) {
        let alarms = Monitor(Alarms())
        self.alarms = alarms
        // The thread does not refer to this object, so that releasing the object stops the thread.
        Threads.start(name: name) { Self.run(alarms) }
    }

    deinit {
        stop()
    }

    /// Sets a timer that calls `fire` once, on this thread. It replaces a timer with the same id.
    ///
    /// If `time` has passed, the timer fires at once. `fire` must not block, because all other timers wait for it.
    /// After ``stop()`` this method does nothing.
    ///
    /// - Parameter time: ``MonotonicClock`` nanoseconds.
    package func set(_ id: UInt64, at time: UInt64, _ fire: @escaping @Sendable () -> Void) {
        // The replaced function is released outside the lock, because its captured objects may call this class when
        // they are deallocated.
        let (mustWake, replaced) = alarms.withLock { alarms -> (Bool, (@Sendable () -> Void)?) in
            guard !alarms.isStopped else { return (false, nil) }
            let replaced = alarms.schedule.set(id, at: time, fire)
            // Usually a deadline moves to a later time. Then the thread need not wake now: it looks again at the old
            // time.
            guard let wakesAt = alarms.wakesAt, time < wakesAt else { return (false, replaced) }
            alarms.wakesAt = nil
            return (true, replaced)
        }
        if mustWake { alarms.signal() }
        withExtendedLifetime(replaced) {}
    }

    /// Removes the timer with this id, if there is one. A function that is already running is not stopped.
    package func cancel(_ id: UInt64) {
        let cancelled = alarms.withLock { $0.schedule.cancel(id) }
        withExtendedLifetime(cancelled) {}
    }

    /// Removes all timers and stops the thread. Does not wait for a function that is running.
    package func stop() {
        let dropped = alarms.withLock { alarms -> AlarmSchedule in
            alarms.isStopped = true
            defer { alarms.schedule = AlarmSchedule() }
            return alarms.schedule
        }
        alarms.signal()
        withExtendedLifetime(dropped) {}
    }

    private static func run(_ alarms: Monitor<Alarms>) {
        while let fire = next(alarms) { fire() }
    }

    /// Waits for the next timer, removes it and returns its function. Returns nil after ``stop()``.
    private static func next(_ alarms: Monitor<Alarms>) -> (@Sendable () -> Void)? {
        alarms.wait { alarms -> WaitStep<(@Sendable () -> Void)?> in
            if alarms.isStopped { return .done(nil) }
            guard let earliest = alarms.schedule.earliest else {
                alarms.wakesAt = .max
                return .wait
            }
            let now = MonotonicClock.nanoseconds()
            if let fire = alarms.schedule.popDue(at: now) {
                alarms.wakesAt = nil
                return .done(fire)
            }
            alarms.wakesAt = earliest
            return .waitAtMost(earliest - now)
        }
    }
}
