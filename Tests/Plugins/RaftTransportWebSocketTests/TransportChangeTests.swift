import RaftDaemon
import RaftDaemonWebSocket
import TestHelpers
import Testing

@Suite("Changing the transport of a running cluster", .timeLimit(.minutes(2)))
struct TransportChangeTests {
    /// A program that runs its node in `withRaft` until it is stopped.
    private struct Program {
        let node: EmbeddedNode<Register>
        private let task: Task<Void, any Error>

        init(_ settings: [String: String]) async throws {
            let (nodes, started) = AsyncThrowingStream.makeStream(of: EmbeddedNode<Register>.self)
            let modules: [RaftModule] = [.webSocket, .sink("test") { _ in MemorySink() }]
            task = Task {
                do {
                    try await withRaft(Register(), settings: RaftSettings(overrides: settings), modules: modules) {
                        started.yield($0)
                        try? await gracefulShutdown()
                    }
                } catch {
                    started.finish(throwing: error)
                    throw error
                }
            }
            var iterator = nodes.makeAsyncIterator()
            let first = try await iterator.next()
            node = try #require(first)
        }

        func stop() async throws {
            task.cancel()
            try await task.value
        }
    }

    @Test("A rolling restart with the new members keeps the data, and records the addresses (M8)", .slow)
    func change() async throws {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        let secrets = try directory.write(oldSecret, to: "secrets")
        var addresses = ["unix": (1...3).map { directory.socket("\($0)") }]
        for _ in 1...3 { addresses["websocket", default: []].append("ws://127.0.0.1:\(try await freePort())/raft") }
        func start(_ id: Int, on transport: String) async throws -> Program {
            let members = zip(1...3, addresses[transport, default: []]).map { "\($0)=\($1)" }
            return try await Program([
                "node.id": "\(id)", "node.data": "\(directory.path)/data-\(id)", "tracing.sink": "test",
                "members": members.joined(separator: ","), "bootstrap": "true", "raft.bootstrapDelay": "0s",
                "raft.election": "500ms..1s", "transport.module": transport,
                "transport.websocket.secretsFile": secrets, "transport.websocket.allowInsecureTCP": "true",
            ])
        }
        var programs: [Program] = []
        for id in 1...3 { programs.append(try await start(id, on: "unix")) }

        var value = 0
        for transport in ["websocket", "unix"] {
            for program in programs {
                try await program.node.wait(for: RaftCondition("health") { $0.assessment.isHealthy })
            }
            for id in 1...3 {
                try await programs[id - 1].stop()
                programs[id - 1] = try await start(id, on: transport)
                // Node 2 is always on the side of the majority.
                let node = programs[1].node
                try await node.wait(for: RaftCondition("a quorum") { $0.assessment.isWritable })
                value += 1
                #expect(try await node.propose(value) == value)
            }
            let expected = addresses[transport, default: []].map { [$0] }
            let isRecorded = RaftCondition("the addresses") { $0.membership.members.map(\.addresses) == expected }
            for program in programs {
                try await program.node.wait(for: isRecorded)
                #expect(try await program.node.read { $0.value } == value)
            }
        }
        for program in programs { try await program.stop() }
    }
}
