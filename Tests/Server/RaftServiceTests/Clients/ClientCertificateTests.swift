import NIOCore
import NIOEmbedded
import RaftCore
import RaftNetwork
import RaftTracing
import Synchronization
import Testing

@testable import ClientTestHelpers
@testable import RaftClient
@testable import RaftDaemon
@testable import RaftService

@Suite("A node treats a client according to its certificate")
struct ClientCertificateTests {
    private func report(_ event: CertificateEvent, on channel: EmbeddedChannel) {
        channel.pipeline.syncOperations.fireUserInboundEventTriggered(event)
    }

    /// Returns the errors that a role causes.
    private func refusals(_ messages: [ServerMessage]) -> [RaftError] {
        messages.compactMap { message -> RaftError? in
            guard case .response(_, let response) = message, case .error(let error) = response.kind else { return nil }
            return error.message.contains("the certificate of this client") ? error : nil
        }
    }

    @Test(
        "A client may do what the role in its certificate allows; a member may do everything",
        arguments: [
            (.client(.read, cluster: "demo"), 1), (.client(.write, cluster: "demo"), 2),
            (.client(.operate, cluster: "demo"), 3), (.member(2, cluster: "demo"), 3),
        ] as [(CertifiedIdentity, Int)])
    func roles(owner: CertifiedIdentity, allowed: Int) throws {
        let harness = SessionHarness(echo: true)
        let channel = try harness.openConnection(as: owner)
        let requests: [[ClientRequest]] = [
            [.status, .members, .metrics, .query([1])], [.propose([1]), .openSession, .close(Samples.session)],
            [
                .change([.remove(7)]), .call(TransferLeadership()), .call(BeginBackup(isStale: false)),
                .call(SetTraceLevel()), .call(ReadRecording(first: 1)), .call(RequestDigests()),
                .backupChunk(of: Samples.backup.id, at: 0, count: 1), ClientRequest(.entries(from: 1)),
            ],
        ]
        for (position, requests) in requests.enumerated() {
            try harness.send(requests, on: channel)
            harness.loop.run()
            let answers = try harness.received(on: channel).messages
            #expect(answers.count == requests.count)
            #expect(refusals(answers).count == (position < allowed ? 0 : requests.count))
        }
    }

    @Test("The connections that are reserved for operators need the role operate", arguments: ClientRole.allCases)
    func reservedConnections(role: ClientRole) throws {
        var limits = ClientLimits()
        limits.maximumConnections = 1
        let harness = SessionHarness(limits: limits)
        _ = try harness.openConnection()
        let channel = try harness.accept(as: .client(role, cluster: "demo"))
        try harness.send(ClientHello(maximumFrameLength: 1 << 20, isOperator: true), on: channel)
        harness.loop.run()
        #expect(goodbye(try harness.received(on: channel).messages) == (role == .operate ? nil : .overloaded))
    }

    @Test("The error for a missing role names the role and the certificate, and nothing was changed")
    func missingRole() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection(as: .client(.read, cluster: "demo"))
        try harness.send([.propose([1])], on: channel)
        harness.loop.run()
        let error = try #require(refusals(try harness.received(on: channel).messages).first)
        #expect(error.code == .refused && error.outcome == .rejected)
        #expect(error.message.contains("needs the role write") && error.message.contains("raft://demo/clients/read"))
        #expect(harness.service.waiting.isEmpty)
    }

    @Test("A certificate that does not count ends a connection at its next request, or at the hello (N3)")
    func withdrawn() throws {
        let isRemoved = Mutex(false)
        let harness = SessionHarness { $0.member == 2 && isRemoved.withLock { $0 } ? "node 2 is not a member" : nil }
        let open = try harness.openConnection(as: .member(2, cluster: "demo"))
        let new = try harness.accept(as: .member(2, cluster: "demo"))
        let other = try harness.openConnection(as: .member(3, cluster: "demo"))
        isRemoved.withLock { $0 = true }
        for channel in [open, other] { try harness.send([.propose([1])], on: channel) }
        try harness.send(ClientHello(maximumFrameLength: 1 << 20), on: new)
        harness.loop.run()
        for channel in [open, new] { #expect(goodbye(try harness.received(on: channel).messages) == .refused) }
        #expect(harness.service.waiting.count == 1)
        let reason = "the certificate of raft://demo/members/2 is not accepted: node 2 is not a member"
        #expect(
            harness.sink.events(of: .clientRejected).map(\.message)
                == Array(repeating: "a client was rejected: \(reason)", count: 2))
    }

    @Test("After the certificates were replaced, a connection ends when no answer is pending")
    func idle() throws {
        let harness = SessionHarness()
        let (idle, busy) = try (harness.openConnection(), harness.openConnection())
        try harness.send([.propose([1])], on: busy)
        for channel in [idle, busy] { report(.replaced(closesIn: .seconds(1800)), on: channel) }
        #expect(goodbye(try harness.received(on: idle).messages) == .stopping)
        try harness.send([.propose([2])], first: 2, on: busy)
        #expect(harness.service.waiting == [[1], [2]])
        for _ in 1...2 {
            #expect(goodbye(try harness.received(on: busy).messages) == nil)
            harness.service.answerNext()
            harness.loop.run()
        }
        #expect(goodbye(try harness.received(on: busy).messages) == .stopping)
    }

    @Test("A connection that is always busy reads no further requests after half of its time, and answers the others")
    func busy() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection()
        try harness.send([.propose([1])], on: channel)
        report(.replaced(closesIn: .seconds(1800)), on: channel)
        harness.loop.advanceTime(by: .seconds(899))
        try harness.send([.propose([2])], first: 2, on: channel)
        harness.loop.advanceTime(by: .seconds(1))
        try harness.send([.propose([3])], first: 3, on: channel)
        #expect(harness.service.waiting == [[1], [2]])
        for _ in 1...2 { harness.service.answerNext() }
        harness.loop.run()
        let messages = try harness.received(on: channel).messages
        #expect(messages.count == 3 && goodbye(messages) == .stopping)
    }

    @Test("A client that uses TLS at an address in clear text is refused with that reason")
    func clearText() throws {
        let harness = SessionHarness()
        // The beginning of a ClientHello.
        try harness.accept().writeInbound(ByteBuffer(bytes: [0x16, 3, 1, 2, 0, 1]))
        #expect(harness.sink.events(of: .clientRejected).first?.message.contains("it uses TLS") == true)
    }

    private func goodbye(_ messages: [ServerMessage]) -> Goodbye.Reason? {
        if case .goodbye(let goodbye) = messages.last { goodbye.reason } else { nil }
    }
}
