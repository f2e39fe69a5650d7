import RaftMembership
import Synchronization

/// A client session (D§6.3, rule W4): each of its commands is applied exactly once, however often it is sent.
///
/// Any task may use it. Commands that are proposed at the same time are applied in any order.
public final class RaftSession<Machine: StateMachine>: Sendable {
    package let id: SessionID
    private let raft: Raft<Machine>
    private let serials: Mutex<SessionSerials>
    /// The time between two attempts, in nanoseconds. Doubled after each.
    private static var pauses: ClosedRange<UInt64> { 5_000_000...500_000_000 }

    init(_ opened: OpenedSession, on raft: Raft<Machine>) {
        id = opened.id
        self.raft = raft
        serials = Mutex(SessionSerials(opened.limits))
    }

    /// Proposes `command`, which is applied exactly once, and returns its output.
    ///
    /// An attempt whose outcome is unknown is repeated until this node knows the outcome. Unlike `Raft.propose`, a
    /// session needs the leader: another node rejects its commands. If the node lost leadership meanwhile, it is asked
    /// again, because it may lead again.
    ///
    /// - Parameter timeout: for all attempts together, by the node's own clock.
    /// - Throws: `RaftError`: `unknown` when the time-out came first; `sessionExpired` when the session is not open any
    ///   more and the command was never sent before.
    public func propose(
        _ command: Machine.Command, atMost timeout: Duration = .seconds(10)
    ) async throws(RaftError) -> Machine.Output {
        try await attempts(atMost: timeout, isForwarded: false) { [raft] call throws(RaftError) in
            try await raft.propose(command, as: call)
        }
    }

    /// Calls `attempt` to send the command to any node, preferably the leader, with `Raft.propose(_:as:)`.
    ///
    /// It is called again after *unknown*, *notLeader* and *overloaded*, after a pause, until the time-out.
    package func propose<Output>(
        atMost timeout: Duration = .seconds(10), forwarding attempt: (SessionCall) async throws(RaftError) -> Output
    ) async throws(RaftError) -> Output {
        try await attempts(atMost: timeout, isForwarded: true, attempt)
    }

    /// Closes the session: its results are dropped, and its commands are no longer executed.
    /// - Throws: `RaftError`. A session that could not be closed expires.
    public func close() async throws(RaftError) {
        try await withCheckedContinuation { continuation in
            raft.closeSession(id) { continuation.resume(returning: $0) }
        }.get()
    }

    private func attempts<Output>(
        atMost timeout: Duration, isForwarded: Bool, _ attempt: (SessionCall) async throws(RaftError) -> Output
    ) async throws(RaftError) -> Output {
        guard let serial = serials.withLock({ $0.take() }) else {
            throw RaftError(.overloaded, "too many commands of session \(id) wait for their results")
        }
        // The call ends here, so its result is not requested again.
        defer { serials.withLock { $0.end(serial) } }
        let environment = raft.driver.environment
        let deadline = environment.now() + timeout.nanoseconds
        var pause = Self.pauses.lowerBound
        var isUnknown = false
        while true {
            let call = SessionCall(
                session: id, serial: serial, lowestUnanswered: serials.withLock { min($0.lowestUnanswered, serial) })
            do {
                return try await attempt(call)
            } catch {
                if error.code == .unknown { isUnknown = true }
                let mayHelp = [.unknown, .notLeader, .overloaded].contains(error.code)
                guard mayHelp, isUnknown || isForwarded, environment.now() + pause < deadline, !Task.isCancelled else {
                    throw isUnknown && error.outcome == .rejected ? Self.unknown(error) : error
                }
                await wait(pause)
                pause = min(2 * pause, Self.pauses.upperBound)
            }
        }
    }

    private func wait(_ nanoseconds: UInt64) async {
        // The wait ends early if the node does.
        _ = try? await raft.wait(for: RaftCondition("a pause") { _ in false }, atMost: .nanoseconds(nanoseconds))
    }

    /// Returns an error with an unknown outcome, because an earlier attempt may have been applied.
    private static func unknown(_ error: RaftError) -> RaftError {
        RaftError(
            .unknown, "an earlier attempt may have applied the command; the last attempt failed: \(error.message)",
            leader: error.leader)
    }
}
