public import RaftMembership

/// A member of a cluster in this process: your own ``Raft`` node, the node of a daemon for its gateways, or a
/// `TestCluster`.
///
/// Unlike a client, it has the state machine itself. Write a service against this protocol to test it without a
/// cluster.
public protocol RaftNode<Machine>: Replicated where Machine: StateMachine {
    /// Proposes `command` only if this node leads in `term`. Use it for a decision that is based on a leader's state
    /// and must not take effect after another node has led.
    ///
    /// - Parameter term: The term in which you decided, as ``leadership`` or ``status()`` reports it.
    /// - Throws: `RaftError` of code `termChanged` if the node is in another term, or has lost the command with its
    ///   leadership, and `notLeader` if it does not lead. In both cases the command is not applied.
    func propose(_ command: Machine.Command, ifTermIs term: Term) async throws(RaftError) -> Machine.Output

    /// Acquires this leader's write lock, which is granted in FIFO order (rule P11).
    ///
    /// When it returns, all earlier commands are applied, the leadership is confirmed, and all other commands wait. A
    /// server must check that its client has the role `write`.
    ///
    /// - Throws: `RaftError`: `notLeader`, `timedOut`, `overloaded`, `cancelled`, `halted` or `stopped`.
    func acquireWriteLock(_ options: WriteLockOptions) async throws(RaftError) -> WriteLock<Machine>

    /// Passes the state to `body`, and returns its result.
    ///
    /// The closure gets a copy of the state machine. For a ``StoredStateMachine`` it gets a reader instead, on a thread
    /// that may block unless the state machine has a ``StoredStateMachine/copy()``.
    /// - Parameter guarantee: how fresh the state must be.
    /// - Throws: `RaftError` as a query does, or what `body` throws.
    @_disfavoredOverload
    func read<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @escaping @Sendable (Machine.Reader) throws -> Value
    ) async throws -> Value

    /// Returns the results of `body`, which gets the state now and after each batch of commands. Nil results are
    /// skipped.
    ///
    /// The closure must be fast and must not call the node, because the next batch may wait for it. In return, a nil
    /// result wakes no other thread and keeps no copy of the state. The closure runs only while the reader waits for a
    /// result; ``RaftStream/requestProgress()`` reruns it. An error fails the stream with a refusal.
    /// - Parameter guarantee: how fresh the first state must be.
    func observe<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @escaping @Sendable (Machine.Reader) throws -> Value?
    ) -> RaftStream<Value>

    /// The outputs of the commands that this node applies from now on. Each use of this property begins a new sequence.
    var outputs: RaftOutputs<Machine.Output> { get }

    /// Returns the result of a linearizable read, and the outputs of exactly the commands that the read has not seen.
    ///
    /// After a gap, call it again. `follow` of the module `RaftService` does that for you.
    /// - Throws: `RaftError` as a query does, or what `body` throws.
    func readWithOutputs<Value: Sendable>(
        _ body: @escaping @Sendable (Machine.Reader) throws -> Value
    ) async throws -> (value: Value, outputs: RaftOutputs<Machine.Output>)

    /// A stream of the cluster's leadership: the current value, and then each change.
    ///
    /// A slow reader gets the latest value. The stream finishes when the node stops, and at a graceful shutdown of the
    /// service that reads it.
    var leadership: AsyncStream<RaftLeadership> { get }

    /// Returns the current status of the node, with the members of its cluster. Needs no leader.
    func status() async -> RaftStatus

    /// Transfers leadership to `target`, or to the best voter if that is nil, and returns the new leader.
    ///
    /// - Throws: `RaftError`: `transferFailed` with the reason, or `notLeader`.
    @discardableResult
    func transferLeadership(to target: NodeID?) async throws(RaftError) -> NodeID

    /// Takes a snapshot of this node's state, and returns it as a backup.
    ///
    /// - Parameter guarantee: how fresh the state must be.
    /// - Throws: `RaftError` as a query does; `snapshotFailed`; `overloaded` if too many backups are open.
    func backup(_ guarantee: ReadGuarantee) async throws(RaftError) -> RaftBackup
}

extension RaftNode {
    // Swift prefers a requirement, or a member of a type, to these overloads, even for a closure that cannot throw. So
    // the requirement `read` and its public implementations have `@_disfavoredOverload`.

    /// Passes the state to a closure that cannot throw, and returns its result.
    ///
    /// - Parameter guarantee: how fresh the state must be.
    /// - Throws: `RaftError` as a query does; `unconfirmed` also if a state on disk cannot be read.
    public func read<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @escaping @Sendable (Machine.Reader) -> Value
    ) async throws(RaftError) -> Value {
        // The type selects the requirement, and not this function.
        let throwing: @Sendable (Machine.Reader) throws -> Value = body
        do {
            return try await read(guarantee, throwing)
        } catch let error as RaftError {
            throw error
        } catch {
            throw RaftError(.unconfirmed, "this node cannot read its state, so ask another node: \(error)")
        }
    }

    /// Passes the state to a closure that cannot throw, and returns its result. The state reflects every previously
    /// acknowledged command.
    public func read<Value: Sendable>(
        _ body: @escaping @Sendable (Machine.Reader) -> Value
    ) async throws(RaftError) -> Value {
        try await read(.linearizable, body)
    }

    /// Passes the state to `body`, and returns its result. The state reflects every previously acknowledged command.
    public func read<Value: Sendable>(
        _ body: @escaping @Sendable (Machine.Reader) throws -> Value
    ) async throws -> Value {
        try await read(.linearizable, body)
    }

    /// Acquires this leader's write lock, with the default timeouts.
    public func acquireWriteLock() async throws(RaftError) -> WriteLock<Machine> {
        try await acquireWriteLock(WriteLockOptions())
    }

    /// Returns a backup that includes every previously acknowledged command.
    public func backup() async throws(RaftError) -> RaftBackup { try await backup(.linearizable) }
}
