import NIOCore
import RaftCore
import RaftMembership

/// A call on a client, from its first attempt to its result. Use it only on its event loop.
///
/// The attempts come in rounds, with backoff between them. A round tries the addresses of the leader that a node has
/// named, then the other endpoints, and at last asks the nodes that have named a leader to relay the request (rule
/// W11).
final class ClientOperation {
    private enum Phase {
        /// Waiting for a connection, or for the end of a pause.
        case waiting
        /// The request was handed to a connection.
        case sent(ClientConnection, ClientRoute, call: UInt64?)
        case done
    }

    /// The attempts since the last pause.
    private struct Round {
        var tried: [ClientRoute] = []
        /// The number of routes whose connections are being opened.
        var connecting = 0
        /// The addresses of the leader that was named last, and the hello of the node that has named it.
        var hint: (addresses: [RaftAddress], namedBy: ServerHello)?
        /// The routes through the nodes that have named a leader.
        var relays: [ClientRoute] = []
        /// The number of routes that have led to another cluster.
        var foreign = 0
    }

    /// The longest wait for a connection before the next route is tried beside it.
    private static let headStart = Duration.milliseconds(300)
    /// The greatest number of a leader's addresses that are tried.
    private static let maximumHinted = 4

    private let request: ClientRequest
    private let router: ClientRouter
    private let timeout: Duration
    private let completion: ClientConnection.Completion
    /// A callback for the connection on which the call has succeeded, or on which the state machine or the session has
    /// refused a command of a session. It comes before the completion.
    var answeredBy: ((ClientConnection, ClientRoute) -> Void)?
    private var phase = Phase.waiting
    private var deadlineTimer: SharedTimers.Timer?
    private var attemptTimer: SharedTimers.Timer?
    /// The time after which an idempotent request is retried. It doubles, because the answer may need longer.
    private var attemptTimeout: Duration
    private var round = Round()
    private var backoff: Duration
    /// A number that changes when a request is sent and when a round ends. Events from before that are ignored.
    private var generation = 0
    /// The error of the last attempt.
    private var lastError: RaftError?
    /// The last error from a node that answered. It explains a failure better than nodes that cannot be reached.
    private var noLeader: RaftError?
    /// The last error on a relayed route. It says more than the hints of the next round.
    private var relayError: RaftError?
    /// The last error for an endpoint of another cluster.
    private var wrongCluster: RaftError?
    /// Whether an earlier attempt without an answer may have been applied.
    private var isUnknown = false
    /// The number of nodes that received the request and lost the connection before they answered.
    private var lostAnswers = 0

    init(
        _ request: ClientRequest, router: ClientRouter, timeout: Duration,
        completion: @escaping ClientConnection.Completion
    ) {
        self.request = request
        self.router = router
        self.timeout = timeout
        self.completion = completion
        backoff = router.options.initialBackoff
        attemptTimeout = router.options.attemptTimeout
    }

    func start() {
        deadlineTimer = router.timers.schedule(in: timeout) { [weak self] in self?.deadlineReached() }
        attempt(at: router.target(for: request))
    }

    // MARK: Attempts

    /// Connects, and sends the request on the first connection of this round that is open.
    private func attempt(at route: ClientRoute) {
        round.tried.append(route)
        round.connecting += 1
        phase = .waiting
        let generation = generation
        router.connection(to: route) { [weak self] result in
            guard let self, self.generation == generation, case .waiting = phase else { return }
            round.connecting -= 1
            switch result {
            case .success(let connection): connected(connection, route)
            case .failure(let error):
                // A peer with another protocol will not change, so with a single endpoint another attempt is useless.
                // So is one with certificates that cannot be used.
                let isFinal =
                    error.code == .configuration || error.code == .protocolBroken && router.endpoints.given.count == 1
                if isFinal, router.endpoints.contains(route.address) { return finish(.failure(error)) }
                retry(after: error, at: route)
            }
        }
        if self.generation == generation, round.tried.last == route { skipEndpointIfSlow(route) }
    }

    /// Tries the next route too if `route` has no connection soon. A node that hangs, or an address that drops packets,
    /// must not use up the time of the call.
    private func skipEndpointIfSlow(_ route: ClientRoute, after delay: Duration? = nil) {
        let delay = delay ?? max(.milliseconds(100), min(Self.headStart, timeout / 8))
        let generation = generation
        attemptTimer?.cancel()
        attemptTimer = router.timers.schedule(in: delay) { [weak self] in
            guard let self, self.generation == generation, case .waiting = phase else { return }
            // The addresses of a host name may become known later. Without backoff, the timers of many calls could keep
            // a busy event loop from the very socket that they wait for.
            guard let next = nextRoute else { return skipEndpointIfSlow(route, after: delay * 2) }
            router.avoid(route)
            attempt(at: next)
        }
    }

    /// The best route that this round has not tried.
    private var nextRoute: ClientRoute? {
        // Only one node has the snapshot.
        if case .backupChunk = request.kind { return nil }
        let direct = ((round.hint?.addresses ?? []) + router.endpoints.inOrder).map { ClientRoute(address: $0) }
        return (direct + round.relays).first { !round.tried.contains($0) }
    }

    private func connected(_ connection: ClientConnection, _ route: ClientRoute) {
        let server = connection.server
        // An address of the leader may have another meaning on this host, such as a path or `localhost`.
        if let member = round.hint?.namedBy, !router.endpoints.contains(route.address), !server.mayBePeer(of: member) {
            let message = "the leader's address \(route.address) reaches another cluster from this host"
            return retry(after: RaftError(.unreachable, message), at: route)
        }
        if let error = router.checkCluster(of: server, at: route.address) {
            wrongCluster = error
            round.foreign += 1
            guard round.foreign < round.tried.count || nextRoute != nil else {
                router.avoid(route)
                return finish(.failure(error))
            }
            return retry(after: error, at: route)
        }
        if let expected = router.options.machine, server.machine != expected {
            // Its codec could take a command of the other state machine for one of its own.
            let message = "this cluster runs '\(server.machine)', not '\(expected)'"
            return finish(.failure(RaftError(.wrongMachine, message)))
        }
        send(on: connection, route)
    }

    private func send(on connection: ClientConnection, _ route: ClientRoute) {
        generation += 1
        round.connecting = 0
        attemptTimer?.cancel()
        let generation = generation
        // A call that fails at once completes before `call` returns.
        phase = .sent(connection, route, call: nil)
        let call = connection.call(request) { [weak self] result in
            guard let self, self.generation == generation, case .sent = phase else { return }
            self.generation += 1
            attemptTimer?.cancel()
            switch result {
            case .success(let response):
                connection.lastSuccess = .now()
                confirm(route)
                answeredBy?(connection, route)
                finish(.success(response))
            case .failure(let error): failed(error, at: route, connection)
            }
        }
        guard self.generation == generation, case .sent = phase, let call else { return }
        phase = .sent(connection, route, call: call)
        guard request.isRepeatable, attemptTimeout < timeout else { return }
        // A node is also silent while it crashes, or before it reaches the step at which it does.
        if connection.server.mayCrashAtQueries, request.isQuery { return }
        attemptTimer = router.timers.schedule(in: attemptTimeout) { [weak self] in
            guard let self, self.generation == generation, case .sent = phase else { return }
            self.generation += 1
            connection.forget(call)
            isUnknown = request.isChange
            attemptTimeout *= 2
            let message = "\(route.address) did not answer in time"
            retry(after: RaftError(.timedOut, message, outcome: .unknown), at: route)
        }
    }

    /// Keeps the route for the next calls, if the answer shows that it leads to the leader.
    private func confirm(_ route: ClientRoute) {
        switch request.kind {
        // Other nodes answer these too.
        case .backupChunk: break
        case .call(let call): if call.policy.target == .leader { router.confirmed(route) }
        default: if request.wantsLeader { router.confirmed(route) }
        }
    }

    private func failed(_ error: RaftError, at route: ClientRoute, _ connection: ClientConnection) {
        let server = connection.server
        var error = error
        if error.outcome == .unknown, request.isChange { isUnknown = true }
        if error.code == .unknown, !request.isChange {
            // The node speaks of an entry that it has appended for the request, such as that of a comparison.
            error.message = "the leader has lost its leadership, or cannot write its log: retry"
        }
        if error.code != .connectionLost {
            noLeader = [.notLeader, .unconfirmed, .halted].contains(error.code) && error.leader == nil ? error : nil
            if route.isRelayed { relayError = error } else if error.leader == nil { relayError = nil }
        }
        if request.isQuery, error.code == .connectionLost, error.outcome == .unknown {
            if server.mayCrashAtQueries { return finish(.failure(.lostQuery(error))) }
            lostAnswers += 1
            // The query may have crashed both nodes, and must not crash all of them one after another.
            guard lostAnswers < 2 else {
                let message = "\(error.message), also in an earlier attempt: does this query crash the nodes?"
                return finish(.failure(RaftError(.connectionLost, message, outcome: .rejected)))
            }
        }
        switch error.code {
        case let code where router.options.followsLeader && [.notLeader, .halted, .unlinked].contains(code):
            lastError = error
            if let leader = error.leader, !route.isRelayed {
                router.forgetLeader(at: route)
                follow(leader, namedAt: route, server)
                return goOn()
            }
            router.avoid(route)
            // If no node knows a leader, wait, because an election takes some time.
            if round.relays.isEmpty { rest() } else { goOn() }
        case .overloaded, .diskFull:
            // A full disk may be transient: leadership moves to a node with free space.
            lastError = error
            confirm(route)
            rest()
        case .unconfirmed, .tooStale:
            // Another node may have applied more.
            guard router.options.followsLeader else { return finish(.failure(error)) }
            if let leader = error.leader, !route.isRelayed { follow(leader, namedAt: route, server) }
            retry(after: error, at: route)
        case .stopped, .removed, .notFormed, .connectionLost, .unknown, .failed:
            guard error.outcome == .rejected || request.isRepeatable else { return finish(.failure(error)) }
            guard router.options.followsLeader || error.code == .connectionLost else { return finish(.failure(error)) }
            retry(after: error, at: route)
        default:
            if error.outcome == .committed { confirm(route) }
            if case .proposeInSession = request.kind, error.outcome == .committed || error.code == .sessionExpired {
                answeredBy?(connection, route)
            }
            finish(.failure(error))
        }
    }

    /// Adds the routes to a leader that the node at `route` has named.
    private func follow(_ leader: LeaderHint, namedAt route: ClientRoute, _ server: ServerHello) {
        // Nodes that name ever new addresses must not keep a round going.
        guard round.relays.count < router.endpoints.all.count + 2 else { return }
        round.hint = (leader.clientAddresses.prefix(Self.maximumHinted).compactMap { try? RaftAddress($0) }, server)
        round.relays.append(ClientRoute(address: route.address, isRelayed: true))
    }

    /// Avoids the route of a failed attempt, and tries the next one.
    private func retry(after error: RaftError, at route: ClientRoute) {
        // A node that renews its certificate closes the connection, and accepts a new one.
        let mayReconnect = error.code == .connectionLost && lastError == nil
        // The error of a routable address, or of a node of the right cluster, says more about the call.
        if error.code != .wrongCluster && !error.isUnroutable || lastError == nil { lastError = error }
        router.avoid(route)
        // Only this node holds the snapshot, so the caller must begin a new backup.
        if case .backupChunk = request.kind, error.code != .timedOut, !mayReconnect {
            return finish(.failure(RaftError(.connectionLost, error.message)))
        }
        goOn()
    }

    /// Tries the next route at once. After all routes have failed, pauses first.
    private func goOn() {
        if let next = nextRoute { attempt(at: next) } else if round.connecting == 0 { rest() }
    }

    private func rest() {
        if !router.options.retries, let lastError {
            let outcome: RaftError.Outcome = request.isChange ? lastError.outcome : .rejected
            return finish(
                .failure(RaftError(lastError.code, lastError.message, outcome: outcome, leader: lastError.leader)))
        }
        generation += 1
        phase = .waiting
        round = Round()
        attemptTimer?.cancel()
        // The pause is randomised, so that clients that lost the same leader do not all return at once.
        let nanoseconds = backoff / .nanoseconds(1)
        let wait = Duration.nanoseconds(Int64(nanoseconds * Double.random(in: 0.5...1)))
        backoff = min(backoff * 2, router.options.maximumBackoff)
        let generation = generation
        attemptTimer = router.timers.schedule(in: wait) { [weak self] in
            guard let self, self.generation == generation, case .waiting = phase else { return }
            attempt(at: router.target(for: request))
        }
    }

    // MARK: The end

    private func deadlineReached() {
        // In a session this is the time that was left, which would show with 15 decimals.
        let after = "within \(Double(timeout.milliseconds) / 1000) seconds"
        // The node may hang, so the next call goes to another one.
        if case .sent(_, let route, _) = phase { router.avoid(route) }
        if case .sent = phase, request.isChange || request.isSlow {
            return giveUp(.timedOut, "no answer \(after)")
        }
        let error = noLeader ?? relayError ?? lastError
        var why = error.map { ": \($0.message)" } ?? ""
        if let wrongCluster, wrongCluster != error { why += "; \(wrongCluster.message)" }
        let telling: [RaftError.Code] = [
            .notLeader, .overloaded, .diskFull, .halted, .unlinked, .notFormed, .unconfirmed, .tooStale,
        ]
        if let error, telling.contains(error.code) {
            giveUp(error.code, "\(error.message) (tried \(after))")
        } else {
            giveUp(.unreachable, "no node answered \(after)\(why)", isUnanswered: true)
        }
    }

    /// Fails the call without a response.
    func giveUp(_ code: RaftError.Code, _ message: String, isUnanswered: Bool = false) {
        if case .done = phase { return }
        var outcome = RaftError.Outcome.rejected
        if case .sent(let connection, _, let call) = phase, let call, connection.forget(call), request.isChange {
            outcome = .unknown
        }
        if isUnknown { outcome = .unknown }
        let advice = outcome == .unknown ? ": it may or may not be applied" : ""
        var error = RaftError(code, message + advice, outcome: outcome, leader: lastError?.leader)
        error.isUnanswered = isUnanswered
        finish(.failure(error))
    }

    private func finish(_ result: Result<ClientResponse, RaftError>) {
        if case .done = phase { return }
        phase = .done
        generation += 1
        deadlineTimer?.cancel()
        attemptTimer?.cancel()
        completion(isUnknown ? result.mapError(\.afterUnknownAttempt) : result)
    }
}

extension RaftError {
    /// The error of a call whose last attempt has failed with this one, if an earlier attempt may have been applied.
    var afterUnknownAttempt: RaftError {
        guard outcome == .rejected else { return self }
        var error = self
        error.outcome = .unknown
        error.message += "; an earlier attempt may or may not be applied"
        return error
    }

    /// Returns the error for a query that is not repeated, because it may have crashed its node.
    static func lostQuery(_ cause: RaftError) -> RaftError {
        RaftError(
            .connectionLost,
            "\(cause.message); the query is not retried, because it may have crashed the node: see the node's log "
                + "before you retry", outcome: .rejected)
    }
}
