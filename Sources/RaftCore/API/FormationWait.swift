import RaftMembership
import Synchronization

/// Bounds how long calls wait for a cluster that is being formed. Thread-safe.
///
/// A node waits for formation only for a limited time, as it does for a leader. Later calls fail immediately, so that
/// they do not pile up while a member is offline.
final class FormationWait: Sendable {
    static let maximumCalls = 1024

    /// The deadline is nil unless the node takes part in forming a cluster.
    private let state = Mutex<(deadline: Instant?, calls: Int)>((nil, 0))

    var isForming: Bool { state.withLock { $0.deadline != nil } }
    var calls: Int { state.withLock { $0.calls } }

    func setDeadline(_ deadline: Instant?) { state.withLock { $0.deadline = deadline } }

    /// Counts a call, and returns how long it may wait; nil if it may not, and is not counted.
    func admitCall(at now: Instant) -> Duration? {
        state.withLock { state in
            guard let deadline = state.deadline, now < deadline, state.calls < Self.maximumCalls else { return nil }
            state.calls += 1
            return .nanoseconds(deadline - now)
        }
    }

    func removeCall() { state.withLock { $0.calls -= 1 } }
}

// A call waits only after the driver has rejected it, so the calls of a running cluster pay nothing for this.
extension Raft {
    /// Whether a call that comes before the cluster is formed would wait. That wait runs on the real clock.
    package var waitsForFormation: Bool { formation.isForming }

    /// Lets calls wait for the cluster from now on, as long as a command may wait for a leader.
    package func expectFormation() {
        let timeout = bootstrapDelay + options.electionTimeout.upperBound * 30
        formation.setDeadline(host.environment.now() + timeout.nanoseconds)
    }

    /// Waits for a cluster that is being formed, before a call that cannot be retried.
    /// - Returns: False if there is none. The driver then rejects the call, and says why.
    /// - Throws: The error with which the call fails.
    func waitUntilFormed() async throws(RaftError) -> Bool {
        guard driver.observer.membership.isEmpty else { return true }
        guard formation.isForming else { return false }
        try await waitForFormation(after: RaftError(.notFormed, "the cluster waits for its first members"))
        return true
    }

    /// Returns when a call that has failed with `rejection` can be retried, because the cluster is formed now.
    /// - Throws: The error with which the call fails.
    @inline(never)
    func waitForFormation(after rejection: RaftError) async throws(RaftError) {
        guard rejection.code == .notFormed, formation.isForming else { throw rejection }
        let unformed = RaftError(
            .notFormed,
            "the cluster is still being formed, which needs all its first members: start them, or see their logs")
        guard let timeout = formation.admitCall(at: host.environment.now()) else {
            throw await status().membership.awaitedVoters == nil ? unformed : rejection
        }
        defer { formation.removeCall() }
        let formed = RaftCondition("the cluster to be formed") {
            $0.cluster != nil && !$0.membership.isEmpty && $0.leader != nil
        }
        let current: RaftStatus
        do {
            current = try await wait(for: formed, atMost: timeout)
        } catch {
            throw error.code == .timedOut ? unformed : error
        }
        // The cluster exists, and the rejection says what it waits for (rule M14).
        if current.membership.awaitedVoters != nil { throw rejection }
    }
}
