/// The time slice for one kind of work on a shared thread (rule P6).
///
/// It counts all consecutive work, however many requests that is. Idle time refills the budget, so work that takes less
/// than half of the thread never exhausts it.
package struct TimeBudget: Sendable {
    /// Half of the pause after a time slice, in nanoseconds.
    ///
    /// Wait for it twice. An event loop reads its sockets only when no task is due, and a single timer would be due at
    /// once if other work followed the time slice.
    package static var halfPause: UInt64 { 500_000 }

    let limit: UInt64
    private var used: UInt64 = 0
    /// The time of the last call.
    private(set) var last = Instant.origin

    /// - Parameter limit: The time of work after which other work gets a time slice.
    package init(_ limit: Duration) { self.limit = limit.nanoseconds }

    package var isExhausted: Bool { used >= limit }

    /// Records that work begins, after a time without any.
    package mutating func begin(at now: Instant) {
        used -= min(used, now - last)
        last = now
    }

    /// Records that the thread has worked since the last call.
    package mutating func record(at now: Instant) {
        used += now - last
        last = now
    }

    /// Begins a new time slice, because other work has run.
    package mutating func renew(at now: Instant) {
        used = 0
        last = now
    }
}
