package import RaftMembership
package import RaftTracing

// Calls of remote clients, which a daemon passes on. If only the leader may serve a call, another node refuses it and
// names the leader. The client then goes there itself, or the daemon relays the call (rule W11).
//
// Their classes are not generic, because the types that a generic class uses are looked up at run time. That would take
// longer than the rest of the call.
extension Raft where Machine == AnyStateMachine {
    /// Proposes an encoded command of a remote client.
    /// - Parameters:
    ///   - call: The position of the command in its client session; nil without a session.
    ///   - trace: The trace context of the caller.
    ///   - completion: Receives the output of the command, and its index in the log. It runs on the driver's or the
    ///     machine's queue, and must not block.
    package func proposeForClient(
        _ command: [UInt8], as call: SessionCall?, trace: TraceContext?,
        completion: @escaping @Sendable (Result<(output: [UInt8], index: LogIndex), RaftError>) -> Void
    ) {
        do {
            if let call { try check(call) }
            submit(
                ClientProposal(
                    payload: command, version: try check(command), call: call, trace: trace, completion: completion))
        } catch {
            completion(.failure(error))
        }
    }

    /// Passes a copy of the machine to `completion`, which runs on the driver's or the machine's queue and must not
    /// block.
    /// - Parameter trace: The trace context of the caller.
    package func readForClient(
        _ guarantee: ReadGuarantee, trace: TraceContext?,
        completion: @escaping @Sendable (Result<AnyStateMachine, RaftError>) -> Void
    ) {
        submit(ClientRead(guarantee.kind, trace: trace, completion: completion))
    }
}

/// A proposal of a remote client.
private final class ClientProposal: TypedProposal<[UInt8]>, @unchecked Sendable {
    // Unchecked as its superclass is: the completion is immutable and Sendable.
    private let completion: @Sendable (Result<(output: [UInt8], index: LogIndex), RaftError>) -> Void
    override var isForwardable: Bool { false }

    init(
        payload: [UInt8], version: Int, call: SessionCall?, trace: TraceContext?,
        completion: @escaping @Sendable (Result<(output: [UInt8], index: LogIndex), RaftError>) -> Void
    ) {
        self.completion = completion
        super.init(payload: payload, version: version, session: call.map { SessionRequest.call($0) }, trace: trace)
    }

    override func succeed(_ output: [UInt8], at index: LogIndex) { completion(.success((output, index))) }
    override func fail(_ error: RaftError) { completion(.failure(error)) }
}

/// A read of a remote client.
private final class ClientRead: TypedRead<AnyStateMachine>, @unchecked Sendable {
    // Unchecked as its superclass is: the completion is immutable and Sendable.
    private let completion: @Sendable (Result<AnyStateMachine, RaftError>) -> Void

    init(
        _ kind: ReadKind, trace: TraceContext?,
        completion: @escaping @Sendable (Result<AnyStateMachine, RaftError>) -> Void
    ) {
        self.completion = completion
        super.init(kind, trace: trace, mayAskLeader: false)
    }

    override func end(with machine: AnyStateMachine, _ proof: ReadProof) { completion(.success(machine)) }
    override func fail(_ error: RaftError) { completion(.failure(error)) }
}
