package import RaftTracing

extension Raft {
    // MARK: Reading

    /// Returns the state machine's answer to `query`. The log is not written to.
    ///
    /// Any member may be called. It answers from its own state machine. One that does not lead first asks the leader
    /// which entries it must have applied (rule R7).
    ///
    /// - Parameter guarantee: how fresh the state must be. By default it has every command that was acknowledged
    ///   before.
    /// - Throws: `RaftError`: `unconfirmed` when no leader has answered in time; `tooStale` when the node's state is
    ///   older than allowed; `refused` when the state machine refuses the query; `notLeader` on a witness, which has no
    ///   state machine.
    public func query(
        _ query: Machine.Query, _ guarantee: ReadGuarantee = .linearizable
    ) async throws(RaftError) -> Machine.Answer {
        let machine = try await machine(guarantee)
        do { return try machine.answer(query) } catch { throw RaftError(refusal: error) }
    }

    /// Passes a copy of the state machine to `body`, and returns its result.
    ///
    /// ```swift
    /// let total = try await raft.read { $0.total }
    /// ```
    ///
    /// - Parameter guarantee: how fresh the copy must be. Without it, the read is linearizable.
    /// - Throws: `RaftError` as ``query(_:_:)`` does, or what `body` throws.
    public func read<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @Sendable (Machine) throws -> Value
    ) async throws -> Value {
        try body(try await machine(guarantee))
    }

    private func machine(_ guarantee: ReadGuarantee) async throws(RaftError) -> Machine {
        try await traced(.read) { trace throws(RaftError) in
            try await withCheckedContinuation { continuation in
                read(guarantee, trace: trace) { continuation.resume(returning: $0) }
            }.get()
        }
    }

    /// Callback variant of ``read(_:_:)``. The callback runs on the driver's or the state machine's queue, and must not
    /// block.
    /// - Parameter trace: The trace context of the caller.
    package func read(
        _ guarantee: ReadGuarantee = .linearizable, trace: TraceContext? = nil,
        completion: @escaping @Sendable (Result<Machine, RaftError>) -> Void
    ) {
        host.mailbox.post(
            read: CallbackRead(guarantee.kind, trace: trace, mayAskLeader: true, completion: completion))
    }

    /// Reads, and also tells the callback why the state is recent enough.
    package func read(
        _ guarantee: ReadGuarantee,
        proven completion: @escaping @Sendable (Result<Machine, RaftError>, ReadProof?) -> Void
    ) {
        host.mailbox.post(read: CallbackRead(guarantee.kind, mayAskLeader: true, proven: completion))
    }
}
