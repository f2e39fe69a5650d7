import RaftClient
import RaftCore
import RaftMembership
import RaftNetwork
import RaftTracing
import Synchronization

/// Checks the rights of a client, and passes each of its requests to the service that answers it.
///
/// It has no state of its own, so it costs nothing to make one for each request. Used on the connection's event loop.
struct RequestRouter {
    /// The size above which decoding a command on the event loop would delay the driver.
    private static let largeCommandBytes = 1 << 16

    private let connection: ServerConnection
    private var hub: ClientConnections { connection.hub }

    init(of connection: ServerConnection) { self.connection = connection }

    /// Passes a request on, or rejects it. Either way, `call` is answered exactly once.
    /// - Parameter hasCapacity: Whether the connection and the node are within their limits of unanswered requests.
    func route(_ request: ClientRequest, _ call: ClientCall, hasCapacity: Bool) {
        // A cancellation frees capacity and shortens a drain, so neither rejects it.
        if case .cancel = request.kind { return serve(request, call) }
        if hub.isDraining { return call.answer(RaftError(.stopped, "this node is shutting down: ask another node")) }
        // Without TLS, a client that can connect may do everything.
        if let owner = connection.owner, owner.role < call.role {
            let role = call.role
            let message =
                "this request needs the role \(role), but the certificate of this client belongs to \(owner): use one "
                + "with the role \(role)"
            return call.deny(message)
        }
        // An open stream must not end because other requests wait.
        guard hasCapacity || request.kind.isForOpenStream else {
            return call.answer(RaftError(.overloaded, "this node has too many unanswered requests: retry later"))
        }
        serve(request, call)
    }

    /// Decodes a command once, and proposes it as soon as the limit of slow commands allows.
    private func admit(_ command: [UInt8], as position: SessionRequest?, for call: ClientCall) {
        // Decoding a large command takes long, and the driver shares this thread.
        if command.count > Self.largeCommandBytes, decodeLater(command, as: position, for: call) { return }
        do {
            propose(command, try hub.service.traits(of: command), as: position, for: call)
        } catch {
            call.answer(error)
        }
    }

    private func decodeLater(_ command: [UInt8], as position: SessionRequest?, for call: ClientCall) -> Bool {
        let isScheduled = hub.service.scheduleDecoding { [service = hub.service, outbox = hub.outbox] in
            let traits = Result { () throws(RaftError) in try service.traits(of: command) }
            outbox.run {
                let connection = call.connection
                connection.setHasWaitingCommand(false)
                guard connection.isOpen else { return call.answer(.disconnected) }
                switch traits {
                case .success(let traits):
                    RequestRouter(of: connection).propose(command, traits, as: position, for: call)
                case .failure(let error): call.answer(error)
                }
            }
        }
        if isScheduled { connection.setHasWaitingCommand(true) }
        return isScheduled
    }

    private func propose(
        _ command: [UInt8], _ traits: CommandTraits, as position: SessionRequest?, for call: ClientCall
    ) {
        if traits.role == .operate, !authorize(operatorsCommand: command, for: call) { return }
        func start() {
            hub.service.propose(command, traits: traits, as: position, trace: call.trace) {
                call.answer($0) { .output($0.output, $0.index) }
            }
        }
        // A member has limited the slow commands of its clients already.
        guard traits.maximumDuration > .zero, !connection.isFromMember else { return start() }
        hub.slowCommands.add(call, taking: traits.maximumDuration, propose: start)
    }

    /// Denies a command that needs the role `operate`, or returns true and has its outcome logged.
    ///
    /// A follower checks that too, because a relayed command has the rights of a member (rule N3).
    @inline(never)
    private func authorize(operatorsCommand command: [UInt8], for call: ClientCall) -> Bool {
        let role = connection.role
        guard role == .operate else {
            call.deny(
                "this command needs the role operate, but the certificate of this client has the role \(role): "
                    + "use one with the role operate")
            return false
        }
        // Decoding a large command again would delay the driver.
        let summary = command.count > Self.largeCommandBytes ? nil : hub.service.auditSummary(of: command)
        call.recordOutcome(of: summary ?? "a command of \(command.count) bytes", in: connection.audit)
        return true
    }

    private func serve(_ request: ClientRequest, _ call: ClientCall) {
        switch request.kind {
        case .propose(let command): admit(command, as: nil, for: call)
        case .openSession:
            // A member that relays requests limits the sessions of each of its clients itself.
            if !connection.isFromMember {
                guard hub.openings.begin(connection.client, limit: hub.limits.maximumSessions) else {
                    let message = "this client has \(hub.limits.maximumSessions) client sessions in use"
                    return call.answer(RaftError(.overloaded, "\(message): close some, or use them for more commands"))
                }
                call.opener = connection.client
            }
            hub.service.openSession(trace: call.trace) { call.answer($0) { .session($0) } }
        case .proposeInSession(let command, let position):
            hub.openings.use(position.session)
            admit(command, as: .call(position), for: call)
        case .proposeWithKey(let command, let key): admit(command, as: .key(key), for: call)
        case .closeSession(let session):
            hub.openings.close(session)
            hub.service.closeSession(session, trace: call.trace) { call.answer($0) { _ in .output([], .zero) } }
        case .query(let query, let consistency):
            guard let guarantee = consistency.guarantee else {
                return call.answer(unsupported("consistency \(consistency.rawValue) of a query"))
            }
            // A member answers its own clients, so that they are scheduled fairly and their work is cancelled when
            // they disconnect.
            let isLinearizable = guarantee == .linearizable || guarantee == .lease
            let own = connection.allowsRelay && isLinearizable ? .follower : guarantee
            hub.service.query(
                connection.isFromMember ? relayedQuery(query, for: call) : call.query(query), own, trace: call.trace)
        case .logTime(let consistency):
            guard let guarantee = consistency.guarantee else {
                return call.answer(unsupported("consistency \(consistency.rawValue) of the log's time"))
            }
            // Not relayed: a client also asks this to find out whether this node can serve its streams.
            hub.service.logTime(guarantee) { result in
                do throws(RaftError) {
                    call.answer(.time(try result.get().nanoseconds))
                } catch {
                    call.answer(.error(error))
                }
            }
        case .openStream(let query, let consistency):
            guard let guarantee = consistency.guarantee else {
                return call.answer(unsupported("consistency \(consistency.rawValue) of a stream"))
            }
            connection.makeStreams().open(query, guarantee, for: call)
        case .nextStreamPart(let stream): connection.makeStreams().next(stream, for: call)
        case .streamProgress(let stream):
            connection.streams?.requestProgress(stream)
            call.answer(.bytes([]))
        case .closeStream(let stream):
            connection.streams?.close(stream)
            call.answer(.bytes([]))
        case .call(let encoded):
            guard let cancel = hub.calls.start(encoded, for: call) else {
                return call.answer(unsupported("the call '\(encoded.name.prefix(64))'"))
            }
            if connection.isFromMember, call.role == .operate { connection.relaysLongRequests = true }
            connection.cancellations.add(call, cancel)
        case .cancel(let id):
            connection.cancellations.cancel(id)
            call.answer(.bytes([]))
        case .backupChunk(let backup, let offset, let count):
            if backup.node != hub.service.node, call.relay(to: LeaderHint(id: backup.node)) { return }
            readChunk(of: backup, at: offset, count: Int(count), for: call)
        case .entries(let index): readEntries(from: index, for: call)
        case .gateway(let request): passToGateway(request, for: call)
        case .translate(let bytes, let translation): hub.service.translate(call.query(bytes), translation)
        case .unsupported(let kind): call.answer(unsupported("requests of kind \(kind)"))
        }
    }

    /// Returns a query with a signal of its own, because a member's connection outlives the clients that share it.
    private func relayedQuery(_ bytes: [UInt8], for call: ClientCall) -> ClientQuery {
        let cancellation = QueryCancellation()
        connection.cancellations.add(call) { cancellation.cancel() }
        var query = call.query(bytes)
        query.cancellation = cancellation
        query.capacity = { [unread = connection.unread] in cancellation.isCancelled ? .none : unread.capacity }
        return query
    }

    private func passToGateway(_ request: GatewayRequest, for call: ClientCall) {
        // The request names its own role, which only a member is trusted to have checked (rule N3).
        guard connection.isFromMember else { return call.deny("only members may relay requests to a gateway") }
        guard let serve = hub.gateways[request.gateway] else {
            let name = request.gateway.prefix(64)
            let message = "node \(hub.service.node) does not run the gateway \(name): configure it on every voter"
            return call.answer(RaftError(.notSupported, message, outcome: .rejected))
        }
        let task = Task {
            await TraceContext.ofRequest.withValue(call.trace) {
                call.answer(.output(await serve(request.body, request.role), .zero))
            }
        }
        connection.relaysLongRequests = true
        connection.cancellations.add(call) { task.cancel() }
    }

    private func readChunk(of backup: BackupID, at offset: UInt64, count: Int, for call: ClientCall) {
        let unread = connection.unread
        // A chunk counts as unread before it is read, because a client can ask for thousands at once.
        guard unread.hasCapacity else { return call.answer(.unreadAnswers) }
        let reserved = min(count, BackupOffer.largestChunk)
        unread.add(reserved)
        hub.calls.startTask { [service = hub.service, unread] in
            let response: ClientResponse.Kind
            do throws(RaftError) {
                response = call.unread(try await service.backupChunk(of: backup, at: offset, count: count))
            } catch {
                response = .error(error)
            }
            unread.release(reserved)
            call.answer(response)
        }
    }

    private func readEntries(from index: LogIndex, for call: ClientCall) {
        let unread = connection.unread
        guard unread.hasCapacity else { return call.answer(.unreadAnswers) }
        if !connection.hasReadEntries.load(ordering: .relaxed) {
            call.observeAnswer { [connection, audit = connection.audit] response in
                guard case .bytes = response else { return }
                guard !connection.hasReadEntries.exchange(true, ordering: .relaxed) else { return }
                audit.recordOperation("read the log from entry \(index)")
            }
        }
        unread.add(LogPage.maximumBytes)
        hub.calls.startTask { [service = hub.service, unread] in
            do throws(RaftError) {
                let page = try await service.entries(from: index)
                unread.release(LogPage.maximumBytes)
                // One entry may be much larger than the reserved capacity.
                call.answerIfCapacity(page.encode())
            } catch {
                unread.release(LogPage.maximumBytes)
                call.answer(error)
            }
        }
    }

    private func unsupported(_ what: String) -> RaftError {
        RaftError(.notSupported, "this node does not support \(what): it may run an older release")
    }
}

extension ClientRequest.Kind {
    fileprivate var isForOpenStream: Bool {
        switch self {
        case .nextStreamPart, .streamProgress, .closeStream: true
        default: false
        }
    }

    /// The role that the owner of the client's certificate needs. A call may need less, and a command more.
    var role: ClientRole {
        switch self {
        // All nodes reject unsupported requests.
        case .query, .translate, .cancel, .unsupported: .read
        case .logTime, .openStream, .nextStreamPart, .streamProgress, .closeStream: .read
        case .propose, .openSession, .proposeInSession, .proposeWithKey, .closeSession: .write
        case .call, .backupChunk, .entries, .gateway: .operate
        }
    }
}
