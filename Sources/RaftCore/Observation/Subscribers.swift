import RaftMembership

/// A reader of a stream of the node's state, or a wait for it.
enum Subscriber: Sendable {
    case status(AsyncStream<RaftStatus>.Continuation)
    case leadership(AsyncStream<RaftLeadership>.Continuation)
    /// A wait until the applied index is above `after`. The closure is called once.
    case applied(after: LogIndex, @Sendable (Result<LogIndex, RaftError>) -> Void)

    /// Ends the stream, or fails the wait with `error`.
    func finish(_ error: RaftError = .shuttingDown) {
        switch self {
        case .status(let continuation): continuation.finish()
        case .leadership(let continuation): continuation.finish()
        case .applied(_, let completion): completion(.failure(error))
        }
    }
}

/// The subscribers of a node, and the last state that they received.
struct Subscribers {
    private var list: [(id: UInt64, subscriber: Subscriber, isNew: Bool)] = []
    private var lastStatus: RaftStatus?
    private var lastLeadership: RaftLeadership?

    var isEmpty: Bool { list.isEmpty }

    /// Adds a subscriber. It gets the state with the next call of `publish`, even if that has not changed.
    mutating func add(_ subscriber: Subscriber, id: UInt64) { list.append((id, subscriber, true)) }

    mutating func remove(id: UInt64) {
        guard let position = list.firstIndex(where: { $0.id == id }) else { return }
        list.remove(at: position).subscriber.finish(RaftError(.cancelled, "the wait was cancelled"))
    }

    /// Ends all streams and waits, because the node stops.
    mutating func finish() {
        for entry in list { entry.subscriber.finish() }
        self = Subscribers()
    }

    /// Sends each subscriber the state if it has changed, and ends the waits that are over.
    /// - Parameter makeStatus: Called only if the status has a subscriber, because it is large.
    mutating func publish(_ engine: RaftEngine, _ leadership: RaftLeadership, makeStatus: () -> RaftStatus) {
        let hasReader = list.contains { if case .status = $0.subscriber { true } else { false } }
        let status = hasReader ? makeStatus() : nil
        let changed = (status: status != lastStatus, leadership: leadership != lastLeadership)
        (lastStatus, lastLeadership) = (status, leadership)
        list.removeAll { _, subscriber, isNew in
            switch subscriber {
            case .status(let continuation): if let status, isNew || changed.status { continuation.yield(status) }
            case .leadership(let continuation): if isNew || changed.leadership { continuation.yield(leadership) }
            case .applied(let index, let completion):
                guard let result = Self.endOfWait(after: index, engine, leadership.role) else { break }
                completion(result)
                return true
            }
            return false
        }
        for position in list.indices { list[position].isNew = false }
    }

    /// Returns the outcome of a wait for the applied index; nil if the wait continues.
    private static func endOfWait(
        after index: LogIndex, _ engine: RaftEngine, _ role: RaftRole
    ) -> Result<LogIndex, RaftError>? {
        if role == .fenced { return .failure(RaftError(.stopped, "this node stopped after an error")) }
        if role == .removed { return .failure(.removed) }
        if engine.appliedIndex > index { return .success(engine.appliedIndex) }
        guard engine.halt != nil else { return nil }
        return .failure(RaftError(.halted, "the state machine of this node has halted: ask another node"))
    }
}

extension RaftError {
    static let removed = RaftError(.removed, "this node was removed from the cluster: ask a member")
}
