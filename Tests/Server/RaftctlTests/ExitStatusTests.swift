import ArgumentParser
import RaftClient
import RaftCore
import TestHelpers
import Testing

@testable import ClientTestHelpers
@testable import raftctl

@Suite("raftctl has a documented exit code for each kind of error")
struct ExitStatusTests {
    private func status(
        _ code: RaftError.Code, _ outcome: RaftError.Outcome = .rejected, isChange: Bool = true
    ) -> Int32 {
        Failure(RaftError(code, "message", outcome: outcome), isChange: isChange).status.rawValue
    }

    @Test("No leader or no reachable node is exit code 3")
    func unreachable() {
        let codes: [RaftError.Code] = [
            .unreachable, .notLeader, .unlinked, .notFormed, .timedOut, .connectionLost, .stopped,
        ]
        for code in codes {
            #expect(status(code) == 3)
            #expect(status(code, .unknown, isChange: false) == 3)
        }
    }

    @Test("A refused request is exit code 4")
    func refused() {
        #expect(status(.refused, .committed) == 4)
        #expect(status(.formation) == 4)
        #expect(status(.tooLarge) == 4)
        #expect(status(.changeRejected) == 4)
        #expect(status(.transferFailed) == 4)
    }

    @Test("A change with an unknown outcome is exit code 5, whatever the reason")
    func unknown() {
        for code in [RaftError.Code.unknown, .timedOut, .connectionLost, .failed, .cancelled] {
            #expect(status(code, .unknown) == 5)
        }
    }

    @Test(
        "An unknown outcome has a warning, whatever the message says (W1)",
        arguments: ["no answer", "it may or may not be applied"])
    func warning(_ message: String) {
        let failure = Failure(RaftError(.unknown, message), isChange: true)
        #expect(failure.message.hasPrefix("\(message); outcome unknown: "))
    }

    @Test("Any other error is exit code 1")
    func failed() {
        for code in [RaftError.Code.overloaded, .failed, .notSupported, .protocolBroken] {
            #expect(status(code) == 1)
        }
    }

    @Test("An applied command whose output is lost is exit code 1, and does not count as refused")
    func outputLost() {
        #expect(status(.outputLost, .committed) == 1)
    }

    @Test("A snapshot without an answer in time may still be taken, and is exit code 5")
    func slowSnapshot() async throws {
        let node = try await FakeNode.start { _, _ in .silence }
        let command = try #require(
            try Raftctl.parseAsRoot(["compact-log", "--timeout", "100ms", "--endpoint", "\(node.address)"])
                as? CompactLogCommand)
        let failure = await #expect(throws: Failure.self) { try await command.run() }
        #expect(failure?.status == .unknown)
    }

    @Test(
        "A command that only reads is exit code 3 without an answer, and does not warn of a change", .slow,
        arguments: [["backup"], ["backup", "--stale"], ["verify"], ["get", "key"]], [false, true])
    func readWithoutAnswer(arguments: [String], losesLeadership: Bool) async throws {
        let lost = RaftError(.unknown, "leadership was lost: it may or may not be applied")
        let node = try await FakeNode.start { _, _ in
            losesLeadership ? .answer(ClientResponse(.error(lost))) : .silence
        }
        let failure = try await failure(of: arguments, at: node)
        #expect(failure.status == .unreachable)
        #expect(!failure.message.contains("may or may not"))
    }

    @Test("A backup whose chunk gets no answer is exit code 3, and does not warn of a change", .slow)
    func chunkWithoutAnswer() async throws {
        let node = try await FakeNode.start { request, _ in
            if case .call = request.kind { .answer(.reply(Samples.backup)) } else { .silence }
        }
        let failure = try await failure(of: ["backup"], at: node)
        #expect(failure.status == .unreachable)
        #expect(!failure.message.contains("may or may not"))
    }

    @Test(
        "verify is exit code 5 if its change gets no answer", .slow,
        arguments: [["verify", "--clear"], ["verify", "--keep", "1"]])
    func verifyWithoutAnswer(arguments: [String]) async throws {
        let node = try await FakeNode.start { _, _ in .silence }
        #expect(try await failure(of: arguments, at: node).status == .unknown)
    }

    /// Runs a command with a short timeout, and returns its failure. A backup gets a file.
    private func failure(of arguments: [String], at node: FakeNode) async throws -> Failure {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        let file = arguments.first == "backup" ? [directory.path + "/backup"] : []
        let options = ["--timeout", "1s", "--endpoint", "\(node.address)"]
        var command = try #require(try Raftctl.parseAsRoot(arguments + file + options) as? any AsyncParsableCommand)
        return try await #require(throws: Failure.self) { try await command.run() }
    }

    @Test("A message is one line")
    func oneLine() {
        let error = RaftError(.refused, "first\nsecond")
        #expect(Failure(error, isChange: true).message == "first second")
    }

    @Test("The span of a command does not quote a refusal, which may have values of SQL")
    func reasonForSpan() {
        #expect(Failure(.refused, "near 'secret': syntax error").reasonForSpan == "the request was refused")
        #expect(Failure(.unreachable, "no leader").reasonForSpan == "no leader")
    }
}
