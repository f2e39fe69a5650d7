/// A point on a monotonic clock that keeps running while the host is suspended, in nanoseconds from an arbitrary origin
/// (rules K1, K2).
package struct Instant: RawRepresentable, Hashable, Comparable, Sendable {
    package var rawValue: UInt64
    @inlinable package init(rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable package init(nanoseconds: UInt64) { rawValue = nanoseconds }

    /// An instant that is never reached.
    @inlinable package static var distantFuture: Instant { Instant(rawValue: .max) }
    @inlinable package static var origin: Instant { Instant(rawValue: 0) }

    @inlinable package static func < (lhs: Instant, rhs: Instant) -> Bool { lhs.rawValue < rhs.rawValue }
    /// Returns the instant that is `nanoseconds` later, at most the distant future.
    @inlinable package static func + (lhs: Instant, nanoseconds: UInt64) -> Instant {
        let (sum, overflow) = lhs.rawValue.addingReportingOverflow(nanoseconds)
        return overflow ? .distantFuture : Instant(rawValue: sum)
    }
    /// Returns the nanoseconds from `rhs` to `lhs`, or 0 if `rhs` is the later one.
    @inlinable package static func - (lhs: Instant, rhs: Instant) -> UInt64 {
        lhs.rawValue > rhs.rawValue ? lhs.rawValue - rhs.rawValue : 0
    }
}

extension Duration {
    /// The duration in whole nanoseconds; zero if it is negative.
    package var nanoseconds: UInt64 { UInt64(clamping: attoseconds / 1_000_000_000) }
    /// The duration in whole milliseconds; zero if it is negative.
    package var milliseconds: UInt64 { UInt64(clamping: attoseconds / 1_000_000_000_000_000) }
}
