#if os(Linux)
import Glibc

enum SystemClock {
    /// Returns the time of `CLOCK_MONOTONIC`. systemd uses it to check that a reload began after the request.
    static func monotonicMicroseconds() -> UInt64 {
        var time = timespec()
        // This fails only for an unknown clock.
        clock_gettime(CLOCK_MONOTONIC, &time)
        return UInt64(time.tv_sec) * 1_000_000 + UInt64(time.tv_nsec) / 1000
    }
}
#endif
