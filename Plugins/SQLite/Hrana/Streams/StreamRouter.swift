#if SQLite
import RaftCore
import RaftDaemon
import RaftMembership
import RaftSQLite
import Synchronization

/// Runs each request where its stream can live: on this member, or through the relay on the leader.
final class StreamRouter: Sendable {
    private enum Leader {
        case unknown(since: ContinuousClock.Instant)
        case thisNode
        case other(NodeID)
    }

    /// The first byte of a relayed request.
    private enum Relayed: UInt8 {
        /// The request of a client, with the raw value of its ``Endpoint``. The response is complete.
        case pipeline, wholeCursor
        /// The request of a client, whose response may have ``PagedRows``.
        case pagedCursor
        /// A request of ``CursorPages``.
        case page
    }

    private let node: any RaftNode<SQLiteMachine>
    private let relay: GatewayRelay
    private let reads: ReadGuarantee
    private let limits: Limits
    private let leader = Mutex(Leader.unknown(since: .now))
    private let table: Mutex<StreamTable>
    private let storedSQL: MemoryBudget

    init(_ node: any RaftNode<SQLiteMachine>, relay: GatewayRelay, reads: ReadGuarantee, limits: Limits) {
        self.node = node
        self.relay = relay
        self.reads = reads
        self.limits = limits
        table = Mutex(StreamTable(capacity: limits.streams))
        storedSQL = MemoryBudget(limit: limits.storedBytes)
    }

    /// The number of streams that this node holds between requests.
    var heldStreams: Int { table.withLock { $0.count } }

    var isLeading: Bool { leader.withLock { if case .thisNode = $0 { true } else { false } } }

    /// Follows the leadership and expires idle streams, until the task is cancelled.
    func run() async {
        // Detached from the graceful shutdown, because the leader changes while clients drain.
        let following = Task.detached { await self.followLeadership() }
        while (try? await Task.sleep(for: limits.streamTimeout / 10)) != nil {
            await closeStreams(idleFor: limits.streamTimeout)
        }
        following.cancel()
        await following.value
        await closeStreams(idleFor: .zero)
    }

    private func followLeadership() async {
        for await leadership in node.leadership {
            let isLeading = leadership.role == .leader
            leader.withLock { leader in
                switch (leadership.leader, leader) {
                case _ where isLeading: leader = .thisNode
                case (let other?, _): leader = .other(other.id)
                // Failed elections do not restart the timeout.
                case (nil, .unknown): break
                case (nil, _): leader = .unknown(since: .now)
                }
            }
            if !isLeading { await closeStreams(idleFor: .zero) }
        }
    }

    private func closeStreams(idleFor duration: Duration) async {
        for stream in table.withLock({ $0.removeAll(idleSince: .now - duration) }) { await stream.connection.close() }
    }

    // MARK: Requests of clients

    /// Serves the request of a client. Cancel the task when the client has gone.
    func serve(_ body: [UInt8], to endpoint: Endpoint, as role: ClientRole, memory: MemoryBudget.Share) async
        -> Response
    {
        let request = Request(body, to: endpoint)
        func serveLocally() async -> Response {
            await serveHere(request, as: role, memory: memory, isPaged: endpoint == .cursor)
        }
        guard request.needsLeader else { return await serveLocally() }
        let deadline = ContinuousClock.now + limits.leaderTimeout
        var reason = "the cluster has no leader"
        repeat {
            switch leader.withLock({ $0 }) {
            case .unknown: break
            case .thisNode: return await serveLocally()
            case .other(let id):
                do {
                    let reply = try await send(body, to: endpoint, as: role, on: id)
                    if let response = await accept(reply, from: id, memory: memory) { return response }
                    let reason = "the leader's response was dropped"
                    return await fail(lost: request, of: role, because: reason, memory: memory)
                } catch  where error.outcome != .rejected {
                    return await fail(lost: request, of: role, because: "\(error)", memory: memory)
                } catch  where error.code == .tooLarge {
                    if let baton = request.baton, baton.state.hasLostTransaction {
                        await closeStream(of: baton, on: id)
                    }
                    // The leader itself may have taken an earlier copy of it.
                    let reason = "the request is too large to relay: \(error)"
                    let error =
                        request.mayRepeatCommit ? HranaError(unknownTransaction: reason) : HranaError(.tooBig, reason)
                    return await fail(request, with: error, memory: memory)
                } catch  where error.code == .cancelled {
                    if let baton = request.baton {
                        await closeStream(of: baton, on: id)
                    }
                    return await fail(request, with: HranaError(.interrupted, error.message), memory: memory)
                } catch {
                    reason = error.message
                }
            }
            guard (try? await Task.sleep(for: .milliseconds(50))) != nil else { break }
        } while .now < deadline
        let outage = request.mayRepeatCommit ? HranaError(unknownTransaction: reason) : HranaError(busy: reason)
        return await fail(request, with: outage, memory: memory)
    }

    /// Returns whether a request that is running has waited for a leader for ``Limits/clusterTimeout``.
    func isOverdue(_ body: [UInt8], to endpoint: Endpoint, since start: ContinuousClock.Instant) -> Bool {
        guard case .unknown(let since) = leader.withLock({ $0 }), .now - max(start, since) >= limits.clusterTimeout
        else { return false }
        let request = Request(body, to: endpoint)
        return reads != .stale || request.needsLeader || request.mayCommit
    }

    /// Answers an overdue request in place of its task, which may have run any part of it.
    func fail(overdue body: [UInt8], to endpoint: Endpoint, memory: MemoryBudget.Share) async -> Response {
        let request = Request(body, to: endpoint)
        let reason = "this node has had no leader for \(limits.clusterTimeout)"
        let error =
            request.mayCommit
            ? HranaError(.outcomeUnknown, "the outcome is unknown: \(reason); check before you retry")
            : HranaError(busy: "\(reason); retry on another node")
        return await fail(request, with: error, memory: memory)
    }

    /// Serves a request that another member has relayed.
    func serveRelayed(_ bytes: [UInt8], as role: ClientRole, memory: MemoryBudget.Share) async -> Response {
        guard let kind = bytes.first.flatMap(Relayed.init) else {
            return Response(rejecting: HranaError(.notFound, "the leader does not know this kind of request"))
        }
        let body = Array(bytes.dropFirst())
        guard kind != .page else { return await CursorPages.serve(body, on: node) }
        let request = Request(body, to: kind == .pipeline ? .pipeline : .cursor)
        return await serveHere(request, as: role, memory: memory, isPaged: kind == .pagedCursor)
    }

    /// Returns the body of a response with paged rows, which closes their cursor when it is released; else nil.
    func pagedBody(of response: Response) -> PagedBody? {
        guard let rows = response.pagedRows else { return nil }
        let pages = CursorPages(of: rows.cursor) { [node, relay] request throws(RaftError) in
            guard let holder = rows.holder else { return await CursorPages.serve(request, on: node) }
            return Response(relayed: try await relay.send([Relayed.page.rawValue] + request, role: .read, to: holder))
        }
        return PagedBody(response.body, filling: rows.gaps, from: pages)
    }

    // MARK: On this node

    /// - Parameter isPaged: Whether the response may leave rows in a cursor.
    private func serveHere(_ request: Request, as role: ClientRole, memory: MemoryBudget.Share, isPaged: Bool) async
        -> Response
    {
        guard var stream = takeStream(for: request) else {
            return Response(rejecting: HranaError(.streamExpired, "\(Self.reasonForMissingStream): open a new one"))
        }
        let operations: [Request.Operation]
        do {
            operations = try request.operations.get()
            try stream.beginRequest(as: role, expandingUpTo: limits.expandedBytes)
        } catch {
            await stream.close()
            return Response(rejecting: error)
        }
        var output = ResponseWriter(for: request.endpoint, limit: limits.responseBytes, memory: memory)
        let cursor = isPaged ? SQLCursor() : nil
        if isPaged { await stream.connection.setCursor(cursor) }
        for operation in operations { await stream.run(operation, into: &output) }
        if isPaged { await stream.connection.setCursor(nil) }
        // The client will never get the baton, and others may wait for the write lock.
        if Task.isCancelled { await stream.close() }
        var response = output.finish(baton: stream.isClosed ? nil : await suspend(stream), cursor: cursor)
        response.audited = stream.audited
        return response
    }

    private func takeStream(for request: Request) -> Stream? {
        guard let baton = request.baton else { return nil }
        guard let key = baton.key else { return makeStream(baton.state) }
        if let held = table.withLock({ $0.remove(key) }) { return held }
        // After any status but 200, drivers guess whether a transaction is open. So a lost one continues until the
        // client closes it. A stream that was held only for its stored SQL cannot continue.
        guard baton.state.hasLostTransaction else { return nil }
        var stream = makeStream(baton.state)
        if request.mayRepeatCommit {
            stream.outage = HranaError(unknownTransaction: Self.reasonForMissingStream)
        }
        return stream
    }

    private static let reasonForMissingStream = "the stream has expired, its leader has changed, or its baton was used"

    private func makeStream(_ state: ReplicatedConnection.State) -> Stream {
        Stream(
            ReplicatedConnection(to: node, state: state, reads: reads), storingUpTo: limits.storedBytesOfStream,
            in: storedSQL)
    }

    /// Returns the baton for the next request of a stream, and keeps the stream if the baton cannot hold its state.
    private func suspend(_ stream: Stream) async -> Baton {
        var baton = Baton(state: await stream.connection.state)
        let isInTransaction = await !stream.connection.isAutocommit && !baton.state.hasLostTransaction
        guard isInTransaction || stream.hasStoredSQL else { return baton }
        let key = Baton.randomKey()
        baton.key = key
        baton.state.hasLostTransaction = baton.state.hasLostTransaction || isInTransaction
        let evicted = table.withLock { $0.insert(stream, key: key, isInTransaction: isInTransaction, at: .now) }
        await evicted?.connection.close()
        return baton
    }

    // MARK: On the leader

    private func send(_ body: [UInt8], to endpoint: Endpoint, as role: ClientRole, on leader: NodeID)
        async throws(RaftError) -> [UInt8]
    {
        if endpoint == .cursor {
            let reply = try await relay.send([Relayed.pagedCursor.rawValue] + body, role: role, to: leader)
            // A leader of release 0.1.0 does not know that kind of request, and has run nothing.
            guard reply.starts(with: "\(HranaError.Code.notFound.status),".utf8) else { return reply }
        }
        return try await relay.send([endpoint.rawValue] + body, role: role, to: leader)
    }

    /// Returns the leader's response; nil if it is malformed, there is no memory for it, or the client has gone.
    private func accept(_ reply: [UInt8], from leader: NodeID, memory: MemoryBudget.Share) async -> Response? {
        guard var response = Response(relayed: reply) else { return nil }
        response.pagedRows?.holder = leader
        if !Task.isCancelled, memory.reserve(response.body.count) { return response }
        if let baton = response.baton {
            await closeStream(of: baton, on: leader)
        }
        return nil
    }

    /// Closes a stream that may have the write lock. Any role can do that. If it fails, the leader's timeouts do.
    private func closeStream(of baton: Baton, on leader: NodeID) async {
        guard baton.isHeld else { return }
        let close = [Endpoint.pipeline.rawValue] + #"{"baton":"\#(baton.text)","requests":[{"type":"close"}]}"#.utf8
        await Task { _ = try? await relay.send(close, role: .read, to: leader) }.value
    }

    /// Answers a request that the leader may have run.
    private func fail(lost request: Request, of role: ClientRole, because reason: String, memory: MemoryBudget.Share)
        async -> Response
    {
        let error =
            request.mayCommit
            ? HranaError(.outcomeUnknown, "the outcome is unknown: \(reason)")
            : HranaError(busy: "the leader's response was lost; nothing is committed")
        var response = await fail(request, with: error, memory: memory)
        // Otherwise an operator could avoid the record by disconnecting.
        if role == .operate, request.mayNeedOperator { response.audited = .unknown }
        return response
    }

    /// Answers in place of the leader: each statement fails, and a transaction that was open is lost.
    ///
    /// The baton then works on any member, so that a pool can keep the connection.
    private func fail(_ request: Request, with error: HranaError, memory: MemoryBudget.Share) async -> Response {
        let operations: [Request.Operation]
        do { operations = try request.operations.get() } catch { return Response(rejecting: error) }
        let former = request.baton ?? Baton()
        var stream = makeStream(former.state)
        stream.outage = error
        var output = ResponseWriter(for: request.endpoint, limit: limits.responseBytes, memory: memory)
        for operation in operations {
            await stream.run(operation, into: &output)
        }
        // The leader may still have the stored SQL of a stream without a transaction.
        let key = former.state.hasLostTransaction ? nil : former.key
        return output.finish(baton: stream.isClosed ? nil : Baton(key: key, state: await stream.connection.state))
    }
}
#endif
