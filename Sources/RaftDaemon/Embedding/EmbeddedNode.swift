import Dispatch
public import RaftCore
public import RaftMembership
import RaftService

/// The node that `withRaft` runs: a `RaftNode` with probes, and with the operations of a daemon.
///
/// It is safe to call from any task. After the body of `withRaft` has completed, its calls fail. A call that
/// waits for the cluster throws `cancelled` as soon as its task is cancelled, as those of `Raft` do (rule W13).
public final class EmbeddedNode<Machine: StateMachine>: Sendable {
    let node: DaemonNode
    private let typed: any RaftNode<Machine>
    private let loadSettings: @Sendable () throws -> NodeSettings
    /// Runs one reload at a time. Reading a file can block, which a thread of Swift's pool must not.
    private let reloads = DispatchQueue(label: "raft-reload")

    init(_ node: DaemonNode, loadSettings: @escaping @Sendable () throws -> NodeSettings) {
        self.node = node
        self.loadSettings = loadSettings
        typed = node.raft.node(Machine.self)
    }

    /// The id of this node: the setting `node.id`, or the number that `auto` has drawn.
    public var id: NodeID { node.configuration.id }

    // MARK: Probes and metrics

    /// Whether clients should be sent to this node, and why: the answer to `GET /readyz`. It never blocks.
    public var readiness: RaftProbe { node.service.readiness }

    /// Whether the next host may be replaced, and why: the answer to `GET /readyz?voter`. It never blocks.
    public var voterReadiness: RaftProbe { node.service.voterReadiness }

    /// Whether the node is alive, and why: the answer to `GET /livez`. It never blocks, and needs no quorum.
    public var liveness: RaftProbe { node.service.liveness }

    /// Returns the node's metrics in Prometheus' text format: the answer to `GET /metrics`.
    public func metricsText() async -> String { await node.metrics.texts.get() }

    // MARK: Waiting

    /// A stream of the node's status: the current value, and then each change, as `Raft.statusUpdates` has them.
    public var statusUpdates: AsyncStream<RaftStatus> { node.raft.statusUpdates }

    /// Waits until `condition` holds, and returns the first status that satisfies it.
    /// - Throws: `RaftError` of code `timedOut`, `cancelled`, `stopped` or `removed`, as `Raft.wait(for:atMost:)` does.
    @discardableResult
    public func wait(for condition: RaftCondition, atMost timeout: Duration? = nil) async throws(RaftError)
        -> RaftStatus
    {
        try await node.raft.wait(for: condition, atMost: timeout)
    }

    // MARK: Operations

    /// Creates the cluster, as `raftctl bootstrap` does. With discovery, call it once, on any one node.
    ///
    /// Call it on an operator's request, never at each start: nodes that are partitioned from the others would form a
    /// separate cluster, causing split brain (rule N7).
    ///
    /// - Returns: The identity of the new cluster, or of the one that this node is already a member of.
    /// - Throws: `RaftError` of code `formation` if discovery finds a cluster with this name, or two nodes with one id;
    ///   `notFormed` if it fails or does not list the nodes yet, which you can retry.
    @discardableResult
    public func bootstrap() async throws(RaftError) -> ClusterID { try await node.service.bootstrap() }

    /// Adds, promotes, demotes and removes members in one change, on the leader.
    /// - Throws: `RaftError`, as `Raft.change(_:ifMembershipIs:)` does.
    @discardableResult
    public func change(
        _ changes: [MembershipChange], ifMembershipIs expected: LogID? = nil
    ) async throws(RaftError) -> LoggedMembership {
        try await node.raft.change(changes, ifMembershipIs: expected)
    }

    /// Reads the settings, certificates and credentials again and reopens the file of spans, like a daemon at SIGHUP.
    ///
    /// - Returns: The changed keys that are in effect now, and those that need a restart.
    /// - Throws: An error with a one-line description of what could not be reloaded. The node keeps running with the
    ///   former values of that part.
    @discardableResult
    public func reload() async throws -> (applied: [String], deferred: [String]) {
        let outcome: DaemonNode.Reload? = await withCheckedContinuation { continuation in
            reloads.async { [node, loadSettings] in
                continuation.resume(returning: node.isShutDown ? nil : node.reload(from: loadSettings))
            }
        }
        guard let outcome else { throw DaemonError(.failed, "settings not reloaded: node \(id) has stopped") }
        guard outcome.problems.isEmpty else { throw DaemonError(.failed, outcome.problems.joined(separator: "; ")) }
        return (outcome.adopted, outcome.deferred)
    }
}

extension EmbeddedNode: RaftNode {
    public func propose(_ command: Machine.Command) async throws(RaftError) -> Machine.Output {
        try await typed.propose(command)
    }

    public func propose(_ command: Machine.Command, idempotencyKey: String?) async throws(RaftError) -> Machine.Output {
        try await typed.propose(command, idempotencyKey: idempotencyKey)
    }

    public func propose(_ command: Machine.Command, ifTermIs term: Term) async throws(RaftError) -> Machine.Output {
        try await typed.propose(command, ifTermIs: term)
    }

    public func propose(
        batch commands: [Machine.Command]
    ) async throws(RaftError) -> [Result<Machine.Output, RaftError>] {
        try await typed.propose(batch: commands)
    }

    public func submit(_ command: Machine.Command) async throws(RaftError) -> PendingOutput<Machine.Output> {
        try await typed.submit(command)
    }

    public func acquireWriteLock(_ options: WriteLockOptions) async throws(RaftError) -> WriteLock<Machine> {
        try await typed.acquireWriteLock(options)
    }

    public func query(_ query: Machine.Query, _ guarantee: ReadGuarantee) async throws(RaftError) -> Machine.Answer {
        try await typed.query(query, guarantee)
    }

    public func stream(_ query: Machine.Query, _ guarantee: ReadGuarantee) -> RaftStream<Machine.Answer> {
        typed.stream(query, guarantee)
    }

    @_disfavoredOverload
    public func read<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @escaping @Sendable (Machine.Reader) throws -> Value
    ) async throws -> Value {
        try await typed.read(guarantee, body)
    }

    public func observe<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @escaping @Sendable (Machine.Reader) throws -> Value?
    ) -> RaftStream<Value> {
        typed.observe(guarantee, body)
    }

    public var outputs: RaftOutputs<Machine.Output> { typed.outputs }

    public func readWithOutputs<Value: Sendable>(
        _ body: @escaping @Sendable (Machine.Reader) throws -> Value
    ) async throws -> (value: Value, outputs: RaftOutputs<Machine.Output>) {
        try await typed.readWithOutputs(body)
    }

    public func logTime() async throws(RaftError) -> Duration { try await typed.logTime() }

    public var leadership: AsyncStream<RaftLeadership> { typed.leadership }

    public func status() async -> RaftStatus { await typed.status() }

    @discardableResult
    public func transferLeadership(to target: NodeID? = nil) async throws(RaftError) -> NodeID {
        try await typed.transferLeadership(to: target)
    }

    public func backup(_ guarantee: ReadGuarantee) async throws(RaftError) -> RaftBackup {
        try await typed.backup(guarantee)
    }
}
