package import RaftMembership

/// A state machine's answer to the request for a skip. Unless it has applied the entry, that is its promise.
package struct SkipAnswer: Hashable, Codable, Sendable {
    package let request: EntrySkips.Request
    package var isApplied = false
    /// Whether an earlier process has applied the entry, so that a client may have its result.
    package var wasApplied = false
    /// Whether the state machine cannot resume in this process, because the command may have changed a part of it.
    package var needsRestart = false
}
