import NIOCore
import NIOPosix
import RaftCore
import RaftMembership
import TestHelpers
import Testing

@testable import ClientTestHelpers
@testable import RaftClient

@Suite("A member reports the exact outcome of a request that it relays", .timeLimit(.minutes(1)))
struct RequestRelayTests {
    private let eventLoop = MultiThreadedEventLoopGroup.singleton.next()

    /// Relays one request to node 2, which listens at `address`.
    /// - Parameters:
    ///   - earlier: A request that is relayed and answered before.
    ///   - pause: The time between the answer to `earlier` and the request.
    ///   - cancelsAtOnce: Whether the client leaves before the request can be written.
    ///   - leader: The leader that the member knows afterwards.
    ///   - givesUp: Ends with true when the client leaves.
    private func relay(
        _ request: ClientRequest, after earlier: ClientRequest? = nil, pause: TimeAmount = .milliseconds(101),
        cancelsAtOnce: Bool = false,
        to address: RaftAddress, leader: @escaping @Sendable () -> NodeID? = { 2 },
        givesUp: (@Sendable () async -> Bool)? = nil
    ) async throws -> ClientResponse.Kind {
        let eventLoop = eventLoop
        let answer = eventLoop.makePromise(of: ClientResponse.Kind.self)
        let giveUp = try await eventLoop.submit { () -> NIOLoopBound<(() -> Void)?> in
            let relay = RequestRelay(
                eventLoop: eventLoop, electionTimeout: .milliseconds(5),
                dial: { _, completion in
                    ClientConnector.connect(to: address, eventLoop: eventLoop, timeout: .seconds(20)) {
                        $0.eventLoop.makeSucceededVoidFuture()
                    }
                    .assumeIsolated().whenComplete { result in
                        // The channel becomes active in this tick.
                        eventLoop.assumeIsolated().execute { completion(result.mapError { TransportError("\($0)") }) }
                    }
                }, findLeader: { completion in completion(leader()) })
            let send = { () -> (() -> Void)? in
                let cancel = relay.send(request, to: LeaderHint(id: 2)) { response in
                    relay.close()
                    answer.succeed(response)
                }
                if cancelsAtOnce { cancel() }
                return cancel
            }
            guard let earlier else { return NIOLoopBound(send(), eventLoop: eventLoop) }
            relay.send(earlier, to: LeaderHint(id: 2)) { _ in
                _ = eventLoop.assumeIsolated().scheduleTask(in: pause) { _ = send() }
            }
            return NIOLoopBound(nil, eventLoop: eventLoop)
        }.get()
        if await givesUp?() == true { eventLoop.execute { giveUp.value?() } }
        return try await answer.futureResult.get()
    }

    private func error(in response: ClientResponse.Kind) -> RaftError? {
        if case .error(let error) = response { error } else { nil }
    }

    @Test("The leader gets the session and the serial unchanged, and may not relay them again (W4, W11)")
    func unchanged() async throws {
        let leader = try await FakeNode.start(relayed: .ok([9])) { _, _ in .ok([7]) }
        let request = ClientRequest.propose(
            [1], as: SessionCall(session: Samples.session, serial: 5, lowestUnanswered: 3))
        #expect(try await relay(request, to: leader.address) == .output([7], 1))
        #expect(leader.requests == [request])
    }

    @Test("A request that has not reached the leader is rejected, with the reason (W1, W11)")
    func rejected() async throws {
        let hanging = try await FakeNode.hanging()
        let stopping = try await FakeNode.start { _, _ in .goodbye }
        let responses = [
            try await relay(.propose([1]), to: try FakeNode.freeAddress()),
            try await relay(.propose([1]), to: hanging.address, leader: { 3 }),
            try await relay(.propose([1]), to: stopping.address),
        ]
        for error in responses.map(error(in:)) {
            #expect(error?.code == .notLeader && error?.outcome == .rejected)
            #expect(error?.message.hasPrefix("the request cannot be relayed to node 2 (") == true)
        }
        await hanging.stop()
    }

    @Test(
        "A request whose leader is lost or hangs ends as unknown, and is not sent again (W1, W11)",
        arguments: [true, false])
    func unknown(hangs: Bool) async throws {
        let node = try await FakeNode.start { _, _ in hangs ? .silence : .hangUp }
        let response = try await relay(.propose([1]), to: node.address, leader: { node.requests.isEmpty ? 2 : 3 })
        #expect(error(in: response)?.outcome == .unknown && error(in: response)?.code == .connectionLost)
        #expect(node.requests.count == 1)
    }

    @Test("The error for a query whose leader is lost does not warn of a change (W11)")
    func lostQuery() async throws {
        let node = try await FakeNode.start { _, _ in .hangUp }
        let response = try await relay(.query([1]), to: node.address)
        #expect(error(in: response)?.message == "the request was relayed to node 2, which has not answered")
    }

    @Test("After a pause, a request is not sent to a leader that has begun to hang, and is rejected (W1, W11)")
    func hangsAfterPause() async throws {
        let node = try await FakeNode.start { _, before in before == 0 ? .ok() : .silence }
        let response = try await relay(
            .propose([2]), after: .propose([1]), to: node.address, leader: { node.requests.count < 2 ? 2 : 3 })
        #expect(error(in: response)?.outcome == .rejected)
        #expect(node.requests == [.propose([1]), .members])
    }

    @Test(
        "When the client of a relayed request leaves, the leader is told (W11)",
        arguments: [ClientRequest.change([.remove(7)]), .query([1])])
    func cancelled(request: ClientRequest) async throws {
        let node = try await FakeNode.start { _, before in before == 0 ? .silence : .hangUp }
        _ = try await relay(request, to: node.address, givesUp: { await eventually { !node.requests.isEmpty } })
        #expect(node.requests == [request, ClientRequest(.cancel(1))])
    }

    @Test("A command whose client leaves before it is sent never reaches the leader (W1, W11)", arguments: [0, 1])
    func cancelledBeforeSending(earlier: Int) async throws {
        let node = try await FakeNode.start { _, _ in .ok() }
        // The first request waits for the connection, and a later one for the socket.
        let response = try await relay(
            .propose([2]), after: earlier == 0 ? nil : .propose([1]), pause: .zero, cancelsAtOnce: true,
            to: node.address)
        #expect(error(in: response)?.outcome == .rejected)
        #expect(!node.requests.contains(.propose([2])))
    }
}
