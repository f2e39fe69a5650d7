/// The limits of client sessions. The leader's values go into each entry that opens a session, so that all nodes use
/// the same ones (rule W4). The values in the last such entry apply to all sessions.
package struct SessionLimits: Hashable, Sendable {
    /// The time after which an unused session expires, in nanoseconds of the leader's time.
    package var timeout: UInt64
    /// The maximum number of open sessions.
    package var sessions: Int
    /// The maximum number of unacknowledged results that one session retains.
    package var results: Int
    /// The maximum bytes of such results. A command is rejected when the results before it have reached this limit.
    package var resultBytes: Int

    package init(timeout: UInt64, sessions: Int, results: Int, resultBytes: Int) {
        self.timeout = timeout
        self.sessions = sessions
        self.results = results
        self.resultBytes = resultBytes
    }

    /// Creates the limits that apply until the first session is opened, also to the results of forwarded commands.
    ///
    /// They are a part of the replicated state, so they must never change, not even with the defaults of `RaftOptions`.
    package init() { self.init(timeout: 3_600_000_000_000, sessions: 4096, results: 1024, resultBytes: 1 << 20) }

    /// The number of sessions whose full results fit into `totalBytes`. Few sessions are at their limit at once.
    /// It decides which commands are rejected, so it must never change.
    private static var fullSessions: Int { 64 }

    /// The memory for the results of all sessions, in bytes.
    var totalBytes: Int { Self.fullSessions * resultBytes }
    /// The time after its last use for which a session still counts as in use, in nanoseconds: one minute by default.
    /// Its client may be about to retry a command.
    package var useTime: UInt64 { timeout / 60 }

    static let timeouts: ClosedRange<UInt64> = 1_000_000...(1 << 61)
    static let counts: ClosedRange<Int> = 1...(1 << 20)
    static let sizes: ClosedRange<Int> = 1...(1 << 30)

    var isPossible: Bool {
        Self.timeouts.contains(timeout) && Self.counts.contains(sessions) && Self.counts.contains(results)
            && Self.sizes.contains(resultBytes)
    }
}
