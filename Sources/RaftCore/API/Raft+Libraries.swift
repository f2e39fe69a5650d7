import RaftMembership
import RaftTracing

extension Raft {
    /// Begins the switch to another ``UpgradeAwareStateMachine/library``, such as `SQLite 3.45.1` (rule C17).
    ///
    /// From then on commands are refused with ``SwitchingLibrary``, and reads continue. The switch completes when a
    /// voter is restarted with that library. The state machines of members with another one then halt until they are
    /// upgraded. Call it on the leader.
    /// - Throws: `RaftError`: `changeRejected` with the reason, `notLeader`, `halted`, or `unknown`.
    public func switchLibrary(to library: String) async throws(RaftError) { try await changeLibrary(to: library) }

    /// Cancels a switch in progress, so that commands are applied again. Call it on the leader.
    /// - Throws: `RaftError`: `changeRejected` with the reason, `notLeader`, `halted`, or `unknown`.
    public func cancelLibrarySwitch() async throws(RaftError) { try await changeLibrary(to: nil) }

    /// Begins a switch, or cancels it if `library` is nil.
    package func changeLibrary(to library: String?) async throws(RaftError) {
        _ = try await append(.library(library.map { .begin($0) } ?? .cancel))
    }

    /// Appends an entry without a command on the leader, and returns its index when this node has applied it.
    func append(_ request: SessionRequest) async throws(RaftError) -> LogIndex {
        try await CancellableCall<LogIndex>.run(ifCancelled: .cancelledAfterSending) { call in
            host.mailbox.post(
                proposal: CallbackProposal<Void>(payload: [], session: request, trace: callerTrace, isRemote: true) {
                    call.complete(with: $0.map(\.index))
                })
        }
    }
}
