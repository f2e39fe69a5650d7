import RaftCore
import RaftMembership
import TestHelpers
import Testing

@testable import ClientTestHelpers
@testable import RaftClient

@Suite("A client finds the leader, and reports the exact outcome of a proposal", .timeLimit(.minutes(1)))
struct RaftClientTests {
    private func client(_ nodes: FakeNode..., follows: Bool = true, timeout: Duration = .seconds(10)) -> RaftClient {
        RaftClient(endpoints: nodes.map(\.address), timeout: timeout, followsLeader: follows)
    }

    private func failure<Value>(
        _ body: () async throws(RaftError) -> Value
    ) async -> RaftError? {
        do {
            _ = try await body()
            return nil
        } catch {
            return error
        }
    }

    @Test("It follows a node's hint to the leader, and stays there")
    func hint() async throws {
        let leader = try await FakeNode.start { _, _ in .ok([7]) }
        let hint = LeaderHint(id: 2, clientAddresses: ["\(leader.address)"])
        let follower = try await FakeNode.start { _, _ in .error(.notLeader, leader: hint) }
        let client = client(follower)
        for _ in 0..<3 { #expect(try await client.propose([1]) == [7]) }
        #expect(follower.requests.count == 1)
        #expect(leader.requests.count == 3)
        #expect(leader.connections == 1)
        await client.close()
    }

    @Test("Without a hint it tries the other endpoints")
    func noHint() async throws {
        let follower = try await FakeNode.start { _, _ in .error(.notLeader) }
        let leader = try await FakeNode.start { _, _ in .ok() }
        let client = client(follower, leader)
        #expect(try await client.propose([1]) == [1])
        #expect(try await client.query([2]) == [1])
        #expect(follower.requests.count == 1)
    }

    @Test("A large request is sent once (W1)")
    func once() async throws {
        let node = try await FakeNode.start { _, _ in .ok() }
        let client = client(node)
        _ = try await client.propose([UInt8](repeating: 1, count: 100_000))
        _ = try await client.query([1])
        #expect(node.requests.count == 2)
        await client.close()
    }

    @Test("After a call without an answer, the client leaves the leader that hangs", .slow)
    func hangingLeader() async throws {
        let hung = try await FakeNode.start { _, _ in .silence }
        let leader = try await FakeNode.start { _, _ in .ok([7]) }
        let client = client(hung, leader, timeout: .seconds(3))
        let error = await failure { () async throws(RaftError) in try await client.propose([1]) }
        #expect(error?.code == .timedOut && error?.outcome == .unknown)
        #expect(try await client.propose([2]) == [7])
        await client.close()
    }

    @Test("A client that is no longer referenced closes its connections")
    func dropped() async throws {
        let node = try await FakeNode.start { _, _ in .ok() }
        do { _ = try await client(node).propose([1]) }
        await node.lost()
    }

    @Test("A node that does not listen is skipped")
    func passedOver() async throws {
        let dead = try FakeNode.freeAddress()
        let alive = try await FakeNode.start { _, _ in .ok() }
        let client = RaftClient(endpoints: [dead, alive.address], timeout: .seconds(10))
        #expect(try await client.propose([1]) == [1])
    }

    @Test("A leader that is gone is forgotten")
    func deadHint() async throws {
        let hint = LeaderHint(id: 2, clientAddresses: ["\(try FakeNode.freeAddress())"])
        let follower = try await FakeNode.start { _, before in before < 3 ? .error(.notLeader, leader: hint) : .ok() }
        #expect(try await client(follower).propose([1]) == [1])
        #expect(follower.requests.count == 4)
    }

    @Test("It waits for a node that starts before the timeout")
    func lateStart() async throws {
        let address = try FakeNode.freeAddress()
        let client = RaftClient(endpoints: [address], timeout: .seconds(10))
        async let output = client.propose([1])
        let node = try await FakeNode.start(at: address) { _, _ in .ok() }
        #expect(try await output == [1])
        #expect(node.requests.count == 1)
    }

    @Test("A rejected proposal is repeated until a leader accepts it")
    func rejected() async throws {
        let node = try await FakeNode.start { _, before in before < 2 ? .error(.overloaded) : .ok() }
        #expect(try await client(node).propose([1]) == [1])
        #expect(node.requests.count == 3)
    }

    @Test("If the connection is lost after a proposal was sent, its outcome is unknown and it is not repeated (W1)")
    func lostProposal() async throws {
        let node = try await FakeNode.start { _, _ in .hangUp }
        let other = try await FakeNode.start { _, _ in .ok() }
        let client = client(node, other)
        let error = await failure { () async throws(RaftError) in try await client.propose([1]) }
        #expect(error?.code == .connectionLost)
        #expect(error?.outcome == .unknown)
        #expect(node.requests.count == 1)
        #expect(other.requests.isEmpty)
    }

    @Test("After a lost connection a query is repeated at another node")
    func lostQuery() async throws {
        let node = try await FakeNode.start { _, _ in .hangUp }
        let other = try await FakeNode.start { _, _ in .ok([5]) }
        #expect(try await client(node, other).query([1]) == [5])
    }

    @Test("After its second lost connection a query is given up, so that it cannot end all nodes in turn")
    func fatalQuery() async throws {
        let nodes = [
            try await FakeNode.start { _, _ in .hangUp }, try await FakeNode.start { _, _ in .hangUp },
            try await FakeNode.start { _, _ in .hangUp },
        ]
        let client = client(nodes[0], nodes[1], nodes[2])
        let error = await failure { () async throws(RaftError) in try await client.query([1]) }
        #expect(error?.code == .connectionLost && error?.outcome == .rejected)
        #expect(nodes.map(\.requests.count).reduce(0, +) == 2)
    }

    @Test("A query without an answer is repeated at another node")
    func silentQuery() async throws {
        let node = try await FakeNode.start { _, _ in .silence }
        let other = try await FakeNode.start { _, _ in .ok([5]) }
        var options = RaftClientOptions()
        options.attemptTimeout = .milliseconds(50)
        options.timeout = .seconds(20)
        let client = RaftClient(endpoints: [node.address, other.address], options: options)
        #expect(try await client.query([1]) == [5])
    }

    @Test("After the timeout the outcome of a proposal is unknown, and a query has failed", .slow)
    func timeout() async throws {
        let node = try await FakeNode.start { _, _ in .silence }
        let client = client(node, timeout: .seconds(1))
        let proposal = await failure { () async throws(RaftError) in try await client.propose([1]) }
        #expect(proposal?.code == .timedOut)
        #expect(proposal?.outcome == .unknown)
        let query = await failure { () async throws(RaftError) in try await client.query([1]) }
        #expect(query?.outcome == .rejected)
    }

    @Test("If no node can be reached, a proposal is rejected at the timeout")
    func unreachable() async throws {
        let client = RaftClient(endpoints: [try FakeNode.freeAddress()], timeout: .milliseconds(100))
        let error = await failure { () async throws(RaftError) in try await client.propose([1]) }
        #expect(error?.code == .unreachable)
        #expect(error?.isUnanswered == true)
        #expect(error?.outcome == .rejected)
    }

    @Test("If there is no leader, a proposal is rejected at the timeout with that reason", .slow)
    func nobodyLeads() async throws {
        let node = try await FakeNode.start { _, _ in .error(.notLeader) }
        // If a retry were in flight at the deadline, the outcome would be unknown. So the backoff outlasts the call.
        var options = RaftClientOptions()
        options.timeout = .seconds(3)
        options.initialBackoff = .seconds(60)
        options.maximumBackoff = options.initialBackoff
        let client = RaftClient(endpoints: [node.address], options: options)
        let error = await failure { () async throws(RaftError) in try await client.propose([1]) }
        #expect(error?.code == .notLeader)
        #expect(error?.outcome == .rejected)
        #expect(node.requests.count == 1)
    }

    @Test("If it must not follow hints, it asks only the named node and returns that node's answer")
    func noFollow() async throws {
        let other = try await FakeNode.start { _, _ in .ok() }
        let hint = LeaderHint(id: 2, clientAddresses: ["\(other.address)"])
        let node = try await FakeNode.start { _, _ in .error(.notLeader, leader: hint) }
        let client = client(node, follows: false)
        let error = await failure { () async throws(RaftError) in try await client.propose([1]) }
        #expect(error?.code == .notLeader)
        #expect(error?.leader == hint)
        #expect(node.requests.count == 1)
        #expect(other.requests.isEmpty)
    }

    @Test("A command that the state machine refuses is not repeated")
    func refused() async throws {
        let node = try await FakeNode.start { _, _ in .error(.refused) }
        let client = client(node)
        let error = await failure { () async throws(RaftError) in try await client.propose([1]) }
        #expect(error?.code == .refused)
        #expect(node.requests.count == 1)
    }

    @Test("Many concurrent calls share one connection, and each gets its own answer")
    func concurrent() async throws {
        let node = try await FakeNode.start { request, _ in
            if case .propose(let bytes) = request.kind { .ok(bytes) } else { .silence }
        }
        // With a sanitizer, starting the calls can keep the event loop busy for longer than the default timeouts.
        var options = RaftClientOptions()
        options.timeout = .seconds(50)
        options.attemptTimeout = .seconds(50)
        options.connection.connectTimeout = .seconds(50)
        let client = RaftClient(endpoints: [node.address], options: options)
        try await withThrowingTaskGroup(of: Bool.self) { group in
            for number in 0..<1000 {
                let command = [UInt8(number & 0xFF), UInt8(number >> 8)]
                group.addTask { try await client.propose(command) == command }
            }
            for try await isOwn in group { #expect(isOwn) }
        }
        #expect(node.connections == 1)
    }

    @Test("A proposal that is cancelled after it was sent is unknown")
    func cancelled() async throws {
        let (sent, arrived) = AsyncStream.makeStream(of: Void.self)
        let node = try await FakeNode.start { _, _ in
            arrived.yield()
            return .silence
        }
        let client = client(node)
        let call = Task { await failure { () async throws(RaftError) in try await client.propose([1]) } }
        var arrivals = sent.makeAsyncIterator()
        await arrivals.next()
        call.cancel()
        let error = await call.value
        #expect(error?.code == .cancelled)
        #expect(error?.outcome == .unknown)
    }

    @Test("Closing the client ends calls in progress, and later ones fail")
    func close() async throws {
        let (sent, arrived) = AsyncStream.makeStream(of: Void.self)
        let node = try await FakeNode.start { _, _ in
            arrived.yield()
            return .silence
        }
        let client = client(node)
        let call = Task { await failure { () async throws(RaftError) in try await client.propose([1]) } }
        var arrivals = sent.makeAsyncIterator()
        await arrivals.next()
        await client.close()
        #expect(await call.value?.code == .closed)
        let later = await failure { () async throws(RaftError) in try await client.query([1]) }
        #expect(later?.code == .closed)
    }

    @Test("A request for a snapshot is sent once, because each repetition would take another snapshot")
    func snapshotsAreAskedForOnce() {
        for compacts in [false, true] { #expect(!ClientRequest.call(TakeSnapshot(compacts: compacts)).isRepeatable) }
        #expect(!ClientRequest.call(BeginBackup(isStale: false)).isRepeatable)
        #expect(ClientRequest.status.isRepeatable)
    }

    @Test("The reason for a missing leader is reported even if other endpoints do not answer", .slow)
    func noLeader() async throws {
        // The node answers only once, so the last error is always that of the closed address.
        let node = try await FakeNode.start { _, before in before == 0 ? .error(.notLeader) : .silence }
        let hanging = try await FakeNode.hanging()
        var options = RaftClientOptions()
        options.timeout = .seconds(3)
        options.attemptTimeout = options.timeout
        let client = RaftClient(
            endpoints: [node.address, hanging.address, try FakeNode.freeAddress()], options: options)
        // A retry is in flight at the deadline. A proposal would then time out with an unknown outcome.
        let error = await failure { () async throws(RaftError) in try await client.query([1]) }
        #expect(error?.code == .notLeader)
        #expect(error?.message.hasPrefix("notLeader (tried within") == true)
        await client.close()
        await hanging.stop()
    }
}
