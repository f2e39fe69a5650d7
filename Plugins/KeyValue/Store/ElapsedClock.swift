/// Any clock, as the time since this value was created.
struct ElapsedClock: Sendable {
    let now: @Sendable () -> Duration
    /// Returns when `now` has reached the argument. Throws if the task is cancelled.
    let sleepUntil: @Sendable (Duration) async throws -> Void

    init(_ clock: some Clock<Duration>) {
        let start = clock.now
        now = { start.duration(to: clock.now) }
        sleepUntil = { try await clock.sleep(until: start.advanced(by: $0), tolerance: .zero) }
    }
}
