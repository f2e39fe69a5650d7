import RaftCore

/// A node's own monotonic clock, with an offset and a rate. Sometimes it jumps ahead, as after a system suspend.
struct SimulatedClock {
    private var anchor: Instant
    private var local: Instant
    /// The local nanoseconds in one million nanoseconds of simulated time.
    private(set) var rate: UInt64 = 1_000_000

    init(now: Instant, offset: UInt64) {
        anchor = now
        local = now + offset
    }

    func time(at now: Instant) -> Instant {
        let span = now - anchor
        return local + (span / 1_000_000 * rate + span % 1_000_000 * rate / 1_000_000)
    }

    /// Returns the simulated time at which this clock shows `instant`.
    func worldTime(of instant: Instant) -> Instant {
        let span = instant - local
        return anchor + (span / rate * 1_000_000 + span % rate * 1_000_000 / rate + 1)
    }

    mutating func jump(by span: UInt64, at now: Instant) {
        local = time(at: now) + span
        anchor = now
    }

    mutating func run(at rate: UInt64, from now: Instant) {
        jump(by: 0, at: now)
        self.rate = rate
    }
}
