import NIOCore
import NIOEmbedded
import RaftCore
import RaftMembership
import RaftTracing
import RaftTransportUnix
import Testing

@testable import ClientTestHelpers
@testable import RaftClient
@testable import RaftDaemon
@testable import RaftService

@Suite("A node serves a client connection")
struct ClientSessionTests {
    private func goodbye(_ messages: [ServerMessage]) -> Goodbye.Reason? {
        if case .goodbye(let goodbye) = messages.last { goodbye.reason } else { nil }
    }

    @Test("The answer to a hello identifies the node")
    func hello() throws {
        let harness = SessionHarness()
        let channel = try harness.accept()
        try harness.send(ClientHello(maximumFrameLength: 1 << 20), on: channel)
        harness.loop.run()
        let expected = ServerHello(
            maximumFrameLength: ClientLimits().maximumFrameBytes, clusterName: "demo", machine: "keyvalue", node: 1,
            cluster: Samples.cluster
        )
        #expect(try harness.received(on: channel).messages == [.hello(expected)])
    }

    @Test("Requests of one read are started before any write, and their answers are sent in one write")
    func batches() throws {
        let harness = SessionHarness(echo: true)
        let channel = try harness.openConnection()
        try harness.send((0..<100).map { .propose([$0]) }, on: channel)
        #expect(try harness.received(on: channel).writes == 0)
        harness.loop.run()
        let (messages, writes) = try harness.received(on: channel)
        #expect(writes == 1)
        #expect(messages == (0..<100).map { .response(UInt64($0) + 1, ClientResponse(.output([$0], 1))) })
    }

    @Test("Answers are sent in the order in which they are ready, not in that of the requests")
    func order() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection()
        try harness.send([.propose([1]), .query([2]), .members], on: channel)
        harness.loop.run()
        #expect(
            try harness.received(on: channel).messages == [
                .response(2, ClientResponse(.bytes([2]))), .response(3, .reply(Samples.membership)),
            ])
        harness.service.answerNext(.success(([9], 7)))
        harness.loop.run()
        #expect(try harness.received(on: channel).messages == [.response(1, ClientResponse(.output([9], 7)))])
    }

    @Test("The number of requests in progress is limited; further ones wait and are not lost")
    func inFlight() throws {
        var limits = ClientLimits()
        limits.maximumInFlight = 4
        let harness = SessionHarness(limits: limits)
        let channel = try harness.openConnection()
        try harness.send((0..<10).map { .propose([$0]) }, on: channel)
        #expect(harness.service.waiting == [[0], [1], [2], [3]])
        harness.service.answerNext()
        harness.service.answerNext()
        harness.loop.run()
        #expect(harness.service.waiting == [[2], [3], [4], [5]])
        for _ in 0..<10 {
            harness.service.answerNext()
            harness.loop.run()
        }
        #expect(try harness.received(on: channel).messages.count == 10)
    }

    @Test("Each connection has only a few requests for reports in progress, however many it sends")
    func reportsInFlight() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection()
        harness.service.holdReports()
        let requests = (0..<100).map { [ClientRequest.status, .metrics, .members][$0 % 3] }
        try harness.send(requests + [.propose([1])], on: channel)
        #expect(harness.service.waiting.isEmpty)
        var batches: [Int] = []
        harness.loop.run()
        while batches.last != 0 {
            batches.append(harness.service.answerReports())
            harness.loop.run()
        }
        #expect(batches == [16, 16, 16, 16, 16, 16, 4, 0])
        #expect(try harness.received(on: channel).messages.count == 100)
        #expect(harness.service.waiting == [[1]])
    }

    @Test("The bytes of unanswered requests are limited, for each connection and for all together")
    func requestBytes() throws {
        var limits = ClientLimits()
        limits.maximumRequestBytes = 26 << 20
        let harness = SessionHarness(limits: limits)
        let (first, second) = try (harness.openConnection(), harness.openConnection())
        let large = ClientRequest.propose([UInt8](repeating: 1, count: 1 << 20))
        try harness.send(Array(repeating: large, count: 20), on: first)
        #expect(harness.service.waiting.count == 16)
        try harness.send(Array(repeating: large, count: 5), on: second)
        harness.loop.run()
        #expect(harness.service.waiting.count == 19)
        let refusals = try harness.received(on: second).messages
        #expect(refusals.count == 2)
        for _ in 0..<23 {
            harness.service.answerNext()
            harness.loop.run()
        }
        #expect(harness.service.waiting.isEmpty && harness.hub.requestBytes == 0)
        #expect(try harness.received(on: first).messages.count == 20)
    }

    @Test("A frame that is not complete in time ends its connection, and each frame has its own timeout")
    func slowFrames() throws {
        let harness = SessionHarness()
        let (slow, steady) = try (harness.openConnection(), harness.openConnection())
        let frame = Samples.bytes { ClientFrameEncoder.append(.propose([1]), id: 1, to: &$0) }
        for channel in [slow, steady] { try channel.writeInbound(ByteBuffer(bytes: frame.prefix(5))) }
        for _ in 0..<3 {
            harness.loop.advanceTime(by: .seconds(20))
            // The end of one frame and the beginning of the next.
            try steady.writeInbound(ByteBuffer(bytes: frame.dropFirst(5) + frame.prefix(5)))
        }
        #expect(!slow.isActive && steady.isActive)
        #expect(harness.service.waiting.count == 3)
        #expect(
            harness.sink.events(of: .clientRejected).first?.message.contains("was not complete within 30 s") == true)
    }

    @Test("A frame does not time out while the node itself has stopped reading")
    func pausedFrame() throws {
        var limits = ClientLimits()
        limits.pausingUnsentBytes = 1 << 10
        let harness = SessionHarness(limits: limits)
        let channel = try harness.openConnection()
        try harness.send([.propose([1])], on: channel)
        let frame = Samples.bytes { ClientFrameEncoder.append(.propose([2]), id: 2, to: &$0) }
        try channel.writeInbound(ByteBuffer(bytes: frame.prefix(5)))
        channel.isWritable = false
        harness.service.answerNext(.success(([UInt8](repeating: 1, count: 1 << 11), 1)))
        harness.loop.advanceTime(by: .hours(1))
        #expect(channel.isActive)
    }

    @Test("The bytes of all incomplete frames are limited: the connection of the oldest one ends")
    func unfinishedFrames() throws {
        var limits = ClientLimits()
        limits.maximumUnfinishedBytes = 100_000
        let harness = SessionHarness(limits: limits)
        let frame = Samples.bytes {
            ClientFrameEncoder.append(.propose([UInt8](repeating: 1, count: 1 << 20)), id: 1, to: &$0)
        }
        let channels = try (0..<3).map { _ in try harness.openConnection() }
        for channel in channels {
            try channel.writeInbound(ByteBuffer(bytes: frame.prefix(40_000)))
            harness.loop.advanceTime(by: .milliseconds(1))
        }
        #expect(harness.hub.unfinished.bytes == 80_000)
        #expect(goodbye(try harness.received(on: channels[0]).messages) == .overloaded)
        for channel in channels.dropFirst() {
            try channel.writeInbound(ByteBuffer(bytes: frame.dropFirst(40_000)))
        }
        #expect(harness.service.waiting.count == 2 && harness.hub.unfinished.bytes == 0)
    }

    @Test("A trace level that a client made more detailed is reset after ten minutes; a less detailed one stays")
    func traceLevels() throws {
        let harness = SessionHarness()
        let tracer = harness.hub.tracer
        let transport = tracer.scoped(to: "transport")
        let machine = tracer.scoped(to: "machine")
        tracer.setLevel(.info)
        let channel = try harness.openConnection()
        try harness.send(
            [.setTraceLevel(.debug), .setTraceLevel(.error, of: "machine"), .setTraceLevel(.trace, of: "transport")],
            on: channel)
        harness.loop.run()
        #expect([tracer, transport, machine].map(\.level) == [.debug, .trace, .error])
        harness.loop.advanceTime(by: .seconds(599))
        #expect([tracer, transport, machine].map(\.level) == [.debug, .trace, .error])
        harness.loop.advanceTime(by: .seconds(1))
        #expect([tracer, transport, machine].map(\.level) == [.info, .info, .error])
        // Levels that are set on the node in the meantime stay.
        try harness.send([.setTraceLevel(.debug)], on: channel)
        harness.loop.run()
        harness.hub.traceLevels.keep()
        harness.loop.advanceTime(by: .hours(1))
        #expect(tracer.level == .debug)
    }

    @Test("A length of 1 GiB ends the connection with a reason")
    func gigabyte() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection()
        try channel.writeInbound(ByteBuffer(bytes: [0, 0, 0, 0x40]))
        #expect(goodbye(try harness.received(on: channel).messages) == .tooLong)
        // Further input is ignored until the client closes the connection, or for one second.
        try harness.send([.propose([1])], on: channel)
        #expect(harness.service.waiting.isEmpty)
        harness.loop.advanceTime(by: .seconds(1))
        #expect(!channel.isActive)
        #expect(harness.sink.events.contains { $0.kind == .clientRejected })
    }

    @Test("Before the hello, frames are limited to the size of a handshake")
    func largeHandshake() throws {
        let harness = SessionHarness()
        let channel = try harness.accept()
        try channel.writeInbound(ByteBuffer(bytes: [0, 0x20, 0, 0]))
        #expect(goodbye(try harness.received(on: channel).messages) == .tooLong)
    }

    @Test("Garbage ends the connection with a reason")
    func garbage() throws {
        let harness = SessionHarness()
        let channel = try harness.accept()
        try channel.writeInbound(ByteBuffer(string: "GET / HTTP/1.1\r\nHost: a\r\n\r\n"))
        #expect(goodbye(try harness.received(on: channel).messages) != nil)
        let second = try harness.accept()
        try channel.writeInbound(ByteBuffer())
        try second.writeInbound(ByteBuffer(bytes: Frame.make([0x10] + [UInt8](repeating: 0, count: 8))))
        #expect(goodbye(try harness.received(on: second).messages) == .format)
    }

    @Test("A connection without a hello in time is closed")
    func late() throws {
        let harness = SessionHarness()
        let channel = try harness.accept()
        harness.loop.advanceTime(by: .milliseconds(4999))
        #expect(try harness.received(on: channel).messages.isEmpty)
        harness.loop.advanceTime(by: .milliseconds(1))
        #expect(goodbye(try harness.received(on: channel).messages) == .late)
        // A client that sent its hello stays connected.
        let established = try harness.openConnection()
        harness.loop.advanceTime(by: .hours(1))
        #expect(established.isActive)
    }

    @Test("A connection above the limit is closed with that reason")
    func tooMany() throws {
        var limits = ClientLimits()
        limits.maximumConnections = 2
        let harness = SessionHarness(limits: limits)
        _ = try (harness.openConnection(), harness.openConnection())
        let third = try harness.accept()
        try harness.send(ClientHello(maximumFrameLength: 1 << 20), on: third)
        #expect(goodbye(try harness.received(on: third).messages) == .overloaded)
        // The connection may be closed already.
        try? third.close().wait()
        _ = try harness.openConnection()
    }

    @Test("Requests and read guarantees of a later release are refused, and the connection stays open")
    func unsupported() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection()
        try harness.send(
            [
                ClientRequest(.unsupported(0x3F)), ClientRequest(.query([1], ReadConsistency(rawValue: 9))),
                ClientRequest(.call(EncodedCall(name: "later", body: []))), .query([2]),
            ],
            on: channel)
        harness.loop.run()
        let codes = try harness.received(on: channel).messages.map { message -> RaftError.Code? in
            guard case .response(_, let response) = message, case .error(let error) = response.kind else { return nil }
            return error.code
        }
        #expect(codes == [.notSupported, .notSupported, .notSupported, nil])
    }

    @Test("Connections and requests are counted by their outcome")
    func counted() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection()
        let invalid = ClientRequest(.call(EncodedCall(name: GetMetrics.name, body: [])))
        try harness.send([.propose([1]), .propose([2]), .propose([3]), .propose([4]), .metrics, invalid], on: channel)
        harness.loop.run()
        harness.service.answerNext()
        for code in [RaftError.Code.notLeader, .unknown, .refused] {
            harness.service.answerNext(.failure(RaftError(code, "no")))
        }
        harness.loop.run()
        #expect(try harness.received(on: channel).messages.count == 6)
        func text() -> String {
            var report = MetricReport()
            harness.hub.tally.add(to: &report)
            return PrometheusText.render(report)
        }
        for outcome in ["done", "rejected", "unknown", "refused"] {
            #expect(
                text().contains("\nraft_client_requests_total{request=\"propose\",outcome=\"\(outcome)\"} 1\n"))
        }
        #expect(text().contains("\nraft_client_requests_total{request=\"metrics\",outcome=\"done\"} 1\n"))
        #expect(text().contains("\nraft_client_requests_total{request=\"metrics\",outcome=\"rejected\"} 1\n"))
        #expect(text().contains("\nraft_client_requests_total{request=\"query\",outcome=\"done\"} 0\n"))
        #expect(text().contains("\nraft_client_connections 1\n"))
        try channel.close().wait()
        #expect(text().contains("\nraft_client_connections 0\n"))
        #expect(text().contains("\nraft_client_connections_accepted_total 1\n"))
    }

    @Test("A query is answered with the requested guarantee")
    func consistency() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection(isDirect: true)
        let guarantees: [ReadGuarantee] = [.linearizable, .lease, .follower, .stale, .stale(atMost: .seconds(2))]
        try harness.send(guarantees.map { .query([1], $0) }, on: channel)
        #expect(harness.service.queries.map(\.guarantee) == guarantees)
    }

    @Test("A bootstrap request passes on its members, and is refused if it names a node twice")
    func bootstrap() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection()
        var twice = Bootstrap([1: "unix:1"])
        twice.members += twice.members
        try harness.send([.call(Bootstrap([1: "unix:1"])), .call(twice)], on: channel)
        harness.loop.run()
        let messages = try harness.received(on: channel).messages
        #expect(messages.first == .response(1, .reply(Samples.cluster)))
        #expect(harness.service.bootstraps == [[1: "unix:1"]])
        guard case .response(2, let response) = messages.last, case .error(let error) = response.kind else {
            Issue.record("the second was not refused: \(messages)")
            return
        }
        #expect(error.code == .formation)
    }

    @Test("An answer that is too large for the client is replaced by an error")
    func largeAnswer() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection(maximumFrameLength: 4096)
        try harness.send([.query([UInt8](repeating: 1, count: 5000)), .query([2])], on: channel)
        harness.loop.run()
        let messages = try harness.received(on: channel).messages
        guard case .response(1, let response) = messages.first, case .error(let error) = response.kind else {
            Issue.record("the first was not refused: \(messages)")
            return
        }
        #expect(error.code == .tooLarge)
        #expect(messages.last == .response(2, ClientResponse(.bytes([2]))))
    }

    @Test("Each answer is sent once, even if the socket reports completion during the write")
    func writability() throws {
        let harness = SessionHarness(echo: true)
        let channel = try harness.openConnection()
        try channel.pipeline.syncOperations.addHandler(EagerSocket(), position: .first)
        try harness.send([ClientRequest(.query([1], .linearizable)), ClientRequest(.propose([2]))], on: channel)
        harness.loop.run()
        #expect(try harness.received(on: channel).messages.count == 2)
    }

    @Test("A client with too many unread outputs is disconnected, and its requests end as unknown (W1)")
    func outputs() throws {
        var limits = ClientLimits()
        limits.pausingUnsentBytes = 1 << 16
        limits.maximumUnsentBytes = 1 << 20
        let harness = SessionHarness(limits: limits)
        let channel = try harness.openConnection()
        try harness.send((0..<64).map { ClientRequest(.propose([$0])) }, on: channel)
        harness.loop.run()
        channel.isWritable = false
        let large = [UInt8](repeating: 1, count: 1 << 18)
        // The state machine's queue answers many queries in a row.
        for _ in 0..<64 { harness.service.answerNext(.success((large, 1))) }
        harness.loop.run()
        let messages = try harness.received(on: channel).messages
        #expect(messages.count <= 6)
        guard case .goodbye(let goodbye)? = messages.last else {
            Issue.record("the client was not disconnected")
            return
        }
        #expect(goodbye.reason == .overloaded)
        #expect(harness.hub.unread.hasCapacity)
    }

    @Test("An error that is too long for the client loses its leader hint, and keeps code and message")
    func shortError() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection(maximumFrameLength: 4096)
        try harness.send([ClientRequest(.propose([1]))], on: channel)
        let hint = LeaderHint(
            id: 2, clientAddresses: (0..<8).map { "unix:/\($0)" + String(repeating: "x", count: 900) })
        harness.service.answerNext(.failure(RaftError(.notLeader, "this node does not lead", leader: hint)))
        harness.loop.run()
        guard case .response(1, let response)? = try harness.received(on: channel).messages.first,
            case .error(let error) = response.kind
        else {
            Issue.record("the answer was not an error")
            return
        }
        #expect(error.code == .notLeader && error.outcome == .rejected && error.leader == nil)
        #expect(error.message == "this node does not lead")
    }

    @Test("The number of connections that are being refused is limited too")
    func turnedAwayAreBounded() throws {
        var limits = ClientLimits()
        limits.maximumConnections = 2
        let harness = SessionHarness(limits: limits)
        let first = try harness.openConnection()
        for _ in 0..<3 { _ = try harness.accept(staysOpen: true) }
        #expect(throws: (any Error).self) { _ = try harness.accept() }
        // Closed connections do not use a place either.
        first.pipeline.close(promise: nil)
        harness.loop.run()
        let next = try harness.openConnection()
        try harness.send([ClientRequest.status], on: next)
        harness.loop.run()
        #expect(try harness.received(on: next).messages.count == 1)
    }

    @Test("A proposal's error keeps its code, its outcome and the leader")
    func errors() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection()
        try harness.send([.propose([1]), .propose([2])], on: channel)
        let hint = LeaderHint(id: 2, clientAddresses: ["unix:2"])
        harness.service.answerNext(.failure(RaftError(.notLeader, "no", leader: hint)))
        harness.service.answerNext(.failure(RaftError(.unknown, "gone")))
        harness.loop.run()
        #expect(
            try harness.received(on: channel).messages == [
                .response(1, ClientResponse(.error(RaftError(.notLeader, "no", leader: hint)))),
                .response(2, ClientResponse(.error(RaftError(.unknown, "gone")))),
            ])
    }

    @Test("A node that shuts down answers requests in progress, refuses new ones, and then closes")
    func drain() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection()
        let idle = try harness.openConnection()
        try harness.send([.propose([1])], on: channel)
        let drained = harness.hub.drain()
        #expect(goodbye(try harness.received(on: idle).messages) == .stopping)
        // The connection may be closed already.
        try? idle.close().wait()
        try harness.send([.propose([2])], first: 2, on: channel)
        #expect(harness.service.waiting == [[1]])
        harness.service.answerNext()
        harness.loop.run()
        let messages = try harness.received(on: channel).messages
        #expect(messages.count == 3)
        #expect(goodbye(messages) == .stopping)
        #expect(throws: ChannelError.ioOnClosedChannel) { try harness.accept() }
        harness.loop.advanceTime(by: .seconds(1))
        try drained.wait()
    }

    @Test("A shutdown waits only for a limited time for answers")
    func drainDeadline() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection()
        try harness.send([.propose([1])], on: channel)
        let drained = harness.hub.drain()
        harness.loop.advanceTime(by: .seconds(5))
        try drained.wait()
        #expect(!channel.isActive)
        // An answer that arrives after the connection was closed is ignored.
        harness.service.answerNext()
        harness.loop.run()
    }

    @Test("Many refusals cause only a few log lines")
    func refusals() throws {
        let harness = SessionHarness()
        for _ in 0..<100 { try harness.accept().writeInbound(ByteBuffer(bytes: [0, 0, 0, 0x40])) }
        #expect(harness.sink.events.filter { $0.kind == .clientRejected }.count <= 20)
    }

    @Test("A few operators can connect even if the limit of clients is reached")
    func operators() throws {
        var limits = ClientLimits()
        limits.maximumConnections = 8
        let harness = SessionHarness(limits: limits)
        for _ in 0..<8 { _ = try harness.openConnection() }
        func connect(isOperator: Bool) throws -> EmbeddedChannel {
            let channel = try harness.accept()
            try harness.send(ClientHello(maximumFrameLength: 1 << 20, isOperator: isOperator), on: channel)
            harness.loop.run()
            return channel
        }
        #expect(goodbye(try harness.received(on: connect(isOperator: false)).messages) == .overloaded)
        let operators = try (0..<4).map { _ in try connect(isOperator: true) }
        for channel in operators {
            try harness.send([ClientRequest.status], on: channel)
            harness.loop.run()
            // The messages are the hello and the status.
            #expect(try harness.received(on: channel).messages.count == 2)
        }
        #expect(goodbye(try harness.received(on: connect(isOperator: true)).messages) == .overloaded)
        operators[0].pipeline.close(promise: nil)
        #expect(goodbye(try harness.received(on: connect(isOperator: true)).messages) == nil)
    }

    @Test("The sessions of a client are limited over all of its connections, and do not limit other clients (W4)")
    func clientSessions() throws {
        var limits = ClientLimits()
        limits.maximumSessions = 100
        let harness = SessionHarness(limits: limits)
        let (first, second) = try (harness.openConnection(), harness.openConnection())
        func open(_ count: Int, on channel: EmbeddedChannel) throws -> [SessionID] {
            try harness.send((0..<count).map { _ in ClientRequest(.openSession) }, on: channel)
            harness.loop.run()
            return try harness.received(on: channel).messages.compactMap { message in
                guard case .response(_, let response) = message else { return nil }
                if case .error(let error) = response.kind {
                    #expect(error.code == .overloaded && error.outcome == .rejected)
                }
                return response.session?.id
            }
        }
        let sessions = try open(60, on: first)
        #expect(try sessions.count == 60 && open(5000, on: second).count == 40)
        #expect(try open(5000, on: harness.openConnection(from: "10.0.0.1")).count == 100)
        #expect(try open(1, on: harness.openConnection(from: "10.0.0.2")).count == 1)
        // Closing a session that this client did not open does not free a place.
        let closed = [sessions[0], sessions[1], SessionID(index: 1, nonce: 1)]
        try harness.send(closed.map { ClientRequest(.closeSession($0)) }, on: first)
        harness.loop.run()
        _ = try harness.received(on: first)
        #expect(try open(5, on: second).count == 2)
    }

    @Test(
        "A session counts towards the limit until the cluster may replace it, after a sixtieth of its timeout (W4)",
        arguments: [1, 24] as [UInt64])
    func unusedSessions(hours: UInt64) {
        var openings = SessionOpenings()
        func time(_ seconds: UInt64) -> NIODeadline { .uptimeNanoseconds(seconds * 1_000_000_000) }
        var limits = SessionLimits()
        limits.timeout = hours * 3600 * 1_000_000_000
        let first = openings.begin(.unknown, limit: 1, now: time(90))
        openings.end(OpenedSession(id: Samples.session, limits: limits), of: .unknown, now: time(90))
        openings.use(Samples.session, now: time(140))
        let second = openings.begin(.unknown, limit: 1, now: time(139 + hours * 60))
        let third = openings.begin(.unknown, limit: 1, now: time(140 + hours * 60))
        #expect([first, second, third] == [true, false, true])
        // A session that could not be opened does not count either.
        openings.end(nil, of: .unknown)
        let fourth = openings.begin(.unknown, limit: 1, now: time(140 + hours * 60))
        #expect(fourth)
    }

    @Test("The number of open sockets stays within the limits, whatever they are used for")
    func sockets() throws {
        var limits = ClientLimits()
        limits.maximumSockets = 3
        let harness = SessionHarness(limits: limits)
        for _ in 0..<3 { _ = try harness.accept() }
        #expect(throws: (any Error).self) { _ = try harness.accept() }
    }
}
