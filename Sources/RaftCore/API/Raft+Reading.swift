package import RaftTracing

extension Raft {
    // MARK: Reading

    /// Returns the state machine's answer to `query`. Nothing is appended to the log.
    ///
    /// You can call this on any member, which answers from its own state machine. A member that does not lead first
    /// requests the read index from the leader (rule R7).
    ///
    /// - Parameter guarantee: how fresh the state must be. By default it reflects every previously acknowledged
    ///   command.
    /// - Throws: `RaftError`: `unconfirmed` when no leader has answered in time; `tooStale` when the node's state is
    ///   older than allowed; `refused` when the state machine refuses the query; `cancelled` when the task is
    ///   cancelled, which also asks a running query to stop (``QueryCancellation``).
    public func query(
        _ query: Machine.Query, _ guarantee: ReadGuarantee = .linearizable
    ) async throws(RaftError) -> Machine.Answer {
        let answer = try await use(guarantee) { try $0.answerOrRefuse(query) }
        do { return try answer.get() } catch { throw RaftError(refusal: error) }
    }

    /// Passes the state to `body`, and returns its result.
    ///
    /// The closure gets a copy of the state machine. For a ``StoredStateMachine`` it gets a reader instead, on a thread
    /// that may block unless the state machine has a ``StoredStateMachine/copy()``.
    ///
    /// Commands wait about a millisecond for the closure. If it takes longer, or returns a collection of the state,
    /// the next command that changes this collection copies it (rule P14).
    ///
    /// ```swift
    /// let total = try await raft.read { $0.total }
    /// ```
    ///
    /// - Parameter guarantee: how fresh the state must be. Without it, the read is linearizable.
    /// - Throws: `RaftError` as ``query(_:_:)`` does, or what `body` throws.
    @_disfavoredOverload
    public func read<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @escaping @Sendable (Machine.Reader) throws -> Value
    ) async throws -> Value {
        try await use(guarantee) { try $0.withReader(body) }.get()
    }

    public func readWithOutputs<Value: Sendable>(
        _ body: @escaping @Sendable (Machine.Reader) throws -> Value
    ) async throws -> (value: Value, outputs: RaftOutputs<Machine.Output>) {
        try await readWithOutputs(checking: { try $0.withReader(after: $1, body) })
    }

    /// - Parameter read: Opens a reader, calls `check`, and then reads.
    func readWithOutputs<Value: Sendable>(
        checking read: @escaping @Sendable (Machine, _ check: () throws -> Void) throws -> Value
    ) async throws -> (value: Value, outputs: RaftOutputs<Machine.Output>) {
        guard let store, !readsCopies else {
            // The closure runs between two batches.
            let (state, outputs) = try await withMachine(.linearizable) { machine, borrowers in
                let outputs = self.outputs.dropping(through: self.driver.applyQueue.applier.appliedIndex)
                return (BorrowedState(machine, among: borrowers), outputs)
            }
            return (try state.use { try read($0) {} }, outputs)
        }
        return try await outputs.after {
            try await use(.linearizable) { machine in try store.read { try read(machine, $0) } }.get()
        }
    }

    /// Runs `body` with a copy on this task, or else on a reader's thread (rule C13).
    private func use<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @escaping @Sendable (Machine) throws -> Value
    ) async throws(RaftError) -> Result<Value, any Error> {
        guard readsCopies else {
            return try await QueryCancellation.followingTask { cancellation throws(RaftError) in
                try await withMachine(guarantee) { machine, _ in
                    Result { try cancellation.run { try body(machine) } }
                }
            }
        }
        let state = try await withMachine(guarantee) { BorrowedState($0, among: $1) }
        return Result { try state.use(body) }
    }

    private func withMachine<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @escaping @Sendable (Machine, Borrowers?) -> Value
    ) async throws(RaftError) -> Value {
        try await traced(.read) { trace throws(RaftError) in
            while true {
                do throws(RaftError) {
                    return try await CancellableCall<Value>.run(ifCancelled: .cancelledWait) { call in
                        let read = CallbackRead<Machine>(kind: guarantee.kind, trace: trace, mayAskLeader: true) {
                            result, _, borrowers in
                            // Nobody would get the result, and a reader's thread is scarce.
                            guard !call.isCancelled else { return call.complete(with: .failure(.cancelledWait)) }
                            call.complete(with: result.map { body($0, borrowers) })
                        }
                        mailbox.post(read: read, by: .task)
                    }
                } catch {
                    try await waitForFormation(after: error)
                }
            }
        }
    }

    /// Callback variant of `read`. The callback runs on the driver's or the state machine's queue, and must not block.
    /// Unless `readsCopies`, it gets the state machine on a reader's thread, and may block.
    /// - Parameter trace: The trace context of the caller.
    package func read(
        _ guarantee: ReadGuarantee = .linearizable, trace: TraceContext? = nil, client: ReaderPool.Client = nil,
        completion: @escaping @Sendable (Result<Machine, RaftError>) -> Void
    ) {
        let read = CallbackRead(guarantee.kind, trace: trace, mayAskLeader: true, completion: completion)
        read.client = client
        mailbox.post(read: read)
    }

    /// Reads, and also tells the callback why the state is recent enough.
    package func read(
        _ guarantee: ReadGuarantee,
        proven completion: @escaping @Sendable (Result<Machine, RaftError>, ReadProof?) -> Void
    ) {
        host.mailbox.post(read: CallbackRead(guarantee.kind, mayAskLeader: true, proven: completion))
    }
}
