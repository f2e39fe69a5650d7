package import RaftMembership
package import RaftTracing

// Client sessions (D§6.3, rule W4).
extension Raft {
    /// Opens a client session. A command that is proposed in a session may be sent repeatedly and is applied only once.
    ///
    /// Sessions are part of the replicated state. A session ends when it is closed, when it was not used for
    /// `RaftOptions.sessionTimeout`, or to make room for another. Only the leader opens sessions.
    /// The callback runs on the driver's or the state machine's queue, and must not block.
    /// - Parameter trace: The trace context of the caller.
    package func openSession(
        trace: TraceContext? = nil, completion: @escaping @Sendable (Result<OpenedSession, RaftError>) -> Void
    ) {
        submit(SessionProposal(.open(nonce: driver.environment.random()), trace: trace, completion: completion))
    }

    /// Closes a session and deletes its results. Closing a session twice is not an error.
    /// - Parameter trace: The trace context of the caller.
    package func closeSession(
        _ session: SessionID, trace: TraceContext? = nil,
        completion: @escaping @Sendable (Result<Void, RaftError>) -> Void
    ) {
        submit(SessionProposal(.close(session), trace: trace) { completion($0.map { _ in }) })
    }

    /// Proposes an encoded command of a session, and calls back with its output and the index at which it was applied.
    package func propose(
        encoded payload: [UInt8], as call: SessionCall,
        indexed completion: @escaping @Sendable (Result<(output: Machine.Output, index: LogIndex), RaftError>) -> Void
    ) {
        do {
            try check(call)
            submit(
                IndexedProposal(
                    payload: payload, version: try check(payload), session: .call(call), completion: completion))
        } catch {
            completion(.failure(error))
        }
    }

    func check(_ call: SessionCall) throws(RaftError) {
        guard call.isPossible else {
            throw RaftError(.sessionExpired, "no session has command \(call.serial) after \(call.lowestUnanswered)")
        }
    }
}
