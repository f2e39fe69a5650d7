import RaftCore
import RaftKeyValue
import RaftMembership
import RaftDaemon
import RaftTracing
import TestHelpers
import Testing

@Suite("Members with different size limits", .timeLimit(.minutes(1)))
struct SizeLimitTests {
    private func start(_ id: Int, in directory: String, _ settings: [String] = []) async throws -> DaemonNode {
        let own = [
            "node.id=\(id)", "transport.listen=unix:\(directory)/\(id).sock", "storage.module=memory",
            // The timeout is so long that a busy host does not cause an election.
            "raft.election=1s..2s",
        ]
        return try await DaemonNode.start(
            configuration: try load(nil, settings: own + settings), registry: try builtins(), tracer: .silent)
    }

    @Test("A member accepts commands above its own limits from the leader, and sends them as leader (N5)", .slow)
    func limitsOfOthers() async throws {
        try await withTemporaryDirectory { directory in
            let low = ["raft.maximumCommandBytes=64KiB"]
            let first = try await start(1, in: directory)
            let second = try await start(2, in: directory, low)
            let third = try await start(3, in: directory, low)
            try await first.raft.bootstrap([1: "unix:\(directory)/1.sock", 2: "unix:\(directory)/2.sock"])
            if try await first.raft.waitForLeader() != 1 {
                try await second.raft.transferLeadership(to: 1)
                try await first.raft.wait(for: RaftCondition("node 1 to lead") { $0.role == .leader })
            }

            // Both nodes are voters, so nothing is committed without the second one.
            let large = [UInt8](repeating: 7, count: 1 << 20)
            _ = try await first.raft.propose(try KeyValueMachine.encoded(.put(key: [1], value: large)))
            let index = await first.raft.status().commitIndex

            try await first.raft.transferLeadership(to: 2)
            try await second.raft.wait(
                for: RaftCondition("node 2 to lead") { $0.role == .leader && $0.commitIndex == $0.lastIndex })
            let refused = await #expect(throws: RaftError.self) {
                try await second.raft.propose(try KeyValueMachine.encoded(.put(key: [1], value: large)))
            }
            #expect(refused?.code == .tooLarge)
            try await second.raft.change([.add(3, addresses: ["unix:\(directory)/3.sock"])])
            try await third.raft.wait(for: .applied(index))
            for node in [first, second, third] { await node.shutdown() }
        }
    }
}
