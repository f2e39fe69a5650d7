import RaftCore
import RaftMembership

/// A stream of a client, which goes from node to node with its cursor. Use it only on the client's event loop.
///
/// It asks for one part at a time, and only while it holds no answer. So a slow reader stops its own stream, and the
/// connection stays free for other calls.
final class ClientStream {
    /// A callback for the next answer, or nil at the end.
    typealias Reader = (Result<[UInt8]?, RaftError>) -> Void

    private enum Phase {
        /// No node has the stream.
        case detached
        case opening
        /// A node has the stream under `number`. `call` is the request for the next part.
        case open(StreamLink, number: UInt64, call: UInt64?)
        case ended(RaftError?)
    }

    /// The number of nodes in a row that may open the stream and lose it before they have served it.
    private static let maximumLosses = 10

    let id: UInt64
    private let router: ClientRouter
    private var phase = Phase.detached
    /// The query that continues after the last part that has arrived.
    private var cursor: [UInt8]
    /// The query of the reader. Any other cursor is valid only in the cluster that has made it.
    private let query: [UInt8]
    /// The identity of the cluster that has served the stream last.
    private var cluster: ClusterID?
    private var guarantee: ReadGuarantee
    /// The answer that the reader has not taken yet.
    private var answer: [UInt8]?
    private var reader: Reader?
    private var wantsProgress = false
    private var losses = 0
    /// The confirmations of the link when the stream came to it.
    private var confirmations = 0

    init(_ id: UInt64, query: [UInt8], _ guarantee: ReadGuarantee, router: ClientRouter) {
        self.id = id
        self.router = router
        self.guarantee = guarantee
        self.query = query
        cursor = query
    }

    func next(_ reader: @escaping Reader) {
        guard self.reader == nil else { return reader(.failure(.secondStreamReader)) }
        self.reader = reader
        advance()
    }

    func requestProgress() {
        guard case .open(let link, let number, _) = phase else { return wantsProgress = true }
        wantsProgress = false
        link.connection.send(ClientRequest(.streamProgress(number)))
    }

    func close(_ error: RaftError) {
        answer = nil
        leave(for: .ended(error))
    }

    /// Opens the stream again, because its node does not serve it any more.
    func lost(_ error: RaftError) {
        guard case .open(let link, _, _) = phase else { return }
        losses = link.confirmations > confirmations ? 1 : losses + 1
        guard losses >= Self.maximumLosses else { return leave(for: .detached) }
        let message = "the stream was lost \(losses) times in a row: \(error.message)"
        leave(for: .ended(RaftError(error.code, message, outcome: .rejected)))
    }

    /// Serves the reader, and asks for the next part if it has capacity for it.
    private func advance() {
        if answer != nil, let reader = reader.take() { reader(.success(answer.take())) }
        guard answer == nil else { return }
        switch phase {
        case .detached: open()
        case .open(let link, let number, call: nil):
            // A call that fails at once has changed the phase when it returns.
            let call = link.connection.call(ClientRequest(.nextStreamPart(number))) { [self] in
                received($0, on: link, number: number)
            }
            if let call { phase = .open(link, number: number, call: call) }
        case .opening, .open: break
        case .ended(let error): reader.take()?(error.map { .failure($0) } ?? .success(nil))
        }
    }

    /// - Parameter needsIdentity: Whether to reconnect if the node's hello is older than its cluster.
    private func open(needsIdentity: Bool = true) {
        phase = .opening
        var origin: (connection: ClientConnection, route: ClientRoute)?
        let request = ClientRequest(.openStream(cursor, ReadConsistency(guarantee)), trace: router.options.trace)
        router.start(id, request, answeredBy: { origin = ($0, $1) }) { [self] result in
            guard case .opening = phase else { return }
            if case .failure(let error) = result { return leave(for: .ended(error)) }
            guard let part = try? result.get().streamPart, let origin else { return leave(for: .ended(.notAPart)) }
            let identity = origin.connection.server.cluster
            if identity == nil, needsIdentity {
                origin.connection.send(ClientRequest(.closeStream(part.stream)))
                origin.connection.retire()
                return open(needsIdentity: false)
            }
            if let cluster, let identity, identity != cluster, cursor != query {
                origin.connection.send(ClientRequest(.closeStream(part.stream)))
                return leave(for: .ended(.replaced))
            }
            cluster = identity ?? cluster
            let link = router.streams.link(on: origin.connection, origin.route, router: router)
            link.add(self)
            confirmations = link.confirmations
            phase = .open(link, number: part.stream, call: nil)
            // The next node must not be behind this one.
            guarantee = .linearizable
            if wantsProgress { requestProgress() }
            accept(part)
        }
    }

    private func received(_ result: Result<ClientResponse, RaftError>, on link: StreamLink, number: UInt64) {
        phase = .open(link, number: number, call: nil)
        switch result {
        case .success(let response):
            guard let part = response.streamPart, part.stream == number else { return leave(for: .ended(.notAPart)) }
            losses = 0
            if part.answer != nil { link.answered() }
            accept(part)
        case .failure(let error) where error.code == .refused || error.code == .tooLarge: leave(for: .ended(error))
        case .failure(let error)
        where error.code == .connectionLost && error.outcome == .unknown && link.connection.server.mayCrashAtQueries:
            leave(for: .ended(.lostQuery(error)))
        case .failure(let error):
            // Whether a node whose connection was lost is still there shows at the next attempt.
            if error.code != .connectionLost, error.code != .overloaded { link.avoid() }
            lost(error)
        }
    }

    private func accept(_ part: RemoteStreamPart) {
        answer = part.answer
        guard let next = part.next else { return leave(for: .ended(nil)) }
        cursor = next
        advance()
    }

    /// Gives up the stream's place on its node.
    private func leave(for next: Phase) {
        let former = phase
        phase = next
        switch former {
        case .opening: router.cancel(id)
        case .open(let link, let number, let call):
            link.connection.send(ClientRequest(.closeStream(number)))
            link.remove(self)
            if let call { link.connection.forget(call) }
        case .detached, .ended: break
        }
        advance()
    }
}

extension RaftError {
    fileprivate static let replaced = RaftError(
        .clusterReplaced, "the cluster was restored or formed again, so the stream cannot resume: read the state again")
    fileprivate static let notAPart = RaftError(.protocolBroken, "the node answered a stream with something else")
}
