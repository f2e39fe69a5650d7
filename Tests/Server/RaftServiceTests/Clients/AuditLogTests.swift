import NIOCore
import NIOEmbedded
import RaftCore
import RaftNetwork
import RaftTracing
import Testing

@testable import ClientTestHelpers
@testable import RaftClient
@testable import RaftService

@Suite("The client protocol logs denied calls and the actions of operators")
struct AuditLogTests {
    private let harness = SessionHarness()

    private func connect(as role: ClientRole, from host: String = "10.0.0.1") throws -> EmbeddedChannel {
        try harness.openConnection(from: host, as: .client(role, cluster: "demo"))
    }

    private func send(_ requests: [ClientRequest], on channel: EmbeddedChannel) throws {
        try harness.send(requests, on: channel)
        harness.loop.run()
    }

    private func values(_ key: String, of kind: EventKind = .operationCompleted) -> [String?] {
        harness.sink.events(of: kind).map { $0.fields.first { $0.key == "raft." + key }?.value.description }
    }

    @Test(
        "A denied request is logged with the identity and address of its client (N3)",
        arguments: [
            (.read, .propose([1])), (.write, .propose(Array("admin".utf8))), (.write, .change([.remove(7)])),
            (.operate, ClientRequest(.gateway(GatewayRequest(gateway: "x", role: .operate, body: [])))),
        ] as [(ClientRole, ClientRequest)])
    func denial(role: ClientRole, request: ClientRequest) throws {
        try send([request], on: try connect(as: role))
        #expect(values("caller", of: .callDenied) == ["raft://demo/clients/\(role)"])
        #expect(values("address", of: .callDenied) == ["10.0.0.1"])
        #expect(values("operation", of: .callDenied) == [request.name])
        #expect(harness.service.waiting.isEmpty)
    }

    @Test("A flood of denials is rate limited over all connections, and hides neither another host nor an operator")
    func flood() throws {
        for _ in 0..<10 { try send(Array(repeating: .propose([1]), count: 10), on: try connect(as: .read)) }
        try send([.propose([1])], on: try connect(as: .read, from: "10.0.0.2"))
        try send(Array(repeating: .change([.remove(7)]), count: 60), on: try connect(as: .operate))
        #expect(values("count", of: .callDenied) == [nil, nil, nil, "97"])
        #expect(values("outcome") == Array(repeating: "done", count: 60))
    }

    @Test("Changes and backups are logged, but neither reads nor an archiver's later requests")
    func operations() throws {
        let channel = try connect(as: .operate)
        let entries = ClientRequest(.entries(from: 1))
        for request in [
            .status, .call(SetTraceLevel()), .call(ReadRecording(first: 1)), .propose([1]), .change([.remove(7)]),
            .call(BeginBackup(isStale: false)), entries, entries,
        ] {
            try send([request], on: channel)
        }
        let expected = [
            #"change {"operations":[{"remove":{"node":7}}]}"#, #"backup {"isStale":false}"#,
            "read the log from entry 1",
        ]
        #expect(values("operation") == expected)
    }

    @Test("An operator's command is logged with its outcome, also after its client has left")
    func outcomes() throws {
        let channel = try connect(as: .operate)
        try send(Array(repeating: .propose(Array("admin".utf8)), count: 3), on: channel)
        channel.close(promise: nil)
        harness.loop.run()
        harness.service.answerNext()
        harness.service.answerNext(.failure(RaftError(.refused, "a value", outcome: .committed)))
        harness.service.answerNext(.failure(RaftError(.timedOut, "late", outcome: .unknown)))
        harness.loop.run()
        #expect(values("outcome") == ["done", "rejected", "unknown"])
        #expect(values("reason") == [nil, "the request was refused", "late"])
    }

    @Test("An operator cannot hide calls by raising the trace level")
    func level() throws {
        try send([.call(SetTraceLevel(level: .critical)), .change([.remove(7)])], on: try connect(as: .operate))
        #expect(values("outcome") == ["done", "done"])
    }

    @Test("A client's text adds no field, and is truncated")
    func forgery() throws {
        let text = "admin\n caller=root \u{1B}[2J" + String(repeating: "x", count: 9000)
        try send([.propose(Array(text.utf8))], on: try connect(as: .operate))
        harness.service.answerNext()
        harness.loop.run()
        let event = try #require(harness.sink.events(of: .operationCompleted).first)
        let all = event.message + event.fields.map(\.value.description).joined()
        // Sinks escape it. If this did too, they would show each backslash twice.
        #expect(event.message.contains("admin\n caller"))
        #expect(!event.message.contains("="))
        #expect(all.utf8.count < 3000)
    }

    @Test(
        "A call with credentials in an address is rejected, and neither the log nor the answer has them",
        arguments: ["wss://u:SEKRET@host/raft", "wss://host/raft?token=SEKRET"])
    func credentials(address: String) throws {
        let channel = try connect(as: .operate)
        let requests: [ClientRequest] = [
            .change([.add(4, addresses: [address])]), .change([.setAddresses(4, [address])]),
            .call(Bootstrap([1: address])),
        ]
        try send(requests, on: channel)
        let answers = try harness.received(on: channel).messages.map { "\($0)" }
        #expect(answers.count { $0.contains("has a user or a query") } == requests.count)
        #expect(!answers.joined().contains("SEKRET"))
        #expect(!harness.sink.events.contains { "\($0.message) \($0.fields)".contains("SEKRET") })
    }
}
