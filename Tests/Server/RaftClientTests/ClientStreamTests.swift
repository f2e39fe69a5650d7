import NIOPosix
import RaftCore
import RaftMembership
import RaftMemory
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@testable import ClientTestHelpers
@testable import RaftClient
@testable import RaftService

@Suite("The streams of a client", .timeLimit(.minutes(2)))
struct ClientStreamTests {
    private static func part(_ answer: UInt8?, next: UInt8?) -> FakeNode.Action {
        .answer(
            ClientResponse(
                .streamPart(RemoteStreamPart(stream: 7, answer: answer.map { [$0] }, next: next.map { [$0] }))))
    }

    private func client(_ addresses: RaftAddress..., checkingEvery interval: Duration = .seconds(20)) -> RaftClient {
        var options = RaftClientOptions()
        options.timeout = .seconds(60)
        options.attemptTimeout = interval
        return RaftClient(endpoints: addresses, options: options)
    }

    @Test("A client holds one answer for a slow reader, makes other calls meanwhile, and closes a released stream")
    func slowReader() async throws {
        let node = try await FakeNode.start { request, _ in
            request.kind == .logTime(ReadConsistency(.stale(atMost: .seconds(20))))
                ? .answer(ClientResponse(.time(5))) : Self.part(1, next: 1)
        }
        let client = client(node.address)
        do {
            let stream = client.stream([0])
            #expect(try await stream.first { _ in true } == [1])
            for _ in 0..<5 { #expect(try await client.logTime() == .nanoseconds(5)) }
            #expect(node.requests.count { $0.kind == .nextStreamPart(7) } == 1)
            withExtendedLifetime(stream) {}
        }
        #expect(await eventually { node.requests.contains { $0.kind == .closeStream(7) } })
        await client.close()
    }

    /// The ways in which a node stops serving a stream.
    enum Fault: CaseIterable {
        case gone, frozen, cutOff, halted, removed
    }

    @Test("A stream goes on at another node from its last cursor, and not behind it", .slow, arguments: Fault.allCases)
    func moving(fault: Fault) async throws {
        let steps = Atomic(0)
        let first = try await FakeNode.start { request, _ in
            if case .openStream([0], _) = request.kind { return Self.part(1, next: 1) }
            if case .nextStreamPart = request.kind, steps.add(1, ordering: .relaxed).oldValue == 0 {
                return Self.part(nil, next: 2)
            }
            switch (fault, request.kind) {
            case (.gone, _): return .hangUp
            case (.frozen, _), (.cutOff, .nextStreamPart): return .silence
            case (.cutOff, _): return .error(.tooStale)
            case (.halted, _): return .error(.halted)
            case (.removed, _): return .error(.removed)
            }
        }
        let second = try await FakeNode.start { request, _ in
            request.kind == .openStream([2], .linearizable) ? Self.part(3, next: nil) : .error(.refused)
        }
        let client = client(first.address, second.address, checkingEvery: .milliseconds(250))
        let answers = try await client.stream([0], .stale).reduce(into: []) { $0 += $1 }
        #expect(answers == [1, 3])
        await client.close()
    }

    @Test(
        "A cursor is not used in a cluster that was formed again, also if a hello is older than its cluster",
        arguments: [[1, 2], [nil, 1, 2], [1, nil, 2]] as [[UInt64?]], [0, 1] as [UInt8])
    func newCluster(hellos: [UInt64?], cursor: UInt8) async throws {
        let isReplaced = Atomic(false)
        let identity = hellos.map { number in number.map { ClusterID(high: $0, low: 0) } }
        let node = try await FakeNode.start(identity: identity) { request, _ in
            switch request.kind {
            case .openStream:
                return isReplaced.load(ordering: .relaxed) ? Self.part(2, next: nil) : Self.part(1, next: cursor)
            case .nextStreamPart:
                isReplaced.store(true, ordering: .relaxed)
                return .hangUp
            default: return .silence
            }
        }
        let client = client(node.address)
        var answers: [UInt8] = []
        var code: RaftError.Code?
        var iterator = client.stream([0]).makeAsyncIterator()
        do throws(RaftError) {
            while let answer = try await iterator.next() { answers += answer }
        } catch {
            code = error.code
        }
        // The query of the reader is not a position in one cluster, so it goes on.
        #expect(cursor == 0 ? answers == [1, 2] && code == nil : answers == [1] && code == .clusterReplaced)
        await client.close()
    }

    @Test("An idle stream stays on a healthy node, which is asked to move its cursor")
    func idle() async throws {
        let node = try await FakeNode.start { request, _ in
            switch request.kind {
            case .openStream: Self.part(1, next: 1)
            case .logTime: .answer(ClientResponse(.time(5)))
            default: .silence
            }
        }
        let client = client(node.address, checkingEvery: .milliseconds(200))
        let stream = client.stream([0])
        stream.requestProgress()
        _ = try await stream.first { _ in true }
        #expect(await eventually { node.requests.count { $0.kind == .streamProgress(nil) } >= 5 })
        #expect(!node.requests.contains { $0.kind == .openStream([1], .linearizable) })
        stream.requestProgress()
        #expect(await eventually { node.requests.contains { $0.kind == .streamProgress(7) } })
        await client.close()
        let error = await #expect(throws: RaftError.self) { try await stream.first { _ in true } }
        #expect(error?.code == .closed)
    }

    @Test("A stream that each node opens and then loses ends with an error")
    func lostAgainAndAgain() async throws {
        let node = try await FakeNode.start { request, _ in
            if case .openStream = request.kind { Self.part(nil, next: 1) } else { .error(.halted) }
        }
        let client = client(node.address)
        let error = await #expect(throws: RaftError.self) { try await client.stream([0]).first { _ in true } }
        #expect(error?.code == .halted && error?.message.contains("10 times in a row") == true)
        await client.close()
    }

    @Test("A query that may crash a node is not repeated when that dies or hangs", arguments: [false, true])
    func queryThatMayCrash(hangs: Bool) async throws {
        let node = try await FakeNode.start(mayCrash: true) { _, _ in hangs ? .silence : .hangUp }
        var options = RaftClientOptions()
        options.attemptTimeout = .milliseconds(1)
        options.timeout = hangs ? .milliseconds(500) : .seconds(30)
        let client = RaftClient(endpoints: [node.address], options: options)
        let error = await #expect(throws: RaftError.self) { try await client.query([0]) }
        #expect(node.requests.count <= 1)
        #expect(hangs || error?.message.contains("is not retried") == true)
        await client.close()
    }

    @Test("A stream that may crash a node ends when that dies, but goes on after a goodbye")
    func streamThatMayCrash() async throws {
        let opened = Mutex(0)
        let node = try await FakeNode.start(mayCrash: true) { request, _ in
            switch request.kind {
            case .openStream:
                opened.withLock { $0 += 1 }
                return Self.part(nil, next: 1)
            case .nextStreamPart: return opened.withLock { $0 } == 1 ? .goodbye : .hangUp
            default: return .silence
            }
        }
        let client = client(node.address)
        let error = await #expect(throws: RaftError.self) { try await client.stream([0]).first { _ in true } }
        #expect(error?.message.contains("is not retried") == true)
        #expect(opened.withLock { $0 } == 2)
        await client.close()
    }

    @Test("A stream has each line once while the servers of two members end, and brings the refusals of its queries")
    func realNodes() async throws {
        let network = MemoryNetwork()
        var nodes: [Raft<Tape>] = []
        var servers: [ClientServer] = []
        var addresses: [RaftAddress] = []
        for id in 1...3 as ClosedRange<UInt64> {
            let node = try await Raft.start(
                Tape(), as: NodeID(id), storage: .memory, transport: .memory("\(id)", on: network), tracer: .silent)
            let supervisor = SupervisorRunner(node)
            let metrics = NodeMetrics(raft: node, tracer: .silent, supervisor: supervisor)
            let server = ClientServer(
                service: RaftClientService(raft: node, metrics: metrics, supervisor: supervisor),
                eventLoop: MultiThreadedEventLoopGroup.singleton.next(), tracer: .silent, limits: ClientLimits())
            addresses += try await server.start(listening: [FakeNode.freeAddress()])
            nodes.append(node)
            servers.append(server)
        }
        try await nodes[0].bootstrap([1: "memory:1", 2: "memory:2", 3: "memory:3"])
        let client = RaftClient(endpoints: addresses, timeout: .seconds(60))
        let tape = client.machine(Tape.self)
        let refusal = await #expect(throws: RaftError.self) { try await tape.stream(-1).first { _ in true } }
        #expect(refusal?.code == .refused && refusal?.message == "there is no line -1")

        let lines = (0..<60).map { "\($0)" } + ["end"]
        let writer = nodes[0]
        async let written = writer.propose(batch: lines)
        var seen: [String] = []
        for try await line in tape.stream(0) {
            seen.append(line)
            guard seen.count == 20 || seen.count == 40 else { continue }
            for (node, server) in zip(nodes, servers) where await node.metrics().openStreams > 0 {
                await server.shutdown()
                break
            }
        }
        _ = try await written
        #expect(seen == lines)
        await client.close()
        for server in servers { await server.shutdown() }
        for node in nodes { await node.shutdown() }
    }
}
