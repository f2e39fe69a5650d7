/// A thread that retries the threads that could not start, and terminates the process if a shortage lasts.
///
/// A program also lets it probe the limit. Dispatch, which runs Swift's tasks, starts its threads on demand. If that
/// fails, it silently retries for ever, and meanwhile blocks the thread that has submitted the work, which may be the
/// driver's. No API reports this, so a process that stays at its limit must be assumed to hang.
enum ThreadWatchdog {
    private struct Retry {
        let thread: ThreadStart
        /// The time at which the process gives up, in `MonotonicClock` nanoseconds.
        let deadline = MonotonicClock.nanoseconds() + ThreadWatchdog.timeout
    }

    private struct State {
        var isRunning = false
        var probes = false
        /// The oldest first. Each belongs to a `WorkerThread` or an `AlarmThread`, or is the one probe.
        var retries: [Retry] = []
    }

    // In nanoseconds.
    private static let timeout: UInt64 = 5_000_000_000
    private static let retryInterval: UInt64 = 50_000_000
    private static let probeInterval: UInt64 = 2_000_000_000

    private static let state = Monitor(State())

    /// Starts the watchdog, unless it runs. It must come before the threads that may need it.
    static func start() throws(ResourceShortage) {
        try state.withLock { state -> Result<Void, ResourceShortage> in
            guard !state.isRunning else { return .success(()) }
            do throws(ResourceShortage) { try Threads.startNow(name: "raft-threads") { run() } } catch {
                return .failure(error)
            }
            state.isRunning = true
            return .success(())
        }.get()
    }

    /// Lets the running watchdog start a short-lived thread from time to time.
    static func beginProbing() {
        state.withLock { $0.probes = true }
        state.signal()
    }

    /// Lets the running watchdog start a thread as soon as that is possible.
    static func retry(_ thread: ThreadStart) {
        state.withLock { $0.retries.append(Retry(thread: thread)) }
        state.signal()
    }

    private static func run() {
        while true {
            let retry = next()
            while true {
                do throws(ResourceShortage) {
                    try Threads.startNow(name: retry.thread.name, retry.thread.body)
                    break
                } catch {
                    if MonotonicClock.nanoseconds() >= retry.deadline { error.terminateProcess() }
                    WorkerThread.sleep(nanoseconds: retryInterval)
                }
            }
        }
    }

    /// Waits until a thread needs a retry or a probe is due.
    private static func next() -> Retry {
        let probeTime = MonotonicClock.nanoseconds() + probeInterval
        return state.wait { state -> WaitStep<Retry> in
            if !state.retries.isEmpty { return .done(state.retries.removeFirst()) }
            guard state.probes else { return .wait }
            let now = MonotonicClock.nanoseconds()
            guard now >= probeTime else { return .waitAtMost(probeTime - now) }
            return .done(Retry(thread: ThreadStart(name: "raft-probe") {}))
        }
    }
}
