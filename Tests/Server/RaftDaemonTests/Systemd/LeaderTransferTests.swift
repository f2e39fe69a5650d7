import RaftCore
import RaftMembership
import RaftTracing
import TestHelpers
import Testing

@testable import RaftDaemon

@Suite("Stopping a leader", .slow, .timeLimit(.minutes(1)))
struct LeaderTransferTests {
    /// Runs `body` with three nodes and a committed configuration.
    private func withCluster(
        settings: [String] = [], _ body: ([DaemonNode], [MemorySink], Int) async throws -> Void
    ) async throws {
        try await withTemporaryDirectory { directory in
            let members = (1...3).map { "\($0)=unix:\(directory)/\($0).sock" }.joined(separator: ",")
            var nodes: [DaemonNode] = []
            var sinks: [MemorySink] = []
            for id in 1...3 {
                let own = [
                    "node.id=\(id)", "members=\(members)", "storage.module=memory", "bootstrap=true",
                    // The timeout is so long that a busy host does not cause an election.
                    "raft.election=1s..2s", "raft.bootstrapDelay=0s",
                ]
                sinks.append(MemorySink())
                nodes.append(
                    try await DaemonNode.start(
                        configuration: try load(nil, settings: own + settings), registry: try builtins(),
                        tracer: RaftTracer(sink: sinks[id - 1], level: .info)))
            }
            try await withThrowingTaskGroup(of: Void.self) { [nodes, sinks] group in
                for node in nodes { group.addTask { try await node.run() } }
                let leader = try await nodes[0].raft.waitForLeader()
                for node in nodes { try await node.raft.wait(for: .voters([1, 2, 3])) }
                try await body(nodes, sinks, Int(leader.rawValue) - 1)
                group.cancelAll()
                try await group.waitForAll()
            }
        }
    }

    @Test("It transfers leadership first, and tells the others not to transfer it back (T1, T3)")
    func transferAtShutdown() async throws {
        try await withCluster { nodes, sinks, leader in
            let term = await nodes[leader].raft.status().term
            await nodes[leader].service.transferBeforeShutdown()
            let ended = sinks[leader].events(of: .transferCompleted)
            #expect(ended.count == 1 && ended.first?.message.contains("was transferred to") == true)
            let successor = try #require(await nodes[leader].raft.status().leader)
            #expect(successor.id != nodes[leader].configuration.id)
            let metrics = await nodes[Int(successor.id.rawValue) - 1].raft.status()
            #expect(metrics.role == .leader && metrics.term == term.next)
            await #expect(throws: RaftError.self) {
                try await nodes[Int(successor.id.rawValue) - 1].raft.transferLeadership(
                    to: nodes[leader].configuration.id)
            }
            // A node that is not the leader has no leadership to transfer.
            await nodes[leader].service.transferBeforeShutdown()
            #expect(sinks[leader].events(of: .transferStarted).count == 1)
        }
    }

    @Test("It does not transfer leadership if the configured time is zero")
    func none() async throws {
        try await withCluster(settings: ["node.transferTimeout=0s"]) { nodes, sinks, leader in
            await nodes[leader].service.transferBeforeShutdown()
            #expect(sinks[leader].events(of: .transferStarted).isEmpty)
            #expect(await nodes[leader].raft.status().role == .leader)
        }
    }

    @Test("It waits for the others only as long as configured, and reports the failure")
    func others() async throws {
        try await withCluster(settings: ["node.transferTimeout=100ms"]) { nodes, sinks, leader in
            for (position, node) in nodes.enumerated() where position != leader { await node.shutdown() }
            await nodes[leader].service.transferBeforeShutdown()
            #expect(sinks[leader].events(of: .transferTimeout).count == 1)
        }
    }

    @Test("The only voter stops at once")
    func alone() async throws {
        try await withTemporaryDirectory { directory in
            let sink = MemorySink()
            let node = try await DaemonNode.start(
                configuration: try load(
                    nil, settings: ["node.id=1", "members=1=unix:\(directory)/1.sock", "storage.module=memory"]),
                registry: try builtins(), tracer: RaftTracer(sink: sink, level: .info))
            try await node.raft.bootstrap([1: "unix:\(directory)/1.sock"])
            try await node.raft.waitForLeader()
            await node.service.transferBeforeShutdown()
            #expect(sink.events(of: .transferStarted).isEmpty && sink.events(of: .transferTimeout).isEmpty)
            await node.shutdown()
        }
    }
}
