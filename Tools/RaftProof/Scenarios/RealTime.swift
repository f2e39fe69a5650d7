/// A clock for clusters that run in real time.
package struct RealTime: Sendable {
    private let origin = ContinuousClock.now
    /// The timeout of one step of a scenario.
    package let timeout: Duration

    package init(timeout: Duration) { self.timeout = timeout }

    /// Nanoseconds since this value was made, monotonic.
    package var now: UInt64 {
        let (seconds, attoseconds) = (ContinuousClock.now - origin).components
        return UInt64(seconds) * 1_000_000_000 + UInt64(attoseconds / 1_000_000_000)
    }

    /// Polls every few milliseconds until `condition` holds.
    /// - Throws: `ScenarioFailure` of kind `overdue` if that takes longer than `timeout`.
    package func advance(_ what: String, until condition: () async throws -> Bool) async throws {
        let deadline = ContinuousClock.now + timeout
        while try await !condition() {
            guard ContinuousClock.now < deadline else {
                throw ScenarioFailure(.overdue, "timed out after \(timeout): \(what)")
            }
            try await Task.sleep(nanoseconds: 5_000_000)
        }
    }
}
