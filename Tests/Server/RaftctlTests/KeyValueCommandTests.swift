import ArgumentParser
import RaftCore
import RaftKeyValue
import Testing

@testable import ClientTestHelpers
@testable import RaftClient
@testable import raftctl

@Suite("raftctl changes a key", .timeLimit(.minutes(1)))
struct KeyValueCommandTests {
    private static let done = KeyValueOutput.delete(DeleteResult(revision: 2, deleted: 1)).encoded()

    private func run(_ arguments: [String], on node: FakeNode) async throws {
        let command = try Raftctl.parseAsRoot(arguments + ["--endpoint", "\(node.address)"])
        var change = try #require(command as? any AsyncParsableCommand)
        try await change.run()
    }

    @Test("put and delete append one entry, without a session (W1)", arguments: [["put", "k", "v"], ["delete", "k"]])
    func oneEntry(_ arguments: [String]) async throws {
        let node = try await FakeNode.start { _, _ in .ok(Self.done) }
        try await run(arguments, on: node)
        #expect(node.requests.map(\.name) == ["propose"])
    }

    @Test("A put without an answer is not repeated, and the error says that it may be applied (W1)")
    func lostAnswer() async throws {
        let node = try await FakeNode.start { _, _ in .hangUp }
        let failure = await #expect(throws: Failure.self) { try await run(["put", "k", "v"], on: node) }
        #expect(failure?.status == .unknown && failure?.message.contains("; outcome unknown: ") == true)
        #expect(node.requests.map(\.name) == ["propose"])
    }

    @Test(
        "A command for keys is refused before anything is sent if the cluster runs another state machine",
        arguments: [["put", "k", "v"], ["delete", "k"], ["cas", "k", "1", "2"], ["get", "k"], ["list"], ["watch"]])
    func otherMachine(_ arguments: [String]) async throws {
        let node = try await FakeNode.start(machine: "counter") { _, _ in .ok(Self.done) }
        let failure = await #expect(throws: Failure.self) { try await run(arguments, on: node) }
        #expect(failure?.status == .refused)
        #expect(
            failure?.message
                == "this cluster runs 'counter', not 'keyvalue' (the key-value store): use raftctl propose and raftctl "
                + "query")
        #expect(node.requests.isEmpty)
    }

    @Test("A cas without an answer is repeated in its session (W4)")
    func repeated() async throws {
        let node = try await FakeNode.start { request, before in
            switch request.kind {
            case .openSession:
                .answer(ClientResponse(.session(OpenedSession(id: Samples.session, limits: SessionLimits()))))
            case .proposeInSession where before == 1: .hangUp
            default: .ok(KeyValueOutput.transaction(TransactionResult(revision: 2, succeeded: true)).encoded())
            }
        }
        try await run(["cas", "k", "1", "2"], on: node)
        #expect(node.requests.map(\.name) == ["openSession", "proposeInSession", "proposeInSession", "closeSession"])
    }
}
