import RaftClient

/// The state of a client connection on the node, and its transitions.
///
/// The state only advances, in the order of the cases. A connection can go to `leaving` or `closed` from any earlier
/// state.
enum ConnectionState {
    /// The steps by which a connection closes after its certificates were replaced. They can begin in the handshake.
    enum Retirement {
        case notBegun
        /// The connection closes as soon as no answer is pending.
        case waitingForIdle
        /// Further requests are not read either, so that all answers are sent soon.
        case notReading
    }

    case awaitingHello(Retirement)
    /// The client's hello has arrived. The node's hello waits for the node's status.
    case awaitingStatus(Retirement)
    case open(Retirement)
    /// The last frame is being sent. Further input is ignored.
    case leaving
    case closed

    /// Whether the client can send requests and get answers.
    var isOpen: Bool { if case .open = self { true } else { false } }

    /// Whether the connection is leaving or closed.
    var isClosing: Bool {
        switch self {
        case .awaitingHello, .awaitingStatus, .open: false
        case .leaving, .closed: true
        }
    }

    var retirement: Retirement {
        switch self {
        case .awaitingHello(let retirement), .awaitingStatus(let retirement), .open(let retirement): retirement
        case .leaving, .closed: .notBegun
        }
    }

    /// Returns the state that follows the client's hello.
    /// - Throws: `Goodbye` if the client has sent one before.
    func afterHello() throws(Goodbye) -> ConnectionState {
        guard case .awaitingHello(let retirement) = self else { throw Goodbye(.format, "unexpected second handshake") }
        return .awaitingStatus(retirement)
    }

    /// Returns the state that follows the node's hello; nil if the connection has begun to close meanwhile.
    func afterStatus() -> ConnectionState? {
        guard case .awaitingStatus(let retirement) = self else { return nil }
        return .open(retirement)
    }

    /// Sets the step of the retirement, unless the connection is closing already.
    mutating func retire(_ step: Retirement) {
        switch self {
        case .awaitingHello: self = .awaitingHello(step)
        case .awaitingStatus: self = .awaitingStatus(step)
        case .open: self = .open(step)
        case .leaving, .closed: break
        }
    }
}
