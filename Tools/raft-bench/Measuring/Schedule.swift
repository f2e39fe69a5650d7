import RaftPlatform
import Synchronization

/// The times at which a benchmark starts to measure and ends. Each client compares the clock with them.
final class Schedule: Sendable {
    let measureFrom: UInt64
    /// The end of the planned duration. An open schedule goes on after it.
    let plannedEnd: UInt64
    private let actualEnd: Atomic<UInt64>

    /// Creates a schedule that starts now with a warm-up of one fifth of `seconds` and then measures for `seconds`.
    /// - Parameter isOpen: Whether it measures until `close` is called instead.
    init(seconds: Double, isOpen: Bool = false) {
        measureFrom = MonotonicClock.nanoseconds() + UInt64(seconds * 0.2 * 1e9)
        plannedEnd = measureFrom + UInt64(seconds * 1e9)
        actualEnd = Atomic(isOpen ? .max : plannedEnd)
    }

    var end: UInt64 { actualEnd.load(ordering: .relaxed) }

    /// The measured time. Only valid after the end.
    var seconds: Double { (Double(end) - Double(measureFrom)) / 1e9 }

    /// Ends the schedule now, unless it has ended.
    func close() { actualEnd.store(min(end, MonotonicClock.nanoseconds()), ordering: .relaxed) }

    /// Returns whether to count an operation that ended at `instant`.
    func counts(_ instant: UInt64) -> Bool { instant >= measureFrom && instant <= end }

    func waitForWarmUp() async throws { try await Self.sleep(until: measureFrom) }

    func waitForPlannedEnd() async throws { try await Self.sleep(until: plannedEnd) }

    private static func sleep(until instant: UInt64) async throws {
        let now = MonotonicClock.nanoseconds()
        if instant > now { try await Task.sleep(for: .nanoseconds(Int64(instant - now))) }
    }
}
