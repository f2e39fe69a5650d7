import RaftMembership
package import RaftTracing

// Calls of servers, which hold encoded commands and client sessions (D§6.3, rule W4). Each completion runs on the
// driver's or the state machine's queue, and must not block. `trace` is the trace context of the caller.
extension Raft {
    /// Opens a client session. A command that is proposed in a session can be retried, and is applied only once.
    ///
    /// Sessions are part of the replicated state. A session lasts until it is closed, expires after
    /// `RaftOptions.sessionTimeout` without use, or is evicted by a new one. Only the leader opens sessions.
    package func openSession(
        trace: TraceContext? = nil, completion: @escaping @Sendable (Result<OpenedSession, RaftError>) -> Void
    ) {
        let request = SessionRequest.open(nonce: host.environment.random())
        host.mailbox.post(
            proposal: CallbackProposal<OpenedSession>(payload: [], session: request, trace: trace, isRemote: true) {
                completion($0.map(\.output))
            })
    }

    /// Closes a session and deletes its results. Closing a session twice is not an error.
    package func closeSession(
        _ session: SessionID, trace: TraceContext? = nil,
        completion: @escaping @Sendable (Result<Void, RaftError>) -> Void
    ) {
        host.mailbox.post(
            proposal: CallbackProposal<OpenedSession>(
                payload: [], session: .close(session), trace: trace, isRemote: true
            ) {
                completion($0.map { _ in })
            })
    }

    /// Proposes an encoded command, and calls back with its output and the index at which it was applied.
    /// - Parameters:
    ///   - traits: The result of `StateMachineRelease.traits(of:atMost:)`, if the caller has it.
    ///   - call: The position of the command in its client session, or its idempotency key; nil without either.
    ///   - isRemote: Whether a node that does not lead rejects the command, and does not forward it (rule W11).
    package func propose(
        encoded payload: [UInt8], traits: CommandTraits? = nil, as call: SessionRequest? = nil,
        trace: TraceContext? = nil, isRemote: Bool = false, by caller: Caller = .other,
        completion: @escaping CallbackProposal<Machine.Output>.Completion
    ) {
        do throws(RaftError) {
            try call?.check()
            let traits = if let traits { traits } else { try check(payload) }
            host.mailbox.post(
                proposal: CallbackProposal(
                    payload: payload, traits: traits, session: call, trace: trace,
                    isRemote: isRemote || call?.isInClientSession == true, completion: completion),
                by: caller)
        } catch {
            completion(.failure(error))
        }
    }
}

extension SessionRequest {
    fileprivate var isInClientSession: Bool { if case .call = self { true } else { false } }

    /// Throws if no client can have sent this position in a session.
    fileprivate func check() throws(RaftError) {
        guard case .call(let call) = self, !call.isPossible else { return }
        throw RaftError(
            .sessionExpired,
            "invalid serial number \(call.serial) for the lowest unanswered command \(call.lowestUnanswered)")
    }
}

// Calls of a daemon's remote clients. They are not generic, because the types that generic code uses are looked up at
// run time. That would take longer than the rest of the call.
extension NodeHost {
    /// Proposes an encoded command of a remote client. The outputs of the node's state machine must be bytes.
    package func proposeForClient(
        _ command: [UInt8], traits: CommandTraits, as call: SessionRequest?, trace: TraceContext?,
        completion: @escaping CallbackProposal<[UInt8]>.Completion
    ) {
        do throws(RaftError) {
            try call?.check()
            mailbox.post(
                proposal: ClientProposal(command, traits: traits, as: call, trace: trace, completion: completion))
        } catch {
            completion(.failure(error))
        }
    }
}

extension Raft where Machine == AnyStateMachine {
    /// Passes a copy of the state machine to `completion`. Where only the leader may answer, other nodes name it.
    package func readForClient(
        _ guarantee: ReadGuarantee, trace: TraceContext?, client: ReaderPool.Client = nil,
        completion: @escaping @Sendable (Result<AnyStateMachine, RaftError>) -> Void
    ) {
        let read = ClientRead(guarantee.kind, trace: trace, completion: completion)
        read.client = client
        host.mailbox.post(read: read)
    }
}

/// A proposal of a remote client. A generic class would allocate a second closure to store its completion.
private final class ClientProposal: TypedProposal<[UInt8]>, @unchecked Sendable {
    // Unchecked as its superclass is: the completion is immutable and Sendable.
    private let completion: CallbackProposal<[UInt8]>.Completion

    init(
        _ command: [UInt8], traits: CommandTraits, as call: SessionRequest?, trace: TraceContext?,
        completion: @escaping CallbackProposal<[UInt8]>.Completion
    ) {
        self.completion = completion
        super.init(payload: command, traits: traits, session: call, trace: trace, isRemote: true)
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

extension Raft {
    package var wakeUps: WakeUps { driver.applyQueue.wakeUps }
}
