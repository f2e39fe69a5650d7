/// The clock for deadlines and leases.
///
/// It never goes back and cannot be set. It also counts the time while the host is suspended, so that leases expire
/// during a suspension.
package enum MonotonicClock {
    /// Returns the nanoseconds since the host started. Can be called from any thread.
    ///
    /// Only values of processes on the same host can be compared.
    package static func nanoseconds() -> UInt64 {
        read(Platform.continuousClock)
    }

    /// Returns a number that changes at each tick of the system's timer. That is several times cheaper than the time.
    package static func tick() -> UInt64 { read(Platform.coarseClock) }
}

/// The time of day, for timestamps that people read. It can jump, so do not use it for deadlines or to order events.
package enum WallClock {
    /// Returns the nanoseconds since 1970-01-01T00:00:00Z, without leap seconds. Can be called from any thread.
    package static func nanoseconds() -> UInt64 {
        read(CLOCK_REALTIME)
    }
}

/// The other clocks of the system, such as `CLOCK_PROCESS_CPUTIME_ID`.
package enum SystemClock {
    package static func nanoseconds(of clock: clockid_t) -> UInt64 { read(clock) }
}

private func read(_ clock: clockid_t) -> UInt64 {
    var time = timespec()
    // This fails only for an unknown clock.
    clock_gettime(clock, &time)
    // A time before 1970 is returned as 1970, and one after 2262 as 2262, so that it also fits into an `Int64`.
    guard time.tv_sec >= 0 else { return 0 }
    return min(UInt64(time.tv_sec), UInt64(Int64.max) / 1_000_000_000 - 1) * 1_000_000_000 + UInt64(time.tv_nsec)
}
