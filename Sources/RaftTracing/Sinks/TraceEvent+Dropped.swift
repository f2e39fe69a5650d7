extension TraceEvent {
    /// Returns the event with which a sink reports that it dropped `count` events.
    ///
    /// - Parameters:
    ///   - reason: The reason, such as `journald was too slow`.
    ///   - time: The time of the report, in nanoseconds since 1970.
    public static func recordsDropped(_ count: Int, because reason: String, at time: UInt64) -> TraceEvent {
        TraceEvent(
            level: .warning, kind: .recordsDropped,
            message: "\(count) trace records were dropped because \(reason)",
            fields: [.count(count)], time: time)
    }
}
