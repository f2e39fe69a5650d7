/// A member of a cluster in this process: your own ``Raft`` node, the node of a daemon for its gateways, or a
/// `TestCluster`.
///
/// Unlike a client, it has the state machine itself. Write a service against this protocol to test it without a
/// cluster.
public protocol RaftNode<Machine>: Replicated {
    /// Passes a copy of the state machine to `body`, and returns its result.
    ///
    /// - Parameter guarantee: how fresh the copy must be.
    /// - Throws: `RaftError` as a query does, or what `body` throws.
    func read<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @Sendable (Machine) throws -> Value
    ) async throws -> Value

    /// The outputs of the commands that this node applies from now on. Each use of this property begins a new sequence.
    var outputs: RaftOutputs<Machine.Output> { get }

    /// The leader, now and after every change. A slow reader gets the latest state. The stream ends with the node.
    var leadership: AsyncStream<RaftLeadership> { get }

    /// Returns an estimate of the log's time, to show the time that is left until a deadline (rule K3).
    ///
    /// Do not decide with it whether something is due. Only the state machine does that, from the time of an entry.
    func logTime() async throws(RaftError) -> Duration
}

extension RaftNode {
    /// Passes a copy of the state machine to `body`, and returns its result. The copy has every command that was
    /// acknowledged before.
    public func read<Value: Sendable>(_ body: @Sendable (Machine) throws -> Value) async throws -> Value {
        try await read(.linearizable, body)
    }
}
