package import RaftMembership
package import RaftTracing

extension Raft {
    /// Begins the switch to another ``StoredStateMachine/library``, such as `SQLite 3.45.1` (rule C17).
    ///
    /// From then on commands are refused with ``SwitchingLibrary``, and reads go on. The switch ends when a voter is
    /// restarted with that library. The state machines of members with another one then halt until they are upgraded.
    /// Call it on the leader.
    /// - Throws: `RaftError`: `changeRefused` with the reason, `notLeader`, `halted`, or `unknown`.
    public func switchLibrary(to library: String) async throws(RaftError) { try await changeLibrary(to: library) }

    /// Takes back a switch that has not ended, so that commands are applied again. Call it on the leader.
    /// - Throws: `RaftError`: `changeRefused` with the reason, `notLeader`, `halted`, or `unknown`.
    public func cancelLibrarySwitch() async throws(RaftError) { try await changeLibrary(to: nil) }

    private func changeLibrary(to library: String?) async throws(RaftError) {
        let trace = tracer.currentTrace
        _ = try await withCheckedContinuation { continuation in
            switchLibrary(to: library, trace: trace) { continuation.resume(returning: $0) }
        }.get()
    }

    /// Begins a switch, or cancels it if `library` is nil.
    /// - Parameter completion: Gets the index of the entry, when this node has applied it. It must not block.
    package func switchLibrary(
        to library: String?, trace: TraceContext?, completion: @escaping @Sendable (Result<LogIndex, RaftError>) -> Void
    ) {
        let request = SessionRequest.library(library.map { .begin($0) } ?? .cancel)
        host.mailbox.post(
            proposal: CallbackProposal<Void>(payload: [], session: request, trace: trace, isRemote: true) {
                completion($0.map(\.index))
            })
    }
}
