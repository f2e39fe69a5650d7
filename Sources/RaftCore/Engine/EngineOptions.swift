/// The options in the form that the engine and the driver use. Times are converted to nanoseconds once; all else is as
/// in `RaftOptions`.
@dynamicMemberLookup
package struct EngineOptions: Hashable, Sendable {
    let options: RaftOptions
    package let heartbeatInterval: UInt64
    package let electionTimeout: ClosedRange<UInt64>
    package let diskStall: UInt64
    package let healthDeadline: UInt64
    package let snapshotInterval: UInt64
    package let sessions: SessionLimits

    package init(_ options: RaftOptions = RaftOptions()) {
        self.options = options
        heartbeatInterval = options.heartbeatInterval.nanoseconds
        electionTimeout =
            options.electionTimeout.lowerBound.nanoseconds...options.electionTimeout.upperBound.nanoseconds
        diskStall = options.diskStall.nanoseconds
        healthDeadline = options.healthDeadline.nanoseconds
        snapshotInterval = options.snapshotInterval.nanoseconds
        sessions = SessionLimits(
            timeout: options.sessionTimeout.nanoseconds, sessions: options.maximumSessions,
            results: options.sessionResults,
            resultBytes: options.sessionResultBytes)
    }

    package subscript<Value>(dynamicMember option: KeyPath<RaftOptions, Value>) -> Value { options[keyPath: option] }

    /// The time for which a voter that has heard from its leader votes for no other node. It is constant, so it is
    /// persisted only once (rules R4, R6).
    package var promise: UInt64 { electionTimeout.lowerBound }

    /// The time above which a write to disk is slow (rule P10).
    var slowWrite: UInt64 { max(50_000_000, diskStall / 40) }
    /// The round trip above which elections begin to fail: each needs two of them (rule P10).
    var longRoundTrip: UInt64 { electionTimeout.lowerBound / 2 }
    /// The time for which a peer must be the better leader before it gets leadership. It covers several measurements of
    /// that peer (rule T3).
    var successionDelay: UInt64 { max(3_000_000_000, 4 * electionTimeout.upperBound) }
}
