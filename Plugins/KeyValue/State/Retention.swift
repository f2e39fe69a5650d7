/// Decides when history is compacted, by its age and its size, and when its memory is freed. Times are nanoseconds of
/// the log's time.
struct Retention: Sendable {
    /// The revisions from `first` to before the next period's. All were made before `end`.
    struct Period {
        var first: Revision
        var end: Int64
    }

    /// The maximum number of periods. Seventeen are usual; changes of the limits can add more.
    static var maximumPeriods: Int { 64 }
    /// The pause between two ticks that free memory.
    private static var pause: Int64 { 1_000_000 }
    /// The most steps of a sweep in one command. They take a few milliseconds.
    static var maximumSteps: Int { 2048 }

    let limits: KeyValueLimits
    /// The age of the limits, or 0 or less for no such rule.
    private let age: Int64
    private(set) var periods: [Period]
    /// The time of the next tick that frees memory. Nil if there is nothing to free.
    private(set) var sweepAt: Int64?

    init(limits: KeyValueLimits = KeyValueLimits(), periods: [Period] = [], sweepAt: Int64? = nil) {
        self.limits = limits
        self.periods = periods
        self.sweepAt = sweepAt
        age = limits.historyAge.clampedNanoseconds
    }

    /// The time of the next tick. Nil when all history is compacted, so an idle store stops to write.
    var deadline: Int64? {
        guard let expiry = periods.first?.end.addingClamped(age) else { return sweepAt }
        return min(expiry, sweepAt ?? .max)
    }

    /// Replaces the limits. The history keeps its age as far as that is known.
    mutating func set(_ limits: KeyValueLimits, for keys: KeySpace, at now: Int64) {
        var periods = periods.map { Period(first: $0.first, end: min($0.end, now)) }
        if periods.isEmpty, keys.historyBytes > 0 { periods = [Period(first: keys.compactedRevision, end: now)] }
        self = Retention(
            limits: limits, periods: limits.historyAge.clampedNanoseconds > 0 ? periods : [], sweepAt: sweepAt)
    }

    /// Notes the time of the revisions from `first` on.
    mutating func record(revisionsFrom first: Revision, at now: Int64) {
        guard age > 0, now >= periods.last?.end ?? .min else { return }
        let end = now.addingClamped(age / 16)
        guard periods.count < Self.maximumPeriods else { return periods[periods.count - 1].end = end }
        periods.append(Period(first: first, end: end))
    }

    /// Compacts the history that is too old, and frees a part of the memory, if that is due.
    mutating func tick(_ state: inout StoreState, at now: Int64) {
        guard let deadline, deadline <= now else { return }
        while let period = periods.first, period.end.addingClamped(age) <= now {
            periods.removeFirst()
            state.keys.compact(to: periods.first.map { $0.first - 1 } ?? .max)
        }
        sweepAt = nil
        sweep(&state, steps: Self.maximumSteps, at: now)
    }

    /// Compacts the history that is too large, and frees memory. Asks for a tick if `steps` are not enough.
    mutating func sweep(_ state: inout StoreState, steps: Int, at now: Int64) {
        var bytes = limits.historyBytes > 0 ? limits.historyBytes : .max
        if limits.sizeBytes > 0 {
            // A full store keeps a little history. Without any, each write would end the watches and the paged reads.
            let spareBytes = limits.sizeBytes - (state.bytes - state.keys.historyBytes)
            bytes = min(bytes, max(spareBytes, KeyValueLimits.keptHistory(of: limits.sizeBytes)))
        }
        sweepAt = state.keys.sweep(steps: steps, keeping: bytes) ? sweepAt ?? now.addingClamped(Self.pause) : nil
    }
}
