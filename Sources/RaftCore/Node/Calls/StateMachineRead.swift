package import RaftTracing

/// A read of the state machine's state. It completes exactly once (rule R3).
package class StateMachineRead: @unchecked Sendable {
    // Unchecked, because the class is open to a typed subclass, which holds nothing but an immutable completion.
    // The variables are set only by the queue that has the read.
    package let kind: ReadKind
    /// The trace that the read belongs to; nil if it is not traced.
    package let trace: TraceContext?
    /// Whether this node may ask the leader if it does not lead itself. Otherwise the read fails and names the leader.
    let mayAskLeader: Bool
    /// The connection that the read comes from, for round-robin scheduling on the reader pool.
    @exclusivity(unchecked) final var client: ReaderPool.Client = nil
    /// Whether a state machine that has halted for now may answer (rule C13).
    @exclusivity(unchecked) final var acceptsHalt = false
    /// Whether a task has made it. Such a read only copies the state, and the task does the rest.
    @exclusivity(unchecked) final var isOfTask = false
    /// The tasks among which its copy counts; nil if commands do not wait for it. The applier sets it (rule P14).
    @exclusivity(unchecked) final var borrowers: Borrowers?

    package init(_ kind: ReadKind, trace: TraceContext? = nil, mayAskLeader: Bool = false) {
        self.kind = kind
        self.trace = trace
        self.mayAskLeader = mayAskLeader
    }
    package func fail(_ error: RaftError) { preconditionFailure("implemented by subclasses") }

    /// Completes the read with the state machine of its node, or with a copy of it.
    @inline(__always)
    final func end<Machine: StateMachine>(withOwn machine: Machine, _ proof: ReadProof) {
        // Safe: `Raft` makes only reads of its own state machine. A checked cast would look up the type at run time.
        unsafeDowncast(self, to: TypedRead<Machine>.self).end(with: machine, proof)
    }
}

/// A read of a state machine of a known type.
package class TypedRead<Machine: StateMachine>: StateMachineRead, @unchecked Sendable {
    // Unchecked as its superclass is: it holds nothing of its own.

    /// Completes the read with a copy of the state machine, and the proof that its state is recent enough.
    func end(with machine: Machine, _ proof: ReadProof) { preconditionFailure("implemented by subclasses") }
}

/// A read that calls a closure.
package final class CallbackRead<Machine: StateMachine>: TypedRead<Machine>, @unchecked Sendable {
    // Unchecked as its superclass is: the completion is immutable and Sendable.
    private let completion: @Sendable (Result<Machine, RaftError>, ReadProof?, Borrowers?) -> Void

    /// Creates a read whose completion also gets the proof, and the borrowers among which a copy counts.
    init(
        kind: ReadKind, trace: TraceContext?, mayAskLeader: Bool,
        completion: @escaping @Sendable (Result<Machine, RaftError>, ReadProof?, Borrowers?) -> Void
    ) {
        self.completion = completion
        super.init(kind, trace: trace, mayAskLeader: mayAskLeader)
    }

    /// Creates a read whose completion also gets the proof that the state is recent enough.
    package convenience init(
        _ kind: ReadKind, trace: TraceContext? = nil, mayAskLeader: Bool = false,
        proven completion: @escaping @Sendable (Result<Machine, RaftError>, ReadProof?) -> Void
    ) {
        self.init(kind: kind, trace: trace, mayAskLeader: mayAskLeader) { result, proof, _ in completion(result, proof)
        }
    }

    package convenience init(
        _ kind: ReadKind = .linearizable, trace: TraceContext? = nil, mayAskLeader: Bool = false,
        completion: @escaping @Sendable (Result<Machine, RaftError>) -> Void
    ) {
        self.init(kind: kind, trace: trace, mayAskLeader: mayAskLeader) { result, _, _ in completion(result) }
    }

    override func end(with machine: Machine, _ proof: ReadProof) { completion(.success(machine), proof, borrowers) }
    package override func fail(_ error: RaftError) { completion(.failure(error), nil, nil) }
}
