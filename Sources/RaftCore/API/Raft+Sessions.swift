package import RaftMembership
package import RaftTracing

// Client sessions (D§6.3, rule W4).
extension Raft {
    /// Opens a client session. A command that is proposed in a session may be sent repeatedly and is applied only once.
    ///
    /// Sessions are part of the replicated state. A session ends when it is closed, when it was not used for
    /// `RaftOptions.sessionTimeout`, or to make room for another. Only the leader opens sessions.
    ///
    /// - Throws: `RaftError`. If a session was opened nevertheless, as when the outcome is unknown, it expires unused.
    public func openSession() async throws(RaftError) -> RaftSession<Machine> {
        let opened = try await traced(.propose) { trace throws(RaftError) in
            try await withCheckedContinuation { continuation in
                openSession(trace: trace) { continuation.resume(returning: $0) }
            }.get()
        }
        return RaftSession(opened, on: self)
    }

    /// Callback variant of ``openSession()``. The callback runs on the driver's or the machine's queue, and must not
    /// block.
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

    /// Makes one attempt at a command of a session, for callers that manage serials themselves. The command is applied
    /// unless an earlier attempt was.
    ///
    /// - Returns: The output of the attempt that was applied: this one, or an earlier one.
    /// - Throws: `RaftError`: `sessionExpired` if the session is no longer open; `unknown` if only another attempt with
    ///   the same serial can tell.
    package func propose(_ command: Machine.Command, as call: SessionCall) async throws(RaftError) -> Machine.Output {
        try check(call)
        let (payload, version) = try encode(command)
        guard driver.tracer.hasSpans else {
            return try await propose(payload, version: version, session: .call(call))
        }
        return try await traced(.propose) { trace throws(RaftError) in
            try await propose(payload, version: version, session: .call(call), trace: trace)
        }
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
