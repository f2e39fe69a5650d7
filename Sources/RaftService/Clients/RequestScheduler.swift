import DequeModule
import NIOCore
import RaftCore

/// Limits the time that client connections take on the driver's event loop, and schedules them round robin (rule P6).
///
/// One read can have thousands of requests, one batch can have many megabytes of answers, and one connection can close
/// with thousands of streams. Used on the event loop.
final class RequestScheduler {
    /// The number of requests, or of streams to close, in one connection's time slice.
    static let stepsPerTimeSlice = 16

    private let eventLoop: any EventLoop
    // Each request uses these. As in `ServerConnection`, exclusivity needs no check at run time.
    @exclusivity(unchecked) private var budget: TimeBudget
    @exclusivity(unchecked) private var waiting: Deque<ServerConnection> = []
    private var isScheduled = false

    init(on eventLoop: any EventLoop, timeSlice: Duration) {
        self.eventLoop = eventLoop
        budget = TimeBudget(timeSlice)
    }

    /// Returns whether a connection may begin to work now. If not, it must call `wait`.
    func begin() -> Bool {
        guard waiting.isEmpty else { return false }
        budget.begin(at: now)
        return !budget.isExhausted
    }

    /// Counts a step of work, and returns whether there is time for another one.
    func hasTime() -> Bool {
        budget.record(at: now)
        return !budget.isExhausted
    }

    /// Has `runTimeSlice` of a connection called, after the driver and the other waiting connections have had theirs.
    func wait(_ connection: ServerConnection) {
        waiting.append(connection)
        if !isScheduled { pause() }
    }

    private var now: Instant { Instant(nanoseconds: eventLoop.now.uptimeNanoseconds) }

    private func pause() {
        isScheduled = true
        let half = TimeAmount.nanoseconds(Int64(TimeBudget.halfPause))
        eventLoop.assumeIsolated().scheduleTask(in: half) { [self] in
            _ = eventLoop.assumeIsolated().scheduleTask(in: half) { [self] in resume() }
        }
    }

    private func resume() {
        budget.renew(at: now)
        repeat { waiting.popFirst()?.runTimeSlice() } while !waiting.isEmpty && hasTime()
        isScheduled = false
        if !waiting.isEmpty { pause() }
    }
}
