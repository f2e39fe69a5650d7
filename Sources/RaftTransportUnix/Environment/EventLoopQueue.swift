import NIOCore
import NIOPosix
import RaftCore
import RaftPlatform
import Synchronization

/// Runs jobs on an event loop, soon or at a given time.
final class EventLoopQueue: TimedQueue {
    private let eventLoop: any EventLoop
    private let group: MultiThreadedEventLoopGroup?
    private let timers: NIOLoopBoundBox<Timers>
    /// Locked while another thread gives work to the event loop, so that `stop` comes before or after: NIO reports an
    /// error when an event loop gets work after its end.
    private let isStopped = Mutex(false)

    /// - Parameter group: The event loop's group, to be shut down with the queue.
    init(eventLoop: any EventLoop, owning group: MultiThreadedEventLoopGroup?) {
        self.eventLoop = eventLoop
        self.group = group
        timers = .makeBoxSendingValue(Timers(eventLoop: eventLoop), eventLoop: eventLoop)
    }

    /// Stops a thread that the queue has started, even when a node was shut down without `stop`.
    deinit { stop() }

    func schedule(_ job: any Job) {
        execute { job.run() }
    }

    func schedule(_ job: any Job, at instant: Instant) {
        if eventLoop.inEventLoop {
            timers.value.set(job, at: instant)
        } else {
            execute { [timers] in timers.value.set(job, at: instant) }
        }
    }

    func stop() {
        let isFirst = isStopped.withLock { isStopped in
            defer { isStopped = true }
            return !isStopped
        }
        // Nothing waits for the end of the thread.
        if isFirst, let group { group.shutdownGracefully { _ in } }
    }

    /// Runs `task` on the event loop, soon.
    /// - Returns: false if the queue was stopped: `task` never runs then.
    @discardableResult
    func execute(_ task: @escaping @Sendable () -> Void) -> Bool {
        // Called on the event loop, which is therefore still there.
        if eventLoop.inEventLoop {
            eventLoop.execute(task)
            return true
        }
        return isStopped.withLock { isStopped in
            if !isStopped { eventLoop.execute(task) }
            return !isStopped
        }
    }
}

/// The timers of the jobs of one event loop. Used on that event loop.
private final class Timers {
    private final class Timer {
        let job: any Job
        var instant: Instant
        /// The time for which the event loop has a task. Never later than `instant`.
        var wakesAt: Instant
        var scheduled: Scheduled<Void>?

        init(job: any Job, instant: Instant) {
            self.job = job
            self.instant = instant
            wakesAt = instant
        }
    }

    private let eventLoop: any EventLoop
    private var timers: [ObjectIdentifier: Timer] = [:]

    init(eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    func set(_ job: any Job, at instant: Instant) {
        let key = ObjectIdentifier(job)
        if let timer = timers[key] {
            if instant == .distantFuture {
                timer.scheduled?.cancel()
                timers[key] = nil
                return
            }
            timer.instant = instant
            // The usual case, a later time, costs nothing: the task for the old time finds out.
            if instant >= timer.wakesAt { return }
            timer.scheduled?.cancel()
            arm(timer, key)
        } else if instant != .distantFuture {
            let timer = Timer(job: job, instant: instant)
            timers[key] = timer
            arm(timer, key)
        }
    }

    private func arm(_ timer: Timer, _ key: ObjectIdentifier) {
        timer.wakesAt = timer.instant
        // The event loop's clock stops while the host sleeps, and ours does not. So the event loop gets the time
        // that is left. After a sleep, a timer may be late by the time that was left when the sleep began. At most a
        // year, so that no sum overflows: the timer is looked at again then.
        let left = min(timer.instant - Instant(nanoseconds: MonotonicClock.nanoseconds()), 31_536_000_000_000_000)
        timer.scheduled = eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(Int64(left))) { [weak self] in
            self?.fired(timer, key)
        }
    }

    private func fired(_ timer: Timer, _ key: ObjectIdentifier) {
        guard timers[key] === timer else { return }
        if timer.instant > Instant(nanoseconds: MonotonicClock.nanoseconds()) { return arm(timer, key) }
        timers[key] = nil
        timer.job.run()
    }
}
