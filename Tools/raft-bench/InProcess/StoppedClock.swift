import RaftCore
import RaftPlatform
import Synchronization

/// A clock for nodes that advances only inside ``running(_:)``.
///
/// While it is stopped, no timer fires and no time slice expires. So the instructions of an operation do not depend on
/// the speed of the host, or on the profiler that counts them.
final class StoppedClock: Sendable {
    private typealias Timer = (job: any Job, queue: any SerialQueue, deadline: Instant)

    private let time = Atomic(MonotonicClock.nanoseconds())
    private let timers = Mutex<[Timer]>([])

    var nanoseconds: UInt64 { time.load(ordering: .relaxed) }

    /// Runs `job` on `queue` when the clock reaches `deadline`. Replaces the job's earlier deadline.
    func schedule(_ job: any Job, on queue: any SerialQueue, at deadline: Instant) {
        let isDue = deadline.rawValue <= nanoseconds
        timers.withLock { timers in
            timers.removeAll { $0.job === job }
            if !isDue, deadline != .distantFuture {
                timers.append((job, queue, deadline))
            }
        }
        if isDue {
            queue.schedule(job)
        }
    }

    /// Lets time pass while `body` runs, as an election or a shutdown needs.
    ///
    /// The clock is several times slower than real time, and never jumps, so that a profiler causes no timeouts.
    func running<Value>(_ body: () async throws -> Value) async rethrows -> Value {
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                while true {
                    try await Task.sleep(for: .milliseconds(20))
                    self.advance(by: .milliseconds(5))
                }
            }
            defer { group.cancelAll() }
            return try await body()
        }
    }

    private func advance(by duration: Duration) {
        let now = Instant(nanoseconds: time.add(duration.nanoseconds, ordering: .relaxed).newValue)
        let due = timers.withLock { timers in
            defer { timers.removeAll { $0.deadline <= now } }
            return timers.filter { $0.deadline <= now }
        }
        for timer in due {
            timer.queue.schedule(timer.job)
        }
    }
}
