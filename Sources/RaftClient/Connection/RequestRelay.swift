package import NIOCore
package import RaftCore
package import RaftMembership

/// The connections over which a member passes requests of its clients on to the leader (rule W11). Use it only on its
/// event loop.
///
/// A request is sent once and unchanged. Only the client retries it, because only the client knows its other attempts.
package final class RequestRelay {
    /// A function that opens an active channel to a member, and calls back on the event loop.
    package typealias Dial = (NodeID, @escaping (Result<any Channel, TransportError>) -> Void) -> Void
    /// A function that calls back on the event loop with the leader that this node knows.
    package typealias FindLeader = (@escaping (NodeID?) -> Void) -> Void

    /// The requests that share a connection.
    private enum Lane: Hashable {
        case common
        /// Queries may be slow, and no command must wait behind them.
        case queries
        /// The chunks of a backup and the entries for an archive are large, and must not delay other answers.
        case backups
        /// Requests for gateways may wait for a lock, and their replies may be large.
        case gateways
        /// The calls of operators may last long, and must not compete with gateways for the leader's capacity.
        case calls
    }

    private struct Key: Hashable {
        var node: NodeID
        var lane: Lane
    }

    private final class Call {
        let request: ClientRequest
        let completion: ClientConnection.Completion
        /// The number of the call on its connection; nil while it waits.
        private var id: UInt64?
        private var isCancelled = false

        init(_ request: ClientRequest, completion: @escaping ClientConnection.Completion) {
            self.request = request
            self.completion = completion
        }

        func send(on link: Link) {
            guard !isCancelled else { return completion(.failure(.cancelledBeforeSending)) }
            id = link.connection?.call(request, completion: completion)
        }

        func cancel(on link: Link) {
            guard !isCancelled else { return }
            isCancelled = true
            if let id { link.connection?.cancel(id) }
        }
    }

    private final class Link {
        /// Nil until the hellos are exchanged.
        var connection: ClientConnection?
        /// The requests that wait for a sign of life. The server for clients limits their size.
        var waiting: [Call] = []
        /// The number of checks since the last answer at which the other node did not lead.
        var silentChecks = 0
        var lastAnswer = NIODeadline.distantPast

        var isBusy: Bool { connection.map { $0.inFlight > 0 } ?? true }
    }

    /// The time after an answer in which a node counts as alive.
    private static let freshness = TimeAmount.milliseconds(100)

    private let eventLoop: any EventLoop
    private let checkInterval: TimeAmount
    private let dial: Dial
    private let findLeader: FindLeader
    private var options = ClientConnectionOptions()
    /// All connections, also those that end after their last call.
    private var links: [(key: Key, link: Link)] = []
    private var isCheckPlanned = false

    /// - Parameter electionTimeout: The longest election timeout. A former leader has a few of them for its answers.
    package init(
        eventLoop: any EventLoop, electionTimeout: Duration, dial: @escaping Dial, findLeader: @escaping FindLeader
    ) {
        self.eventLoop = eventLoop
        checkInterval = TimeAmount(electionTimeout)
        self.dial = dial
        self.findLeader = findLeader
        options.connectTimeout = .seconds(5)
        // The limit for an answer is that of the client.
        options.maximumFrameBytes = MessageCodec.maximumMessageBytes
    }

    /// Sends a request to the leader, or a request for a chunk to the former leader that has offered the backup.
    /// - Parameter completion: Gets the leader's answer. Without one it gets an error, whose outcome is *rejected* only
    ///   if the leader has certainly not executed the request.
    /// - Returns: A function that cancels the request, here or on the leader. `completion` still gets the outcome.
    @discardableResult
    package func send(
        _ request: ClientRequest, to leader: LeaderHint, completion: @escaping (ClientResponse.Kind) -> Void
    ) -> () -> Void {
        let key = Key(node: leader.id, lane: lane(for: request))
        let known = links.last { $0.key == key && $0.link.connection?.isOpen != false }?.link
        let link = known ?? Link()
        let call = Call(request) { [self] result in
            if case .success = result {
                link.silentChecks = 0
                link.lastAnswer = eventLoop.now
            }
            completion(answer(to: request, result, of: leader))
        }
        if link.connection != nil, link.waiting.isEmpty, eventLoop.now < link.lastAnswer + Self.freshness {
            call.send(on: link)
        } else {
            // A client may come here because the leader hangs. Its request must then be rejected, and not be sent to
            // end as unknown. So the leader first has to answer another one.
            link.waiting.append(call)
            if link.waiting.count == 1 {
                link.connection?.call(.call(GetMembers())) { [self] _ in sendWaiting(on: link) }
            }
        }
        if known == nil { connect(link, key) }
        planCheck()
        return { call.cancel(on: link) }
    }

    /// Closes all connections, and fails their calls.
    package func close() {
        for (_, link) in links { end(link, "this node is shutting down") }
    }

    private func lane(for request: ClientRequest) -> Lane {
        switch request.kind {
        case .query: .queries
        case .backupChunk, .entries: .backups
        case .gateway: .gateways
        case .call(let call) where call.policy.role == .operate: .calls
        default: .common
        }
    }

    // MARK: Answers

    private func answer(
        to request: ClientRequest, _ result: Result<ClientResponse, RaftError>, of leader: LeaderHint
    ) -> ClientResponse.Kind {
        var error: RaftError
        switch result {
        case .success(let response): return response.kind
        case .failure(let failure): error = failure
        }
        let isChunk = if case .backupChunk = request.kind { true } else { false }
        switch error.code {
        case .connectionLost where error.outcome == .unknown:
            error.message =
                "the request was relayed to node \(leader.id), which has not answered"
                + (request.isChange ? ": it may or may not be executed" : "")
        case .connectionLost, .unreachable:
            let message =
                "the request cannot be relayed to node \(leader.id) (\(error.message)): retry, or ask another node"
            // No other leader has the rest of a backup.
            error = RaftError(isChunk ? .connectionLost : .notLeader, message, outcome: .rejected, leader: leader)
        case .stopped, .removed, .failed, .notFormed:
            // These messages speak of "this node".
            error.message = "node \(leader.id) answers: \(error.message)"
        default: break
        }
        return .error(error)
    }

    // MARK: Connections

    private func contains(_ link: Link) -> Bool { links.contains { $0.link === link } }

    private func connect(_ link: Link, _ key: Key) {
        links.append((key, link))
        dial(key.node) { [self] result in
            switch result {
            case .success(let channel):
                guard contains(link) else { return channel.close(promise: nil) }
                ClientConnection.performHandshake("node \(key.node)", on: channel, options: options) { [self] result in
                    switch result {
                    case .success(let connection): opened(link, connection)
                    case .failure(let error): end(link, error.message)
                    }
                }
            case .failure(let error): end(link, error.message)
            }
        }
    }

    private func opened(_ link: Link, _ connection: ClientConnection) {
        guard contains(link) else { return connection.close() }
        link.connection = connection
        connection.onEnd = { [self] error in end(link, error.message) }
        sendWaiting(on: link)
    }

    private func sendWaiting(on link: Link) {
        let waiting = link.waiting
        link.waiting = []
        for call in waiting { call.send(on: link) }
    }

    private func rejectWaiting(on link: Link, _ reason: String) {
        let waiting = link.waiting
        link.waiting = []
        for call in waiting { call.completion(.failure(RaftError(.unreachable, reason))) }
    }

    /// Closes a connection, and fails its calls. Idempotent.
    /// - Parameter reason: The reason for the calls that were not sent.
    private func end(_ link: Link, _ reason: String) {
        links.removeAll { $0.link === link }
        rejectWaiting(on: link, reason)
        link.connection?.close()
    }

    // MARK: Leaders that hang

    private func planCheck() {
        guard !isCheckPlanned, links.contains(where: { $0.link.isBusy }) else { return }
        isCheckPlanned = true
        eventLoop.assumeIsolated().scheduleTask(in: checkInterval) { [self] in
            guard !links.isEmpty else {
                isCheckPlanned = false
                return
            }
            findLeader { [self] leader in check(leader) }
        }
    }

    /// Closes the connections to nodes that neither lead nor answer. A leader completes each call by itself (rule W1).
    private func check(_ leader: NodeID?) {
        for (key, link) in links {
            link.silentChecks = key.node == leader ? 0 : link.silentChecks + 1
            let reason = "it does not answer, and no longer leads"
            // A former leader can finish a backup, which takes long.
            let isBackup = key.lane == .backups && link.connection != nil
            if link.silentChecks > 0, !isBackup { rejectWaiting(on: link, reason) }
            if link.silentChecks >= (isBackup ? 100 : 6) { end(link, reason) }
        }
        isCheckPlanned = false
        planCheck()
    }
}
