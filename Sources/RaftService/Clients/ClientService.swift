package import RaftClient
package import RaftCore
package import RaftMembership
package import RaftTracing

/// The operations that the client listener offers. No function blocks. Each completion is called once, on any thread. A
/// `trace` is the trace context of the request, if it is traced.
package protocol ClientService: Sendable {
    /// The name of the state machine, as in the setting `machine.module`.
    var machineName: String { get }
    /// The id of this node.
    var node: NodeID { get }

    /// Proposes a command. If the state machine cannot decode it, it is refused before, because every node would fail
    /// to decode it.
    /// - Parameters:
    ///   - call: The position of the command in its client session; nil without a session. In a session, the result is
    ///     that of the first attempt that was applied.
    ///   - completion: Receives the output and the log index of the command, or 0 if the index is not known.
    func propose(
        _ command: [UInt8], as call: SessionCall?, trace: TraceContext?,
        completion: @escaping @Sendable (Result<(output: [UInt8], index: LogIndex), RaftError>) -> Void)

    func openSession(
        trace: TraceContext?, completion: @escaping @Sendable (Result<OpenedSession, RaftError>) -> Void)

    func closeSession(
        _ session: SessionID, trace: TraceContext?,
        completion: @escaping @Sendable (Result<Void, RaftError>) -> Void)

    /// Returns the longest time that a command can take; zero if it is always quick.
    func longestTime(of command: [UInt8]) -> Duration

    /// Runs a query on the state machine.
    func query(_ query: ClientQuery, _ guarantee: ReadGuarantee, trace: TraceContext?)

    /// Opens a stream, on any member.
    /// - Parameter hasRoom: Called just before the state machine is asked for a part.
    func openStream(
        _ query: [UInt8], _ guarantee: ReadGuarantee, hasRoom: @escaping @Sendable () -> Bool
    ) throws(RaftError) -> any EncodedStream

    /// Estimates the log's time, on any member, as soon as its state is as fresh as `guarantee` says.
    func logTime(_ guarantee: ReadGuarantee, completion: @escaping @Sendable (Result<Duration, RaftError>) -> Void)

    /// Translates between JSON and the state machine's codec, in turn with slow queries.
    func translate(_ request: ClientQuery, _ translation: ClientRequest.Translation)

    func status(completion: @escaping @Sendable (RaftStatus) -> Void)

    /// Asks all members for their reports.
    /// - Parameter completion: Receives nil if the node has stopped.
    func clusterView(completion: @escaping @Sendable (ClusterView?) -> Void)

    /// Collects the node's metrics.
    /// - Parameter completion: Receives the metrics in the text format of Prometheus.
    func metrics(completion: @escaping @Sendable ([UInt8]) -> Void)

    func bootstrap(
        _ members: [NodeID: [String]], completion: @escaping @Sendable (Result<ClusterID, RaftError>) -> Void)

    /// Changes the membership.
    /// - Returns: A closure that abandons the change when its client has disconnected. It has no effect after the
    ///   change has ended.
    func change(
        _ changes: [MembershipChange], expected: LogID?, trace: TraceContext?,
        completion: @escaping @Sendable (Result<LoggedMembership, RaftError>) -> Void
    ) -> @Sendable () -> Void

    func transferLeadership(
        to target: NodeID?, completion: @escaping @Sendable (Result<NodeID, RaftError>) -> Void)

    func snapshot(
        compacting: Bool,
        completion: @escaping @Sendable (Result<(snapshot: Snapshot, purged: LogIndex), RaftError>) -> Void)

    /// Begins the switch to a library, or cancels it if that is nil.
    func switchLibrary(
        to library: String?, trace: TraceContext?, completion: @escaping @Sendable (Result<LogIndex, RaftError>) -> Void
    )

    /// Has every member compute a digest of its state, at one entry.
    func requestDigests(
        trace: TraceContext?,
        completion: @escaping @Sendable (Result<(index: LogIndex, membership: Membership), RaftError>) -> Void)

    /// Looks up this node's digest at such an entry, and records the result of its comparison, if there is one.
    func digest(at index: LogIndex, verdict: DigestVerdict?, completion: @escaping @Sendable (StateDigest) -> Void)

    /// Takes a snapshot that can be read as a backup.
    /// - Parameter isStale: Whether the state that this node has applied is enough. Otherwise the node must be the
    ///   leader, and the snapshot contains all writes that were acknowledged before.
    func backup(isStale: Bool, completion: @escaping @Sendable (Result<BackupOffer, RaftError>) -> Void)

    /// Reads a part of a backup.
    /// - Parameter hasRoom: Called just before the part is read. If there is no room, the call fails as overloaded.
    func backupChunk(
        of snapshot: SnapshotID, at offset: UInt64, count: Int, hasRoom: @escaping @Sendable () -> Bool,
        completion: @escaping @Sendable (Result<[UInt8], RaftError>) -> Void)
}
