import RaftCore
import RaftMembership
import RaftTracing

/// The proposals and reads of remote clients, on a node with any state machine.
struct EncodedCalls: Sendable {
    typealias ReadCompletion = @Sendable (Result<AnyStateMachine, RaftError>) -> Void

    /// Proposes an encoded command, and calls back with its encoded output.
    let propose:
        @Sendable (
            [UInt8], CommandTraits, SessionRequest?, TraceContext?, @escaping CallbackProposal<[UInt8]>.Completion
        )
            ->
            Void
    /// Calls back with a copy of the state machine. Where only the leader may answer, the other nodes of a daemon
    /// name it. An embedded node asks it, as for the reads of its own program.
    let read: @Sendable (ReadGuarantee, TraceContext?, ReaderPool.Client, @escaping ReadCompletion) -> Void

    init<Machine>(_ raft: Raft<Machine>) {
        // The calls of a daemon's clients run no generic code, which would take longer than the rest of a call.
        if let raft = raft as? Raft<AnyStateMachine> {
            self.init(erased: raft)
        } else {
            self.init(typed: raft)
        }
    }

    private init(erased raft: Raft<AnyStateMachine>) {
        propose = { raft.host.proposeForClient($0, traits: $1, as: $2, trace: $3, completion: $4) }
        read = { raft.readForClient($0, trace: $1, client: $2, completion: $3) }
    }

    private init<Machine>(typed raft: Raft<Machine>) {
        propose = { command, traits, call, trace, completion in
            raft.propose(encoded: command, traits: traits, as: call, trace: trace, isRemote: true) { result in
                completion(result.flatMap { Self.encode($0.output, at: $0.index, of: Machine.self) })
            }
        }
        read = { guarantee, trace, client, completion in
            raft.read(guarantee, trace: trace, client: client) { completion($0.map { AnyStateMachine($0) }) }
        }
    }

    private static func encode<Machine: StateMachine>(
        _ output: Machine.Output, at index: LogIndex, of _: Machine.Type
    ) -> Result<(output: [UInt8], index: LogIndex), RaftError> {
        var bytes: [UInt8] = []
        do {
            try Machine.encodeOutput(output, into: &bytes)
            return .success((bytes, index))
        } catch {
            let message = "the command was applied, but its output cannot be encoded: \(error)"
            return .failure(RaftError(.outputLost, message))
        }
    }
}
