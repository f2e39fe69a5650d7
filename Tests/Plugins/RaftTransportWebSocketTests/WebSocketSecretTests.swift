import RaftCore
import RaftMembership
import RaftSupervisor
import TestHelpers
import Testing

@testable import RaftService
@testable import RaftTransportWebSocket

@Suite("The secrets of the transport websocket (N3)", .timeLimit(.minutes(3)))
struct WebSocketSecretTests {
    @Test(
        "A file without one or two long secrets is rejected, and not quoted",
        arguments: [
            "", "\n", String(oldSecret.dropLast()), "\(oldSecret)\nooooooooo", "\(oldSecret) \(oldSecret)",
            "\(oldSecret)\n\(oldSecret)\n\(oldSecret)", String(repeating: "o", count: 513),
        ])
    func invalidFile(text: String) async throws {
        let error = await #expect(throws: WebSocketTransport.OptionError.self) { try await TestHost(secrets: [text]) }
        #expect(error?.option == "secretsFile")
        #expect(error?.message.contains("oooooooo") == false)
    }

    @Test("A secret matches no prefix, no extension by zeros, and no change of one byte")
    func comparison() {
        let bytes = Array(oldSecret.utf8)
        let secret = Secret(bytes)
        #expect(secret.matches(bytes))
        for other in [[], bytes.dropLast(), bytes + [0], bytes + [UInt8](repeating: 0, count: 600)] {
            #expect(!secret.matches(other))
        }
        for index in bytes.indices {
            var other = bytes
            other[index] ^= 1
            #expect(!secret.matches(other))
        }
    }

    @Test("A mistake in the file is logged, and the old secret stays", .slow)
    func mistake() async throws {
        let host = try await TestHost()
        try await host.withNode { _ in
            try host.directory.write("short", to: "secrets")
            #expect(await host.logs("the old secrets stay in use"))
            #expect(try await host.request().status == 101)
        }
    }

    @Test("A mistake in the file is a warning in the status, until the file is correct", .slow)
    func status() async throws {
        let host = try await TestHost()
        try await host.withNode { raft in
            let supervisor = SupervisorRunner(raft)
            defer { supervisor.stop() }
            let warns: @Sendable () -> Bool = {
                supervisor.health.problems.contains {
                    $0.severity == .warning && $0.message.contains("the old secrets stay")
                }
            }
            try host.directory.write("short", to: "secrets")
            #expect(await eventually { warns() })
            try host.directory.write(oldSecret, to: "secrets")
            #expect(await eventually { !warns() })
        }
    }

    @Test("Adding a node with another secret fails with that cause, and no advice to start it", .slow)
    func newcomer() async throws {
        let (host, other) = (try await TestHost(), try await TestHost(secrets: [newSecret]))
        let newcomer = try await other.start(2)
        try await host.withNode { raft in
            try await raft.bootstrap([1: host.address()])
            try await raft.wait(for: .leader)
            _ = try await raft.propose(1)
            let error = await #expect(throws: RaftError.self) {
                try await raft.change([.add(2, addresses: [other.address()])])
            }
            #expect(error?.message.contains("HTTP status 401") == true)
            #expect(error?.message.contains("start node 2") == false)
        }
        await newcomer.shutdown()
    }

    @Test(
        "Removing a secret closes the connections that it has opened or admitted, and they are not opened again", .slow,
        arguments: [0, 1])
    func removal(by remover: Int) async throws {
        let hosts = [try await TestHost(), try await TestHost()]
        let nodes = [try await hosts[0].start(1), try await hosts[1].start(2)]
        try await nodes[0].bootstrap([1: hosts[0].address(), 2: hosts[1].address()])
        for node in nodes { try await node.wait(for: .leader) }
        #expect(try await nodes[0].propose(1) == 1)
        let before = hosts[remover].log.count

        try hosts[remover].directory.write(newSecret, to: "secrets")
        // The other host has not changed, so both directions were closed by this one.
        #expect(await eventually { hosts[remover].log.dropFirst(before).contains("the last connection with node") })
        for host in hosts {
            #expect(await host.logs("its secret is wrong"))
            #expect(await host.logs("HTTP status 401"))
        }

        try hosts[1 - remover].directory.write("\(oldSecret)\n\(newSecret)\n", to: "secrets")
        #expect(await eventually(within: .seconds(60)) { (try? await nodes[0].propose(2)) == 2 })
        for node in nodes { await node.shutdown() }
        for host in hosts {
            #expect(!host.log.contains("oooooooo"))
            #expect(!host.log.contains("nnnnnnnn"))
        }
    }
}
