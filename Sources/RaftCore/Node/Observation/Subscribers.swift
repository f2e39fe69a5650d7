import RaftMembership

/// A reader of a stream of the node's state.
enum Subscriber: Sendable {
    case status(AsyncStream<RaftStatus>.Continuation)
    case leadership(AsyncStream<RaftLeadership>.Continuation)
    case halt(AsyncStream<RaftStatus.Halt>.Continuation)

    /// Closes the stream.
    func finish() {
        switch self {
        case .status(let continuation): continuation.finish()
        case .leadership(let continuation): continuation.finish()
        case .halt(let continuation): continuation.finish()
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
        list.remove(at: position).subscriber.finish()
    }

    /// Closes all streams, because the node stops.
    mutating func finish() {
        for entry in list { entry.subscriber.finish() }
        self = Subscribers()
    }

    /// Sends each subscriber the state if it has changed.
    /// - Parameter makeStatus: Called only if the status has a subscriber, because it is large.
    mutating func publish(_ engine: RaftEngine, _ leadership: RaftLeadership, makeStatus: () -> RaftStatus) {
        let hasReader = list.contains { if case .status = $0.subscriber { true } else { false } }
        let status = hasReader ? makeStatus() : nil
        let changed = (status: status != lastStatus, leadership: leadership != lastLeadership)
        lastStatus = status
        lastLeadership = leadership
        for (_, subscriber, isNew) in list {
            switch subscriber {
            case .status(let continuation): if let status, isNew || changed.status { continuation.yield(status) }
            case .leadership(let continuation): if isNew || changed.leadership { continuation.yield(leadership) }
            case .halt(let continuation):
                // Only a node that runs gets a snapshot for its corrupt state (rule C18).
                if let halt = engine.halt, !halt.cause.awaitsSnapshot, halt.cause != .skip { continuation.yield(halt) }
            }
        }
        for position in list.indices { list[position].isNew = false }
    }
}

extension RaftError {
    static let removed = RaftError(.removed, "this node was removed from the cluster: ask a member")
}
