/// Waits until `condition` is true or the time is over, for events on other threads.
/// - Returns: Whether the condition became true.
public func eventually(
    within limit: Duration = .seconds(20), _ condition: @Sendable () async throws -> Bool
) async rethrows -> Bool {
    let clock = ContinuousClock()
    let deadline = clock.now + limit
    while true {
        if try await condition() { return true }
        if clock.now >= deadline { return false }
        // Lets other threads run between two checks. No result depends on the duration.
        try? await clock.sleep(for: .milliseconds(1))
    }
}
