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
    /// - Parameter term: The term in which you decided, as ``leadership`` or ``status()`` gives it.
    /// - Throws: `RaftError` of code `termChanged` if the node is in another term, or has lost the command with its
    ///   leadership, and `notLeader` if it does not lead. The command is not applied then.
    func propose(_ command: Machine.Command, ifTermIs term: Term) async throws(RaftError) -> Machine.Output

    /// Passes the state to `body`, and returns its result.
    ///
    /// The closure gets a copy of the state machine. For a ``StoredStateMachine`` it gets a reader instead, on a thread
    /// that may block unless the state machine has a ``StoredStateMachine/copy()``.
    /// - Parameter guarantee: how fresh the state must be.
    /// - Throws: `RaftError` as a query does, or what `body` throws.
    func read<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @escaping @Sendable (Machine.Reader) throws -> Value
    ) async throws -> Value

    /// Returns the results of `body`, which gets the state now and after each batch of commands. Nil is left out.
    ///
    /// The closure must be fast and must not call the node, because the next batch may wait for it.
    /// In return, a nil result wakes no other thread and keeps no copy of the state. The closure runs only while the
    /// reader waits for a result; ``RaftStream/requestProgress()`` has it run again. An error ends the stream with a
    /// refusal.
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

    /// The leader, now and after every change. A slow reader gets the latest state. The stream ends with the node.
    var leadership: AsyncStream<RaftLeadership> { get }

    /// Returns the present state of the node, with the members of its cluster. Needs no leader.
    func status() async -> RaftStatus

    /// Hands leadership over to `target`, or to the best voter if that is nil, and returns the new leader.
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
    /// Passes the state to `body`, and returns its result. The state has every command that was acknowledged before.
    public func read<Value: Sendable>(
        _ body: @escaping @Sendable (Machine.Reader) throws -> Value
    ) async throws -> Value {
        try await read(.linearizable, body)
    }

    /// Returns a backup that has every command that was acknowledged before.
    public func backup() async throws(RaftError) -> RaftBackup { try await backup(.linearizable) }
}
