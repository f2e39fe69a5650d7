package import RaftClient
package import RaftCore
package import RaftMembership
package import RaftTracing

/// The operations that the client listener offers. No function blocks. Each completion is called once, on any thread. A
/// `trace` is the trace context of the request, if it is traced.
package protocol ClientService: Sendable {
    /// The name of the state machine, as in `StateMachineCodec.name`.
    var machineName: String { get }
    /// The id of this node.
    var node: NodeID { get }
    /// Lets the completions of many commands or queries share one wake-up of the event loop.
    var wakeUps: WakeUps { get }

    /// Decodes a command, and returns its traits.
    /// - Throws: If no node could decode the command.
    func traits(of command: [UInt8]) throws(RaftError) -> CommandTraits

    /// Decodes a command, and returns its summary if it is an `AuditedCommand`.
    func auditSummary(of command: [UInt8]) -> String?

    /// Runs `work` on the thread that decodes large commands, or returns false if there is none.
    func scheduleDecoding(_ work: @escaping @Sendable () -> Void) -> Bool

    /// Proposes a command.
    /// - Parameters:
    ///   - call: The position of the command in its client session, or its idempotency key. With either, the result
    ///     is that of the first attempt that was applied.
    ///   - completion: Receives the output and the log index of the command, or 0 if the index is not known.
    func propose(
        _ command: [UInt8], traits: CommandTraits, as call: SessionRequest?, trace: TraceContext?,
        completion: @escaping @Sendable (Result<(output: [UInt8], index: LogIndex), RaftError>) -> Void)

    func openSession(
        trace: TraceContext?, completion: @escaping @Sendable (Result<OpenedSession, RaftError>) -> Void)

    func closeSession(
        _ session: SessionID, trace: TraceContext?,
        completion: @escaping @Sendable (Result<Void, RaftError>) -> Void)

    /// Runs a query on the state machine.
    func query(_ query: ClientQuery, _ guarantee: ReadGuarantee, trace: TraceContext?)

    /// Opens a stream, on any member.
    /// - Parameter hasCapacity: Called just before the state machine is asked for a part.
    func openStream(
        _ query: [UInt8], _ guarantee: ReadGuarantee, hasCapacity: @escaping @Sendable () -> Bool
    ) throws(RaftError) -> any EncodedStream

    /// Estimates the log's time, on any member, as soon as its state is as fresh as `guarantee` says.
    func logTime(_ guarantee: ReadGuarantee, completion: @escaping @Sendable (Result<Duration, RaftError>) -> Void)

    /// Translates between JSON and the state machine's codec, on the same queue as slow queries.
    func translate(_ request: ClientQuery, _ translation: ClientRequest.Translation)

    func status(completion: @escaping @Sendable (RaftStatus) -> Void)

    /// Reads a part of a backup that this node has offered.
    func backupChunk(of backup: BackupID, at offset: UInt64, count: Int) async throws(RaftError) -> [UInt8]

    /// Reads committed entries, if this node leads.
    func entries(from index: LogIndex) async throws(RaftError) -> LogPage

    /// Adds the calls of operators, with their handlers.
    func serveCalls(in calls: inout OperatorCalls)
}
