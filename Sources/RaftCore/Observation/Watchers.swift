import RaftMembership

/// A reader of one of the event streams.
enum Watcher: Sendable {
    case leadership(AsyncStream<RaftLeadership>.Continuation)
    /// A wait until the applied index is above `after`. The closure is called once.
    case applied(after: LogIndex, @Sendable (Result<LogIndex, RaftError>) -> Void)

    func finish() {
        switch self {
        case .leadership(let continuation): continuation.finish()
        case .applied(_, let completion): completion(.failure(Driver.ended))
        }
    }
}

/// The readers of the event streams, and the last state that they received. The state of a stream is kept only while it
/// has readers.
struct Watchers {
    private var leadership: [(id: UInt64, continuation: AsyncStream<RaftLeadership>.Continuation)] = []
    private var toldLeadership: RaftLeadership?
    private var applied: [(id: UInt64, after: LogIndex, completion: @Sendable (Result<LogIndex, RaftError>) -> Void)] =
        []

    var isEmpty: Bool {
        leadership.isEmpty && applied.isEmpty
    }

    /// Adds a reader, and sends it the current state.
    mutating func add(_ watcher: Watcher, as id: UInt64, state: RaftLeadership) {
        switch watcher {
        case .leadership(let continuation):
            continuation.yield(state)
            // If there are other readers, keep the last state that they received.
            if leadership.isEmpty { toldLeadership = state }
            leadership.append((id, continuation))
        case .applied(let index, let completion):
            applied.append((id, index, completion))
        }
    }

    mutating func remove(_ id: UInt64) {
        leadership.removeAll { $0.id == id }
        endWaits { number, _ in number == id ? .failure(RaftError(.cancelled, "the wait was cancelled")) : nil }
    }

    /// Sends changes that the engine did not report as events. Call this after the effects of a turn (rule W5).
    mutating func align(with engine: RaftEngine, _ state: RaftLeadership) {
        if !leadership.isEmpty, state != toldLeadership {
            toldLeadership = state
            for reader in leadership { reader.continuation.yield(state) }
        }
        if !applied.isEmpty { tellApplied(engine.appliedIndex, isHalted: engine.halt != nil, state.role) }
    }

    private mutating func tellApplied(_ index: LogIndex, isHalted: Bool, _ role: RaftRole) {
        switch role {
        case .fenced: endWaits { _, _ in .failure(RaftError(.stopped, "this node has stopped itself")) }
        case .removed:
            endWaits { _, _ in .failure(RaftError(.removed, "this node was removed from the cluster: ask a member")) }
        default:
            let halted: Result<LogIndex, RaftError>? =
                isHalted
                ? .failure(RaftError(.halted, "the machine of this node has halted: ask another node")) : nil
            endWaits { _, after in index > after ? .success(index) : halted }
        }
    }

    /// Ends waits for the applied index.
    /// - Parameter result: returns the outcome of a wait, or nil if the wait continues. Its arguments are the wait's
    ///   number and the index that must be passed.
    private mutating func endWaits(_ result: (UInt64, LogIndex) -> Result<LogIndex, RaftError>?) {
        let waiting = applied
        applied = []
        for wait in waiting {
            if let result = result(wait.id, wait.after) { wait.completion(result) } else { applied.append(wait) }
        }
    }

    /// Ends all streams and waits, because the node stops.
    mutating func finish() {
        for reader in leadership { reader.continuation.finish() }
        for wait in applied { wait.completion(.failure(Driver.ended)) }
        self = Watchers()
    }
}
